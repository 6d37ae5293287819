//! The fence: acts on [notices](crate::replica::notice), so that a region has one lineage in the whole federation.
//!
//! - A daemon that hears of another region's new lineage stops talking to the old daemons at once, before its group has
//!   committed the notice. It then knows the new daemon, even if no roster did.
//! - A daemon that hears of a later lineage of its own region stops serving, and stores the notice so that a restart
//!   does not undo that. A follower asks its process to join the new lineage.
//! - Every daemon passes its notices on over each link: see [`crate::peers::notice_exchange`].

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use hanse_base::clock::Clock;
use hanse_base::id::{DaemonId, GroupId, RegionName};
use hanse_base::mutant::Mutant;
use hanse_raft::group::Group;
use hanse_store::home::Home;
use hanse_store::record;
use hanse_store::roster::{Member, MemberRole, MembershipChange};
use hanse_store::state::State;
use hanse_store::txn::{Operation, Outcome, Precondition, Txn};
use hanse_sync::peer::PeerId;
use hanse_sync::transport::Transport;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::config::Config;
use crate::peers::directory::Directories;
use crate::peers::displacement::Suspect;
use crate::replica::notice::{Exchange, Exchanged, Notice, SignedNotice, Statement, Trust};
use crate::replica::{lineage, succession};

/// The timeout of one commit. The sender of a notice waits for it.
const COMMIT_MAX: Duration = Duration::from_millis(1500);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// A reason to replace the daemon's data, which only a stopped daemon can do.
#[derive(Debug, Clone)]
pub(crate) enum Restart {
    /// An administrator makes this daemon the region. These daemons follow it.
    TakeOver(Vec<DaemonId>),
    /// Another daemon has taken over, and this one follows it.
    Follow(Box<Notice>),
}

/// The parts of a daemon that the fence acts on.
pub(crate) struct Fence {
    pub(crate) config: Arc<Config>,
    pub(crate) group: Group,
    /// The group, without the wait of [`crate::replica::held_home`].
    pub(crate) home: Arc<dyn Home>,
    pub(crate) directories: Directories,
    pub(crate) links: Arc<dyn Transport>,
    /// Set once the daemon knows that its region was removed: see [`crate::peers::region_removal`].
    pub(crate) is_removed: AtomicBool,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) trust: Trust,
    /// False while the starting daemon holds its requests.
    pub(crate) is_serving: watch::Sender<bool>,
    /// The process watches this.
    pub(crate) restart: watch::Sender<Option<Restart>>,
}

impl Fence {
    /// The lineage of this daemon's data.
    pub(crate) fn lineage(&self) -> GroupId {
        self.group.status().group
    }

    /// The newest notice of the own region.
    pub(crate) fn own_notice(&self) -> Option<Notice> {
        self.directories.notices().borrow().get(&self.config.region).cloned()
    }

    /// Whether a daemon of another region belongs to a lineage that a notice has replaced.
    pub(crate) fn fences(&self, peer: &PeerId) -> bool {
        let has_notice = peer.region != self.config.region && self.directories.has_notice(&peer.region);
        has_notice && self.directories.is_fenced(&peer.region, peer.daemon, self.home.read_local().membership())
    }

    /// Takes in the notices of the state, and that of the data directory.
    pub(crate) fn load(&self, from_file: Option<Notice>) {
        for notice in Notice::all_stored(&self.home.read_local()).into_iter().chain(from_file) {
            self.take(notice);
        }
    }

    /// Takes in a notice of another daemon, unless it is outdated.
    ///
    /// # Errors
    /// Its seal does not hold, or its region is not known here yet.
    pub(crate) async fn hear(&self, signed: SignedNotice) -> Result<(), String> {
        if self.directories.notices().borrow().values().any(|known| known.signed == signed) {
            return Ok(());
        }
        let notice = Notice::verify(signed, &self.trust, &self.config.federation);
        let notice = notice.ok_or("the notice is not signed by the authority of its region")?;
        let (region, state) = (notice.statement.region.clone(), self.home.read_local());
        if state.membership().removed_regions().contains(&region) {
            return Ok(());
        }
        if !state.membership().neighbours().contains_key(&region) && !self.config.regions().contains(&region) {
            return Err(format!("region {region} is not known here"));
        }
        if self.directories.now().member(notice.statement.member.daemon).is_some_and(|known| known.region != region) {
            return Err("the notice names a daemon of another region".to_owned());
        }
        // The links to the old daemons close once the notice is taken.
        let suspect = Suspect::of(&notice, self);
        let is_news = self.take(notice.clone());
        if is_news
            && let Some(suspect) = suspect
            && let Some(displacement) = suspect.confirmed(&self.config).await
        {
            tracing::warn!(%region, daemon = displacement.daemon, "a new lineage replaces one that still runs");
            drop(self.submit(Vec::new(), vec![displacement.put()]).await);
        }
        if is_news && region == self.config.region && matches!(self.trust, Trust::Roots(_)) {
            let data = self.config.data.clone();
            if let Ok(Err(error)) = tokio::task::spawn_blocking(move || notice.write(&data)).await {
                tracing::error!(%error, "the notice of the region's new lineage cannot be stored");
            }
        }
        Ok(())
    }

