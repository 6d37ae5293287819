//! The administrator's membership commands. Each is one small transaction on the roster, and is rejected if it would
//! cost the region its quorum. The leader's reconciler then carries it out; `hanse` follows the progress through
//! [`Verbs::members`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hanse_api_http::federation::locate::root;
use hanse_base::clock::Clock;
use hanse_base::id::{DaemonId, RegionName};
use hanse_raft::error::MembershipError;
use hanse_raft::group::Group;
use hanse_raft::status::Role as RaftRole;
use hanse_store::home::Home;
use hanse_store::roster::{Member, MemberRole, Membership, MembershipChange, Removed, Roster};
use hanse_store::sites::Sites;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Refusal, Txn};
use hanse_sync::stream_kind::StreamKind;
use serde_json::{Value, json};

use crate::config::{Config, group_of, region_of};
use crate::members::order::{Force, Role};
use crate::members::site_verbs::lowered;
use crate::members::step::LeaderView;
use crate::peers::forwarding::Forwarding;
use crate::replica::workspace_tree::heads;
use crate::status::{DaemonStatus, FederationStatus, Head, Question};

/// Executes membership commands.
pub(crate) struct Verbs {
    /// This daemon.
    pub(crate) config: Arc<Config>,
    /// Raft.
    pub(crate) group: Group,
    /// The state that holds the roster.
    pub(crate) home: Arc<dyn Home>,
    /// The client for the leader.
    pub(crate) forwarding: Forwarding,
    /// Supplies the timestamps of transactions.
    pub(crate) clock: Arc<dyn Clock>,
}

/// A requested change to a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MemberAction {
    /// Make it a voter, and end any drain.
    Promote,
    /// Make it a learner.
    Demote,
    /// Keep it from voting and leading, temporarily.
    Drain,
    /// End its drain.
    Undrain,
    /// Remove it permanently.
    Remove,
}

/// The local region, as its leader sees it.
struct Region {
    membership: Arc<Membership>,
    roster: Roster,
    leader: DaemonStatus,
}

impl Verbs {
    /// Changes a member's desired state in the roster.
    ///
    /// # Errors
    /// The member is unknown, the region has no leader, the change endangers the quorum, or the commit fails. The
    /// message is one line that says what to do.
    pub(crate) async fn options(
        &self,
        name: &str,
        options: MemberAction,
        statuses: &FederationStatus,
    ) -> Result<Value, String> {
        for _ in 0..ATTEMPTS_MAX {
            let region = self.region(statuses).await?;
            if options == MemberAction::Remove
                && let Some(removed) = region.removed(name)
            {
                return Ok(json!({"name": removed.name, "daemon": removed.daemon, "changed": false}));
            }
            let member = self.find(&region, name)?;
            let version = region.roster.version;
            let next = desired(&member, options);
            let votes = next.as_ref().and_then(Option::as_ref).map(Member::is_voter);
            // The record's voters may be a moment behind the previous command.
            let sites = Sites { voters: region.voting(), ..Sites::of(&self.home.read_local()) };
            let change = match next {
                None => return Ok(json!({"name": member.name, "daemon": member.daemon, "changed": false})),
                Some(Some(member)) => {
                    self.may_put(&region, &member)?;
                    MembershipChange::PutMember { version, member }
                }
                Some(None) => {
                    region.may_lose(&member, "removing")?;
                    MembershipChange::RemoveMember { version, daemon: member.daemon }
                }
            };
            match self.change(change).await? {
                Outcome::Done { .. } => {
                    tracing::info!(name = %member.name, ?options, "an administrator changes a member");
                    let mut response = json!({"name": member.name, "daemon": member.daemon, "changed": true});
                    if let Some(warning) = lowered(&sites, self.config.region.as_str(), member.daemon, votes) {
                        response["warning"] = warning.into();
                    }
                    return Ok(response);
                }
                // The roster changed after it was read: retry.
                Outcome::Refused(Refusal::Changed { .. }) => {}
                Outcome::Refused(refusal) => return Err(refusal.to_string()),
            }
        }
        Err("the roster is changed by somebody else all the time: try again".to_owned())
    }

