//! `hanse status`: the queried daemon's view of the federation, as two tables.

use serde::Deserialize;

use crate::output::{Form, lines};
use crate::survival::{Standby, is_named, meaning};
use crate::table::{age, narrowed};

/// The response to `{"request":"status"}`. Fields that a newer daemon adds are ignored; fields that an unreachable
/// daemon lacks are shown as `-`.
#[derive(Debug, Deserialize)]
pub(crate) struct Status {
    #[serde(default)]
    federation: String,
    #[serde(default)]
    asked: String,
    warning: Option<String>,
    regions: Vec<Region>,
    #[serde(default)]
    findings: Vec<Finding>,
    #[serde(default)]
    notes: Vec<Note>,
}

/// A risk of a federation that works as it was set up.
#[derive(Debug, Deserialize)]
struct Note {
    about: String,
    what: String,
    remedy: String,
}

/// A problem that the daemon has diagnosed, with its remedy.
#[derive(Debug, Deserialize)]
struct Finding {
    severity: String,
    about: String,
    what: String,
    remedy: String,
}

#[derive(Debug, Deserialize)]
struct Region {
    region: String,
    group: String,
    #[serde(default)]
    founder: bool,
    reachable: bool,
    error: Option<String>,
    #[serde(default)]
    daemons: Vec<Daemon>,
    survives: Option<String>,
    #[serde(default)]
    sites: Vec<String>,
    #[serde(default)]
    standbys: Vec<Standby>,
}

#[derive(Debug, Deserialize)]
struct Daemon {
    name: String,
    daemon: u64,
    site: Option<String>,
    version: Option<String>,
    reachable: bool,
    error: Option<String>,
    role: Option<String>,
    leader: Option<u64>,
    term: Option<u64>,
    last_log: Option<u64>,
    committed: Option<u64>,
    applied: Option<u64>,
    snapshot: Option<u64>,
    revision: Option<u64>,
    uptime_ms: Option<u64>,
    rss_bytes: Option<u64>,
    workspaces: Option<u64>,
    tree: Option<Tree>,
    #[serde(default)]
    links: Vec<Link>,
    /// The newest format that the daemon reads, and the one that its region writes. A daemon of the first release
    /// reports neither.
    #[serde(default = "first_format")]
    reads_format: u64,
    #[serde(default = "first_format")]
    writes_format: u64,
}

const fn first_format() -> u64 {
    1
}

#[derive(Debug, Deserialize)]
struct Tree {
    #[serde(default)]
    digest: String,
    #[serde(default)]
    workspaces: u64,
    #[serde(default)]
    lag: Vec<Lag>,
}

#[derive(Debug, Deserialize)]
struct Lag {
    group: String,
    behind: Option<u64>,
    last_contact_ms: Option<u64>,
}

#[derive(Debug, Deserialize)]
struct Link {
    state: String,
}

impl Status {
    /// Whether anything is unreachable, without a leader, or broken.
    pub(crate) fn is_degraded(&self) -> bool {
        let is_broken = self.findings.iter().any(|finding| finding.severity == "error");
        is_broken
            || self.warning.is_some()
            || self.regions.iter().any(|region| {
                !region.reachable || region.leader().is_none() || region.daemons.iter().any(|daemon| !daemon.reachable)
            })
    }

