//! Code shared by the command lines of `hanse` and `hansed`: the version, safe suggestions, and the manual generated
//! from their help.

use std::io;
use std::path::PathBuf;

use clap::error::{ContextKind, ContextValue};
use clap::{Arg, Args, Command, Error};

/// The version text. A release build adds the commit and its date: `0.1.0 (1a2b3c4 2026-12-25)`.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), env!("HANSE_SUFFIX"));
/// The commit and its time; both are empty in a debug build or outside a Git checkout.
pub const COMMIT: (&str, &str) = (env!("HANSE_COMMIT"), env!("HANSE_DATE"));
/// The configuration of an installed daemon.
pub const INSTALLED: &str = "/etc/hanse/hansed.toml";
/// The directory in which an installed daemon keeps its data and its admin socket.
pub const STATE_DIRECTORY: &str = "/var/lib/hanse";

/// Quotes a path as one shell word, for a command that is printed for the user to run.
#[must_use]
pub fn quoted(path: &std::path::Path) -> String {
    let text = path.to_string_lossy();
    shlex::try_quote(&text).map_or_else(|_| text.to_string(), Into::into)
}

/// Subcommands that are never suggested for a mistyped one, because they can destroy data.
const DESTRUCTIVE: [&str; 4] = ["delete", "recover", "restore", "remove"];

/// Rewrites the subcommands that a clap error suggests, and removes destructive ones. `synonyms` maps the command names
/// of other programs to the equivalent subcommands.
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

/// Generates command lines for tests: for each argument of each command, one line per sample value. clap detects some
/// errors in a definition only when it parses such a line, and then panics.
#[must_use]
pub fn lines_with_each_argument(mut root: Command) -> Vec<Vec<Vec<String>>> {
    root.build();
    let (mut all, mut commands) = (Vec::new(), vec![(vec![root.get_name().to_owned()], &root)]);
    while let Some((words, command)) = commands.pop() {
        let below = command.get_subcommands().filter(|below| below.get_name() != "help");
        commands.extend(below.map(|below| ([&words[..], &[below.get_name().to_owned()]].concat(), below)));
        for argument in command.get_arguments().filter(|_| !command.is_subcommand_required_set()) {
            let samples = ["a", "1", "7000", "1s", "a=b"];
            all.push(samples.map(|sample| line_with(&root, &words, command, argument, sample)).into());
        }
    }
    all
}

/// Builds a command line that sets `argument` to `sample` and includes the other arguments that clap then requires.
fn line_with(root: &Command, words: &[String], command: &Command, argument: &Arg, sample: &str) -> Vec<String> {
    let line = |missing: &[String]| -> Vec<String> {
        // A positional argument is `[NAME]` in the help, and `<NAME>` in the error that demands it.
        let bare = |name: &str| name.replace(['[', ']', '<', '>'], "");
        let is_missing = |other: &Arg| missing.iter().any(|name| bare(name) == bare(&other.to_string()));
        let is_given = |other: &&Arg| *other == argument || other.is_required_set() || is_missing(other);
        let mut given: Vec<&Arg> = command.get_arguments().filter(is_given).collect();
        given.sort_by_key(|other| other.is_last_set());
        let typed = given.into_iter().flat_map(|other| typed(other, if other == argument { sample } else { "a" }));
        words.iter().cloned().chain(typed).collect()
    };
    let error = root.clone().try_get_matches_from(line(&[])).err();
    match error.as_ref().and_then(|error| error.get(ContextKind::InvalidArg)) {
        Some(ContextValue::Strings(missing)) => line(missing),
        _ => line(&[]),
    }
}

fn typed(argument: &Arg, sample: &str) -> Vec<String> {
    // Use an IP address: a host name would cause a DNS lookup.
    let is_host = argument.get_value_names().into_iter().flatten().any(|name| name.contains("HOST"));
    let sample = if is_host { "127.0.0.1:7000" } else { sample };
    let value = argument.get_possible_values().first().map_or(sample, |value| value.get_name()).to_owned();
    let flag = argument.get_long().map(|long| format!("--{long}")).or(argument.is_last_set().then(|| "--".to_owned()));
    flag.into_iter().chain(argument.get_action().takes_values().then_some(value)).collect()
}

/// Print the reference page, or write man pages
#[derive(Debug, Args)]
pub struct Manual {
    /// Where the man pages go
    #[arg(long, value_name = "DIR")]
    man: Option<PathBuf>,
}

impl Manual {
    /// Returns the manual as Markdown. With `--man`, writes man pages instead and returns an empty string.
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
