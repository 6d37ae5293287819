//! Reports the status of this daemon and of the federation. Handles requests from `hanse` and status requests from
//! other daemons.

mod access;
mod collect;
mod take_over;
mod tree_digest;

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use hanse_api_publication::copy;
use hanse_api_server::api::Api;
use hanse_base::clock::Clock;
use hanse_base::id::{DaemonId, GroupId, RegionName};
use hanse_base::net::BoxFuture;
use hanse_base::pulse::Pulse;
use hanse_base::random::Random;
use hanse_raft::group::Group;
use hanse_raft::status::{FollowerStatus, GroupStatus, Role};
use hanse_store::format;
use hanse_store::home::Home;
use hanse_store::state::State;
use hanse_sync::mesh::LinkState;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::admin::agreement::Agreement;
use crate::admin::custody;
use crate::admin::debug::debug;
use crate::admin::explain::{explain, providers};
use crate::admin::metrics::Sources;
use crate::admin::overview::tree_digest::{Digests, TreeDigest};
use crate::admin::recovery;
use crate::admin::socket::{Administration, Request};
use crate::admin::survival::recorded;
use crate::config::Config;
use crate::keys::credentials::CredentialsState;
use crate::keys::key_files;
use crate::keys::renewal::RenewalState;
use crate::keys::serving::ServingState;
use crate::members::format::{allowed, is_held};
use crate::members::join_token::Grant;
use crate::members::step::{LeaderView, Step};
use crate::members::verbs::{MemberAction, Verbs};
use crate::peers::forwarding::Forwarding;
use crate::peers::peer_access::PeerAccess;
use crate::peers::peer_server::{OpenStreams, StatusHandler};
use crate::peers::region_removal;
use crate::peers::rooms::Room;
use crate::peers::tree_exchange::Contacts;
use crate::peers::tree_history::{HistoryCheck, Marks};
use crate::process::disk_space::{Space, SpaceLevel};
use crate::process::usage::rss_bytes;
use crate::replica::first_start::Founding;
use crate::replica::lineage;
use crate::replica::notice::Statement;
use crate::replica::workspace_tree::{PAGE_NODES_MAX, ignored_rows, walk};
use crate::status::{CertificateStatus, CopyStatus, DaemonStatus, Follower, LinkStatus, Question, TreeStatus};

/// The moves that a status names.
const MOVES_MAX: usize = 20;

/// Collects status and handles admin requests.
pub(crate) struct Overview {
    config: Arc<Config>,
    pub(crate) agreement: Arc<Agreement>,
    pub(crate) history: Arc<HistoryCheck>,
    group: Group,
    home: Arc<dyn Home>,
    forwarding: Forwarding,
    contacts: Contacts,
    renewal: RenewalState,
    serving: ServingState,
    credentials: CredentialsState,
    clock: Arc<dyn Clock>,
    random: Arc<dyn Random>,
    verbs: Arc<Verbs>,
    started: Instant,
    admitted: OpenStreams,
    space: Space,
    /// The inputs of `hanse debug`; set once all of them exist.
    sources: OnceLock<Arc<Sources>>,
    digests: Digests,
}

/// The components that an overview reads.
pub(crate) struct Views {
    /// The local replica of the group.
    pub(crate) group: Group,
    /// Its state.
    pub(crate) home: Arc<dyn Home>,
    /// The client for other daemons.
    pub(crate) forwarding: Forwarding,
    /// Progress of pulling other groups' parts of the tree.
    pub(crate) contacts: Contacts,
    /// Requests from other daemons that are in flight.
    pub(crate) admitted: OpenStreams,
    /// The state of the renewal of this daemon's peer certificate.
    pub(crate) renewal: RenewalState,
    /// The API's serving certificate.
    pub(crate) serving: ServingState,
    /// Credential files that fail to reload.
    pub(crate) credentials: CredentialsState,
    /// The replica consistency check.
    pub(crate) agreement: Arc<Agreement>,
    /// Free disk space.
    pub(crate) space: Space,
}

