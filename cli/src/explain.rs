//! `hanse explain`: where a workspace lives, what it survives, and what it depends on.

use serde::Deserialize;
use serde_json::json;

use crate::client::{self, Client, ClientError};
use crate::output::lines;
use crate::survival::{Standby, meaning};
use crate::table::{age, render};

/// The response to `{"request":"explain"}`.
#[derive(Debug, Deserialize)]
struct Explanation {
    path: String,
    id: String,
    #[serde(rename = "type")]
    of_type: Option<String>,
    home: Home,
    dependencies: Vec<Dependency>,
    providers_incomplete: Option<String>,
    copy_age_ms_max: u64,
    advice: Vec<Advice>,
}

#[derive(Debug, Deserialize)]
struct Home {
    region: String,
    state: String,
    leader: Option<String>,
    survives: Option<String>,
    sites: Vec<String>,
    daemons: Vec<Daemon>,
    standbys: Vec<Standby>,
}

#[derive(Debug, Deserialize)]
struct Daemon {
    name: String,
    site: Option<String>,
    role: Option<String>,
    reachable: bool,
}

#[derive(Debug, Deserialize)]
struct Dependency {
    kind: String,
    name: String,
    region: String,
    state: String,
    survives: Option<String>,
    when_lost: String,
    after_copy_age: String,
}

#[derive(Debug, Deserialize)]
struct Advice {
    goal: String,
    commands: Vec<String>,
}

/// Runs `hanse explain`.
///
/// # Errors
/// A [`ClientError`]: no daemon responds, or it knows no such workspace.
pub(crate) fn run(client: &Client, path: &str, as_json: bool) -> Result<String, ClientError> {
    let answer = client.ask(&json!({"request": "explain", "path": path}))?;
    let explanation: Explanation = client::read(&answer)?;
    Ok(if as_json { format!("{answer:#}\n") } else { explanation.text() })
}

impl Explanation {
    fn text(&self) -> String {
        let of_type = self.of_type.as_ref().map(|name| format!(", type {name}")).unwrap_or_default();
        let first = format!("{} (id {}{of_type}) lives in region {}.", self.path, self.id, self.home.region);
        let mut parts = vec![lines(&[first]) + lines(&self.home.summary()).as_str()];
        if !self.home.daemons.is_empty() {
            parts.push(self.home.table());
        }
        parts.push(self.needs());
        for Advice { goal, commands } in &self.advice {
            let mut all = vec![format!("{goal}{}", if commands.is_empty() { "." } else { ":" })];
            all.extend(commands.iter().map(|command| format!("  {command}")));
            parts.push(lines(&all));
        }
        parts.join("\n")
    }

    /// The dependencies, and the effect of losing each kind of them.
    fn needs(&self) -> String {
        let incomplete = self.providers_incomplete.as_ref().map(|why| format!("Providers may be missing here: {why}."));
        if self.dependencies.is_empty() {
            return lines(&[incomplete.unwrap_or_else(|| "It depends on nothing in other regions.".to_owned())]);
        }
        let row = |one: &Dependency| {
            let survives = or_dash(one.survives.as_deref());
            vec![one.kind.clone(), one.name.clone(), one.region.clone(), one.state.clone(), survives]
        };
        let rows: Vec<Vec<String>> = self.dependencies.iter().map(row).collect();
        let mut kinds: Vec<&Dependency> = self.dependencies.iter().collect();
        kinds.dedup_by(|one, other| one.kind == other.kind);
        let mut effects = Vec::new();
        for one in kinds {
            effects.push(format!("Without the region of its {}:", one.kind));
            effects.push(format!("  at once: {}", one.when_lost));
            effects.push(format!("  after {}: {}", age(self.copy_age_ms_max), one.after_copy_age));
        }
        effects.extend(incomplete);
        format!("{}\n{}", render(&["DEPENDS ON", "NAME", "REGION", "STATE", "SURVIVES"], &rows), lines(&effects))
    }
}

