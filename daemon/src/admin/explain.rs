//! `hanse explain`: where a workspace lives, what it survives, what it depends on in other regions, and the commands
//! that change this.
//!
//! The tree and the federation's status supply everything except the providers. Only the home has a workspace's
//! APIBindings, so one of its daemons is asked for them. If none responds, the explanation says so and has the rest.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use hanse_api_kinds::path_reference::PathReference;
use hanse_api_kinds::workspace_type::{BUILT_IN, type_of};
use hanse_api_publication::excerpt::scope;
use hanse_base::id::{ClusterId, DaemonId};
use hanse_schema::export::BINDINGS;
use hanse_schema::metadata;
use hanse_store::sites::Survival;
use hanse_store::state::{ROOT, State};
use hanse_sync::stream_kind::StreamKind;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::admin::survival::voters;
use crate::config::Config;
use crate::members::verbs::leader_in;
use crate::peers::forwarding::Forwarding;
use crate::status::{DaemonStatus, FederationStatus, Question, RegionStatus, Standby};

/// The response to `{"request":"explain"}`.
#[derive(Debug, Serialize)]
pub(crate) struct Explanation {
    asked: String,
    /// The workspace's path; its id if it has none.
    path: String,
    id: ClusterId,
    #[serde(rename = "type")]
    of_type: Option<String>,
    home: HomeRegion,
    /// What the workspace needs from other regions.
    dependencies: Vec<Dependency>,
    /// Why providers may be missing from the dependencies.
    providers_incomplete: Option<String>,
    /// `copy_age_s_max` of the home, or of the asked daemon if the home has not responded.
    copy_age_ms_max: u64,
    advice: Vec<Advice>,
}

#[derive(Debug, Serialize)]
struct HomeRegion {
    region: String,
    state: RegionState,
    leader: Option<String>,
    survives: Option<Survival>,
    sites: Vec<String>,
    daemons: Vec<HomeDaemon>,
    standbys: Vec<Standby>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum RegionState {
    Ok,
    Leaderless,
    Unreachable,
    Removed,
}

#[derive(Debug, Serialize)]
struct HomeDaemon {
    name: String,
    site: Option<String>,
    /// `voter` or `learner`; `None` if no daemon of the region knows.
    role: Option<&'static str>,
    reachable: bool,
}

#[derive(Debug, Serialize)]
struct Dependency {
    /// `parent`, `type` or `provider`.
    kind: &'static str,
    /// The path of the parent, the type or the export.
    name: String,
    region: String,
    state: RegionState,
    survives: Option<Survival>,
    /// The effect while that region is lost.
    when_lost: &'static str,
    /// The further effect once the copies of its publications are too old.
    after_copy_age: &'static str,
}

#[derive(Debug, Serialize)]
struct Advice {
    goal: String,
    commands: Vec<String>,
}

/// The response to [`Question::Providers`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Providers {
    /// The exports that the first [`BINDINGS_MAX`] bindings name: the provider's logical cluster, and the name.
    exports: BTreeSet<(ClusterId, String)>,
    /// The number of further bindings.
    omitted: u64,
    copy_age_ms_max: u64,
}

/// Explains the workspace with this path or id.
///
/// # Errors
/// There is no such workspace. The message says what to do.
pub(crate) async fn explain(
    config: &Config,
    state: &State,
    forwarding: &Forwarding,
    statuses: &FederationStatus,
    path: &str,
) -> Result<Explanation, String> {
    let path = path.strip_prefix(':').unwrap_or(path);
    let unknown = || format!("there is no workspace {path} here: look at `hanse tree` for those that are");
    let id = state.resolve(path).filter(|id| !id.as_str().starts_with("system:")).ok_or_else(unknown)?;
    let home = state.home_of(&id).ok_or_else(unknown)?;
    let bound = if home == state.group() {
        providers(config, state, &id)
    } else {
        ask(forwarding, find(&statuses.regions, home.as_str()), &id).await
    };
    let view = View { state, regions: &statuses.regions, home: home.as_str(), id: &id };
    Ok(view.explanation(&statuses.asked, bound, copy_age_ms_max(config)))
}

/// Reads the providers of a logical cluster from its bindings. A binding whose provider does not exist has none.
///
/// # Errors
/// This replica does not hold the logical cluster.
pub(crate) fn providers(config: &Config, state: &State, cluster: &ClusterId) -> Result<Providers, String> {
    if state.cluster(cluster).is_none() {
        return Err(format!("{} does not hold its objects", config.own().name));
    }
    let bindings = scope(BINDINGS, Some(cluster));
    let export = |binding: Value| {
        let reference = PathReference::of(&binding["spec"]["reference"]["export"]);
        let bound = binding["status"]["apiExportClusterName"].as_str().and_then(|id| ClusterId::new(id).ok());
        let provider = bound.or_else(|| state.resolve(&reference.path))?;
        Some((provider, reference.name.chars().take(NAME_CHARS_MAX).collect::<String>()))
    };
    let objects = state.list(&bindings, None).take(BINDINGS_MAX);
    let exports = objects.filter_map(|(_, object)| export(serde_json::from_slice(&object.bytes()).ok()?)).collect();
    let omitted = state.count(&bindings).saturating_sub(BINDINGS_MAX as u64);
    Ok(Providers { exports, omitted, copy_age_ms_max: copy_age_ms_max(config) })
}

