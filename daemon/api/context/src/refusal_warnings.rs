//! Keeps a request's warnings for its error response: a misspelt field is often the cause of the error.

use std::sync::{Arc, Mutex, PoisonError};

use hanse_api_http::body::Response;
use hanse_api_http::response;

/// More warnings do not fit into a response.
const WARNINGS_MAX: usize = 256;

/// Shared between the steps of a request, which add warnings, and the server, which builds the error response.
#[derive(Debug, Clone, Default)]
pub struct RefusalWarnings(Arc<Mutex<Vec<String>>>);

impl RefusalWarnings {
    /// Records warnings. Drops duplicates, and those beyond the limit on their number.
    pub fn add(&self, texts: &[String]) {
        for text in texts {
            let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            if all.len() < WARNINGS_MAX && !all.contains(text) {
                all.push(text.clone());
            }
        }
    }

    /// Returns `refusal` with the recorded warnings as `Warning` headers.
    pub fn attached_to(&self, mut refusal: Response) -> Response {
        response::warn(&mut refusal, &self.0.lock().unwrap_or_else(PoisonError::into_inner));
        refusal
    }
}