    /// Transfers leadership to another voter.
    ///
    /// # Errors
    /// As for [`Verbs::options`].
    pub(crate) async fn transfer(&self, name: Option<&str>, statuses: &FederationStatus) -> Result<Value, String> {
        let region = self.region(statuses).await?;
        let to = match name {
            Some(name) => Some(self.find(&region, name)?.daemon),
            None => None,
        };
        if to.is_some_and(|to| to.0 == region.leader.daemon) {
            return Ok(json!({"leader": region.leader.name, "changed": false}));
        }
        let leader = DaemonId(region.leader.daemon);
        let question = Question::Transfer { to: to.map(|to| to.0) };
        if leader == self.config.daemon {
            return self.respond(question).await;
        }
        let request = Bytes::from(serde_json::to_vec(&question).map_err(|error| error.to_string())?);
        let response = self.forwarding.mesh().call(leader, StreamKind::Status, request, TRANSFER_MAX).await;
        let response: Value = serde_json::from_slice(&response.map_err(|error| error.to_string())?)
            .map_err(|error| format!("the leader's answer cannot be read: {error}"))?;
        match response.get("error").and_then(Value::as_str) {
            Some(error) => Err(error.to_owned()),
            None => Ok(response),
        }
    }

    /// Executes a leadership transfer on the leader, for this or another daemon of the region.
    ///
    /// # Errors
    /// As for [`Verbs::options`].
    pub(crate) async fn respond(&self, question: Question) -> Result<Value, String> {
        let Question::Transfer { to } = question else { return Err("that is asked elsewhere".to_owned()) };
        let membership = Arc::clone(self.home.read_local().membership());
        let roster = membership.roster().ok_or_else(no_roster)?;
        let status = self.group.status();
        if status.role != RaftRole::Leader {
            return Err(MembershipError::NotLeader { leader: status.leader }.to_string());
        }
        let sites = Sites::of(&self.home.read_local());
        let preferred = sites.preferred_voters(roster, self.config.region.as_str());
        let unfit = self.group.unfit_to_lead(&status.voters).await;
        let view = LeaderView::of(&status, roster).preferring(&preferred).avoiding(&unfit);
        let desired: BTreeSet<DaemonId> = roster.voters().map(|member| member.daemon).collect();
        let named = to.map(DaemonId);
        let to = match named {
            Some(to) => view.can_lead(to).map(|()| to)?,
            None => view
                .successor(&status.voters, &desired)
                .ok_or_else(|| "there is no other voter that could lead now: look at `hanse members`".to_owned())?,
        };
        let name = |daemon: DaemonId| roster.member(daemon).map_or_else(|| daemon.to_string(), |it| it.name.clone());
        let leads = self.group.transfer_leader(to).await.map_err(|error| error.to_string())?;
        if named.is_some_and(|named| named != leads) {
            return Err(format!("{} leads now, and not {}: type the command again", name(leads), name(to)));
        }
        let mut response = json!({"leader": name(leads), "changed": true});
        if let Some(site) = sites.preferred.as_ref().filter(|_| view.prefers_others_to(leads)) {
            response["warning"] = json!(format!(
                "the leadership returns to the preferred site {site} as soon as a voter there has kept up for some \
                 seconds: `hanse region prefer SITE` or `hanse region prefer --none` changes that"
            ));
        }
        Ok(response)
    }

