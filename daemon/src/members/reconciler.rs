//! Two loops: the leader reconciles Raft's membership with the roster, and every daemon updates its directory and links
//! from the state.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use hanse_api_server::api::Api;
use hanse_base::id::DaemonId;
use hanse_raft::error::MembershipError;
use hanse_raft::group::Group;
use hanse_store::home::Home;
use hanse_store::roster::Roster;
use hanse_store::sites::Sites;
use hanse_sync::mesh::{LinkState, Mesh};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::config::Config;
use crate::members::step::{LeaderView, Step};
use crate::peers::directory::{Directories, Directory};
use crate::peers::peer_access::guests;
use crate::replica::lineage;

/// Reconciles Raft's membership with the roster.
pub(crate) struct MembershipReconciler {
    /// This daemon.
    pub(crate) config: Arc<Config>,
    /// Raft.
    pub(crate) group: Group,
    /// The state that holds the roster.
    pub(crate) home: Arc<dyn Home>,
}

impl MembershipReconciler {
    /// Reconciles whenever this daemon leads, until `stop` is set.
    pub(crate) async fn run(self, mut leads: watch::Receiver<bool>, mut stop: watch::Receiver<bool>) {
        loop {
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => return,
                led = leads.wait_for(|leads| *leads) => if led.is_err() { return },
            }
            // Losing leadership does not cancel a step: the step fails on its own, and the next leader continues.
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => return,
                () = self.work(leads.clone()) => {}
            }
        }
    }

    /// Takes one step after another while this daemon leads.
    async fn work(&self, mut leads: watch::Receiver<bool>) {
        let mut said = None;
        while *leads.borrow_and_update() {
            let membership = Arc::clone(self.home.read_local().membership());
            let step = match membership.roster() {
                Some(roster) => self.next_step(roster).await,
                None => Step::Done,
            };
            match &step {
                Step::Done => {
                    said = None;
                    tokio::select! {
                        _ = self.home.hub().membership_changed(&membership) => {}
                        _ = leads.wait_for(|leads| !*leads) => return,
                    }
                    continue;
                }
                Step::Wait(why) if said.as_ref() != Some(why) => {
                    tracing::info!(why, "the group's membership waits");
                    said = Some(why.clone());
                }
                Step::Wait(_) => {}
                step => {
                    said = None;
                    self.take(step).await;
                }
            }
            sleep(PAUSE).await;
        }
    }

    async fn next_step(&self, roster: &Roster) -> Step {
        let preferred = Sites::of(&self.home.read_local()).preferred_voters(roster, self.config.region.as_str());
        let status = self.group.status();
        let view = LeaderView::of(&status, roster).preferring(&preferred);
        let step = view.step();
        if !matches!(step, Step::HandOver(_)) {
            return step;
        }
        let unfit = self.group.unfit_to_lead(&status.voters).await;
        view.avoiding(&unfit).step()
    }

    async fn take(&self, step: &Step) {
        let one = |daemon: &DaemonId| BTreeSet::from([*daemon]);
        let taken = match step {
            Step::SetVoters(voters) => self.group.set_voters(voters.clone()).await,
            Step::Add(daemon) => self.group.add_learners(one(daemon)).await,
            Step::Remove(daemon) => self.group.remove_learners(one(daemon)).await,
            Step::HandOver(daemon) => self.group.transfer_leader(*daemon).await.map(drop),
            Step::Wait(_) | Step::Done => Ok(()),
        };
        match taken {
            Ok(()) => tracing::info!(?step, region = %self.config.region, "the group's membership has changed"),
            // Another daemon leads, or another change is being committed. The next round sees what remains to do.
            Err(MembershipError::NotLeader { .. }) => {}
            Err(error) => tracing::info!(?step, %error, "a change of the group's membership is tried again"),
        }
    }
}

