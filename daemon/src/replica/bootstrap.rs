//! Bootstraps a group: records its region, seeds its roster, and creates `root` unless it has ever moved. If a restored
//! group has `root` without its objects, it gets its initial objects again, and the mark `ContentLost`.
//!
//! `hanse_runner` starts a new [`BootstrapReconciler`] in each term, and retries a failed step. The reconciler first
//! runs the bootstrap, which is idempotent. For the rest of the term it maintains the system objects.

use std::sync::Arc;

use hanse_api_authn::token::Issuer;
use hanse_api_http::federation::locate::root;
use hanse_api_kinds::logical_cluster;
use hanse_api_workspace::content::root_objects;
use hanse_api_workspace::handover::profile::Settings;
use hanse_api_workspace::system_objects::SystemObjects;
use hanse_base::clock::Clock;
use hanse_base::id::RegionName;
use hanse_base::net::BoxFuture;
use hanse_base::random::Random;
use hanse_runner::reconciler::{ReconcileError, Reconciler, ReconcilerName};
use hanse_runner::wake::Wake;
use hanse_store::format::WITH_LOST_ROOT;
use hanse_store::handover::revival::Revival;
use hanse_store::home::Home;
use hanse_store::roster::{self, MemberRole, MembershipChange};
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Region, Txn};

use crate::config::{Config, Member, group_of};

/// The leader's bootstrap task.
pub(crate) struct Bootstrap {
    /// The daemon's configuration.
    pub(crate) config: Arc<Config>,
    /// The newest format that this daemon lets its region write.
    pub(crate) format_allowed: u8,
    /// The group.
    pub(crate) home: Arc<dyn Home>,
    /// The CA bundle with which clients verify the API, PEM; may be empty.
    pub(crate) root_ca: String,
    /// Signs tokens of service accounts; the region publishes its public keys.
    pub(crate) issuer: Option<Arc<Issuer>>,
    /// Supplies the timestamps of objects.
    pub(crate) clock: Arc<dyn Clock>,
    /// Generates the uids of objects.
    pub(crate) random: Arc<dyn Random>,
}

/// Bootstraps the group if necessary, and then keeps its system objects for the rest of the term.
pub(crate) struct BootstrapReconciler {
    bootstrap: Arc<Bootstrap>,
    is_established: bool,
    objects: SystemObjects,
}

impl Reconciler for BootstrapReconciler {
    const NAME: ReconcilerName = ReconcilerName::SystemObjects;

    fn reconcile(&mut self) -> BoxFuture<'_, Result<Wake, ReconcileError>> {
        Box::pin(async {
            if !self.is_established || is_root_empty(&self.bootstrap.home.read_local()) {
                self.bootstrap.establish().await?;
                self.is_established = true;
            }
            self.objects.reconcile().await
        })
    }
}

impl Bootstrap {
    /// Creates the reconciler for one term.
    pub(crate) fn reconciler(self: &Arc<Self>) -> BootstrapReconciler {
        let objects = SystemObjects::new(
            Arc::clone(&self.home),
            Arc::clone(&self.clock),
            Arc::clone(&self.random),
            self.config.fairness.objects(),
            self.issuer.as_ref(),
        )
        .with_settings(Settings {
            encrypts: self.config.encryption_keys.is_some(),
            audits: self.config.audit.is_some(),
            has_oidc: self.config.api.authentication_config.is_some(),
            memory_limit: self.home.memory().limit,
            ..Settings::new(&self.config.workspaces, &format!("{:?}", self.config.egress))
        });
        BootstrapReconciler { bootstrap: Arc::clone(self), is_established: false, objects }
    }

    /// Commits the parts of the configuration that the state lacks.
    async fn establish(&self) -> Result<(), ReconcileError> {
        let view = self.home.read_linearizable().await?;
        if is_root_empty(&view) && self.awaits_format(&view) {
            return Err(ReconcileError::Failed("root is marked as lost once the format is raised".to_owned()));
        }
        let operations = self.missing(&view);
        drop(view);
        if operations.is_empty() {
            return Ok(());
        }
        let txn = Txn { time_ms: self.clock.wall_ms(), preconditions: Vec::new(), operations };
        match self.home.submit(txn).await? {
            Outcome::Done { .. } => {
                tracing::info!(region = %self.config.region, "the group was told what it is");
                Ok(())
            }
            Outcome::Refused(refusal) => {
                Err(ReconcileError::Failed(format!("the group refuses its configuration: {refusal}")))
            }
        }
    }

    /// Whether the group is about to be raised to the format that marks `root`: no other member can hold it back.
    fn awaits_format(&self, view: &State) -> bool {
        let is_alone = view.membership().roster().is_some_and(|roster| roster.members.len() == 1);
        is_alone && view.format() < WITH_LOST_ROOT && self.format_allowed >= WITH_LOST_ROOT
    }

    fn missing(&self, view: &State) -> Vec<Operation> {
        let region = Region {
            name: self.config.region.clone(),
            url: self.config.api.url.clone(),
            founder: group_of(&self.config.founder),
        };
        let mut operations = Vec::new();
        if view.region() != Some(&region) {
            operations.push(Operation::Describe(region));
        }
        // A daemon that has joined was added to an existing roster, and never seeds one.
        if view.membership().roster().is_none() && !self.config.joined {
            operations.push(Operation::Membership(self.seed()));
        }
        let objects = || root_objects(&self.config.api.url, &self.root_ca, self.clock.wall_ms(), &*self.random);
        // `root` has a row from its first move on.
        let is_unfounded = view.cluster(&root()).is_none() && view.tree().get(&root()).is_none();
        let founds = self.config.founder == self.config.region && is_unfounded;
        if founds {
            operations.push(Operation::FoundRoot(objects()));
        } else if is_root_empty(view) {
            let lacking = objects().into_iter().filter(|(key, _)| view.get(key).is_none());
            operations.extend(lacking.map(|(key, draft)| Operation::Put(key, draft)));
        }
        let is_lost = (founds && view.restored().is_some()) || is_root_empty(view);
        if is_lost && view.format() >= WITH_LOST_ROOT {
            operations.push(Operation::Revival(Revival::LoseRoot));
        }
        operations
    }

    /// The initial roster: the members that the configuration lists.
    fn seed(&self) -> MembershipChange {
        let members_of = |region: &RegionName| {
            let mut members = founders(self.config.members_of(region));
            for member in members.iter_mut().filter(|member| self.config.learners.contains(&member.daemon)) {
                member.role = MemberRole::Learner;
            }
            members
        };
        let others = self.config.regions().into_iter().filter(|region| *region != self.config.region);
        let neighbours = others.map(|region| (region.clone(), members_of(&region))).collect();
        MembershipChange::Seed { members: members_of(&self.config.region), neighbours }
    }
}

/// Whether the region was restored without the objects of `root`, and has its row from another region's copy.
fn is_root_empty(state: &State) -> bool {
    let root = root();
    state.tree().get(&root).is_some()
        && state.cluster(&root).is_some()
        && logical_cluster::key(&root).is_some_and(|key| state.get(&key).is_none())
}

/// Converts the configuration's members to voters of an initial roster.
pub(crate) fn founders<'a>(members: impl Iterator<Item = &'a Member>) -> Vec<roster::Member> {
    let founder = |member: &Member| roster::Member {
        daemon: member.daemon,
        name: member.name.clone(),
        role: MemberRole::Voter,
        drained: false,
        peers: member.peers,
        api: member.api.clone(),
    };
    members.map(founder).collect()
}