impl Overview {
    /// Creates the overview. The uptime counts from this call.
    pub(crate) fn new(config: Arc<Config>, views: Views, clock: Arc<dyn Clock>, random: Arc<dyn Random>) -> Self {
        let Views { group, home, forwarding, contacts, admitted, renewal, serving, credentials, agreement, space } =
            views;
        let verbs = Arc::new(Verbs {
            config: Arc::clone(&config),
            group: group.clone(),
            home: Arc::clone(&home),
            forwarding: forwarding.clone(),
            clock: Arc::clone(&clock),
        });
        Self {
            config,
            agreement,
            history: Arc::new(HistoryCheck::new(Arc::clone(&home), forwarding.clone(), Arc::clone(&clock))),
            group,
            home,
            forwarding,
            contacts,
            renewal,
            serving,
            credentials,
            clock,
            random,
            verbs,
            started: Instant::now(),
            admitted,
            space,
            sources: OnceLock::new(),
            digests: Digests::default(),
        }
    }

    /// The membership operations.
    pub(crate) fn verbs(&self) -> &Arc<Verbs> {
        &self.verbs
    }

    /// Sets the inputs of `hanse debug`. Only the first call has an effect.
    pub(crate) fn attach(&self, sources: Arc<Sources>) {
        self.sources.get_or_init(|| sources);
    }

    /// The heartbeat of the loop that accepts streams from other daemons.
    pub(crate) fn pulse(&self) -> &Pulse {
        &self.admitted.pulse
    }

    /// The status of this daemon alone.
    pub(crate) async fn own_status(&self) -> DaemonStatus {
        let raft = self.group.status();
        let view = self.home.read_local();
        let tree = self.tree_status(&view).await;
        let engine_responds = timeout(ENGINE_MAX, self.group.engine_responds()).await.unwrap_or(false);
        let failure = self.group.failure().borrow().as_ref().map(ToString::to_string);
        let (space, memory) = (self.space.bytes(), self.home.memory());
        DaemonStatus {
            name: self.config.own().name.clone(),
            daemon: self.config.daemon.0,
            site: Some(self.config.site.clone()),
            recorded_sites: recorded(&view),
            version: Some(VERSION.to_owned()),
            reads_format: Some(format::NEWEST),
            writes_format: Some(view.format()),
            holds_upgrade: view.format() < format::NEWEST && is_held(&self.config),
            reachable: true,
            error: None,
            role: Some(role_name(raft.role).to_owned()),
            // The engine keeps reporting the last leader until there is a new one.
            leader: raft.leader.filter(|_| self.group.is_led()).map(|leader| leader.0),
            term: Some(raft.term.0),
            last_log: raft.last_log.map(|index| index.0),
            last_log_term: raft.last_log_term.map(|term| term.0),
            committed: raft.committed.map(|index| index.0),
            applied: raft.applied.map(|index| index.0),
            snapshot: raft.snapshot.map(|index| index.0),
            revision: Some(view.revision().0),
            uptime_ms: Some(milliseconds(self.started.elapsed())),
            rss_bytes: rss_bytes(),
            workspaces: Some(view.cluster_count() as u64),
            forwarded: Some(self.admitted.forwarded() as u64),
            certificate_end_ms: self.certificate_end_ms(),
            certificate_error: self.renewal.error(),
            tree: Some(tree),
            voters: raft.voters.iter().map(|daemon| daemon.0).collect(),
            learners: raft.learners.iter().map(|daemon| daemon.0).collect(),
            followers: raft.followers.iter().map(follower).collect(),
            waits: self.waits(&raft),
            removed: self.removed(),
            recovery: recovery::status(&view, self.clock.wall_ms()),
            drained: self.is_drained(&view),
            links: self.links(),
            now_ms: Some(self.clock.wall_ms()),
            skew_ms: None,
            disk: Some(raft.disk.as_str().to_owned()),
            disk_free_bytes: space.map(|(free, _)| free),
            disk_total_bytes: space.map(|(_, total)| total),
            disk_low: self.space.room() != SpaceLevel::Ample,
            memory_limit_bytes: memory.limit,
            memory_used_bytes: Some(memory.used),
            memory_level: Some(memory.level.as_str().to_owned()),
            failure,
            engine_responds: Some(engine_responds),
            certificates: self.certificates().await,
            comparison: self.agreement.last(),
            credential_errors: self.credentials.load().to_vec(),
            encrypts: Some(self.config.encryption_keys.is_some()),
            ..self.of_api()
        }
    }

