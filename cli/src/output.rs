//! Writes to the terminal.

use std::borrow::Cow;
use std::io::{self, Write};

use crate::client::ClientError;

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