    /// Lists every daemon of the federation with its desired and its actual role.
    pub(crate) fn members(&self, statuses: &FederationStatus) -> Value {
        let membership = Arc::clone(self.home.read_local().membership());
        let by_id: BTreeMap<u64, &DaemonStatus> =
            statuses.regions.iter().flat_map(|region| &region.daemons).map(|daemon| (daemon.daemon, daemon)).collect();
        let directory = self.forwarding.directories().now();
        let roster_of = |region: &RegionName| {
            if *region == self.config.region { membership.roster() } else { membership.neighbours().get(region) }
        };
        let members: Vec<Value> = directory
            .members
            .iter()
            .map(|member| {
                let desired = roster_of(&member.region).and_then(|roster| roster.member(member.daemon));
                let leader = leader_of(statuses, &member.region);
                row(member, desired, leader, by_id.get(&member.daemon.0).copied())
            })
            .collect();
        let leader = leader_of(statuses, &self.config.region);
        let removed = membership.roster().map(|roster| roster.removed.clone()).unwrap_or_default();
        let in_raft = |daemon: DaemonId| {
            leader.is_some_and(|leader| leader.voters.contains(&daemon.0) || leader.learners.contains(&daemon.0))
        };
        let leaving: Vec<Value> = removed
            .iter()
            .filter(|removed| in_raft(removed.daemon))
            .map(|removed| json!({"name": removed.name, "daemon": removed.daemon}))
            .collect();
        let survives: BTreeMap<_, _> = statuses.regions.iter().map(|one| (&one.region, one.survives)).collect();
        json!({
            "federation": self.config.federation,
            "now_ms": self.clock.wall_ms(),
            "asked": self.config.own().name,
            "region": self.config.region,
            "version": membership.roster().map_or(0, |roster| roster.version),
            "leader": leader.map(|leader| &leader.name),
            "waits": leader.and_then(|leader| leader.waits.as_ref()),
            "members": members,
            "leaving": leaving,
            "survives": survives,
        })
    }

    /// All regions, and whether they can be reached.
    pub(crate) fn regions(&self, statuses: &FederationStatus) -> Value {
        let view = self.home.read_local();
        let membership = view.membership();
        let regions: Vec<Value> = statuses
            .regions
            .iter()
            .map(|region| {
                let name = RegionName::new(&region.region).ok();
                let own = name.as_ref() == Some(&self.config.region);
                let roster = name.and_then(|name| {
                    if own { membership.roster().cloned() } else { membership.neighbours().get(&name).cloned() }
                });
                json!({
                    "region": region.region,
                    "founder": region.founder,
                    "reachable": region.reachable,
                    "daemons": region.daemons.len(),
                    "up": region.daemons.iter().filter(|daemon| daemon.reachable).count(),
                    "voters": roster.as_ref().map(|roster| roster.voters().count()),
                    "leader": leader_in(region).map(|leader| &leader.name),
                    "version": roster.map(|roster| roster.version),
                })
            })
            .collect();
        json!({"asked": self.config.own().name, "regions": regions, "removed": membership.removed_regions()})
    }

    /// Removes a region from the federation. With `Force::OnlyHere`, only the local region forgets it.
    ///
    /// # Errors
    /// As for [`Verbs::options`].
    pub(crate) async fn remove_region(
        &self,
        name: &str,
        force: Force,
        statuses: &FederationStatus,
    ) -> Result<Value, String> {
        let region = RegionName::new(name).map_err(|error| error.to_string())?;
        let (group, own) = (group_of(&region), &self.config.region);
        let owner_of_root = |view: &State| {
            let owner = view.owner_of_root().map_or_else(|| self.config.founder.clone(), region_of);
            // A region that was away, or restored, may have missed that `root` has left a region that is gone now.
            if owner == region && !(force == Force::OnlyHere && view.has_later_root()) {
                return Err(format!("`root` is at home in {region}, and cannot be without it"));
            }
            Ok(owner)
        };
        owner_of_root(&self.home.read_local())?;
        if region == *own {
            return Err(format!("{region} is this daemon's own region: remove it from another region"));
        }
        self.leader(statuses)?;
        let view = self.home.read_linearizable().await.map_err(|error| error.to_string())?;
        let living = view.tree().iter().filter(|(_, node)| node.owner == group && !node.row.deleted).count();
        let of_root = owner_of_root(&view)?;
        may_remove(own, &of_root, &region, living, force)?;
        if force == Force::Nothing && view.membership().neighbours().contains_key(&region) {
            holds_all(&view, &region, leader_of(statuses, &region))?;
            all_follow_root(&view, &region, statuses)?;
        }
        if of_root == region {
            // Only a known region can be removed. No effect if it is known.
            self.change(MembershipChange::SetNeighbour { region: region.clone(), roster: Roster::default() }).await?;
        }
        match self.change(MembershipChange::RemoveRegion { region: region.clone() }).await? {
            Outcome::Done { .. } if force == Force::OnlyHere => {
                tracing::warn!(%region, living, "an administrator let this region alone forget another one");
                Ok(json!({"region": region, "changed": true, "only": own, "unreachable": living}))
            }
            Outcome::Done { .. } => {
                tracing::warn!(%region, living, "an administrator removed a region from the federation");
                Ok(json!({"region": region, "changed": true, "lost": living}))
            }
            Outcome::Refused(Refusal::Missing { .. }) => {
                Err(format!("there is no region {region}: look at `hanse region list`"))
            }
            Outcome::Refused(refusal) => Err(refusal.to_string()),
        }
    }

