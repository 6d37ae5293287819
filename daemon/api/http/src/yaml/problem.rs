//! YAML errors, with the messages of upstream's parser (go.yaml.in/yaml, a port of libyaml).

use saphyr_parser::ScanError;

use crate::memory;
use crate::status::ApiError;

/// The reason why a document cannot be parsed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// The text is invalid, or exceeds a fixed limit.
    #[error("{0}")]
    Text(String),
    /// The request has no memory for the document.
    #[error("{}", .0.message())]
    Memory(Box<ApiError>),
}

impl Problem {
    /// A problem of the document as a whole.
    pub(super) fn new(why: impl AsRef<str>) -> Self {
        Self::Text(format!("yaml: {}", why.as_ref()))
    }

    /// A value that JSON cannot represent.
    pub(super) fn in_json(why: impl Into<String>) -> Self {
        Self::Text(why.into())
    }

    /// The error for the client. `word` builds the message about an invalid text.
    pub(super) fn refusal(self, word: impl FnOnce(&str) -> String) -> ApiError {
        match self {
            Self::Text(why) => ApiError::BadRequest(word(&why)),
            Self::Memory(refusal) => *refusal,
        }
    }

    /// Translates an error of the parser. Upstream's messages are shorter. It counts lines from 0 for grammar errors
    /// and from 1 for token errors, and omits the number for the first line.
    pub(super) fn of_parser(error: &ScanError) -> Self {
        let (broken, said) = classify(error.info());
        let line = error.marker().line().saturating_sub(1);
        match (line, broken) {
            (0, _) => Self::new(said),
            (line, Broken::Grammar) => Self::new(format!("line {line}: {said}")),
            (line, Broken::Token) => Self::new(format!("line {}: {said}", line + 1)),
        }
    }
}

/// Reserves the memory for so many tokens or nodes.
pub(super) fn reserve(count: usize) -> Result<(), Problem> {
    memory::reserve_nodes(count).map_err(|refusal| {
        Problem::Memory(Box::new(match refusal {
            ApiError::TooLarge(why) => ApiError::TooLarge(format!(
                "{why}. In YAML, lines and punctuation inside strings count too: the same object may fit as JSON"
            )),
            other => other,
        }))
    })
}

/// The parser stage that found an error.
enum Broken {
    Token,
    Grammar,
}

/// Maps the parser's message to upstream's.
fn classify(info: &str) -> (Broken, &str) {
    match info {
        "recursion limit exceeded" => return (Broken::Token, "exceeded max depth of 255"),
        "simple key expect ':'" | "simple key expected" | "illegal placement of ':' indicator" => {
            return (Broken::Token, "could not find expected ':'");
        }
        "a block scalar content cannot start with a tab" => {
            return (Broken::Token, "found a tab character where an indentation space is expected");
        }
        "misplaced bracket" | r#""-" is only valid inside a block"# => {
            return (Broken::Grammar, "did not find expected node content");
        }
        "while parsing a flow sequence, expected ',' or ']'" => {
            return (Broken::Grammar, "did not find expected ',' or ']'");
        }
        "invalid trailing content after double-quoted scalar" => {
            return (Broken::Grammar, "did not find expected key");
        }
        _ => {}
    }
    if info.starts_with("unexpected character") || info.starts_with("tab") {
        return (Broken::Token, "found character that cannot start any token");
    }
    match info.split_once(", ") {
        Some((context, said)) if context.starts_with("while scanning") || context.contains("quoted") => {
            told_of_token(said)
        }
        Some((context, said)) if context.starts_with("while parsing") => (Broken::Grammar, said),
        None if info.starts_with("did not find") => (Broken::Grammar, info),
        _ => (Broken::Token, info),
    }
}

fn told_of_token(said: &str) -> (Broken, &str) {
    let said = if said == "did not find expected hexadecimal number" {
        "did not find expected hexdecimal number"
    } else {
        said
    };
    (Broken::Token, said)
}

/// Whether the YAML 1.2 parser demands indentation that YAML 1.1 does not require: inside brackets and quotes.
pub(super) fn wants_indentation(error: &ScanError) -> bool {
    matches!(
        error.info(),
        "invalid indentation" | "invalid indentation in quoted scalar" | "invalid indentation in flow construct"
    )
}
