//! Writes to the terminal.

use std::borrow::Cow;
use std::io::{self, Write};

use crate::client::ClientError;
use crate::yaml;

/// `--output`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Form {
    Table,
    Wide,
    Json,
    Yaml,
}

impl Form {
    /// Whether the output is for programs, in which case a command produces JSON.
    pub(crate) fn is_data(self) -> bool {
        matches!(self, Self::Json | Self::Yaml)
    }

    /// Converts a command's output to this format. For JSON and YAML the input is JSON.
    pub(crate) fn rewritten(self, text: &str) -> Cow<'_, str> {
        let value = (self == Self::Yaml).then(|| serde_json::from_str::<serde_json::Value>(text).ok()).flatten();
        match value.as_ref().and_then(yaml::written) {
            Some(yaml) => yaml.into(),
            None if self.is_data() => json_text(text),
            None => text.into(),
        }
    }
}

pub(crate) fn show(text: &str) -> Result<(), ClientError> {
    write(&mut io::stdout().lock(), text)
}

/// Writes the whole text. A closed pipe (`| head`) is not an error.
pub(crate) fn write(out: &mut impl Write, text: &str) -> Result<(), ClientError> {
    match out.write_all(printable(text).as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(ClientError::Output(error)),
        _ => Ok(()),
    }
}

/// Escapes unprintable characters: text from tenants and from other daemons must not inject terminal escape sequences.
pub(crate) fn printable(text: &str) -> Cow<'_, str> {
    escaped(text, is_printable, |character| character.escape_unicode().to_string())
}

/// Like [`printable`], but also escapes line feeds and tabs, so that the text cannot start a line or a column.
pub(crate) fn one_line(text: &str) -> Cow<'_, str> {
    escaped(
        text,
        |character| is_printable(character) && !character.is_control(),
        |character| character.escape_default().to_string(),
    )
}

/// Formats each string as exactly one line.
pub(crate) fn lines(texts: &[String]) -> String {
    texts.iter().map(|text| format!("{}\n", one_line(text))).collect()
}

/// Like [`printable`], but with JSON escapes. Values are preserved, because such characters occur only in strings.
pub(crate) fn json_text(text: &str) -> Cow<'_, str> {
    escaped(text, is_printable, |character| format!("\\u{:04x}", u32::from(character)))
}

/// False for control characters other than line feed and tab, and for Unicode's line separators and bidirectional
/// controls.
pub(crate) fn is_printable(character: char) -> bool {
    matches!(character, '\n' | '\t')
        || !character.is_control() && !matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn escaped(text: &str, stays: fn(char) -> bool, escape: fn(char) -> String) -> Cow<'_, str> {
    if text.chars().all(stays) {
        return Cow::Borrowed(text);
    }
    text.chars().map(|character| if stays(character) { character.to_string() } else { escape(character) }).collect()
}

/// Writes one line to standard error. It may hold text of a server or an issuer.
pub(crate) fn say(line: &str) {
    drop(write(&mut io::stderr(), &format!("{}\n", one_line(line))));
}

/// Asks on the standard error, and reads the answer.
pub(crate) fn agrees(question: &str) -> io::Result<bool> {
    write!(io::stderr(), "{} [yes/no] ", printable(question))?;
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    Ok(matches!(line.trim().to_lowercase().as_str(), "y" | "yes"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{Form, write};

    #[test]
    fn any_text_comes_back_from_json_and_yaml_and_is_one_cell_of_a_table() {
        for text in ["a\nUser b", "a\u{7f}", "\u{1b}[2J\u{9b}\u{85}", "a\u{2028}b\u{202e}", "a\tb\r", " no", "007", "~"]
        {
            let value = json!({"name": text, text: [text]});
            let shown = |form: Form| {
                let mut out = Vec::new();
                write(&mut out, &form.rewritten(&format!("{value:#}\n"))).unwrap();
                String::from_utf8(out).unwrap()
            };
            assert_eq!(serde_json::from_str::<Value>(&shown(Form::Json)).unwrap(), value);
            assert_eq!(serde_saphyr::from_str::<Value>(&shown(Form::Yaml)).unwrap(), value);
            let table = crate::table::render(&["NAME"], &[vec![text.to_owned()]]);
            assert_eq!(
                table.matches(|character: char| character.is_control() || character == '\u{2028}').count(),
                2,
                "{table:?}"
            );
        }
    }
}