impl Home {
    fn summary(&self) -> Vec<String> {
        let region = &self.region;
        let mut all = Vec::new();
        match self.state.as_str() {
            "removed" => return vec![format!("Region {region} is not in the federation any more: requests get 503.")],
            "unreachable" => {
                all.push(format!("No daemon of {region} answers: requests get 503. What follows was known before."));
            }
            "leaderless" => all.push(format!("Region {region} has no leader, and cannot write.")),
            _ => {}
        }
        all.push(format!("Region {region} {}.", meaning(self.survives.as_deref())));
        if self.state == "unreachable" && !self.sites.is_empty() {
            all.push(format!("Its sites: {}.", self.sites.join(", ")));
        }
        all.extend(self.standbys.iter().map(|standby| format!("  {}", standby.show())));
        all
    }

    fn table(&self) -> String {
        let row = |daemon: &Daemon| {
            let state = match (daemon.reachable, self.leader.as_ref() == Some(&daemon.name)) {
                (false, _) => "unreachable",
                (true, true) => "leader",
                (true, false) => "up",
            };
            let (site, role) = (or_dash(daemon.site.as_deref()), or_dash(daemon.role.as_deref()));
            vec![daemon.name.clone(), site, role, state.to_owned()]
        };
        render(&["DAEMON", "SITE", "ROLE", "STATE"], &self.daemons.iter().map(row).collect::<Vec<_>>())
    }
}

fn or_dash(text: Option<&str>) -> String {
    text.unwrap_or("-").to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::Explanation;

    fn answer() -> Value {
        let provider = |name: &str| {
            json!({"kind": "provider", "name": name, "region": "us", "state": "ok", "survives": "zone",
                   "when_lost": "less", "after_copy_age": "nothing"})
        };
        json!({
            "path": "root:shop", "id": "x1", "type": "root:universal", "copy_age_ms_max": 86_400_000,
            "home": {
                "region": "eu", "state": "ok", "leader": "eu-1", "survives": "standby", "sites": ["eu", "us"],
                "daemons": [{"name": "eu-1", "site": "eu", "role": "voter", "reachable": true},
                            {"name": "eu-2", "site": "us", "role": "learner", "reachable": false}],
                "standbys": [{"name": "eu-2", "site": "us", "up": false, "lag": 12, "heard_ms": 9_000}],
            },
            "dependencies": [provider("root:a"), provider("root:b")],
            "advice": [{"goal": "To rest", "commands": ["sleep 1"]}],
        })
    }

    fn text(answer: Value) -> String {
        serde_json::from_value::<Explanation>(answer).unwrap().text()
    }

    #[test]
    fn the_effect_of_a_loss_is_said_once_for_each_kind() {
        assert_eq!(text(answer()), EXPECTED);
    }

    #[test]
    fn unknown_providers_are_not_taken_for_none() {
        let mut answer = answer();
        answer["dependencies"] = json!([]);
        assert!(text(answer.clone()).contains("depends on nothing"));
        answer["home"]["state"] = json!("unreachable");
        answer["providers_incomplete"] = json!("no daemon answers");
        let text = text(answer);
        assert!(text.contains("Its sites: eu, us.") && text.contains("may be missing here: no daemon"), "{text}");
        assert!(!text.contains("depends on nothing"), "{text}");
    }

    const EXPECTED: &str = "\
root:shop (id x1, type root:universal) lives in region eu.
Region eu survives the loss of its main site by a takeover at a standby.
  standby eu-2 at site us: down, 12 entries behind, last heard 9s ago

DAEMON   SITE   ROLE      STATE
eu-1     eu     voter     leader
eu-2     us     learner   unreachable

DEPENDS ON   NAME     REGION   STATE   SURVIVES
provider     root:a   us       ok      zone
provider     root:b   us       ok      zone

Without the region of its provider:
  at once: less
  after 24h: nothing

To rest:
  sleep 1
";
}