    /// Formats the status as human-readable tables.
    pub(crate) fn table(&self, form: Form) -> String {
        let regions: Vec<Vec<String>> = self.regions.iter().map(Region::row).collect();
        let all = || self.regions.iter().flat_map(|region| &region.daemons);
        let (mut headers, mut daemons) = (DAEMON_HEADERS.to_vec(), all().map(Daemon::row).collect::<Vec<_>>());
        let has_sites = self.regions.iter().any(Region::names_sites);
        if has_sites {
            headers.insert(1, "SITE");
            for (row, daemon) in daemons.iter_mut().zip(all()) {
                row.insert(1, daemon.site.clone().unwrap_or_else(dash));
            }
        }
        let mut text = format!("Federation {}, as {} sees it\n\n", self.federation, self.asked);
        if let Some(warning) = &self.warning {
            text.push_str(&format!("{warning}\n\n"));
        }
        text.push_str(&narrowed(form, &REGION_HEADERS, &["GROUP", "WRITES"], &[], &regions));
        text.push('\n');
        text.push_str(&narrowed(form, &headers, &["READS"], &DETAILS, &daemons));
        if has_sites {
            text.push('\n');
            text.extend(self.regions.iter().map(Region::survival));
        }
        // An older daemon reports no findings, only errors for what it could not reach.
        let errors: Vec<String> = self.regions.iter().flat_map(Region::errors).collect();
        let findings: Vec<String> = self.findings.iter().map(Finding::show).collect();
        let mut remarks = if findings.is_empty() { errors } else { findings };
        remarks
            .extend(self.notes.iter().map(|note| format!("note: {}: {}\n  -> {}", note.about, note.what, note.remedy)));
        if !remarks.is_empty() {
            text.push_str(&format!("\n{}\n", remarks.join("\n")));
        }
        text
    }
}

const REGION_HEADERS: [&str; 8] = ["REGION", "GROUP", "STATE", "DAEMONS", "LEADER", "WORKSPACES", "FOUNDER", "WRITES"];
const DETAILS: [&str; 7] = ["LOG", "COMMITTED", "SNAPSHOT", "REVISION", "TREE", "TREE-SIZE", "BEHIND"];
const DAEMON_HEADERS: [&str; 16] = [
    "DAEMON",
    "ROLE",
    "TERM",
    "LOG",
    "COMMITTED",
    "APPLIED",
    "SNAPSHOT",
    "REVISION",
    "TREE",
    "TREE-SIZE",
    "BEHIND",
    "LINKS",
    "MEMORY",
    "UPTIME",
    "READS",
    "VERSION",
];

impl Finding {
    fn show(&self) -> String {
        format!("{}: {}: {}\n  -> {}", self.severity, self.about, self.what, self.remedy)
    }
}

impl Region {
    /// The leader that the daemons of the region agree on: the one named in the highest term.
    fn leader(&self) -> Option<&Daemon> {
        let newest = self
            .daemons
            .iter()
            .filter(|daemon| daemon.reachable && daemon.leader.is_some())
            .max_by_key(|daemon| daemon.term)?;
        self.daemons.iter().find(|daemon| Some(daemon.daemon) == newest.leader)
    }

    fn row(&self) -> Vec<String> {
        let up = self.daemons.iter().filter(|daemon| daemon.reachable).count();
        let state = match (self.reachable, self.leader()) {
            (false, _) => "unreachable",
            (true, None) => "no leader",
            (true, Some(_)) if up < self.daemons.len() => "degraded",
            (true, Some(_)) => "ok",
        };
        // Uses the replica with the highest applied index.
        let newest = self.daemons.iter().filter(|daemon| daemon.reachable).max_by_key(|daemon| daemon.applied);
        vec![
            self.region.clone(),
            self.group.clone(),
            state.to_owned(),
            format!("{up}/{}", self.daemons.len()),
            self.leader().map_or_else(dash, |leader| leader.name.clone()),
            number(newest.and_then(|daemon| daemon.workspaces)),
            if self.founder { "yes" } else { "" }.to_owned(),
            newest.map_or_else(dash, |daemon| format!("format {}", daemon.writes_format)),
        ]
    }

    fn names_sites(&self) -> bool {
        self.sites.iter().any(|site| is_named(Some(site.as_str()), &self.region))
    }

    /// What it survives, and a line for each standby.
    fn survival(&self) -> String {
        let mut all = vec![format!("region {} {}", self.region, meaning(self.survives.as_deref()))];
        all.extend(self.standbys.iter().map(|standby| format!("  {}", standby.show())));
        lines(&all)
    }

