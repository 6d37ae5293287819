//! Writes to the terminal.

use std::borrow::Cow;
use std::io::{self, Write};

use crate::client::ClientError;

/// `--output`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Form {
    Table,
    Wide,
    Json,
    Yaml,
}

impl Form {
    /// Whether a command answers with JSON.
    pub(crate) fn is_data(self) -> bool {
        matches!(self, Self::Json | Self::Yaml)
    }

    /// That JSON as YAML, where it is asked for.
    pub(crate) fn rewritten(self, text: &str) -> Cow<'_, str> {
        let value = (self == Self::Yaml).then(|| serde_json::from_str::<serde_json::Value>(text).ok()).flatten();
        value.and_then(|value| serde_saphyr::to_string(&value).ok()).map_or(text.into(), Cow::from)
    }
}

pub(crate) fn show(text: &str) -> Result<(), ClientError> {
    write(&mut io::stdout().lock(), text)
}

/// Writes all of a text. A reader that has gone away (`| head`) is no error.
pub(crate) fn write(out: &mut impl Write, text: &str) -> Result<(), ClientError> {
    match out.write_all(printable(text).as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(ClientError::Output(error)),
        _ => Ok(()),
    }
}

/// Texts of other daemons and regions are shown too, and must not command the terminal.
pub(crate) fn printable(text: &str) -> Cow<'_, str> {
    let commands = |character: char| character.is_control() && !matches!(character, '\n' | '\t');
    if !text.contains(commands) {
        return Cow::Borrowed(text);
    }
    text.chars().map(|c| if commands(c) { c.escape_unicode().to_string() } else { c.to_string() }).collect()
}