    /// Acts on a notice. Returns whether it was the newest of its region.
    fn take(&self, notice: Notice) -> bool {
        let (region, successor) = (notice.statement.region.clone(), notice.statement.lineage.clone());
        if !self.directories.add_notice(&notice) {
            return false;
        }
        if region != self.config.region {
            tracing::info!(%region, lineage = %successor, "a region has a new lineage: its old daemons are fenced");
        } else if notice.replaces(&self.lineage()) && !Mutant::ReplacedServes.lives() {
            self.group.retire(successor);
            if notice.statement.followers.contains(&self.config.daemon) {
                tracing::warn!(
                    by = notice.statement.member.name,
                    "the region was taken over: this daemon follows when it reaches that one"
                );
            }
        }
        true
    }

    /// Logs that the region goes on without this daemon, whose lineage has a successor. Waits while the newest notice
    /// invites the daemon to follow.
    pub(crate) async fn report_replacement(&self) {
        let (own, mut notices) = (self.lineage(), self.directories.notices());
        let invites =
            |notice: &Notice| notice.replaces(&own) && notice.statement.followers.contains(&self.config.daemon);
        let is_left_out = notices.wait_for(|all| !all.get(&self.config.region).is_some_and(invites)).await.is_ok();
        if is_left_out && let Some(successor) = lineage::successor(&self.config, &self.group) {
            tracing::error!("{}", lineage::replaced(&self.config, &successor));
        }
    }

    /// Asks the process to follow, if this daemon is invited to and `peer` began the new lineage. Until that daemon has
    /// responded, the data here may be the last that the region has.
    pub(crate) fn follow(&self, peer: DaemonId) {
        if let Some(notice) = self.own_notice()
            && notice.replaces(&self.lineage())
            && notice.statement.member.daemon == peer
            && notice.statement.followers.contains(&self.config.daemon)
        {
            self.restart.send_replace(Some(Restart::Follow(Box::new(notice))));
        }
    }

    /// Responds to another daemon's exchange. `by` is that daemon, if a link has authenticated it.
    pub(crate) async fn respond(&self, by: Option<&PeerId>, request: Exchange) -> Exchanged {
        let Exchange::Notice { region, notice, follower } = request;
        let mut retry = None;
        // Nobody is left to seal the notice of a removed region again after a change of the root.
        let is_removed = self.home.read_local().membership().removed_regions().contains(&region);
        if let Some(signed) = notice.clone().filter(|_| !is_removed) {
            retry = self.hear(signed).await.err();
        }
        if notice.is_some() && region != self.config.region {
            // The fence holds without the commit. With it, the new lineage learns of all that the old one sent here.
            drop(self.commit(&region).await);
        }
        if let Some(member) = follower.filter(|member| by.is_some_and(|by| by.daemon == member.daemon)) {
            retry = self.admit(member).await.err().or(retry);
        }
        let own = self.directories.notices().borrow().get(&region).map(|own| own.signed.clone());
        Exchanged { notice: own.filter(|own| Some(own) != notice.as_ref()), retry, is_removed, ..Exchanged::default() }
    }

    /// Adds a follower to the roster as a learner, if this daemon began the lineage.
    async fn admit(&self, member: Member) -> Result<(), String> {
        let invites = self.own_notice().is_some_and(|notice| {
            let statement = notice.statement;
            statement.lineage == self.lineage() && statement.followers.contains(&member.daemon)
        });
        let state = self.home.read_local();
        let Some(roster) = state.membership().roster().filter(|_| invites) else { return Ok(()) };
        if roster.member(member.daemon).is_some() || roster.removed.iter().any(|gone| gone.daemon == member.daemon) {
            return Ok(());
        }
        let member = Member { role: MemberRole::Learner, drained: false, ..member };
        let change = MembershipChange::PutMember { version: roster.version, member };
        self.submit(Vec::new(), vec![Operation::Membership(change)]).await
    }

