//! Divides the memory that a daemon has left among the subtrees that grow.
//!
//! A [`MemoryReserve`] sums the [charges](super::charge) since the start of a shortage. A subtree may grow by a part of
//! what its siblings have left of their parent's share. So a tenant that floods is refused soon, and however many
//! flood, some room stays for the others. A subtree may use again at once what its deletions have really freed.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hanse_base::id::ClusterId;

use super::charge::{Charge, estimated};
use super::ledger::{Ledger, accounts};
use super::{COPY_SLACK_BYTES, SLACK_BYTES, grows};
use crate::budget::is_container;
use crate::handover::revival::Revival;
use crate::handover::{Handover, Step};
use crate::key::Key;
use crate::object::Draft;
use crate::state::{LOGICAL_CLUSTERS_PREFIX, State};
use crate::txn::{NewWorkspace, Operation, Txn};

/// Tenants and their children get a quarter of what is left above them. Deeper subtrees get three quarters.
const QUARTERED_LEVELS: usize = 2;
/// A tenant gets at least this part of the reserve. Rows from other regions cannot be refused, and may use up the rest.
const SHARE_DIVISOR_MAX: i64 = 64;
/// What a tenant's exempt edits may take beyond its share during one shortage, apart from the growth of their JSON.
const OVERDRAFT_BYTES_MAX: i64 = 1 << 20;
/// In a critical shortage, every tenant may still update objects of this size, such as leases.
const REWRITE_BYTES_MAX: usize = 4 << 10;
const RBAC_SUFFIX: &str = ".rbac.authorization.k8s.io";

/// Whose memory is short.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Holder {
    /// That of a daemon of this region. All growth counts.
    Local,
    /// That of a daemon of the named region. Only what every region must hold counts.
    Region(String),
}

/// The memory by which the state may still grow.
#[derive(Debug)]
pub struct MemoryReserve {
    holder: Holder,
    bytes: i64,
    is_critical: bool,
    ledger: Arc<Mutex<Ledger>>,
}

/// The room of an admitted transaction. Drop it once the transaction is applied or has failed.
#[derive(Debug)]
pub struct ReserveClaim {
    ledger: Arc<Mutex<Ledger>>,
    parts: Vec<(Vec<ClusterId>, i64)>,
}

impl Drop for ReserveClaim {
    fn drop(&mut self) {
        let mut ledger = lock(&self.ledger);
        for (accounts, bytes) in self.parts.drain(..) {
            ledger.add(&accounts, -bytes);
        }
    }
}

/// A transaction does not fit into a reserve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NoRoom {
    /// Whose reserve it is.
    pub holder: Holder,
    /// The path of the workspace that has used its share; `None` if there is no room for anybody.
    pub path: Option<String>,
}

impl fmt::Display for NoRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.holder {
            Holder::Local => write!(f, "one of its daemons is short of memory")?,
            Holder::Region(name) => {
                write!(f, "region {name} must hold every workspace and export, and is short of memory")?
            }
        }
        if let Some(path) = &self.path {
            write!(f, ", and the workspace {path} has used its share of the rest")?;
        }
        write!(f, " (`hanse top` shows what is large)")
    }
}

impl MemoryReserve {
    /// A reserve that begins now.
    #[must_use]
    pub fn new(holder: Holder, bytes: u64) -> Self {
        Self { holder, bytes: 0, is_critical: false, ledger: Arc::default() }.with_bytes(bytes)
    }

    /// The same reserve with another size or holder. Past growth still counts.
    #[must_use]
    pub fn resized(self, holder: Holder, bytes: u64) -> Self {
        Self { holder, ..self }.with_bytes(bytes)
    }

    fn with_bytes(self, bytes: u64) -> Self {
        Self { bytes: i64::try_from(bytes).unwrap_or(i64::MAX), ..self }
    }

    /// Sets whether the daemon uses much more than the shares allow, as after restarts, or with a fragmented heap. A
    /// tenant whose whole size exceeds a quarter of the reserve may then neither grow nor rewrite large objects.
    #[must_use]
    pub fn critical(self, is_critical: bool) -> Self {
        Self { is_critical, ..self }
    }

    /// Adds the charges of applied transactions to their accounts.
    pub fn record(&self, state: &State, charges: &[Charge]) {
        let mut ledger = lock(&self.ledger);
        for charge in charges.iter().filter(|charge| self.bytes_of(charge) != 0) {
            ledger.add(&accounts(state, &charge.workspace), self.bytes_of(charge));
        }
        ledger.prune(state);
    }

