//! Compiles the regular expressions of CEL, under its limits.

use regex::{Regex, RegexBuilder};

use crate::re2::{self, SyntaxError};

/// Bytes that a compiled pattern may take.
const PATTERN_BYTES_MAX: usize = 2 << 20;
/// How deep groups may lie in each other.
const NESTING_MAX: u32 = 200;

/// Compiles a pattern.
///
/// # Errors
/// Why it is not one, as Go says it.
pub(crate) fn compile(pattern: &str) -> Result<Regex, String> {
    let translation = re2::translate(pattern).map_err(|error| error.to_string())?;
    RegexBuilder::new(&translation.text)
        .size_limit(PATTERN_BYTES_MAX)
        .nest_limit(NESTING_MAX)
        .build()
        .map_err(|_error| SyntaxError::new("invalid or unsupported Perl syntax", pattern).to_string())
}