/// Asks daemons of the home that have just responded, the one with the newest state first.
async fn ask(forwarding: &Forwarding, home: Option<&RegionStatus>, cluster: &ClusterId) -> Result<Providers, String> {
    let question = serde_json::to_vec(&Question::Providers { cluster: cluster.clone() });
    let question = Bytes::from(question.map_err(|error| error.to_string())?);
    let all = home.map(|region| region.daemons.as_slice()).unwrap_or_default();
    let mut daemons: Vec<&DaemonStatus> = all.iter().filter(|daemon| daemon.reachable).collect();
    daemons.sort_by_key(|daemon| daemon.applied);
    let mut why = "only its home knows them, and no daemon of it answers".to_owned();
    for daemon in daemons.into_iter().rev().take(ASKED_MAX) {
        let response = forwarding.mesh().call(DaemonId(daemon.daemon), StreamKind::Status, question.clone(), ASK_MAX);
        let response = response.await.map_err(|error| forwarding.named(&error.to_string()));
        match response.and_then(|response| decode(&daemon.name, &response)) {
            Ok(providers) => return Ok(providers),
            Err(error) => why = error,
        }
    }
    Err(why)
}

fn decode(name: &str, response: &[u8]) -> Result<Providers, String> {
    let unreadable = |error: serde_json::Error| format!("the answer of {name} cannot be read: {error}");
    let response: Value = serde_json::from_slice(response).map_err(unreadable)?;
    match response["error"].as_str() {
        Some(error) if error.starts_with("the question is not understood") => Err(format!(
            "{name} is too old to name them: upgrade it, or type `kubectl get apibindings` in the workspace"
        )),
        Some(error) => Err(error.to_owned()),
        None => Providers::deserialize(&response).map_err(unreadable),
    }
}

/// One workspace in the federation.
struct View<'a> {
    state: &'a State,
    regions: &'a [RegionStatus],
    /// The workspace's home group.
    home: &'a str,
    id: &'a ClusterId,
}

