//! `hanse user`: adds, lists, rotates and removes the users whose tokens count in every region.

use std::io;
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Subcommand;
use hanse_schema::people::{self, NAME_RULE, digits};
use hanse_schema::time::unix_ms;
use hanse_schema::value::{items, text, texts};
use rustix::fs::{FileType, Mode, fchmod, fstat};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{age_of, say};
use crate::client::{self, Client, ClientError};
use crate::holdings::Holdings;
use crate::kubeconfig::regions::Region;
use crate::kubeconfig::{Context, write};
use crate::members::duration;
use crate::output;
use crate::table::{moment, render};

/// A longer life is a mistake in the unit.
const LIFE_MAX: Duration = Duration::from_secs(100 * 365 * 86_400);

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Add a user, and print a kubeconfig that works in every region
    ///
    /// The token goes to the standard output, and nowhere else: the federation keeps its hash. Only the region that
    /// holds `root` can add.
    #[command(after_help = "Examples:
  hanse user add alice --group dev --expires 90d >alice.yaml
  hanse grant alice edit root:acme")]
    Add {
        /// The name that grants use, such as alice or alice@example.com
        #[arg(value_parser = name)]
        name: String,
        /// A group of the user; repeat it for more. system:kcp:admin makes an administrator
        #[arg(long = "group", value_name = "GROUP", value_delimiter = ',')]
        groups: Vec<String>,
        /// How long the token lasts [default: until the user is removed]
        #[arg(long, value_name = "TIME", value_parser = life)]
        expires: Option<Duration>,
    },
    /// Show the users that `hanse user add` has added
    #[command(visible_alias = "ls")]
    List,
    /// Replace a user's token, and print a kubeconfig with the new one
    ///
    /// The old token ends in every region, and never counts again. Groups and grants stay. It also takes a user of the
    /// token file, such as the first administrator, kcp-admin. Only the region that holds `root` can rotate.
    #[command(after_help = "Examples:
  hanse user rotate alice >alice.yaml
  hanse user rotate kcp-admin >admin.yaml")]
    Rotate {
        /// The user
        #[arg(value_parser = name)]
        name: String,
        /// How long the new token lasts [default: as long as the old one would have]
        #[arg(long, value_name = "TIME", value_parser = life)]
        expires: Option<Duration>,
    },
    /// Take back the users and issuers that `root` has lost, from what the other regions had
    ///
    /// After a restore or an empty start of the region of `root`, `hanse status` names them. Their tokens count again.
    /// Those that were removed stay removed.
    Restore {
        /// The users or issuers [default: all]
        names: Vec<String>,
        /// List them, with their groups, and change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// End a user's token, certificates and open requests in every region
    ///
    /// Any region can remove, also while others are down. Those take the removal over when they are back.
    #[command(visible_alias = "rm")]
    Remove {
        /// The user
        name: String,
    },
}

fn name(text: &str) -> Result<String, &'static str> {
    if people::is_user_name(text) { Ok(text.to_owned()) } else { Err(NAME_RULE) }
}

fn life(text: &str) -> Result<Duration, String> {
    let life = duration(text).ok().filter(|life| !life.is_zero() && *life <= LIFE_MAX);
    life.ok_or_else(|| "write a time from 1s to 100 years, such as 12h or 90d".to_owned())
}

pub(crate) fn run(client: &Client, verb: &Verb, as_json: bool) -> Result<String, ClientError> {
    match verb {
        Verb::Add { name, groups, expires } => {
            let content = add(client, name, groups, *expires)?;
            Ok(if as_json { format!("{content:#}\n") } else { write::text(&content) })
        }
        Verb::List => {
            let response = super::list(client, "user")?;
            Ok(if as_json { format!("{response:#}\n") } else { table(&response) })
        }
        Verb::Remove { name } => {
            let (response, mut lines) = super::remove(client, "user", name)?;
            lines += &output::lines(&left_behind(name, &response)?);
            Ok(if as_json { format!("{response:#}\n") } else { lines })
        }
        Verb::Rotate { name, expires } => {
            let content = rotate(client, name, *expires)?;
            Ok(if as_json { format!("{content:#}\n") } else { write::text(&content) })
        }
        Verb::Restore { names, dry_run } => super::lost::restore(client, names, *dry_run, as_json),
    }
}

/// A new token, and its hash.
fn new_token(name: &str) -> Result<(String, String), ClientError> {
    let mut secret = [0; people::DIGITS / 2];
    getrandom::fill(&mut secret).map_err(|error| ClientError::Refused(format!("no token can be made: {error}")))?;
    let token = people::token(name, &secret);
    let hash = digits(&Sha256::digest(&token));
    Ok((token, hash))
}

fn end_of(life: Duration) -> String {
    let end = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default() + life;
    moment(end.as_secs().saturating_add(1) * 1000)
}

fn lasts_until(name: &str, expires: &Value) -> String {
    expires.as_str().map_or_else(|| format!("`hanse user remove {name}`"), str::to_owned)
}