    async fn tree_status(&self, view: &Arc<State>) -> TreeStatus {
        let TreeDigest { heads, workspaces, digest } = self.digests.of(view).await;
        TreeStatus {
            digest,
            workspaces,
            deleted_workspaces: view.tally().tombstones().len() as u64,
            heads,
            lag: self.contacts.lag(),
            copies: self.copies(view),
            ignored_rows: ignored_rows(view),
            partings: self.history.partings(),
            parcels: custody::kept_parcels(view),
            moves: hanse_api_workspace::handover::departures(view).take(MOVES_MAX).collect(),
        }
    }

    /// The fields of the status that the API server knows.
    fn of_api(&self) -> DaemonStatus {
        let Ok(api) = self.api() else { return DaemonStatus::default() };
        let mut credentials = api.authenticator().fingerprints();
        if self.config.workspaces.users_outlast_copy {
            credentials.insert("users_outlast_copy in [api]".to_owned(), "true".to_owned());
        }
        DaemonStatus {
            credentials: Some(credentials),
            issuer_errors: api.issuer_errors(),
            review: access::summary(&api.review_now()),
            service_account_keys: api.authenticator().issuer().map(|issuer| issuer.key_ids()).unwrap_or_default(),
            ..DaemonStatus::default()
        }
    }