    /// Claims room for a transaction that is about to be proposed.
    ///
    /// # Errors
    /// A subtree would exceed its share, or the transaction brings a large copy of a publication.
    pub fn admit(&self, state: &State, txn: &Txn) -> Result<ReserveClaim, NoRoom> {
        let mut claim = ReserveClaim { ledger: Arc::clone(&self.ledger), parts: Vec::new() };
        for operation in &txn.operations {
            let Some(charge) = charge_of(state, operation) else {
                if self.holder == Holder::Local && self.refuses_uncharged(state, operation) {
                    return Err(NoRoom { holder: Holder::Local, path: None });
                }
                continue;
            };
            let (bytes, accounts) = (self.bytes_of(&charge).max(0), accounts(state, &charge.workspace));
            if bytes == 0 && !(self.is_oversized(state, &accounts[0]) && self.is_rewrite(state, operation)) {
                continue;
            }

            let mut ledger = lock(&self.ledger);
            let fits = self.expect_share(state, &ledger, &accounts, bytes + self.staged_bytes(state, operation));
            if fits.is_err() && !is_exempt(state, operation, &mut ledger, &accounts[0], bytes) {
                fits?;
            }
            ledger.add(&accounts, bytes);
            claim.parts.push((accounts, bytes));
        }
        Ok(claim)
    }

    /// Checks that each account can grow by so many bytes.
    fn expect_share(&self, state: &State, ledger: &Ledger, accounts: &[ClusterId], bytes: i64) -> Result<(), NoRoom> {
        if self.bytes == 0 {
            return Err(NoRoom { holder: self.holder.clone(), path: None });
        }

        let (mut share, mut parent_growth) = (self.bytes, ledger.total());
        for (depth, account) in accounts.iter().enumerate() {
            let growth = ledger.growth(account);
            let left = (share - (parent_growth - growth.max(0)).max(0)).max(0);
            share = match depth {
                0 => (left / 4).max(self.bytes / SHARE_DIVISOR_MAX),
                _ if depth < QUARTERED_LEVELS => left / 4,
                _ => left - left / 4,
            };
            if growth + bytes > share || (depth == 0 && self.is_oversized(state, account)) {
                let path = state.tree().path_or_id(account);
                return Err(NoRoom { holder: self.holder.clone(), path: Some(path) });
            }
            parent_growth = growth;
        }
        Ok(())
    }

    fn is_oversized(&self, state: &State, tenant: &ClusterId) -> bool {
        // Every user needs a container for a first workspace.
        self.is_critical
            && !is_container(tenant.as_str())
            && estimated(state.tally().subtree(tenant)).cast_signed() > self.bytes / 4
    }

    /// Whether an update takes much memory while the old version is still alive. A list that its client does not read, or a
    /// snapshot, can keep all old versions alive. An update that may be a revocation does not count.
    fn is_rewrite(&self, state: &State, operation: &Operation) -> bool {
        let Operation::Put(key, draft) = operation else { return false };
        let (before, after) = (state.get(key).map_or(0, |stored| stored.size()), draft.bytes.len());
        let is_small = after <= REWRITE_BYTES_MAX && self.bytes > 0;
        !is_small && after > before / 2 && !key.resource().ends_with(RBAC_SUFFIX)
    }

    fn bytes_of(&self, charge: &Charge) -> i64 {
        match self.holder {
            Holder::Local => charge.here,
            Holder::Region(_) => charge.elsewhere,
        }
    }

    /// What a restore has staged before this operation. Staged objects cause no events, so no account has them yet.
    fn staged_bytes(&self, state: &State, operation: &Operation) -> i64 {
        let Operation::Stage(stage) = operation else { return 0 };
        state
            .staged
            .get(&stage.id)
            .filter(|_| self.holder == Holder::Local)
            .map_or(0, |staged| staged.bytes.cast_signed())
    }

    /// Whether an operation that is charged to no workspace is too large for this shortage.
    fn refuses_uncharged(&self, state: &State, operation: &Operation) -> bool {
        match operation {
            Operation::Put(key, draft) => {
                draft.bytes.len() > state.get(key).map_or(0, |stored| stored.size()) + COPY_SLACK_BYTES
            }
            _ => self.bytes == 0 && grows(operation, state),
        }
    }
}

