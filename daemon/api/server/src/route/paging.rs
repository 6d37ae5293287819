//! The parameters `search`, `limit` and `continue` of the lists below `/access`.

use serde_json::{Value, json};

use hanse_api_http::query::Query;
use hanse_api_http::status::ApiError;

const ROWS_DEFAULT: i64 = 100;
const ROWS_MAX: usize = 500;

/// A page of a list whose rows have text keys. A token is the key of a page's last row, so it does not expire.
pub(super) struct Paging<'a> {
    pub(super) limit: usize,
    /// Empty for the first page.
    pub(super) after: &'a str,
    /// In lower case.
    pub(super) search: String,
}

impl<'a> Paging<'a> {
    /// # Errors
    /// 400: the limit is out of range.
    pub(super) fn of(query: &'a Query) -> Result<Self, ApiError> {
        let Ok(limit @ 1..=ROWS_MAX) = usize::try_from(query.number("limit")?.unwrap_or(ROWS_DEFAULT)) else {
            return Err(ApiError::BadRequest(format!("set the parameter limit to a number from 1 to {ROWS_MAX}")));
        };
        Ok(Self { limit, after: query.text("continue"), search: query.text("search").to_lowercase() })
    }

    /// Whether a name in lower case has the searched text.
    pub(super) fn finds(&self, name: &str) -> bool {
        name.contains(&self.search)
    }
}

/// The `metadata` of a page.
pub(super) fn metadata(token: Option<&str>) -> Value {
    token.map_or_else(|| json!({}), |token| json!({"continue": token}))
}

/// The value of a parameter that takes one of a few words, or none.
///
/// # Errors
/// 400: it has another value.
pub(super) fn word<'a>(query: &'a Query, name: &str, words: &[&str]) -> Result<&'a str, ApiError> {
    match query.text(name) {
        given if given.is_empty() || words.contains(&given) => Ok(given),
        _ => Err(ApiError::BadRequest(format!("set the parameter {name} to {}", words.join(" or ")))),
    }
}