    fn errors(&self) -> Vec<String> {
        let own = self.error.iter().map(|error| format!("region {}: {error}", self.region));
        let daemons = self
            .daemons
            .iter()
            .filter_map(|daemon| Some(format!("daemon {}: {}", daemon.name, daemon.error.as_ref()?)));
        own.chain(daemons).collect()
    }
}

impl Daemon {
    fn row(&self) -> Vec<String> {
        let role = if self.reachable { self.role.clone().unwrap_or_else(dash) } else { "unreachable".to_owned() };
        let behind = self.tree.as_ref().map_or_else(dash, |tree| {
            let lags: Vec<String> = tree.lag.iter().map(Lag::show).collect();
            if lags.is_empty() { dash() } else { lags.join(",") }
        });
        let connected = self.links.iter().filter(|link| link.state == "connected").count();
        vec![
            self.name.clone(),
            role,
            number(self.term),
            number(self.last_log),
            number(self.committed),
            number(self.applied),
            number(self.snapshot),
            number(self.revision),
            self.tree
                .as_ref()
                .filter(|tree| !tree.digest.is_empty())
                .map_or_else(dash, |tree| tree.digest.chars().take(DIGEST_CHARACTERS).collect()),
            number(self.tree.as_ref().map(|tree| tree.workspaces)),
            behind,
            if self.reachable { format!("{connected}/{}", self.links.len()) } else { dash() },
            self.rss_bytes.map_or_else(dash, |bytes| format!("{}Mi", bytes >> 20)),
            self.uptime_ms.map_or_else(dash, age),
            if self.reachable { format!("format {}", self.reads_format) } else { dash() },
            self.release().map_or_else(dash, str::to_owned),
        ]
    }

    /// The programs of 0.2.0 report 0.1.0. Only their format tells them apart.
    fn release(&self) -> Option<&str> {
        self.version
            .as_deref()
            .map(|version| if (version, self.reads_format) == ("0.1.0", 3) { "0.2.0" } else { version })
    }
}

impl Lag {
    /// Formats the lag as `us:0`, or, for an unreachable group, the time since the last contact: `us:?(12s)`.
    fn show(&self) -> String {
        match (self.behind, self.last_contact_ms) {
            (Some(behind), _) => format!("{}:{behind}", self.group),
            (None, Some(ms)) => format!("{}:?({})", self.group, age(ms)),
            (None, None) => format!("{}:?(never)", self.group),
        }
    }
}

fn number(value: Option<u64>) -> String {
    value.map_or_else(dash, |value| value.to_string())
}

fn dash() -> String {
    "-".to_owned()
}