fn lock(ledger: &Mutex<Ledger>) -> MutexGuard<'_, Ledger> {
    ledger.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Predicts the charge of an operation; `None` if no workspace causes it, or if it must never be refused.
fn charge_of(state: &State, operation: &Operation) -> Option<Charge> {
    match operation {
        Operation::Put(key, draft) => state.charge_of_put(key, draft),
        Operation::CreateWorkspace(new) => Some(state.charge_of_creation(new)),
        Operation::UpdateWorkspace { id, content, .. } => state.charge_of_row(id, content),
        Operation::Stage(stage) => {
            Some(charge_of_objects(state, &stage.id, stage.objects.iter().map(|(key, draft)| (key, draft))))
        }
        Operation::CreateStaged(workspaces) | Operation::Revival(Revival::Restore { workspaces, .. }) => {
            charge_of_restore(state, workspaces)
        }
        // The last page ends the pause of a move.
        Operation::Handover(Handover { id, step: Step::Receive(page), .. }) if page.total.is_none() => {
            let objects = page.objects.iter().filter_map(|(key, draft)| Some((key, draft.as_ref()?)));
            Some(charge_of_objects(state, id, objects))
        }
        _ => None,
    }
}

/// The charge of objects that arrive for a workspace. The other regions hold its publications already, or will learn of
/// them when it is created.
fn charge_of_objects<'a>(state: &State, id: &ClusterId, objects: impl Iterator<Item = (&'a Key, &'a Draft)>) -> Charge {
    let here = objects.filter_map(|(key, draft)| state.charge_of_put(key, draft)).map(|charge| charge.here).sum();
    Charge { workspace: id.clone(), here, elsewhere: 0 }
}

/// The rows of a restored subtree, whose top comes first.
fn charge_of_restore(state: &State, workspaces: &[NewWorkspace]) -> Option<Charge> {
    let charges = workspaces.iter().map(|new| state.charge_of_creation(new));
    charges.reduce(|sum, charge| Charge {
        here: sum.here + charge.here,
        elsewhere: sum.elsewhere + charge.elsewhere,
        ..sum
    })
}

/// Whether an operation passes beyond its share, because a deletion, a move or a new budget may need it.
///
/// An object's JSON can grow by such edits only to the end of its size class. What they add beyond that, by ending the
/// sharing of text or by labels, draws on the tenant's overdraft.
fn is_exempt(state: &State, operation: &Operation, ledger: &mut Ledger, tenant: &ClusterId, bytes: i64) -> bool {
    let demand = state.demand(operation);
    let json_bytes = demand.as_ref().map_or(0, |demand| demand.adds.bytes + demand.adds.derived);
    let is_small = json_bytes <= SLACK_BYTES as u64;
    let is_small_edit = is_small && demand.is_none_or(|demand| demand.is_edit);

    // The server itself writes the start of a deletion, once for each object.
    let (begins_deletion, is_edit) = match operation {
        Operation::Put(key, draft) if draft.deleting || key.as_bytes().starts_with(LOGICAL_CLUSTERS_PREFIX) => {
            let Some(stored) = state.get(key) else { return false };
            (draft.deleting && !stored.deleting(), is_small_edit)
        }
        Operation::UpdateWorkspace { id, deleting: true, .. } => (!state.is_ending(id), is_small),
        Operation::UpdateWorkspace { .. } => (false, is_small_edit),
        _ => return false,
    };
    if begins_deletion || !is_edit {
        return begins_deletion && is_small;
    }
    // A large object is cut anew at each edit. A small one has at most one skeleton to lose.
    if bytes <= 4 * SLACK_BYTES as i64 && is_small_object(state, operation) {
        return true;
    }

    let overdraft = ledger.overdrafts.entry(tenant.clone()).or_default();
    let fits = *overdraft + bytes <= OVERDRAFT_BYTES_MAX;
    if fits {
        *overdraft += bytes;
    }
    fits
}

fn is_small_object(state: &State, operation: &Operation) -> bool {
    let key = match operation {
        Operation::Put(key, _) => Some(key),
        Operation::UpdateWorkspace { id, .. } => state.workspace_key(id),
        _ => None,
    };
    key.and_then(|key| state.get(key)).is_some_and(|stored| stored.size() < crate::chunk::CUT_BYTES_MIN)
}