    fn api(&self) -> Result<Arc<Api>, &'static str> {
        self.sources
            .get()
            .and_then(|sources| sources.api.get()?.upgrade())
            .ok_or("the daemon is still starting: try again")
    }

    fn certificate_end_ms(&self) -> Option<u64> {
        let end = self.forwarding.mesh().certificate_end()?.duration_since(SystemTime::UNIX_EPOCH);
        Some(milliseconds(end.unwrap_or_default()))
    }

    fn copies(&self, view: &State) -> Vec<CopyStatus> {
        let age_ms_max = milliseconds(self.config.workspaces.copy_age_max);
        let (api, has_mortal_users) = (self.api().ok(), self.users_last().is_some());
        let status = |group| {
            let age_ms = milliseconds(copy::age(view, &group, self.clock.wall_ms())?);
            let lag_ms = api.as_ref().map_or(0, |api| milliseconds(api.lags().lag(view, &group)));
            let left_out = copy::left_out(view, &group);
            let left_out_of = copy::first_left_out(view, &group).map(|id| view.tree().path_or_id(&id));
            let ends_users = has_mortal_users && view.owner_of_root() == Some(&group);
            Some(CopyStatus { group: group.to_string(), age_ms, age_ms_max, lag_ms, left_out, left_out_of, ends_users })
        };
        copy::groups(view).into_iter().filter_map(status).collect()
    }

    fn is_drained(&self, view: &State) -> bool {
        let own = view.membership().roster().and_then(|roster| roster.member(self.config.daemon));
        own.is_some_and(|own| own.drained)
    }

    /// The reason why the leader's reconciler is waiting, if it is.
    fn waits(&self, raft: &GroupStatus) -> Option<String> {
        let view = self.home.read_local();
        let roster = view.membership().roster().filter(|_| raft.role == Role::Leader)?;
        match LeaderView::of(raft, roster).step() {
            Step::Wait(why) => Some(why),
            _ => None,
        }
    }

    /// Returns a message if this daemon no longer belongs to the federation: its region continues in a newer lineage,
    /// its state records its removal, or its peers refuse its links.
    pub(crate) fn removed(&self) -> Option<String> {
        if self.forwarding.fence().is_removed.load(Ordering::Relaxed) {
            return Some(region_removal::message(&self.config));
        }
        if let Some(successor) = lineage::successor(&self.config, &self.group) {
            let notice = self.forwarding.fence().own_notice().map(|notice| notice.statement);
            return Some(match notice.filter(|statement| statement.followers.contains(&self.config.daemon)) {
                Some(Statement { region, member, .. }) => format!(
                    "{0} has taken region {region} over, and this daemon follows when it reaches {0}: keep its data; if {0} \
             is lost, too, stop this daemon and type `hansed recover`",
                    member.name
                ),
                None => lineage::replaced(&self.config, &successor),
            });
        }
        let directory = self.forwarding.directories().now();
        if let Some(removed) = &directory.removed {
            let ago = self.clock.wall_ms().saturating_sub(removed.at_ms) / 1000;
            return Some(format!(
                "{} was removed from its region {ago} s ago: stop it; its data is of no more use",
                removed.name
            ));
        }
        is_shut_out(&self.config.region, &self.forwarding.mesh().links()).then(|| {
            "this daemon or its region was removed from the federation, or has not been let in yet: the others refuse its \
             links; if it was removed, stop it"
                .to_owned()
        })
    }

    /// Handles another daemon's request on a status stream. Only members of the local region may send mutating
    /// requests.
    async fn serve_peer(&self, by: DaemonId, access: PeerAccess, request: &[u8]) -> Value {
        let response = match (serde_json::from_slice(request), access) {
            (Ok(Question::Status {}), _) => {
                serde_json::to_value(self.own_status().await).map_err(|error| error.to_string())
            }
            (Ok(Question::Format {}), _) => Ok(json!({"reads_format": allowed(&self.config)})),
            // This daemon cannot even tell whether the caller was a member before: its state may be stale.
            (Ok(_), PeerAccess::Guest | PeerAccess::Stranger) => Err("this daemon does not know the asker".to_owned()),
            (Ok(Question::Founding { .. }), PeerAccess::Member) => Ok(json!(Founding { known: self.knows(by) })),
            (Ok(Question::Founding { group }), PeerAccess::Foreign) => {
                Ok(json!(Founding { known: self.knows_group(&group) }))
            }
            (Ok(Question::History { group }), _) => Ok(json!(Marks { marks: self.home.read_local().marks(&group) })),
            (Ok(Question::Room {}), _) => Ok(json!(Room::own(&self.config, self.home.memory(), &self.space))),
            (Ok(Question::Providers { cluster }), _) => {
                providers(&self.config, &self.home.read_local(), &cluster).map(|providers| json!(providers))
            }
            (Ok(Question::Digest { index }), PeerAccess::Member) => Ok(json!(self.agreement.digest(index).await)),
            (Ok(Question::Verdict { is_outvoted }), PeerAccess::Member) => {
                self.agreement.judged(is_outvoted);
                Ok(json!({}))
            }
            (Ok(question), PeerAccess::Member) => self.verbs.respond(question).await,
            (Ok(_), PeerAccess::Foreign) => Err("a daemon of another region asks for a change".to_owned()),
            (Err(error), _) => Err(format!("the question is not understood: {error}")),
        };
        response.unwrap_or_else(|error| json!({"error": error}))
    }

    /// Whether a daemon of the local region, whose disk is empty, has held data of the group before or is not in the
    /// roster.
    fn knows(&self, daemon: DaemonId) -> bool {
        let view = self.home.read_local();
        let Some(roster) = view.membership().roster() else { return view.region().is_some() };
        let raft = self.group.status();
        let held = raft.followers.get(&daemon).is_some_and(|follower| follower.matched.is_some());
        held || raft.voters.contains(&daemon) || roster.member(daemon).is_none()
    }

    /// Whether this replica holds any changes of another region's group.
    fn knows_group(&self, group: &str) -> bool {
        let view = self.home.read_local();
        GroupId::new(group).is_ok_and(|group| view.cursor(&group).positions().next().is_some())
    }

    async fn change_members(&self, request: Request) -> Result<Value, String> {
        let verbs = &self.verbs;
        // The client can then try another daemon. A daemon that was cut off before it learned of its removal infers it
        // from its peers, which refuse its links.
        if let Some(why) = self.removed() {
            return Ok(self.gone(&why));
        }
        match request {
            Request::Members {} => return Ok(verbs.members(&self.federation_status().await)),
            Request::Regions {} => return Ok(verbs.regions(&self.federation_status().await)),
            Request::Tokens {} => return Ok(verbs.tokens()),
            Request::Revoke { id } => return verbs.revoke(&id).await,
            Request::Grant { role, ttl_ms, new_region } => {
                return verbs.grant(Grant { role, ttl_ms, new_region }, &self.random).await;
            }
            _ => {}
        }
        let statuses = self.led_status().await;
        if let Some(why) = &statuses.warning {
            return Ok(self.gone(why));
        }
        match request {
            Request::RemoveRegion { name, force } => verbs.remove_region(&name, force, &statuses).await,
            Request::Promote { name } => verbs.options(&name, MemberAction::Promote, &statuses).await,
            Request::Demote { name } => verbs.options(&name, MemberAction::Demote, &statuses).await,
            Request::Remove { name } => verbs.options(&name, MemberAction::Remove, &statuses).await,
            Request::Drain { name, undo: false } => verbs.options(&name, MemberAction::Drain, &statuses).await,
            Request::Drain { name, undo: true } => verbs.options(&name, MemberAction::Undrain, &statuses).await,
            Request::Transfer { name } => verbs.transfer(name.as_deref(), &statuses).await,
            Request::Prefer { site } => verbs.prefer(site, &statuses).await,
            _ => Err("that is asked elsewhere".to_owned()),
        }
    }

    /// The response of a daemon that no longer belongs to its region.
    fn gone(&self, why: &str) -> Value {
        let name = &self.config.own().name;
        json!({"error": format!("{name}: {why}: ask another"), "gone": name})
    }

    /// The validity of the certificates. The peer certificate is read from its file, which may have been renewed; it is
    /// omitted if the read times out.
    async fn certificates(&self) -> Vec<CertificateStatus> {
        let config = Arc::clone(&self.config);
        let read = tokio::task::spawn_blocking(move || {
            let (not_before_ms, not_after_ms) = key_files::validity(&config.peers.certificate)?;
            let purpose = "peers".to_owned();
            Some(CertificateStatus { purpose, not_before_ms, not_after_ms, error: None, unnamed: None })
        });
        let peers = timeout(ENGINE_MAX, read).await.ok().and_then(Result::ok).flatten();
        self.serving.status().into_iter().chain(peers).collect()
    }

    fn links(&self) -> Vec<LinkStatus> {
        let link = |link: hanse_sync::mesh::LinkStatus| {
            let (state, rtt_us, why, not_a_member) = match link.state {
                LinkState::Connected { rtt, .. } => ("connected", u64::try_from(rtt.as_micros()).ok(), None, false),
                LinkState::Dialing => ("dialing", None, None, false),
                LinkState::Down { why, not_a_member, .. } => ("down", None, Some(why), not_a_member),
            };
            let region = Some(link.peer.region.to_string());
            LinkStatus { daemon: link.peer.daemon.0, region, state: state.to_owned(), rtt_us, why, not_a_member }
        };
        self.forwarding.mesh().links().into_iter().map(link).collect()
    }

    async fn respond(&self, request: Request) -> Result<Value, String> {
        let written = match request {
            Request::Status {} => serde_json::to_value(self.federation_status().await),
            Request::Tree { path, after } => {
                let page = walk(&self.home.read_local(), &path, after.as_deref(), PAGE_NODES_MAX)?;
                serde_json::to_value(page.with_absences(|region| self.forwarding.reaches(region)))
            }
            Request::Explain { path } => {
                let statuses = self.federation_status().await;
                if let Some(why) = &statuses.warning {
                    return Ok(self.gone(why));
                }
                let view = self.home.read_local();
                serde_json::to_value(explain(&self.config, &view, &self.forwarding, &statuses, &path).await?)
            }
            Request::Takeover { region, confirm } => return self.take_over(&region, confirm).await,
            Request::Lineage {} => Ok(self.lineage()),
            Request::Distrust { name } => return self.api()?.distrust(&name).await,
            Request::People { .. }
            | Request::AddPerson { .. }
            | Request::RemovePerson { .. }
            | Request::RotateUser { .. }
            | Request::RestorePeople { .. }
            | Request::RevokeAll { .. }
            | Request::Review {}
            | Request::ConfirmReview {} => return Box::pin(self.about_access(request)).await,
            Request::Debug {} => {
                let sources = self.sources.get().ok_or("the daemon is still starting: try again")?;
                let status = self.own_status().await;
                Ok(debug(sources, &status, self.started.elapsed()))
            }
            Request::Version {} => {
                let (own, region) = (self.config.own(), self.config.region.as_str());
                let gone = self.removed().map(|_why| &own.name);
                Ok(
                    json!({"version": VERSION, "commit": hanse_usage::COMMIT.0, "name": own.name, "region": region, "gone": gone}),
                )
            }
            Request::Release { ids, to } => {
                let (regions, now_ms) = (self.federation_status().await.regions, self.clock.wall_ms());
                return custody::release(&*self.home, &regions, (ids.as_slice(), &to), now_ms).await;
            }
            Request::KeepEmptyRoot {} => return recovery::keep_empty_root(&*self.home, self.clock.wall_ms()).await,
            Request::SendParcel { id } => return custody::send_parcel(&*self.home, &id, self.clock.wall_ms()).await,
            Request::DropParcel { id } => return custody::drop_parcel(&*self.home, &id, self.clock.wall_ms()).await,
            Request::Backup { .. } | Request::Restore { .. } => return Err("this daemon gives no files".to_owned()),
            other => return self.change_members(other).await,
        };
        written.map_err(|error| error.to_string())
    }
}

