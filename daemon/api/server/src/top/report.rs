//! One daemon's part of `/top`: the sizes in its region, and the requests that it has served.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use hanse_base::id::{ClusterId, GroupId};
use hanse_store::budget::Measure;
use hanse_store::budget::tally::Use;
use hanse_store::state::State;
use hanse_store::transit::Phase;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::task::coop::consume_budget;

use super::{CANDIDATES_PER_ROW, ROWS_MAX};
use hanse_api_context::services::Services;
use hanse_api_context::traffic::Counts;
use hanse_api_http::body::Body;
use hanse_api_http::federation::ForwardedResponse;

/// The target of the question between daemons. Clients cannot send it.
pub(crate) const TARGET: &str = "/top/v1";
const CANDIDATES_MAX: usize = ROWS_MAX * CANDIDATES_PER_ROW;

/// The figure that orders the rows.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum By {
    Bytes,
    Objects,
    Workspaces,
    PublishedBytes,
    Requests,
    Refusals,
}

impl By {
    pub(super) fn is_traffic(self) -> bool {
        matches!(self, Self::Requests | Self::Refusals)
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct Question {
    /// The workspace whose subtree is meant.
    pub(super) top: ClusterId,
    /// Whether the figures of a workspace include its descendants.
    pub(super) subtrees: bool,
    pub(super) wanted: Wanted,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Wanted {
    Leaders { by: By, count: usize },
    These(Vec<ClusterId>),
}

/// The fields of [`Use`] and [`Counts`].
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Figures {
    objects: u64,
    bytes: u64,
    published: u64,
    workspaces: u64,
    derived: u64,
    requests: u64,
    refusals: u64,
    /// Deleted children that still have a row.
    pub(super) deleted: u64,
    /// The region to which the reporting one is copying the workspace.
    pub(super) moving_to: Option<GroupId>,
}

pub(super) type Rows = Vec<(ClusterId, Figures)>;

impl Figures {
    /// Sizes are those that count against a budget.
    pub(super) fn of(&self, by: By) -> u64 {
        match by {
            By::Bytes => self.bytes.saturating_add(self.derived),
            By::Objects => self.objects,
            By::Workspaces => self.workspaces,
            By::PublishedBytes => self.published.saturating_add(self.derived),
            By::Requests => self.requests,
            By::Refusals => self.refusals,
        }
    }

    /// The use of a budget. `None` for the depth, which is no sum.
    pub(super) fn used(&self, measure: Measure) -> Option<u64> {
        Some(self.of(match measure {
            Measure::Bytes => By::Bytes,
            Measure::Objects => By::Objects,
            Measure::Workspaces => By::Workspaces,
            Measure::Published => By::PublishedBytes,
            Measure::Depth => return None,
        }))
    }

    /// The same without sizes.
    pub(super) fn traffic(&self) -> Self {
        Self { requests: self.requests, refusals: self.refusals, ..Self::default() }
    }

    /// Adds the figures of another region. What every region holds counts once.
    pub(super) fn include(&mut self, other: &Self) {
        self.objects = self.objects.saturating_add(other.objects);
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.published = self.published.saturating_add(other.published);
        self.workspaces = self.workspaces.max(other.workspaces);
        self.derived = self.derived.max(other.derived);
        self.requests = self.requests.saturating_add(other.requests);
        self.refusals = self.refusals.saturating_add(other.refusals);
        self.deleted = self.deleted.max(other.deleted);
        self.moving_to = self.moving_to.take().or_else(|| other.moving_to.clone());
    }
}

/// Sorts the rows, the largest first, and keeps at most `count` whose figure is above zero.
pub(super) fn keep_largest(rows: &mut Rows, by: By, count: usize) {
    rows.retain(|(_, figures)| figures.of(by) > 0);
    rows.sort_by_cached_key(|(id, figures)| (Reverse(figures.of(by)), id.clone()));
    rows.truncate(count);
}

/// Whether a workspace exists, and is `top` or one of its descendants.
pub(super) fn is_within(state: &State, id: &ClusterId, top: &ClusterId) -> bool {
    state.tree().is_live(id) && (id == top || state.tree().ancestors(id).any(|ancestor| ancestor == top))
}

/// Handles another daemon's question.
pub(crate) async fn respond(services: &Services, question: &[u8]) -> ForwardedResponse {
    let Ok(question) = serde_json::from_slice::<Question>(question) else {
        return ForwardedResponse { status: 400, headers: Vec::new(), body: Body::empty() };
    };
    let found = rows(services, &question).await;
    ForwardedResponse { status: 200, headers: Vec::new(), body: Body::whole(json!(found).to_string().into()) }
}

/// Answers a question from the local replica.
pub(super) async fn rows(services: &Services, question: &Question) -> Rows {
    let state = services.federation.local().read_local();
    let counts = match question.wanted {
        Wanted::Leaders { by, .. } if !by.is_traffic() => BTreeMap::new(),
        _ => counts(services, &state, question).await,
    };
    let row = |id: &ClusterId| {
        let Use { objects, bytes, published, workspaces, derived } =
            if question.subtrees { state.tally().subtree(id) } else { state.tally().own(id) };
        let Counts { requests, refusals } = counts.get(id).copied().unwrap_or_default();
        let deleted = state.tally().tombstones_below(id);
        let offer = state.transit(id).filter(|transit| matches!(transit.phase, Phase::Offered { .. }));
        let moving_to = offer.map(|transit| transit.peer);
        (id.clone(), Figures { objects, bytes, published, workspaces, derived, requests, refusals, deleted, moving_to })
    };
    let (by, count) = match &question.wanted {
        Wanted::These(ids) => return ids.iter().take(CANDIDATES_MAX).map(row).collect(),
        Wanted::Leaders { by, count } => (*by, CANDIDATES_MAX.min(*count)),
    };
    let mut leaders = Rows::new();
    if by.is_traffic() {
        leaders.extend(counts.keys().map(row));
    } else {
        // Walks the subtree, so that a small tenant's question costs little in a large region.
        let mut left = vec![question.top.clone()];
        while let Some(id) = left.pop() {
            consume_budget().await;
            left.extend(state.tree().children(&id).map(|(_, child)| child.clone()));
            leaders.push(row(&id));
            if leaders.len() >= 2 * CANDIDATES_MAX {
                keep_largest(&mut leaders, by, count);
            }
        }
    }
    keep_largest(&mut leaders, by, count);
    leaders
}

/// This daemon's counts within the subtree.
async fn counts(services: &Services, state: &State, question: &Question) -> BTreeMap<ClusterId, Counts> {
    let mut sums = BTreeMap::<ClusterId, Counts>::new();
    for (id, own) in services.traffic.recent(services.clock.monotonic()) {
        consume_budget().await;
        if !is_within(state, &id, &question.top) {
            continue;
        }
        for charged in std::iter::once(&id).chain(state.tree().ancestors(&id)) {
            let sum = sums.entry(charged.clone()).or_default();
            sum.requests += own.requests;
            sum.refusals += own.refusals;
            if !question.subtrees || *charged == question.top {
                break;
            }
        }
    }
    sums
}
