//! `hanse region`: the regions of the federation.

mod confirmation;

use clap::Subcommand;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::client::{self, Client, ClientError};
use crate::distrust;
use crate::evacuation::Evacuation;
use crate::table::render;
use crate::takeover;

/// What `hanse region` can do.
#[derive(Debug, Clone, Subcommand)]
pub(crate) enum Verb {
    /// Show the regions (as without a verb)
    List,
    /// Choose the site whose voters lead a region
    ///
    /// A leader at another site hands over to a voter there that has kept up for five seconds. At first, a region prefers
    /// the site of the daemon that founded it.
    #[command(after_help = "Examples:
  hanse region prefer us --region world
  hanse region prefer --none --region world")]
    Prefer {
        /// The site
        #[arg(required_unless_present = "none")]
        site: Option<String>,
        /// Prefer no site: whoever is elected stays the leader
        #[arg(long, conflicts_with = "site")]
        none: bool,
        /// The region, where daemons of several answer in the data directory
        #[arg(long)]
        region: Option<String>,
    },
    /// Refuse the tokens and certificates that a region has signed for workspaces that have left it
    ///
    /// Until then they go on working, even after the region's removal. Type it after a compromise of the region, at a
    /// daemon of the region that holds `root`. It cannot be undone, and can be repeated.
    #[command(after_help = "Examples:
  hanse region distrust ap

docs/operate/authentication.md tells the rest.")]
    Distrust {
        /// The former home
        name: String,
    },
    /// Make a standby its region, when the site of the voters is lost
    ///
    /// Type it on the standby's machine. It prints what may be lost, and asks. It refuses while any daemon still reaches
    /// one of the lost voters. Ids, tokens, exports and `root` stay. All regions stop talking to the old daemons.
    #[command(after_help = "Examples:
  hanse region takeover eu
  hanse region takeover eu --yes     without the question

docs/operate/disaster.md tells the rest.")]
    Takeover {
        /// The region; by default that of the daemon
        name: Option<String>,
        /// Do not ask
        #[arg(long, short)]
        yes: bool,
    },
    /// Move all workspaces out of a region, `root` too, and keep new ones out
    ///
    /// It needs an admin socket, and an administrator's kubeconfig. The workspaces stay in use. Ctrl-C stops it, and the
    /// same command goes on with those that are left.
    Drain(Evacuation),
    /// Remove a region from the federation for ever, with its name
    ///
    /// Only the region that holds `root` can remove one for all. It refuses while workspaces are at home in the region.
    /// With --force or --only-here it asks first if the region still answers. A removed region stops serving.
    #[command(after_help = "Examples:
  hanse region remove ap
  hanse region remove ap --force     a region that is lost, with its workspaces

When the region of `root` is lost for good, at a daemon of each region that is left:
  hanse region remove ap --only-here")]
    Remove {
        /// The region
        name: String,
        /// Lose the workspaces that are at home there
        #[arg(long)]
        force: bool,
        /// Let the asked daemon's region forget it, with its workspaces, and no other region. This cannot be undone
        #[arg(long)]
        only_here: bool,
        /// With --only-here: the region that forgets it, where daemons of several answer in the data directory
        #[arg(long, value_name = "REGION", requires = "only_here")]
        region: Option<String>,
        /// Do not ask, although the region still answers
        #[arg(long, short)]
        yes: bool,
    },
}

