//! The parameters that a seed determines before a run: the federation's size, the behaviour of its parts, and the kinds
//! and rates of faults. Every seed draws another mixture, so that some have much of one fault and none of another.

use std::time::Duration;

use hanse_api_http::limits::WorkspaceLimits;
use hanse_store::tombstone::KEPT_MS_MIN;

use crate::dice::Dice;
use crate::disk::DiskMood;
use crate::sites::{self, Layout};
use crate::wire::{End, Weather};

/// The time for which a copy stays authoritative while its home is unreachable, in the tenant scenario.
pub const COPY_AGE_MAX: Duration = Duration::from_secs(12);

/// The first seed that may draw moves between regions, or budgets. Tests rely on what the seeds below it do.
const FEATURES_FROM: u64 = 13;

/// The limits of the tenant scenario, low enough that a run reaches them.
#[must_use]
pub fn tenant_limits(users_outlast_copy: bool) -> WorkspaceLimits {
    WorkspaceLimits {
        users_outlast_copy,
        copy_age_max: COPY_AGE_MAX,
        copy_bytes_max: 48 << 10,
        ..WorkspaceLimits::default()
    }
}

/// All parameters that a seed determines.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The seed.
    pub seed: u64,
    /// Daemons of each region.
    pub regions: Vec<usize>,
    /// Whether the run is the tenant scenario ([`crate::tenants`]) instead of the other clients.
    pub tenants: bool,
    /// Whether workspaces move between regions.
    pub moves: bool,
    /// Whether further clients write against small budgets.
    pub budgets: bool,
    /// The sites of the first region, if it has several.
    pub layout: Option<Layout>,
    /// The duration of the fault phase.
    pub chaos: Duration,
    /// The time allowed for recovery afterwards.
    pub heal: Duration,
    /// Raft's timers in milliseconds: heartbeat, minimum and maximum election timeout.
    pub raft_ms: (u64, u64, u64),
    /// Bytes of log between snapshots, and of log kept behind one.
    pub snapshot_bytes: (u64, u64),
    /// The size of a log segment.
    pub segment_bytes: u64,
    /// The size of the in-memory entry cache.
    pub cache_bytes: usize,
    /// The network.
    pub weather: Weather,
    /// The disks.
    pub disk: DiskMood,
    /// The maximum clock drift, in parts per million.
    pub drift_ppm: u64,
    /// Weights of the kinds of faults, in the order of [`crate::fault::Kind::ALL`].
    pub weights: Vec<u64>,
    /// Mean time between faults.
    pub fault_every: Duration,
    /// Clients of each region's store.
    pub clients: usize,
    /// Clients of each region's API that write objects.
    pub writers: usize,
    /// Clients of each region's API that watch.
    pub watchers: usize,
    /// Clients of each region's API that create and move workspaces.
    pub movers: usize,
    /// Whether there are an export and a cached resource, with consumers in each region.
    pub exports: bool,
    /// The share of machines, per million, that start with a version that reads only the previous format.
    pub older_per_million: u64,
    /// The rows of deleted workspaces expire so much earlier than in the product.
    pub expiry_lead_ms: u64,
    /// Whether the federation's users count for ever while the region of `root` is away.
    pub users_outlast_copy: bool,
    /// Objects that clients write to.
    pub objects: u64,
    /// Longest pause between two operations of a client.
    pub think_ms_max: u64,
}