impl StatusHandler for Overview {
    fn asked<'a>(&'a self, by: DaemonId, access: PeerAccess, request: &'a [u8]) -> BoxFuture<'a, Value> {
        Box::pin(self.serve_peer(by, access, request))
    }
}

impl Administration for Overview {
    fn respond(&self, request: Request) -> BoxFuture<'_, Result<Value, String>> {
        Box::pin(async { self.respond(request).await.map_err(|why| self.forwarding.named(&why)) })
    }

    fn unready(&self) -> BoxFuture<'_, Option<String>> {
        Box::pin(async { custody::unready(&self.federation_status().await.regions) })
    }
}

const fn role_name(role: Role) -> &'static str {
    match role {
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Learner => "learner",
        Role::Stopped => "stopped",
    }
}

/// Whether the peers that would know of this daemon's removal refuse its links: the other daemons of its region, if
/// there are any. Other regions refuse a daemon as soon as its removal is decided, while its own region may still need
/// it.
fn is_shut_out(region: &RegionName, links: &[hanse_sync::mesh::LinkStatus]) -> bool {
    let is_alone = !links.iter().any(|link| link.peer.region == *region);
    let refuses = |link: &hanse_sync::mesh::LinkStatus| {
        matches!(link.state, LinkState::Down { not_a_member: true, .. }) && (is_alone || link.peer.region == *region)
    };
    links.iter().any(refuses) && !links.iter().any(|link| matches!(link.state, LinkState::Connected { .. }))
}