/// Returns the kubeconfig. Says on standard error what it has made.
fn add(client: &Client, name: &str, groups: &[String], life: Option<Duration>) -> Result<Value, ClientError> {
    let (token, hash) = new_token(name)?;
    let mut spec = json!({"tokenHash": hash, "groups": groups});
    if let Some(life) = life {
        spec["expires"] = end_of(life).into();
    }
    let added = super::add(client, "user", &json!({"metadata": {"name": name}, "spec": spec}))?;
    protect_output();
    say(&format!("added the user {name}; the token lasts until {}", lasts_until(name, &spec["expires"])));

    let holdings: Holdings = client::read(&added)?;
    let warnings = [
        holdings.granted().map(|paths| format!("Warning: this name has grants already, in {paths}")),
        holdings.home().map(|path| format!("Warning: this name has a home already, with its objects: {path}")),
        holdings.certified().map(|paths| format!("Warning: this name has certificates already, signed by {paths}")),
    ];
    warnings.iter().flatten().for_each(|warning| say(warning));
    if warnings.iter().any(Option::is_some) {
        say(&format!("if that was somebody else, end it all: hanse revoke {name} --all"));
    } else {
        say(&format!("give the user a role: hanse grant {name} edit WORKSPACE"));
    }
    holdings.unasked().iter().for_each(|line| say(line));
    kubeconfig(name, &token, &added)
}

/// Returns the kubeconfig. Says on standard error what has ended.
fn rotate(client: &Client, name: &str, life: Option<Duration>) -> Result<Value, ClientError> {
    let (token, hash) = new_token(name)?;
    let request = json!({"request": "rotate-user", "name": name, "token_hash": hash, "expires": life.map(end_of)});
    let response = super::at_root(client, &request, "rotates tokens")?;
    protect_output();

    let until = lasts_until(name, &response["rotated"]["expires"]);
    say(&format!("{name} has a new token, which lasts until {until}; no earlier one counts"));
    if response["rotated"]["file_tokens"] != 0 {
        say(&format!(
            "the lines of {name} in the token files are void: replace each kubeconfig that has the old token"
        ));
    }
    for region in texts(&response["unconfirmed"]) {
        say(&format!("region {region} has not confirmed it, and accepts the old token until it reaches one that has"));
    }
    kubeconfig(name, &token, &response)
}

/// The lines that say what a removed user's name has held, and still holds.
fn left_behind(name: &str, response: &Value) -> Result<Vec<String>, ClientError> {
    let holdings: Holdings = client::read(response)?;
    let stays = [
        holdings.granted().map(|paths| format!("the grants in {paths} stay")),
        holdings.home().map(|path| format!("the home {path} stays open")),
    ];
    let mut lines =
        Vec::from_iter(holdings.certified().map(|paths| format!("the certificates signed by {paths} have ended")));
    if stays.iter().any(Option::is_some) {
        lines.extend(stays.into_iter().flatten());
        lines.push(format!("a later user of this name would inherit that: `hanse revoke {name} --all` ends it"));
    }
    lines.extend(holdings.unasked());
    Ok(lines)
}

/// A kubeconfig with a context for each region. The current one is at the home of `root`.
fn kubeconfig(name: &str, token: &str, added: &Value) -> Result<Value, ClientError> {
    let mut regions = Region::all(&added["regions"]);
    regions.sort_by_key(|region| added["region"] != region.name);
    let Some(first) = regions.first() else {
        let why =
            format!("no region has told its address: see `hanse status`, and then type `hanse user rotate {name}`");
        return Err(ClientError::Refused(why));
    };
    let mut cluster = json!({"server": format!("{}/clusters/root", first.server)});
    let authority = text(&added["certificate_authority"]);
    if !authority.is_empty() {
        cluster["certificate-authority-data"] = STANDARD.encode(authority).into();
    }
    let (user_name, user, namespace) = (name.to_owned(), json!({"token": token}), "default".to_owned());
    Ok(Context { name: first.name.clone(), cluster, user_name, user, namespace }.for_regions(&regions))
}

/// A shell creates the file of `>alice.yaml` for all to read.
fn protect_output() {
    if fstat(io::stdout()).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile)
        && let Err(error) = fchmod(io::stdout(), Mode::RUSR | Mode::WUSR)
    {
        say(&format!("Warning: others may be able to read the file: {error}"));
    }
}

fn table(response: &Value) -> String {
    let now_ms = response["now_ms"].as_u64().unwrap_or_default();
    let row = |user: &Value| {
        let (spec, groups) = (&user["spec"], texts(&user["spec"]["groups"]).join(","));
        let expires = match unix_ms(&spec["expires"]) {
            _ if user["tokenless"] == true => "no token".to_owned(),
            None => "never".to_owned(),
            Some(end_ms) if end_ms <= now_ms => "expired".to_owned(),
            Some(end_ms) => moment(end_ms),
        };
        let groups = if groups.is_empty() { "-".to_owned() } else { groups };
        vec![text(&user["metadata"]["name"]).to_owned(), groups, expires, age_of(user, now_ms)]
    };
    render(&["NAME", "GROUPS", "EXPIRES", "AGE"], &items(&response["items"]).iter().map(row).collect::<Vec<_>>())
}
