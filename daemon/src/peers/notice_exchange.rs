//! Spreads notices, and decides when a starting daemon may serve.
//!
//! A daemon sends its notices over each new link, and over all links when it gets a new one. The response has the
//! receiver's notice if that is another one. A daemon without notices sends nothing once it serves.
//!
//! Two kinds of daemon hold their requests at the start, until all reachable daemons have responded or [`HOLD_MAX`] has
//! passed. The first daemon of a new lineage waits until the others have fenced the old one. A daemon of a region with
//! a standby asks whether that standby has taken over; for it, the responses of its own region suffice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use hanse_base::id::{DaemonId, RegionName};
use hanse_base::mutant::Mutant;
use hanse_store::sites::Sites;
use hanse_sync::mesh::{LinkState, LinkStatus};
use hanse_sync::stream_kind::StreamKind;
use hanse_sync::transport::Transport;
use tokio::time::{sleep, timeout};

use crate::peers::directory::Directory;
use crate::peers::fence::Fence;
use crate::replica::notice::{Exchange, Exchanged, Notice, Notices, Trust, knock};
use crate::replica::{restore, succession};

/// The longest time that a starting daemon holds its requests.
const HOLD_MAX: Duration = Duration::from_secs(10);
/// Longer than the receiver's commit.
const EXCHANGE_MAX: Duration = Duration::from_secs(3);
/// The interval of the check for new links, while the daemon holds its requests and afterwards.
const HOLDING_PAUSE: Duration = Duration::from_millis(50);
const SERVING_PAUSE: Duration = Duration::from_millis(300);
/// The pause before an exchange is repeated grows by this much with each failure, up to [`RETRY_PAUSE_MAX`].
const RETRY_STEP: Duration = Duration::from_millis(200);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(30);
/// The failures after which a refusal is logged, once.
const WARN_AFTER: u32 = 3;

/// The reason why a starting daemon holds its requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hold {
    /// Its lineage is new.
    Announces,
    /// A standby may have replaced its lineage.
    Asks,
}

impl Hold {
    /// Decides from the state at the start.
    pub(crate) fn of(fence: &Fence) -> Option<Self> {
        let (state, region) = (fence.home.read_local(), &fence.config.region);
        let is_new = fence.own_notice().is_some_and(|notice| {
            notice.statement.member.daemon == fence.config.daemon && Notice::stored(&state, region) != Some(notice)
        });
        let (raft, sites) = (fence.group.status(), Sites::of(&state));
        let sites: BTreeSet<&str> = raft.voters.iter().map(|voter| sites.site(*voter, region.as_str())).collect();
        if is_new {
            (!Mutant::ServesUnconfirmed.lives()).then_some(Self::Announces)
        } else if Mutant::ServesWithoutAsking.lives() {
            None
        } else {
            (!raft.learners.is_empty() || sites.len() > 1).then_some(Self::Asks)
        }
    }
}

/// The progress with one peer.
#[derive(Debug, Clone, Copy)]
struct Progress {
    /// When its link came up, or when it began to refuse links.
    since: Instant,
    failures: u32,
    /// The time of the next attempt; `None` once the peer has responded.
    due: Option<tokio::time::Instant>,
}

/// The task that exchanges notices with all peers.
pub(crate) struct NoticeExchange {
    fence: Arc<Fence>,
    links: Arc<dyn Transport>,
    /// The notices that `peers` refers to.
    sent: Notices,
    peers: BTreeMap<DaemonId, Progress>,
}

impl NoticeExchange {
    pub(crate) fn new(fence: Arc<Fence>, links: Arc<dyn Transport>) -> Self {
        Self { fence, links, sent: Notices::new(), peers: BTreeMap::new() }
    }

    /// Lets the daemon serve, and then goes on exchanging. Never returns.
    pub(crate) async fn run(mut self, hold: Option<Hold>) {
        let directories = self.fence.directories.clone();
        if let Some(hold) = hold {
            let held = async {
                while !self.round(true).await.is_confirmed(hold) {
                    sleep(HOLDING_PAUSE).await;
                }
            };
            if timeout(HOLD_MAX, held).await.is_err() {
                tracing::warn!(
                    ?hold,
                    "not all reachable daemons have responded about the region's lineage: serving anyway"
                );
            }
            self.fence.is_serving.send_replace(true);
        }
        let (mut notices, mut members) = (directories.notices(), directories.changes());
        loop {
            self.round(false).await;
            // An old daemon can connect as a guest, which no directory lists.
            let polls = !self.sent.is_empty() || !self.links.links().is_empty();
            tokio::select! {
                _ = notices.changed() => {}
                _ = members.changed() => {}
                () = sleep(SERVING_PAUSE), if polls => {}
            }
        }
    }

