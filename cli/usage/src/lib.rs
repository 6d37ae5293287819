//! What the command lines of `hanse` and `hansed` share: the version, safe suggestions, and the manual that is made of their help.

use std::io;
use std::path::PathBuf;

use clap::error::{ContextKind, ContextValue};
use clap::{Args, Command, Error};

/// `0.1.0 (1a2b3c4 2026-12-25)`.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), env!("HANSE_SUFFIX"));
/// The commit and its time; empty where they are not known.
pub const COMMIT: (&str, &str) = (env!("HANSE_COMMIT"), env!("HANSE_DATE"));
/// Where an installed daemon keeps its data and its admin socket.
pub const STATE_DIRECTORY: &str = "/var/lib/hanse";

/// A path as one word of a command that is printed to be typed.
#[must_use]
pub fn quoted(path: &std::path::Path) -> String {
    let text = path.to_string_lossy();
    shlex::try_quote(&text).map_or_else(|_| text.to_string(), Into::into)
}

/// A typing error must not lead to these.
const DESTRUCTIVE: [&str; 3] = ["recover", "restore", "remove"];

/// Corrects what an error suggests. `synonyms` has words of other tools, each with our commands for it.
#[must_use]
pub fn advise(mut error: Error, synonyms: &[(&str, &[&str])]) -> Error {
    let typed = error.get(ContextKind::InvalidSubcommand).map(ToString::to_string).unwrap_or_default();
    let mut similar =
        match (synonyms.iter().find(|(word, _)| *word == typed), error.remove(ContextKind::SuggestedSubcommand)) {
            (Some((_, ours)), _) => ours.iter().map(|command| (*command).to_owned()).collect(),
            (None, Some(ContextValue::Strings(similar))) => similar,
            (None, _) => Vec::new(),
        };
    similar.retain(|command| !DESTRUCTIVE.contains(&&**command));
    if !similar.is_empty() {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(similar));
    }
    error
}

/// Print the reference page, or write man pages
#[derive(Debug, Args)]
pub struct Manual {
    /// Where the man pages go
    #[arg(long, value_name = "DIR")]
    man: Option<PathBuf>,
}

impl Manual {
    /// What is to be printed.
    ///
    /// # Errors
    /// A man page cannot be written.
    pub fn run(&self, command: Command) -> io::Result<String> {
        if let Some(directory) = &self.man {
            return clap_mangen::generate_to(command, directory).map(|()| String::new());
        }
        let name = command.get_name();
        Ok(format!(
            "# {name}\n\n`{name} manual` prints this page from the program's help.\n{}",
            sections(&command, name)
        ))
    }
}

fn sections(command: &Command, path: &str) -> String {
    let plain = command.clone().bin_name(path).term_width(120).disable_help_flag(true).disable_help_subcommand(true);
    let help = plain.mut_args(|argument| argument.hide_env_values(true)).render_long_help().to_string();
    let lines: Vec<_> = help.trim().lines().map(str::trim_end).collect();
    let below = command.get_subcommands().filter(|below| !below.is_hide_set());
    let below: String = below.map(|below| sections(below, &format!("{path} {}", below.get_name()))).collect();
    format!("\n## `{path}`\n\n```text\n{}\n```\n{below}", lines.join("\n"))
}