impl View<'_> {
    fn explanation(&self, asked: &str, bound: Result<Providers, String>, own_age_ms_max: u64) -> Explanation {
        let (exports, providers_incomplete, copy_age_ms_max) = match bound {
            Ok(Providers { exports, omitted, copy_age_ms_max }) => {
                let more = format!("{omitted} more bindings are not read: type `kubectl get apibindings` there");
                (exports, (omitted > 0).then_some(more), copy_age_ms_max)
            }
            Err(why) => (BTreeSet::new(), Some(why), own_age_ms_max),
        };
        let (path, of_type, home) = (self.path(self.id), type_of(self.state, self.id), self.home_region());
        let parent = self.state.tree().get(self.id).and_then(|node| node.parent.as_ref());
        let mut dependencies = Vec::new();
        dependencies.extend(parent.and_then(|parent| self.dependency(&PARENT, parent, self.path(parent))));
        if let Some((cluster, name)) = of_type.as_ref().filter(|(cluster, name)| !is_built_in(cluster, name)) {
            dependencies.extend(self.dependency(&TYPE, cluster, self.qualified(cluster, name)));
        }
        for (cluster, name) in exports.iter().take(BINDINGS_MAX) {
            dependencies.extend(self.dependency(&PROVIDER, cluster, self.qualified(cluster, name)));
        }
        Explanation {
            asked: asked.to_owned(),
            id: self.id.clone(),
            of_type: of_type.map(|(cluster, name)| self.qualified(&cluster, &name)),
            advice: self.advice(&path, &home),
            path,
            home,
            dependencies,
            providers_incomplete,
            copy_age_ms_max,
        }
    }

    fn path(&self, cluster: &ClusterId) -> String {
        self.state.tree().path_or_id(cluster)
    }

    fn qualified(&self, cluster: &ClusterId, name: &str) -> String {
        format!("{}:{name}", self.path(cluster))
    }

    fn home_region(&self) -> HomeRegion {
        let (found, removed) = (find(self.regions, self.home), RegionStatus::default());
        let region = found.unwrap_or(&removed);
        let voting = voters(region);
        let daemon = |daemon: &DaemonStatus| HomeDaemon {
            name: daemon.name.clone(),
            site: daemon.site.clone(),
            role: (!voting.is_empty()).then_some(if voting.contains(&daemon.daemon) { "voter" } else { "learner" }),
            reachable: daemon.reachable,
        };
        HomeRegion {
            region: self.home.to_owned(),
            state: state_of(found),
            leader: leader_in(region).map(|leader| leader.name.clone()),
            survives: region.survives,
            sites: region.sites.clone(),
            daemons: region.daemons.iter().map(daemon).collect(),
            standbys: region.standbys.clone(),
        }
    }

    /// The dependency on a logical cluster; `None` if that lives in the workspace's own region, or is deleted.
    fn dependency(&self, effects: &Effects, cluster: &ClusterId, name: String) -> Option<Dependency> {
        let group = self.state.home_of(cluster).filter(|group| group.as_str() != self.home)?;
        let region = find(self.regions, group.as_str());
        Some(Dependency {
            kind: effects.kind,
            name,
            region: group.to_string(),
            state: state_of(region),
            survives: region.and_then(|region| region.survives),
            when_lost: effects.when_lost,
            after_copy_age: effects.after_copy_age,
        })
    }

    fn advice(&self, path: &str, home: &HomeRegion) -> Vec<Advice> {
        let region = self.home;
        let advice = |goal: String, commands: &[&str]| Advice {
            goal,
            commands: commands.iter().copied().map(str::to_owned).collect(),
        };
        match home.state {
            RegionState::Ok => {}
            RegionState::Leaderless => {
                let goal = format!("If most voters of {region} are lost for good, type at a daemon that is left");
                return vec![advice(goal, &[&format!("hanse region takeover {region}")])];
            }
            RegionState::Unreachable => {
                let goal = format!("Start the daemons of {region}. If they are lost, follow docs/operate/disaster.md");
                return vec![advice(goal, &[])];
            }
            RegionState::Removed => {
                let goal = "To get it back from a backup, delete it, then type (see docs/operate/disaster.md)";
                let restore = format!("hanse restore workspace --from FILE --to {path} --region REGION");
                return vec![advice(goal.to_owned(), &[&restore])];
            }
        }
        let (mut all, join) = (Vec::new(), "hansed join --token TOKEN --address HOST --site SITE");
        if home.survives == Some(Survival::Zone) {
            let goal = format!("To give {region} a standby, make a token in {region}, and join at another site");
            all.push(advice(goal, &["hanse token create --role learner", join]));
        }
        if home.survives != Some(Survival::Region) {
            let goal = format!("To keep {region} writing when a site is lost, add voters until no site has half");
            all.push(advice(goal, &["hanse token create --role learner", join, "hanse members promote NAME"]));
        }
        let stretched = self.regions.iter().find(|other| other.survives == Some(Survival::Region));
        if let Some(other) = stretched.filter(|_| home.survives != Some(Survival::Region)) {
            let other = &other.region;
            let goal = format!("Region {other} survives the loss of a site. To move the workspace there");
            all.push(advice(goal, &[&format!("hanse ws move :{path} --region {other}")]));
        }
        let backup = format!("hanse backup region --region {region} --to FILE");
        all.push(advice("To survive the loss of all its disks, keep a backup elsewhere".to_owned(), &[&backup]));
        all
    }
}

fn find<'a>(regions: &'a [RegionStatus], group: &str) -> Option<&'a RegionStatus> {
    regions.iter().find(|region| region.group == group)
}

fn state_of(region: Option<&RegionStatus>) -> RegionState {
    match region {
        None => RegionState::Removed,
        Some(region) if !region.reachable => RegionState::Unreachable,
        Some(region) if leader_in(region).is_none() => RegionState::Leaderless,
        Some(_) => RegionState::Ok,
    }
}

/// The built-in types work in every region without `root`'s.
fn is_built_in(cluster: &ClusterId, name: &str) -> bool {
    cluster.as_str() == ROOT && BUILT_IN.iter().any(|object| metadata::name(object) == name)
}

fn copy_age_ms_max(config: &Config) -> u64 {
    u64::try_from(config.workspaces.copy_age_max.as_millis()).unwrap_or(u64::MAX)
}

/// What the loss of one kind of dependency does to a workspace.
struct Effects {
    kind: &'static str,
    when_lost: &'static str,
    after_copy_age: &'static str,
}

const PARENT: Effects = Effects {
    kind: "parent",
    when_lost: "requests in it go on; a copy of the parent's rules decides who lists or deletes it",
    after_copy_age: "only administrators list or delete it, or create workspaces beside it",
};
const TYPE: Effects = Effects {
    kind: "type",
    when_lost: "requests in it go on; a copy of the type decides which children it may have",
    after_copy_age: "only administrators create workspaces in it",
};
const PROVIDER: Effects = Effects {
    kind: "provider",
    when_lost: "its bound objects are read and written; controllers and webhooks that run there stop",
    after_copy_age: "new bindings and the provider's controllers get 503; with a maximalPermissionPolicy, so do its users",
};