    /// Proposes one change.
    pub(crate) async fn change(&self, change: MembershipChange) -> Result<Outcome, String> {
        let operations = vec![Operation::Membership(change)];
        let txn = Txn { time_ms: self.clock.wall_ms(), preconditions: Vec::new(), operations };
        self.home.submit(txn).await.map_err(|error| error.to_string())
    }

    async fn region(&self, statuses: &FederationStatus) -> Result<Region, String> {
        let leader = self.leader(statuses)?.clone();
        let view = self.home.read_linearizable().await.map_err(|error| error.to_string())?;
        let membership = Arc::clone(view.membership());
        let roster = membership.roster().cloned().ok_or_else(no_roster)?;
        Ok(Region { membership, roster, leader })
    }

    /// The leader of the local region. Callers check it before anything that needs a leader, which would otherwise
    /// block in vain and beyond the client's timeout.
    pub(super) fn leader<'a>(&self, statuses: &'a FederationStatus) -> Result<&'a DaemonStatus, String> {
        leader_of(statuses, &self.config.region).ok_or_else(|| {
            format!(
                "region {} has no leader that can be reached: look at `hanse status`, and start the daemons that do not answer; if most \
                 of its voters are lost for good, `hansed recover` begins it anew from a disk that is left",
                self.config.region
            )
        })
    }

    fn find(&self, region: &Region, name: &str) -> Result<Member, String> {
        if let Some(member) = region.roster.named(name) {
            return Ok(member.clone());
        }
        let elsewhere = |(_, roster): &(&RegionName, &Roster)| roster.named(name).is_some();
        if let Some((other, _)) = region.membership.neighbours().iter().find(elsewhere) {
            return Err(format!(
                "{name} is of region {other}, which changes its members itself: ask one of its daemons, with --socket PATH"
            ));
        }
        if region.removed(name).is_some() {
            return Err(format!("{name} was removed: it comes back only by joining anew (`hanse token create`)"));
        }
        Err(format!("there is no member {name} in region {}: look at `hanse members`", self.config.region))
    }

    /// Checks that the region can still write after this change to a member.
    fn may_put(&self, region: &Region, member: &Member) -> Result<(), String> {
        if member.is_voter() {
            if !region.is_live(member.daemon) {
                return Err(format!(
                    "{} is not there, and a voter that is not there costs the region the safety of one: start it first",
                    member.name
                ));
            }
            return Ok(());
        }
        region.may_lose(member, if member.drained { "draining" } else { "demoting" })
    }
}

impl Region {
    /// The last removed member with this name, if no current member has it.
    fn removed(&self, name: &str) -> Option<&Removed> {
        let is_free = self.roster.named(name).is_none();
        self.roster.removed.iter().rfind(|removed| is_free && removed.name == name)
    }

    /// The members that vote in Raft and are meant to.
    fn voting(&self) -> BTreeSet<DaemonId> {
        let desired = self.roster.voters().map(|member| member.daemon);
        desired.filter(|daemon| self.leader.voters.contains(&daemon.0)).collect()
    }

    fn is_live(&self, daemon: DaemonId) -> bool {
        let mut followers = self.leader.followers.iter();
        self.leader.daemon == daemon.0 || followers.any(|follower| follower.daemon == daemon.0 && follower.is_live)
    }

