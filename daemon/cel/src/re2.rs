//! Translates regular expressions from Go's syntax (RE2) to that of the `regex` crate.
//!
//! Both engines run in time linear in the text. They differ in the meaning of some syntax (`\d` is ASCII in Go, `&&` in a class
//! is two characters, `\Q...\E`, a brace that is no repetition), so a pattern is read as Go reads it and written out again.
//! Errors have Go's texts, which the API server shows. The caller compiles the translation under its own limits.

mod class;
mod translator;

use translator::Translator;

/// A pattern in the syntax of the `regex` crate.
#[derive(Debug)]
pub struct Translation {
    /// The pattern. The crate can still refuse it, for example for an unknown name in `\p{...}`.
    pub text: String,
    /// An estimate of the compiled size, in units of one literal character.
    pub weight: usize,
    /// The largest number of groups that are open at once.
    pub depth: usize,
}

/// Translates a pattern.
///
/// # Errors
/// When Go's parser refuses it.
pub fn translate(source: &str) -> Result<Translation, SyntaxError> {
    Translator::new(source).run()
}

/// A refused pattern, displayed as Go displays it.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("error parsing regexp: {reason}: `{part}`")]
pub struct SyntaxError {
    reason: &'static str,
    part: Box<str>,
}

impl SyntaxError {
    /// An error with one of Go's reasons and the part of the pattern that causes it.
    pub fn new(reason: &'static str, part: &str) -> Self {
        Self { reason, part: part.into() }
    }
}

#[cfg(test)]
mod re2_test;