#[derive(Debug, Deserialize)]
struct Regions {
    regions: Vec<Region>,
    #[serde(default)]
    removed: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct Region {
    region: String,
    #[serde(default)]
    founder: bool,
    reachable: bool,
    daemons: u64,
    up: u64,
    voters: Option<u64>,
    leader: Option<String>,
}

impl Region {
    fn row(&self) -> Vec<String> {
        let dash = || "-".to_owned();
        let state = match (self.reachable, &self.leader) {
            (false, _) => "unreachable",
            (true, None) => "no leader",
            (true, Some(_)) if self.up < self.daemons => "degraded",
            (true, Some(_)) => "ok",
        };
        vec![
            self.region.clone(),
            state.to_owned(),
            format!("{}/{}", self.up, self.daemons),
            self.voters.map_or_else(dash, |voters| voters.to_string()),
            self.leader.clone().unwrap_or_else(dash),
            if self.founder { "yes" } else { "" }.to_owned(),
        ]
    }
}

/// Runs `hanse region`.
///
/// # Errors
/// A [`ClientError`]: no daemon responds, the daemon refuses, the outcome is unknown, or the region of `--only-here` is
/// ambiguous.
pub(crate) fn run(client: &Client, verb: Option<&Verb>, as_json: bool) -> Result<String, ClientError> {
    match verb {
        None | Some(Verb::List) => {
            let answer = client.ask(&json!({"request": "regions"}))?;
            let regions: Regions = client::read(&answer)?;
            if as_json {
                return Ok(format!("{answer:#}\n"));
            }
            let rows: Vec<Vec<String>> = regions.regions.iter().map(Region::row).collect();
            let mut text = render(&["REGION", "STATE", "DAEMONS", "VOTERS", "LEADER", "FOUNDER"], &rows);
            if !regions.removed.is_empty() {
                text.push_str(&format!("\nremoved: {}\n", regions.removed.join(", ")));
            }
            Ok(text)
        }
        Some(Verb::Prefer { site, region, .. }) => {
            let answer = client.of_region(region.as_deref())?.ask(&json!({"request": "prefer", "site": site}))?;
            let region = answer["region"].as_str().unwrap_or("?");
            Ok(match site {
                _ if as_json => format!("{answer:#}\n"),
                Some(site) => format!("region {region} prefers the site {site}: a voter there leads while it can\n"),
                None => format!("region {region} prefers no site\n"),
            })
        }
        Some(Verb::Distrust { name }) => distrust::run(&founders(client)?, name, as_json),
        Some(Verb::Takeover { name, yes }) => takeover::run(client, name.as_deref(), *yes, as_json),
        Some(Verb::Drain(evacuation)) => evacuation.run(client, as_json),
        Some(Verb::Remove { name, force, only_here, region, yes }) => {
            let needs_confirmation = (*force || *only_here) && !yes;
            // `--only-here` goes to a daemon of the affected region, not to one of the region of `root`.
            let (client, force) = if *only_here {
                (client.of_region(region.as_deref())?, json!("only-here"))
            } else {
                (founders(client)?, json!(force))
            };
            if needs_confirmation {
                confirmation::expect_lost_or_confirmed(&client, name, *only_here)?;
            }
            let answer = client.ask(&json!({"request": "remove-region", "name": name, "force": force}))?;
            Ok(if as_json { format!("{answer:#}\n") } else { removed(name, &answer) })
        }
    }
}

/// The message after a region's removal: its scope, and the number of workspaces lost.
fn removed(name: &str, answer: &Value) -> String {
    let number = |field: &str| answer[field].as_u64().unwrap_or(0);
    match answer["only"].as_str() {
        Some(only) => format!(
            "region {only} has forgotten {name}, for ever, and cannot reach the {} workspaces that are at home there any more\n\
             all other regions keep {name}, until the same is typed at a daemon of each\n\
             its workspaces can be deleted only once the region of `root` removes {name}, too\n",
            number("unreachable")
        ),
        None => {
            let lost = number("lost");
            let next = "they keep their paths, with the condition ContentLost: `hanse tree` shows them as Unavailable\n\
                        delete each with `kubectl delete workspace NAME` in its parent, or bring it back with\n\
                        `hanse restore workspace --from FILE --to PATH`\n";
            let next = if lost == 0 { "" } else { next };
            format!("region {name} has left the federation; {lost} workspaces were lost with it\n{next}")
        }
    }
}

/// Returns the region that holds `root`, if the queried daemon knows it.
///
/// # Errors
/// A [`ClientError`]: no daemon responds, the daemon refuses, or the response cannot be parsed.
pub(crate) fn founder(client: &Client) -> Result<Option<String>, ClientError> {
    let regions: Regions = client::read(&client.ask(&json!({"request": "regions"}))?)?;
    Ok(regions.regions.into_iter().find(|region| region.founder).map(|region| region.region))
}

/// Returns a client that prefers the daemons of the region of `root`, if their sockets are in the directory.
fn founders(client: &Client) -> Result<Client, ClientError> {
    let answer = client.ask(&json!({"request": "status"}))?;
    let regions = answer["regions"].as_array().cloned().unwrap_or_default();
    let founder = regions.iter().find(|region| region["founder"] == true);
    let daemons = founder.and_then(|region| region["daemons"].as_array().cloned()).unwrap_or_default();
    let names: Vec<&str> = daemons.iter().filter_map(|daemon| daemon["name"].as_str()).collect();
    Ok(client.of_daemons(&names))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::removed;

    #[test]
    fn a_region_that_one_other_has_forgotten_is_not_said_to_have_left() {
        let all = removed("ap", &json!({"region": "ap", "changed": true, "lost": 12}));
        assert!(all.starts_with("region ap has left the federation; 12 workspaces were lost with it\n"), "{all}");
        assert!(all.contains("kubectl delete workspace"), "{all}");
        assert_eq!(removed("ap", &json!({"region": "ap", "changed": true, "lost": 0})).lines().count(), 1);
        let one = removed("ap", &json!({"region": "ap", "changed": true, "only": "us", "unreachable": 12}));
        assert!(one.contains("region us has forgotten ap") && one.contains("all other regions keep ap"), "{one}");
        assert!(!one.contains("has left"), "{one}");
    }
}
