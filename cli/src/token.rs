//! `hanse token`: manages the tokens with which daemons join.

use std::io::{self, Write};
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use serde::Deserialize;
use serde_json::json;

use crate::client::{self, Client, ClientError};
use crate::members::{duration, warn};
use crate::region::founder;
use crate::table::{age, render};

/// What `hanse token` can do.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub(crate) enum Verb {
    /// Make a token: it lets one daemon join, once, and soon
    ///
    /// The token goes to the standard output, and nowhere else: its secret is kept as a hash. It names the federation and
    /// pins its root, so that who joins sends its secret to nobody else.
    #[command(after_help = "Examples:
  hanse token create --region us               a learner of region us, within 15 minutes
  hanse token create --role voter --ttl 1h     a voter, as soon as it has caught up
  hanse token create --new-region ap           the first daemon of a new region

On the new machine:
  hansed join --token TOKEN --address eu-2.example.net")]
    Create {
        /// What the daemon becomes: a learner by default, and always a voter when it founds a region
        #[arg(long, value_enum)]
        role: Option<Role>,
        /// How long the token lives, at most 1h
        #[arg(long, value_name = "TIME", default_value = "15m", value_parser = duration)]
        ttl: Duration,
        /// Let it found this region, instead of joining one
        #[arg(long, value_name = "REGION", value_parser = region_name)]
        new_region: Option<String>,
        #[command(flatten)]
        region: Region,
    },
    /// Show the tokens of a region, and who has come in by them
    List {
        #[command(flatten)]
        region: Region,
    },
    /// Take a token back that nobody has used
    ///
    /// Of one that was used, it says who has come in by it, and what to do.
    #[command(after_help = "Example:\n  hanse token revoke k3v9x2ab")]
    Revoke {
        /// The token's id, as `hanse token list` shows it
        id: String,
        #[command(flatten)]
        region: Region,
    },
}

/// Whose tokens.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Region {
    /// The region, of which a daemon is looked for in the data directory. Where several answer there, the one that has founded the
    /// federation is meant when it is left out
    #[arg(long = "region", value_name = "REGION")]
    name: Option<String>,
}

impl Region {
    /// Returns a client for the region. If the founding region was chosen by default, also returns its name.
    fn client(&self, client: &Client) -> Result<(Client, Option<String>), ClientError> {
        match client.of_region(self.name.as_deref()) {
            Err(several @ ClientError::Regions { .. }) => match founder(client)? {
                // Any other region admits daemons too, so a founder that is gone only leaves the choice to the user.
                Some(founder) => Ok((client.in_region(&founder).or(Err(several))?, Some(founder))),
                None => Err(several),
            },
            chosen => Ok((chosen?, None)),
        }
    }
}

/// A hint, for a user who named no region, that other regions have their own tokens.
fn elsewhere(asked: &str) -> String {
    format!("region {asked} was asked; name another one with --region")
}

/// Validates a region name by the same rule as the daemons.
fn region_name(text: &str) -> Result<String, String> {
    let is_letter = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let is_name = matches!(text.len(), 1..=63)
        && text.bytes().all(|byte| is_letter(byte) || byte == b'-')
        && !text.starts_with('-')
        && !text.ends_with('-');
    let rule = "write at most 63 lower case letters, digits and '-', with a letter or digit at both ends";
    if is_name { Ok(text.to_owned()) } else { Err(rule.to_owned()) }
}

/// A member's role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Role {
    /// Follows without a vote
    Learner,
    /// Votes
    Voter,
}

#[derive(Debug, Deserialize)]
struct Tokens {
    now_ms: u64,
    tokens: Vec<Token>,
}

#[derive(Debug, Deserialize)]
struct Token {
    id: String,
    state: String,
    role: String,
    new_region: Option<String>,
    expires_ms: u64,
    /// The daemon that joined with the token.
    daemon: Option<u64>,
    daemon_name: Option<String>,
}

impl Token {
    fn row(&self, now_ms: u64) -> Vec<String> {
        let dash = || "-".to_owned();
        let left = self.expires_ms.checked_sub(now_ms).filter(|_| self.state == "open");
        let daemon = self.daemon_name.clone().or_else(|| self.daemon.map(|daemon| daemon.to_string()));
        vec![
            self.id.clone(),
            self.state.clone(),
            self.role.clone(),
            self.new_region.clone().unwrap_or_else(dash),
            left.map_or_else(dash, age),
            daemon.unwrap_or_else(dash),
        ]
    }
}