    /// Commits the newest notice of a region, together with its roster, unless the state has it.
    async fn commit(&self, region: &RegionName) -> Result<(), String> {
        let Some(notice) = self.directories.notices().borrow().get(region).cloned() else { return Ok(()) };
        let (state, key) = (self.home.read_local(), Notice::key(region));
        let is_stored = Notice::stored(&state, region).is_some_and(|stored| !notice.is_newer_than(&stored));
        if is_stored || self.group.successor().is_some() {
            return Ok(());
        }
        let roster = MembershipChange::SetNeighbour { region: region.clone(), roster: notice.roster() };
        let roster = notice.is_ahead_of(state.membership()).then_some(Operation::Membership(roster));
        let operations = roster.into_iter().chain([record::put(&key, &notice.signed)]).collect();
        self.submit(vec![record::unchanged(&state, &key)], operations).await
    }

    async fn submit(&self, preconditions: Vec<Precondition>, operations: Vec<Operation>) -> Result<(), String> {
        let txn = Txn { time_ms: self.clock.wall_ms(), preconditions, operations };
        match timeout(COMMIT_MAX, self.home.submit(txn)).await {
            Ok(Ok(Outcome::Done { .. })) => Ok(()),
            Ok(Ok(Outcome::Refused(refusal))) => Err(refusal.to_string()),
            Ok(Err(error)) => Err(error.to_string()),
            Err(elapsed) => Err(elapsed.to_string()),
        }
    }

    /// At the leader, signs the own notice again if the roster has outdated it, or its seal no longer holds. Returns
    /// whether it is outdated here.
    async fn revise(&self, state: &State) -> bool {
        let notice = self.own_notice().filter(|notice| notice.statement.lineage == self.lineage());
        // A state that lacks the notice may be older than the roster that the notice was made from.
        let notice = notice.filter(|notice| Notice::stored(state, &self.config.region).as_ref() == Some(notice));
        let Some((notice, roster)) = notice.zip(state.membership().roster()) else { return false };
        let revised = succession::revised(&notice.statement, roster, self.config.daemon);
        let Some(statement) = revised.or_else(|| self.resealed(notice)) else { return false };
        if self.group.is_led()
            && self.group.status().leader == Some(self.config.daemon)
            && let Ok(notice) = succession::sign(&self.config, statement)
        {
            drop(self.hear(notice.signed).await);
        }
        true
    }

    /// The next edition of a notice whose authority has ended, or stands under a former root.
    fn resealed(&self, notice: Notice) -> Option<Statement> {
        let is_void =
            notice.has_seal() && Notice::verify(notice.signed, &self.trust, &self.config.federation).is_none();
        is_void.then(|| Statement { edition: notice.statement.edition.saturating_add(1), ..notice.statement })
    }

    /// Keeps the notices in memory and those in the state equal. Never returns.
    pub(crate) async fn reconcile(&self) {
        let mut notices = self.directories.notices();
        loop {
            let mut stored = self.home.hub().subscribe(Notice::scope(), self.home.read_local().revision());
            self.load(None);
            let state = self.home.read_local();
            let (membership, mut has_failed) = (Arc::clone(state.membership()), self.revise(&state).await);
            drop(state);
            let regions: Vec<RegionName> = notices.borrow_and_update().keys().cloned().collect();
            for region in regions {
                // The own notice waits until the daemon serves: a start that lacks it in the state must announce it.
                let waits = region == self.config.region && !*self.is_serving.borrow();
                has_failed |= waits || self.commit(&region).await.is_err();
            }
            tokio::select! {
                            _ = stored.next() => {}
            _ = self.home.hub().membership_changed(&membership) => {}
                            _ = notices.changed() => {}
                            () = sleep(RETRY_PAUSE), if has_failed => {}
                        }
        }
    }
}

/// The precondition for committing what a daemon of another region has sent: that region has no newer notice.
///
/// # Errors
/// The state has a notice that fences the daemon.
pub(crate) fn unfenced(state: &State, region: &RegionName, daemon: DaemonId) -> Result<Precondition, String> {
    if Notice::stored(state, region).is_some_and(|notice| notice.fences(daemon, state.membership())) {
        return Err("its region has a new lineage".to_owned());
    }
    Ok(record::unchanged(state, &Notice::key(region)))
}