/// Runs on every daemon: publishes the state's members as the directory, and keeps links to them.
pub(crate) struct DirectoryUpdater {
    /// This daemon.
    pub(crate) config: Arc<Config>,
    /// Raft.
    pub(crate) group: Group,
    /// The state that holds the rosters.
    pub(crate) home: Arc<dyn Home>,
    /// The links.
    pub(crate) mesh: Mesh,
    /// Receives each new directory.
    pub(crate) directories: Directories,
    /// The API, which is retired when this daemon no longer belongs to its region.
    pub(crate) api: Arc<Api>,
}

impl DirectoryUpdater {
    /// Follows the state until `stop` is set.
    pub(crate) async fn run(self, mut stop: watch::Receiver<bool>) {
        let mut linked = None;
        let mut is_told = false;
        // Peers that are currently dialed at their address in the configuration file.
        let mut by_file = BTreeSet::new();
        let (mut other_group, mut notices) = (self.group.other_group(), self.directories.notices());
        loop {
            other_group.borrow_and_update();
            // This lineage has been replaced, so any write that it acknowledged from now on would be lost.
            if let Some(successor) = lineage::successor(&self.config, &self.group)
                && self.group.successor().is_none()
            {
                self.api.retire();
                lineage::hand_over(&self.config, &*self.home, &self.mesh).await;
                self.group.retire(successor);
            }
            let state = self.home.read_local();
            let membership = Arc::clone(state.membership());
            let raft = self.group.status();
            let directory = Directory::new(&self.config, &membership, &raft.voters).with_notices(
                &self.config,
                &membership,
                &notices.borrow_and_update(),
            );
            let in_raft = raft.voters.union(&raft.learners).copied().collect();
            let moved = directory.elsewhere(&self.config);
            let mut peers = directory.peers(&self.config, &in_raft);
            for peer in peers.iter_mut().filter(|peer| by_file.contains(&peer.daemon)) {
                peer.address = moved.get(&peer.daemon).copied().unwrap_or(peer.address);
            }
            let is_leaving = directory.removed.is_none() && directory.member(self.config.daemon).is_none();
            let is_settling = is_leaving || peers.len() > directory.peers(&self.config, &BTreeSet::new()).len();
            // A removed daemon keeps its peers unchanged: it learns of its removal from them, and reports nothing to
            // them.
            let desired = (peers, guests(&state));
            drop(state);
            if linked.as_ref() != Some(&desired) && directory.removed.is_none() {
                match self.mesh.set_peers(desired.0.clone(), desired.1.clone()) {
                    Ok(()) => linked = Some(desired),
                    Err(error) => tracing::error!(%error, "the links cannot follow the roster"),
                }
            }
            if let Some(removed) = directory.removed.as_ref().filter(|_| !is_told) {
                is_told = true;
                tracing::warn!(name = %removed.name, "this daemon was removed from its region: stop it, its data is of no more use");
                self.api.retire();
            }
            self.directories.show(directory);
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => return,
                _ = self.home.hub().membership_changed(&membership) => {}
                _ = notices.changed() => {}
                changed = other_group.changed() => if changed.is_err() { return },
                // Raft drops a removed member later than the roster does.
                () = sleep(SETTLE), if is_settling => {}
                () = sleep(SEEK), if !moved.is_empty() => {
                    for lost in self.mesh.links().iter().filter(|link| matches!(link.state, LinkState::Down { .. })) {
                        // Alternate between the two addresses until one works.
                        if !by_file.remove(&lost.peer.daemon) {
                            by_file.insert(lost.peer.daemon);
                        }
                    }
                }
            }
            by_file.retain(|daemon| moved.contains_key(daemon));
        }
    }
}

/// Pause between two steps, and polling interval while a step has to wait.
const PAUSE: Duration = Duration::from_millis(100);
/// Polling interval until Raft has dropped a removed member.
const SETTLE: Duration = Duration::from_millis(500);
/// How long an unreachable daemon is dialed at one address, when the roster and the configuration give different ones.
const SEEK: Duration = Duration::from_secs(3);