    /// Checks that the remaining voters can still elect a leader and commit. Counts only those that are live and
    /// already voters in Raft.
    fn may_lose(&self, member: &Member, doing: &str) -> Result<(), String> {
        let is_voter = |daemon: &DaemonId| self.leader.voters.contains(&daemon.0);
        if !is_voter(&member.daemon) && !self.roster.voters().any(|voter| voter.daemon == member.daemon) {
            return Ok(());
        }
        let left: Vec<&Member> = self.roster.voters().filter(|voter| voter.daemon != member.daemon).collect();
        if left.is_empty() {
            return Err(format!(
                "{} is the only voter of its region: {doing} it would lose everything that lives there; let another join \
                 first (`hanse token create`)",
                member.name
            ));
        }
        let hindrance = |voter: &Member| {
            if !self.is_live(voter.daemon) {
                return Some(format!("{} is not there: start or remove it first", voter.name));
            }
            // A voter that Raft has not promoted yet may still lack entries that only this member holds.
            let is_young = !is_voter(&voter.daemon);
            is_young.then(|| format!("{} has no vote yet: wait until it has caught up", voter.name))
        };
        let hindrances: Vec<String> = left.iter().filter_map(|voter| hindrance(voter)).collect();
        let able = left.len() - hindrances.len();
        if able > left.len() / 2 {
            return Ok(());
        }
        Err(format!(
            "{doing} {} would leave {able} of {} voters, which is no majority: the region could not write any more; {}",
            member.name,
            left.len(),
            hindrances.join("; ")
        ))
    }
}

/// Checks that the local region may remove `region`, which is the home of `living` workspaces. Other regions accept a
/// removal only from the owner of `root`, so no other region can remove one for the whole federation, even by force.
///
/// # Errors
/// The local region may not remove it in this way, or workspaces would be lost.
fn may_remove(
    own: &RegionName,
    of_root: &RegionName,
    region: &RegionName,
    living: usize,
    force: Force,
) -> Result<(), String> {
    match force {
        Force::OnlyHere if own == of_root => Err(format!(
            "{own} holds `root`, and what it forgets all others forget: leave --only-here out, or ask a daemon of the \
             region that is to forget {region} alone, with --socket PATH"
        )),
        Force::OnlyHere => Ok(()),
        Force::Nothing | Force::Workspaces if own != of_root => Err(format!(
            "only {of_root}, which holds `root`, can remove {region}, because the others believe nobody else: ask a daemon of \
             {of_root}, with --socket PATH; if {of_root} is lost for good, --only-here makes {own} alone forget {region} and the \
             {living} workspaces that are at home there, for ever"
        )),
        Force::Nothing if living > 0 => Err(format!(
            "{living} workspaces are at home in {region}, and would be lost: move them with `hanse region drain {region}`, or \
             delete them; --force loses them"
        )),
        Force::Nothing | Force::Workspaces => Ok(()),
    }
}

/// Checks that the local state has every workspace whose home is `region`, by comparing tree heads with that region's
/// leader.
///
/// # Errors
/// That leader does not respond, or the heads differ: workspaces unknown here would be lost with the region.
fn holds_all(state: &State, region: &RegionName, leader: Option<&DaemonStatus>) -> Result<(), String> {
    let group = group_of(region);
    let head = |heads: &[Head]| heads.iter().find(|head| head.group == group.as_str()).cloned().unwrap_or_default();
    let Some(tree) = leader.and_then(|leader| leader.tree.as_ref()) else {
        return Err(format!(
            "no leader of {region} answers, and it may have workspaces that are not known here: try again when it does; \
             --force loses them"
        ));
    };
    let (ours, theirs) = (head(&heads(state)), head(&tree.heads));
    let told = |head: &Head| (head.documents, head.generation_total, head.next_sequence_total);
    if told(&ours) == told(&theirs) {
        return Ok(());
    }
    Err(format!(
        "{region} has changes of its workspaces that are not known here yet: try again in a moment; --force loses them"
    ))
}