/// A follower's status in the form that daemons report.
pub(crate) fn follower((daemon, status): (&DaemonId, &FollowerStatus)) -> Follower {
    Follower {
        daemon: daemon.0,
        lag: status.lag,
        lag_ms: Some(milliseconds(status.lag_age)),
        heard_ms: status.heard.map(milliseconds),
        is_live: status.is_live,
    }
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Timeout for the consensus engine's liveness check, and for reading a file.
const ENGINE_MAX: Duration = Duration::from_millis(300);

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use hanse_base::id::{DaemonId, RegionName};
    use hanse_sync::mesh::{LinkState, LinkStatus};
    use hanse_sync::peer::Peer;

    use super::is_shut_out;

    #[test]
    fn a_daemon_is_shut_out_when_its_own_region_refuses_it_and_without_one_when_others_do() {
        let (eu, since) = (RegionName::new("eu").unwrap(), Instant::now());
        let connected = || LinkState::Connected { rtt: Duration::ZERO, since };
        let down = |not_a_member| LinkState::Down { why: String::new(), not_a_member, since };
        let link = |region: &str, state: LinkState| {
            let region = RegionName::new(region).unwrap();
            let peer = Peer { daemon: DaemonId(2), region, address: "127.0.0.1:1".parse().unwrap() };
            LinkStatus { peer, bulk: state.clone(), state, bytes_in: 0, bytes_out: 0 }
        };
        let (refused, silent) = (|region| link(region, down(true)), |region| link(region, down(false)));
        let cases = [
            (vec![], false),
            (vec![refused("us")], true),
            (vec![refused("us"), link("ap", connected())], false),
            // The other daemon of its region is down, so only its own log can show a removal.
            (vec![refused("us"), silent("eu")], false),
            (vec![refused("us"), silent("eu"), refused("eu")], true),
            (vec![refused("eu"), link("eu", connected())], false),
        ];
        for (links, expected) in cases {
            assert_eq!(is_shut_out(&eu, &links), expected, "{links:?}");
        }
    }
}