/// The bindings that are read for one explanation.
const BINDINGS_MAX: usize = 100;
/// The longest name of an export.
const NAME_CHARS_MAX: usize = 253;
/// The daemons of the home that are asked, one after another.
const ASKED_MAX: usize = 3;
/// Timeout for each of them. The timeout of `hanse` is longer than all together.
const ASK_MAX: Duration = Duration::from_millis(1_500);

#[cfg(test)]
mod tests {
    use hanse_schema::export::BINDINGS;
    use hanse_store::home::Home;
    use hanse_store::key::Key;
    use hanse_store::object::Draft;
    use hanse_store::sites::Survival;
    use hanse_store::txn::{Operation, Outcome};
    use serde_json::{Value, json};

    use super::{BINDINGS_MAX, View, decode, providers};
    use crate::status::{DaemonStatus, RegionStatus};
    use crate::testing::{cluster, config, create, group, txn};

    fn region(name: &str, survives: Survival, reachable: bool, leader: Option<u64>) -> RegionStatus {
        let daemon =
            DaemonStatus { name: format!("{name}-1"), daemon: 1, reachable, leader, ..DaemonStatus::default() };
        RegionStatus {
            region: name.to_owned(),
            group: name.to_owned(),
            reachable,
            daemons: vec![daemon],
            survives: Some(survives),
            ..RegionStatus::default()
        }
    }

    /// Explains a child of `root` that lives in `us`, and that binds so many exports of `root`.
    fn explained(regions: &[RegionStatus], bindings: usize) -> Value {
        let (home, id) = (group("us"), cluster("shop1"));
        create(&home, "root", "shop", "shop1");
        for number in 0..bindings {
            let name = format!("sea{number}");
            let binding = json!({
                "metadata": {"name": name},
                "spec": {"reference": {"export": {"path": "root:renamed", "name": name}}},
                "status": {"apiExportClusterName": "root"},
            });
            let put = Operation::Put(Key::new(BINDINGS, &id, "", &name).unwrap(), Draft::of(&binding).unwrap());
            let outcomes = home.apply(&[txn(put)]);
            assert!(matches!(outcomes[..], [Outcome::Done { .. }]), "{outcomes:?}");
        }
        let state = home.read_local();
        let view = View { state: &state, regions, home: "us", id: &id };
        json!(view.explanation("us-1", providers(&config(), &state, &id), 0))
    }

    #[test]
    fn the_parent_and_a_bounded_number_of_providers_are_named_with_their_regions() {
        let regions = [region("eu", Survival::Standby, false, None), region("us", Survival::Zone, true, Some(1))];
        let told = explained(&regions, 1);
        let fields = |one: &Value| json!([one["kind"], one["name"], one["region"], one["state"], one["survives"]]);
        assert_eq!(
            told["dependencies"].as_array().unwrap().iter().map(fields).collect::<Value>(),
            json!([
                ["parent", "root", "eu", "unreachable", "standby"],
                ["provider", "root:sea0", "eu", "unreachable", "standby"]
            ])
        );
        assert!(told["providers_incomplete"].is_null(), "{told}");
        let told = explained(&regions, BINDINGS_MAX + 2);
        assert_eq!(told["dependencies"].as_array().unwrap().len(), BINDINGS_MAX + 1);
        assert!(told["providers_incomplete"].as_str().unwrap().starts_with("2 more"), "{told}");
    }

    #[test]
    fn the_advice_fits_the_state_of_the_home() {
        let world = || region("world", Survival::Region, true, Some(1));
        let cases = [
            (vec![region("us", Survival::Zone, true, Some(1))], "a standby", "ws move"),
            (vec![region("us", Survival::Standby, true, Some(1)), world()], "--region world", "a standby"),
            (vec![region("us", Survival::Region, true, Some(1)), world()], "hanse backup region", "hansed join"),
            (vec![region("us", Survival::Standby, true, None)], "hanse region takeover us", "hansed join"),
            (vec![region("us", Survival::Zone, false, None)], "disaster.md", "takeover"),
            (vec![world()], "hanse restore workspace", "hanse backup"),
        ];
        for (regions, said, unsaid) in cases {
            let advice = explained(&regions, 0)["advice"].to_string();
            assert!(advice.contains(said) && !advice.contains(unsaid), "{advice}");
        }
    }

    #[test]
    fn an_older_daemon_is_named_as_the_reason_for_unknown_providers() {
        let response = br#"{"error":"the question is not understood: unknown variant `providers`"}"#;
        assert!(decode("us-1", response).unwrap_err().starts_with("us-1 is too old"));
        assert!(decode("us-1", b"[]").unwrap_err().contains("cannot be read"));
    }
}