/// Runs `hanse token`.
///
/// # Errors
/// A [`ClientError`]: the options conflict, no daemon of the region responds, the daemon refuses, or the outcome is
/// unknown.
pub(crate) fn run(client: &Client, verb: &Verb, as_json: bool) -> Result<String, ClientError> {
    match verb {
        Verb::Create { role, ttl, new_region, region } => {
            if new_region.is_some() && *role == Some(Role::Learner) {
                let why = "the first daemon of a region votes, since there is nobody else: leave --role learner out";
                return Err(ClientError::Refused(why.to_owned()));
            }
            let is_voter = *role == Some(Role::Voter) || new_region.is_some();
            let role = if is_voter { "voter" } else { "learner" };
            let ttl_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
            let request = json!({"request": "grant", "role": role, "ttl_ms": ttl_ms, "new_region": new_region});
            let answer = region.client(client)?.0.ask(&request)?;
            if as_json {
                return Ok(format!("{answer:#}\n"));
            }
            let text = |field: &str| answer[field].as_str().unwrap_or("?").to_owned();
            let told =
                format!("token {} lets one {role} join region {} within {}\n", text("id"), text("region"), age(ttl_ms));
            // A failed write to stderr cannot be reported.
            drop(io::stderr().write_all(told.as_bytes()));
            warn(&answer);
            Ok(format!("{}\n", text("token")))
        }
        Verb::List { region } => {
            let (client, default) = region.client(client)?;
            let answer = client.ask(&json!({"request": "tokens"}))?;
            let tokens: Tokens = client::read(&answer)?;
            if let Some(asked) = default.filter(|_| tokens.tokens.is_empty()) {
                // A failed write to stderr cannot be reported.
                drop(writeln!(io::stderr(), "{}", elsewhere(&asked)));
            }
            let rows: Vec<Vec<String>> = tokens.tokens.iter().map(|token| token.row(tokens.now_ms)).collect();
            let table = render(&["ID", "STATE", "ROLE", "NEW-REGION", "ENDS-IN", "DAEMON"], &rows);
            Ok(if as_json { format!("{answer:#}\n") } else { table })
        }
        Verb::Revoke { id, region } => {
            let (client, default) = region.client(client)?;
            let answer =
                client.ask(&json!({"request": "revoke", "id": id})).map_err(|error| match (error, default) {
                    (ClientError::Refused(why), Some(asked)) => {
                        ClientError::Refused(format!("{why} ({})", elsewhere(&asked)))
                    }
                    (error, _) => error,
                })?;
            Ok(if as_json { format!("{answer:#}\n") } else { format!("token {id} is revoked\n") })
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::Token;
    use crate::{Arguments, run};

    #[test]
    fn a_token_for_a_new_region_needs_its_name_and_makes_a_voter() {
        let typed = |line: &str| Arguments::try_parse_from(line.split(' '));
        for wrong in ["Ap", "", "ap-", "a_p", "a:p"] {
            let usage = typed(&format!("hanse token create --new-region {wrong}")).unwrap_err();
            assert_eq!(usage.exit_code(), 2, "{wrong}");
        }
        let learner = typed("hanse --socket none token create --new-region ap-1 --role learner").unwrap();
        assert!(run(&learner).err().unwrap().to_string().contains("the first daemon of a region votes"));
    }

    #[test]
    fn only_an_open_token_has_time_left() {
        let token = |state: &str| Token {
            id: "a".into(),
            state: state.into(),
            role: "voter".into(),
            new_region: None,
            expires_ms: 60_000,
            daemon: None,
            daemon_name: None,
        };
        assert_eq!(token("open").row(0)[4], "60s");
        assert_eq!(token("used").row(0)[4], "-");
        assert_eq!(token("expired").row(70_000)[4], "-");
    }

    #[test]
    fn a_used_token_shows_who_has_come_in_by_it() {
        let shown = |more: &str| {
            let text = format!(r#"{{"id":"a","state":"used","role":"voter","expires_ms":1{more}}}"#);
            serde_json::from_str::<Token>(&text).unwrap().row(0)[5].clone()
        };
        assert_eq!(shown(r#","daemon":7,"daemon_name":"eu-9""#), "eu-9");
        // Whose name nobody knows any more, or an older daemon did not tell.
        assert_eq!(shown(r#","daemon":7,"daemon_name":null"#), "7");
        assert_eq!(shown(""), "-");
    }
}