/// Checks that every other region has the rows of `region`, if `root` has left it: only these tell where `root` went.
///
/// # Errors
/// A region lacks some, or has no leader that responds.
fn all_follow_root(state: &State, region: &RegionName, statuses: &FederationStatus) -> Result<(), String> {
    if !state.custody(&root()).is_some_and(|custody| custody.former.contains(&group_of(region))) {
        return Ok(());
    }
    let mut others = state.membership().neighbours().keys();
    let Some(behind) = others.find(|other| holds_all(state, region, leader_of(statuses, other)).is_err()) else {
        return Ok(());
    };
    Err(format!(
        "region {behind} may not know yet that `root` has left {region}: try again when it answers; after --force, type \
         `hanse region remove {region} --only-here` at a daemon of {behind} when it is back"
    ))
}

/// The member after the change: `None` if nothing changes, `Some(None)` if it is removed.
fn desired(member: &Member, options: MemberAction) -> Option<Option<Member>> {
    let next = match options {
        MemberAction::Remove => return Some(None),
        MemberAction::Promote => Member { role: MemberRole::Voter, drained: false, ..member.clone() },
        MemberAction::Demote => Member { role: MemberRole::Learner, ..member.clone() },
        MemberAction::Drain => Member { drained: true, ..member.clone() },
        MemberAction::Undrain => Member { drained: false, ..member.clone() },
    };
    (next != *member).then_some(Some(next))
}

fn row(
    member: &crate::config::Member,
    desired: Option<&Member>,
    leader: Option<&DaemonStatus>,
    status: Option<&DaemonStatus>,
) -> Value {
    let id = member.daemon.0;
    let raft = leader.and_then(|leader| {
        let voter = leader.voters.contains(&id).then_some("voter");
        voter.or_else(|| leader.learners.contains(&id).then_some("learner"))
    });
    let follower = leader.and_then(|leader| leader.followers.iter().find(|follower| follower.daemon == id));
    let role = desired.map(|desired| Role::of(desired.role));
    json!({
        "name": member.name,
        "region": member.region,
        "site": status.and_then(|status| status.site.as_ref()),
        "daemon": id,
        "role": role,
        "drained": desired.is_some_and(|desired| desired.drained),
        "raft": raft,
        "reachable": status.is_some_and(|status| status.reachable),
        "state": status.and_then(|status| status.role.as_ref()),
        "lag": follower.map(|follower| follower.lag),
        "heard_ms": follower.and_then(|follower| follower.heard_ms),
        "address": member.peers,
        "api": member.api,
        "certificate_end_ms": status.and_then(|status| status.certificate_end_ms),
        "error": status.and_then(|status| status.error.as_ref()),
    })
}

/// The status of a region's leader: the one named in the highest term, if it has responded.
pub(crate) fn leader_of<'a>(statuses: &'a FederationStatus, region: &RegionName) -> Option<&'a DaemonStatus> {
    leader_in(statuses.regions.iter().find(|found| found.region == region.as_str())?)
}

/// As [`leader_of`], for one region's status.
pub(crate) fn leader_in(region: &crate::status::RegionStatus) -> Option<&DaemonStatus> {
    let known = region.daemons.iter().filter(|daemon| daemon.reachable && daemon.leader.is_some());
    let newest = known.max_by_key(|daemon| daemon.term)?;
    region.daemons.iter().find(|daemon| daemon.reachable && Some(daemon.daemon) == newest.leader)
}

pub(super) fn no_roster() -> String {
    "the region has not been founded yet: look at `hanse status`".to_owned()
}