impl Plan {
    /// Draws the plan of a seed.
    #[must_use]
    pub fn new(seed: u64, shape: &Shape) -> Self {
        let mut dice = Dice::new(seed).fork("plan");
        let tenants = shape
            .tenants
            .unwrap_or_else(|| shape.budgets != Some(true) && Dice::new(seed).fork("tenants").happens(250_000));
        let moves =
            shape.moves.unwrap_or_else(|| seed >= FEATURES_FROM && Dice::new(seed).fork("moves").happens(300_000));
        let budgets =
            shape.budgets.unwrap_or_else(|| seed >= FEATURES_FROM && Dice::new(seed).fork("budgets").happens(300_000));
        let counts = if tenants || moves { &[2, 3][..] } else { &[1, 1, 1, 2, 3] };
        let count = shape.regions.unwrap_or_else(|| *dice.pick(counts));
        let daemons = |dice: &mut Dice| if count > 1 { *dice.pick(&[1, 3]) } else { *dice.pick(&[3, 3, 3, 5, 1]) };
        let regions: Vec<usize> = (0..count).map(|_| shape.daemons.unwrap_or_else(|| daemons(&mut dice))).collect();
        let has_api = count > 1 || dice.happens(500_000);
        let api = |many: usize| if has_api { many } else { 0 };
        let weights = crate::fault::Kind::ALL.iter().map(|_| if dice.happens(400_000) { 0 } else { dice.below(10) });
        let weights = weights.collect();
        let heartbeat = *dice.pick(&[50, 50, 100]);
        let plan = Self {
            seed,
            regions,
            tenants,
            moves,
            budgets,
            layout: None,
            chaos: shape.chaos,
            // Long enough for a client that repeatedly calls a daemon that is gone for good.
            heal: Duration::from_secs(60),
            raft_ms: (heartbeat, heartbeat * 3, heartbeat * 6),
            snapshot_bytes: *dice.pick(&[(4 << 10, 1 << 10), (32 << 10, 8 << 10), (256 << 10, 64 << 10), (1 << 20, 0)]),
            segment_bytes: *dice.pick(&[4 << 10, 32 << 10, 1 << 20]),
            cache_bytes: *dice.pick(&[2 << 10, 64 << 10, 4 << 20]),
            weather: weather(&mut dice),
            disk: disk(&mut dice),
            drift_ppm: *dice.pick(&[0, 100, 20_000, 100_000]),
            weights,
            fault_every: Duration::from_millis(*dice.pick(&[500, 1500, 4000])),
            clients: usize::try_from(dice.between(1, 5)).unwrap_or(2),
            writers: api(2),
            watchers: api(1),
            movers: api(1),
            objects: dice.between(1, 8),
            think_ms_max: *dice.pick(&[5, 40, 200]),
            exports: has_api && dice.happens(700_000),
            older_per_million: *dice.pick(&[0, 300_000, 700_000]),
            expiry_lead_ms: 0,
            users_outlast_copy: dice.happens(500_000),
        };
        let mut plan = match shape.layout {
            Some(layout) => sites::spread(plan, layout, shape.daemons),
            None => plan,
        };
        plan.tenants |= shape.tenants == Some(true) && shape.layout == Some(Layout::Standby);
        if plan.tenants {
            plan.expiry_lead_ms = KEPT_MS_MIN - *dice.pick(&[0, 0, 5_000, 20_000]);
        }
        plan.moves &= plan.regions.len() > 1;
        plan.budgets &= shape.budgets == Some(true) || (!plan.tenants && plan.standby().is_none());
        if plan.moves || plan.budgets {
            // An older format has neither.
            plan.older_per_million = 0;
        }
        plan
    }

    /// The machine of the first region that has no vote.
    #[must_use]
    pub fn standby(&self) -> Option<End> {
        (self.layout == Some(Layout::Standby)).then(|| self.regions[0] - 1)
    }

    /// The site of an endpoint of a region. A region's own site has its number.
    #[must_use]
    pub fn site_of(&self, end: End, region: usize) -> usize {
        match self.layout {
            Some(Layout::Stretched) if end < self.regions[0] => end % sites::MAIN_SITES,
            Some(Layout::Standby) if self.standby() == Some(end) => sites::MAIN_SITES,
            _ => region,
        }
    }
}

/// The parameters that the command line fixes.
#[derive(Debug, Clone)]
pub struct Shape {
    /// Number of regions; drawn when it is left open.
    pub regions: Option<usize>,
    /// Daemons of each region; drawn when it is left open.
    pub daemons: Option<usize>,
    /// Whether the run is the tenant scenario; drawn when it is left open.
    pub tenants: Option<bool>,
    /// Whether workspaces move between regions; drawn when it is left open.
    pub moves: Option<bool>,
    /// Whether clients write against budgets; drawn when it is left open, but then not beside tenants or a standby.
    pub budgets: Option<bool>,
    /// The sites of the first region; one when it is left open. A layout overrides `regions`. It has tenants only
    /// with a standby, and only if `tenants` says so.
    pub layout: Option<Layout>,
    /// The duration of the fault phase.
    pub chaos: Duration,
}

impl Default for Shape {
    fn default() -> Self {
        Self {
            regions: None,
            daemons: None,
            tenants: None,
            moves: None,
            budgets: None,
            layout: None,
            chaos: Duration::from_secs(20),
        }
    }
}

fn weather(dice: &mut Dice) -> Weather {
    let near = *dice.pick(&[(1, 1), (1, 3), (1, 10)]);
    let far = *dice.pick(&[(2, 5), (20, 40), (40, 80)]);
    Weather {
        near_ms: near,
        far_ms: far,
        distances_ms: None,
        loss_per_million: *dice.pick(&[0, 0, 10_000, 100_000]),
        again_ms: *dice.pick(&[10, 50]),
        late_per_million: *dice.pick(&[0, 0, 1_000, 20_000]),
        late_ms_max: *dice.pick(&[100, 1_000, 10_000]),
        silence_ms: *dice.pick(&[500, 2_000]),
        deaths_are_noticed: dice.happens(600_000),
    }
}

fn disk(dice: &mut Dice) -> DiskMood {
    let (sync_ms_min, sync_ms_max) = *dice.pick(&[(0, 0), (0, 2), (1, 8), (5, 30)]);
    DiskMood {
        sync_ms_min,
        sync_ms_max,
        slow_per_million: *dice.pick(&[0, 0, 1_000, 20_000]),
        slow_ms_max: *dice.pick(&[50, 500]),
        ..DiskMood::default()
    }
}
