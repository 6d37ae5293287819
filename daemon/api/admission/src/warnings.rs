//! What admission has to say beside yes and no.

use hanse_api_context::Context;
use hanse_api_context::annotations::Annotations;
use hanse_api_context::refusal_warnings::RefusalWarnings;

/// Warnings for the sender, and annotations for the audit log.
#[derive(Debug)]
pub(crate) struct Warnings {
    warnings: Vec<String>,
    annotations: Option<Annotations>,
    of_refusal: RefusalWarnings,
}

impl Warnings {
    pub(crate) fn of(context: &Context<'_>) -> Self {
        Self { warnings: Vec::new(), annotations: context.annotations.cloned(), of_refusal: context.warnings.clone() }
    }

    /// A text for a `Warning` header; each is told once.
    pub(crate) fn warn(&mut self, text: String) {
        if self.warnings.len() < WARNINGS_MAX && !self.warnings.contains(&text) {
            self.of_refusal.add(std::slice::from_ref(&text));
            self.warnings.push(text);
        }
    }

    /// An annotation of the request's audit event.
    pub(crate) fn audit(&mut self, key: String, value: String) {
        tracing::debug!(key, value, "audit annotation");
        if let Some(annotations) = &self.annotations {
            annotations.add(key, value);
        }
    }

    /// The warnings.
    pub(crate) fn into_warnings(self) -> Vec<String> {
        self.warnings
    }
}

/// More warnings than fit into an answer are not kept.
const WARNINGS_MAX: usize = 256;