    /// Exchanges with every peer that is due. `asks` also requests the own region's notice from connected peers.
    async fn round(&mut self, asks: bool) -> &Self {
        let notices = self.fence.directories.notices().borrow().clone();
        if notices != self.sent {
            self.peers.clear();
            self.sent = notices;
        }
        let (links, now) = (self.links.links(), tokio::time::Instant::now());
        self.peers.retain(|daemon, _| links.iter().any(|link| link.peer.daemon == *daemon));
        let mut due = Vec::new();
        for link in &links {
            let since = match link.state {
                LinkState::Connected { since, .. } if asks || !self.sent.is_empty() => since,
                LinkState::Down { not_a_member: true, since, .. } => since,
                _ => continue,
            };
            let fresh = Progress { since, failures: 0, due: Some(now) };
            let progress = self.peers.entry(link.peer.daemon).or_insert(fresh);
            if progress.since != since {
                *progress = fresh;
            }
            due.extend(progress.due.is_some_and(|due| due <= now).then_some(link));
        }
        let outcomes = join_all(due.iter().map(|link| self.exchange(link, asks))).await;
        for (link, is_done) in due.into_iter().zip(outcomes) {
            let Some(progress) = self.peers.get_mut(&link.peer.daemon) else { continue };
            progress.failures = progress.failures.saturating_add(1);
            let pause = RETRY_STEP.saturating_mul(progress.failures).min(RETRY_PAUSE_MAX);
            progress.due = (!is_done).then(|| tokio::time::Instant::now() + pause);
        }
        self
    }

    /// Returns whether nothing is left to exchange over this link.
    async fn exchange(&self, link: &LinkStatus, asks: bool) -> bool {
        let own = &self.fence.config.region;
        if matches!(link.state, LinkState::Down { .. }) {
            return self.knock(link).await;
        }
        let regions: BTreeSet<&RegionName> = self.sent.keys().chain(asks.then_some(own)).collect();
        let mut is_done = true;
        for region in regions {
            if Mutant::NoticeNotPassedOn.lives() && region != own {
                continue;
            }
            let notice = self.sent.get(region);
            let follower =
                notice.filter(|_| region == own && link.peer.region == *own).and_then(|it| self.follower(it));
            let request =
                Exchange::Notice { region: region.clone(), notice: notice.map(|it| it.signed.clone()), follower };
            let Some(Exchanged { notice, retry, error: None, .. }) = self.call(link, &request).await else {
                return self.is_too_old(link).await;
            };
            if let Some(notice) = notice {
                drop(self.fence.hear(notice).await);
            }
            if let Some(why) = retry {
                if self.peers.get(&link.peer.daemon).is_some_and(|progress| progress.failures == WARN_AFTER) {
                    tracing::warn!(peer = %link.peer.daemon, %region, why, "a daemon does not accept the notice of a lineage");
                }
                is_done = false;
            }
        }
        self.fence.follow(link.peer.daemon);
        is_done
    }

    async fn call(&self, link: &LinkStatus, request: &Exchange) -> Option<Exchanged> {
        let request = serde_json::json!(request).to_string().into();
        serde_json::from_slice(
            &self.links.call(link.peer.daemon, StreamKind::Status, request, EXCHANGE_MAX).await.ok()?,
        )
        .ok()
    }

    /// An older version drops a request as long as a notice, and rejects a short one.
    async fn is_too_old(&self, link: &LinkStatus) -> bool {
        let probe = Exchange::Notice { region: self.fence.config.region.clone(), notice: None, follower: None };
        let is_too_old = self.call(link, &probe).await.is_some_and(|response| response.error.is_some());
        if is_too_old && !self.sent.is_empty() {
            tracing::warn!(peer = %link.peer.daemon, region = %link.peer.region, "a daemon is too old to fence a replaced lineage: upgrade it");
        }
        is_too_old
    }

    /// Exchanges with a peer that refuses this daemon's links: it may have fenced this daemon, or not know it yet. Asks
    /// again for as long as the refusal lasts, unless this daemon is retired.
    async fn knock(&self, link: &LinkStatus) -> bool {
        let (fence, own) = (&self.fence, self.sent.get(&self.fence.config.region));
        if matches!(fence.trust, Trust::Roots(_))
            && let Ok(Exchanged { notice: Some(notice), .. }) = knock(&fence.config, link.peer.address, own).await
        {
            drop(fence.hear(notice).await);
        }
        fence.group.successor().is_some()
    }

    /// This daemon, if it follows the notice's lineage and has no roster from it yet.
    fn follower(&self, notice: &Notice) -> Option<hanse_store::roster::Member> {
        let (config, has_roster) = (&self.fence.config, self.fence.home.read_local().membership().roster().is_some());
        (!has_roster && succession::is_following(config, notice, &self.fence.lineage()))
            .then(|| restore::member(config))
    }

    /// Whether enough daemons have responded.
    fn is_confirmed(&self, hold: Hold) -> bool {
        let (config, links) = (&self.fence.config, self.links.links());
        let state = self.fence.home.read_local();
        let directory = Directory::new(config, state.membership(), &BTreeSet::new()).with_notices(
            config,
            state.membership(),
            &self.sent,
        );
        let mut others = directory.members.iter().filter(|member| member.daemon != config.daemon);
        let has_responded = |daemon: DaemonId| self.peers.get(&daemon).is_some_and(|progress| progress.due.is_none());
        let is_unreachable = |daemon: DaemonId| {
            let link = links.iter().find(|link| link.peer.daemon == daemon);
            link.is_some_and(|link| matches!(link.state, LinkState::Down { not_a_member: false, .. }))
        };
        let mut own_region = others.clone().filter(|member| member.region == config.region);
        self.fence.group.successor().is_some()
            || hold == Hold::Asks && own_region.all(|member| has_responded(member.daemon))
            || others.all(|member| has_responded(member.daemon) || is_unreachable(member.daemon))
    }
}
