//! The warnings of a request, in case that it is refused: a misspelt field is often the reason.

use std::sync::{Arc, Mutex, PoisonError};

use hanse_api_http::answer;
use hanse_api_http::body::Answer;

/// More do not fit into an answer.
const WARNINGS_MAX: usize = 256;

/// Shared between the steps of a request, which add, and the server, which words the refusal.
#[derive(Debug, Clone, Default)]
pub struct RefusalWarnings(Arc<Mutex<Vec<String>>>);

impl RefusalWarnings {
    pub fn add(&self, texts: &[String]) {
        for text in texts {
            let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            if all.len() < WARNINGS_MAX && !all.contains(text) {
                all.push(text.clone());
            }
        }
    }

    pub fn attached_to(&self, mut refusal: Answer) -> Answer {
        answer::warn(&mut refusal, &self.0.lock().unwrap_or_else(PoisonError::into_inner));
        refusal
    }
}