/// Enough to see at a glance whether two trees are equal.
const DIGEST_CHARACTERS: usize = 8;

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::Status;

    fn daemon(name: &str, id: u64, leader: Option<u64>) -> Value {
        json!({
            "name": name, "daemon": id, "reachable": true, "role": if leader == Some(id) { "leader" } else { "follower" },
            "leader": leader, "term": 2, "last_log": 120, "committed": 120, "applied": 119, "snapshot": null,
            "revision": 57, "uptime_ms": 130_000, "rss_bytes": 31 << 20, "workspaces": 4, "new_field": 1,
            "version": "0.1.0", "reads_format": 3,
            "tree": {"digest": "0123456789abcdef", "workspaces": 9, "heads": [],
                "lag": [{"group": "us", "behind": 0, "last_contact_ms": 10}, {"group": "ap", "behind": null, "last_contact_ms": 12_000}]},
            "links": [{"daemon": 2, "state": "connected", "rtt_us": 80}, {"daemon": 3, "state": "down", "rtt_us": null}],
        })
    }

    fn status(regions: Value) -> Status {
        serde_json::from_value(json!({"federation": "f1", "now_ms": 1, "asked": "eu-1", "regions": regions})).unwrap()
    }

    #[test]
    fn what_is_out_of_reach_is_shown_with_its_reason() {
        let status = status(json!([
            {"region": "eu", "group": "eu", "founder": true, "reachable": true, "daemons": [daemon("eu-1", 1, Some(1))]},
            {"region": "ap", "group": "ap", "founder": false, "reachable": false, "error": "no daemon answers",
                "daemons": [{"name": "ap-1", "daemon": 3, "reachable": false, "error": "no answer within 1 s"}]},
        ]));
        assert!(status.is_degraded());
        assert_eq!(status.table(super::Form::Wide), EXPECTED);
        let short = status.table(super::Form::Table);
        assert!(short.lines().all(|line| line.len() <= 80));
        assert!(short.contains("0.2.0") && !short.contains("format") && !short.contains("GROUP"), "{short}");
    }

    #[test]
    fn a_region_is_degraded_without_a_leader_or_with_a_daemon_missing() {
        let region = |daemons: Value| json!([{"region": "eu", "group": "eu", "reachable": true, "daemons": daemons}]);
        let missing = json!({"name": "eu-2", "daemon": 2, "reachable": false});
        let whole = status(region(json!([daemon("eu-1", 1, Some(1)), daemon("eu-2", 2, Some(1))])));
        assert!(
            !whole.is_degraded() && whole.table(super::Form::Wide).contains("eu       eu      ok      2/2       eu-1"),
            "{}",
            whole.table(super::Form::Wide)
        );
        let leaderless = status(region(json!([daemon("eu-1", 1, None)])));
        assert!(leaderless.is_degraded() && leaderless.table(super::Form::Wide).contains("no leader"));
        let partial = status(region(json!([daemon("eu-1", 1, Some(1)), missing])));
        assert!(partial.is_degraded() && partial.table(super::Form::Wide).contains("degraded"));
    }

    #[test]
    fn sites_are_shown_once_one_is_named_and_a_note_is_no_fault() {
        let status = |site: &str| -> Status {
            let mut daemon = daemon("eu-1", 1, Some(1));
            daemon["site"] = json!(site);
            let region = json!({
                "region": "eu", "group": "eu", "reachable": true, "daemons": [daemon], "survives": "standby", "sites": [site],
                "standbys": [{"name": "eu-2", "site": "us", "up": true, "lag": 3, "heard_ms": 20}],
            });
            let note = json!({"about": "region eu", "what": "w", "remedy": "r"});
            serde_json::from_value(json!({"regions": [region], "notes": [note]})).unwrap()
        };
        let (plain, named) = (status("eu").table(super::Form::Table), status("west").table(super::Form::Table));
        assert!(!plain.contains("SITE") && !plain.contains("survives"), "{plain}");
        assert!(plain.ends_with("\nnote: region eu: w\n  -> r\n") && !status("eu").is_degraded(), "{plain}");
        assert!(named.contains("DAEMON   SITE   ROLE") && named.contains("eu-1     west   leader"), "{named}");
        assert!(named.contains("region eu survives") && named.contains("eu-2 at site us: 3 entries behind"), "{named}");
    }

    const EXPECTED: &str = "\
Federation f1, as eu-1 sees it

REGION   GROUP   STATE         DAEMONS   LEADER   WORKSPACES   FOUNDER   WRITES
eu       eu      ok            1/1       eu-1     4            yes       format 1
ap       ap      unreachable   0/1       -        -                      -

DAEMON   ROLE          TERM   LOG   COMMITTED   APPLIED   SNAPSHOT   REVISION   TREE       TREE-SIZE   BEHIND           LINKS   MEMORY   UPTIME   READS      VERSION
eu-1     leader        2      120   120         119       -          57         01234567   9           us:0,ap:?(12s)   1/2     31Mi     2m       format 3   0.2.0
ap-1     unreachable   -      -     -           -         -          -          -          -           -                -       -        -        -          -

region ap: no daemon answers
daemon ap-1: no answer within 1 s
";
}
