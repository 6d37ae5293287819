//! Warnings and audit annotations that admission produces.

use hanse_api_context::Context;
use hanse_api_context::annotations::Annotations;
use hanse_api_context::refusal_warnings::RefusalWarnings;

/// Collects warnings for the client and annotations for the audit log.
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

    /// Adds a text for a `Warning` header, unless it is a duplicate.
    pub(crate) fn warn(&mut self, text: String) {
        if self.warnings.len() < WARNINGS_MAX && !self.warnings.contains(&text) {
            self.of_refusal.add(std::slice::from_ref(&text));
            self.warnings.push(text);
        }
    }

    /// Adds an annotation to the request's audit event.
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

/// Further warnings are dropped: they would not fit into a response.
const WARNINGS_MAX: usize = 256;