/// Attempts of a change that conflicts with concurrent changes of the roster.
pub(super) const ATTEMPTS_MAX: usize = 8;
/// Timeout for a leadership transfer.
const TRANSFER_MAX: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use hanse_base::id::{DaemonId, RegionName};
    use hanse_store::home::Home;
    use hanse_store::memory::MemoryHome;
    use hanse_store::roster::{Member, MemberRole, Membership, Roster};

    use super::{MemberAction, Region, desired, holds_all, may_remove};
    use crate::members::order::Force;
    use crate::replica::workspace_tree::heads;
    use crate::status::{DaemonStatus, Follower, TreeStatus};
    use crate::testing::{create, group};

    /// A region of the voters `eu-1`, who leads, and so on: those that Raft counts on, and those that are there.
    fn region(desired: u64, voting: &[u64], there: &[u64]) -> Region {
        let member = |number: u64| Member {
            daemon: DaemonId(number),
            name: format!("eu-{number}"),
            role: MemberRole::Voter,
            drained: false,
            peers: format!("127.0.0.1:{number}").parse().unwrap(),
            api: String::new(),
        };
        let follower =
            |daemon: &u64| Follower { daemon: *daemon, lag: 0, lag_ms: None, heard_ms: Some(1), is_live: true };
        let followers = there.iter().map(follower).collect();
        Region {
            membership: Arc::new(Membership::default()),
            roster: Roster::new(1, (1..=desired).map(member).collect()).unwrap(),
            leader: DaemonStatus { daemon: 1, voters: voting.to_vec(), followers, ..DaemonStatus::default() },
        }
    }

    #[test]
    fn a_voter_may_go_only_when_those_that_vote_already_and_are_there_are_a_majority() {
        let may_go = |region: &Region, name| region.may_lose(region.roster.named(name).unwrap(), "removing");
        assert_eq!(may_go(&region(2, &[1, 2], &[2]), "eu-1"), Ok(()));
        assert_eq!(may_go(&region(3, &[1, 2], &[2]), "eu-3"), Ok(()), "nobody depends on it yet");
        assert_eq!(may_go(&region(4, &[1, 2, 3], &[2, 4]), "eu-3"), Ok(()), "a lost one goes while another joins");
        let refused = [
            (region(1, &[1], &[]), "eu-1 is the only voter of its region"),
            (region(2, &[1], &[2]), "eu-2 has no vote yet: wait until it has caught up"),
            (region(2, &[1, 2], &[]), "eu-2 is not there: start or remove it first"),
        ];
        for (region, why) in refused {
            let refusal = may_go(&region, "eu-1").unwrap_err();
            assert!(refusal.contains(why), "{refusal}");
        }
    }

    #[test]
    fn a_drained_voter_that_is_promoted_votes_again() {
        let voter = region(1, &[1], &[]).roster.members[0].clone();
        let drained = desired(&voter, MemberAction::Drain).unwrap();
        assert_eq!(desired(&drained.unwrap(), MemberAction::Promote), Some(Some(voter.clone())));
        assert_eq!(desired(&voter, MemberAction::Promote), None);
    }

    #[test]
    fn only_the_owner_of_root_removes_another_whatever_is_forced() {
        let [eu, us, ap] = ["eu", "us", "ap"].map(|name| RegionName::new(name).unwrap());
        let asked = |own: &RegionName, living, force| may_remove(own, &eu, &ap, living, force);
        assert_eq!(asked(&eu, 0, Force::Nothing), Ok(()));
        assert_eq!(asked(&eu, 12, Force::Workspaces), Ok(()));
        assert_eq!(asked(&us, 12, Force::OnlyHere), Ok(()));
        let refused = [
            (&eu, 12, Force::Nothing, "12 workspaces are at home in ap"),
            (&eu, 0, Force::OnlyHere, "eu holds `root`"),
            (&us, 0, Force::Nothing, "ask a daemon of eu"),
            (&us, 12, Force::Workspaces, "--only-here makes us alone forget ap and the 12 workspaces"),
        ];
        for (own, living, force, why) in refused {
            let refusal = asked(own, living, force).unwrap_err();
            assert!(refusal.contains(why), "{refusal}");
        }
    }

    #[test]
    fn a_region_goes_without_force_only_while_its_leader_says_that_all_it_has_is_known() {
        let (eu, us) = (group("eu"), group("us"));
        let name = RegionName::new("us").unwrap();
        let leader = |home: &MemoryHome| {
            let tree = Some(TreeStatus { heads: heads(&home.read_local()), ..TreeStatus::default() });
            DaemonStatus { tree, ..DaemonStatus::default() }
        };
        let may_go = |leader: Option<&DaemonStatus>| holds_all(&eu.read_local(), &name, leader);
        assert_eq!(may_go(Some(&leader(&us))), Ok(()));
        assert!(may_go(None).unwrap_err().contains("no leader of us answers"));
        create(&us, "root", "new", "w1");
        assert!(may_go(Some(&leader(&us))).unwrap_err().contains("not known here yet"));
    }
}
