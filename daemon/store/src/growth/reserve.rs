//! Divides the memory that a daemon has left among the subtrees that grow.
//!
//! A [`MemoryReserve`] remembers the tally at the start of a shortage. From there a subtree may grow by a part of
//! what its siblings have left of their parent's share. So a tenant that floods is refused soon, and however many
//! flood, some room stays for the others. A subtree that deletes may use that room again at once.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use hanse_base::id::ClusterId;

use super::{COPY_SLACK_BYTES, SLACK_BYTES, grows, is_vital};
use crate::budget::tally::{Tally, Use};
use crate::budget::{Demand, is_container};
use crate::state::{LOGICAL_CLUSTERS_PREFIX, ROOT, State};
use crate::txn::{Operation, Txn};

/// The memory of an object besides its JSON: its key, its place in the indexes, and a few labels and owners.
const OBJECT_BYTES: u64 = crate::object::OVERHEAD_BYTES + 112;
/// The labels and owner references that [`OBJECT_BYTES`] covers.
const ENTRIES_COVERED: usize = 8;
/// The memory of each further one.
const ENTRY_BYTES: u64 = 128;
/// The memory of a workspace besides its objects and its Workspace object.
const WORKSPACE_BYTES: u64 = 1536;
/// Derived bytes are held several times: a workspace as a change, a row and an object, a definition also compiled.
const DERIVED_COPIES: u64 = 3;
/// Subtrees down to this depth get a quarter of what is left above them, and deeper ones three quarters.
const QUARTERED_DEPTH: usize = 2;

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
    bytes: u64,
    baseline: Tally,
    claimed: Claimed,
}

/// Growth that the tally does not show: transactions in flight, and objects with many labels or owners.
type Claimed = Arc<Mutex<BTreeMap<Account, u64>>>;

/// What has a share.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Account {
    /// A workspace with its descendants.
    Subtree(ClusterId),
    /// `root` or `root:homes`, without the tenants in it.
    Container(ClusterId),
}

/// The room of an admitted transaction. Drop it once the transaction is applied or has failed.
#[derive(Debug)]
pub struct ReserveClaim {
    claimed: Claimed,
    parts: Vec<(Account, u64)>,
}

impl Drop for ReserveClaim {
    fn drop(&mut self) {
        let mut claimed = self.claimed.lock().unwrap_or_else(PoisonError::into_inner);
        for (account, bytes) in self.parts.drain(..) {
            let left = claimed.remove(&account).unwrap_or(0).saturating_sub(bytes);
            claimed.extend((left > 0).then_some((account, left)));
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
    /// A reserve that begins at this state.
    #[must_use]
    pub fn new(state: &State, holder: Holder, bytes: u64) -> Self {
        Self { holder, bytes, baseline: state.tally().clone(), claimed: Claimed::default() }
    }

    /// The same reserve with another size or holder. Past growth still counts.
    #[must_use]
    pub fn resized(self, holder: Holder, bytes: u64) -> Self {
        Self { holder, bytes, ..self }
    }

    /// Claims room for a transaction that is about to be proposed.
    ///
    /// # Errors
    /// A subtree would exceed its share, or the transaction brings a parcel, a restore or a large copy.
    pub fn admit(&self, state: &State, txn: &Txn) -> Result<ReserveClaim, NoRoom> {
        let mut claim = ReserveClaim { claimed: Arc::clone(&self.claimed), parts: Vec::new() };
        let is_local = self.holder == Holder::Local;
        // A move adds no memory, and its demand would visit the whole subtree.
        for operation in txn.operations.iter().filter(|operation| !matches!(operation, Operation::MoveWorkspace { .. }))
        {
            let demand = state.demand(operation);
            let entries = entry_bytes(state, operation);
            if entries == 0 && makes_room(state, operation, demand.as_ref()) {
                continue;
            }
            let entries = if is_local { entries } else { 0 };
            let demand = demand.or_else(|| match operation {
                Operation::Put(key, _) if entries > 0 => Some(Demand::new(key.cluster(), Use::default())),
                _ => None,
            });
            match demand {
                Some(demand) => self.charge(state, &demand, entries, &mut claim)?,
                None if is_local && is_bulk(state, operation) => {
                    return Err(NoRoom { holder: Holder::Local, path: None });
                }
                None => {}
            }
        }
        Ok(claim)
    }

    /// Adds a demand to a claim. The `lasting` bytes stay charged until the shortage ends.
    fn charge(&self, state: &State, demand: &Demand, lasting: u64, claim: &mut ReserveClaim) -> Result<(), NoRoom> {
        let bytes = self.memory(demand.adds);
        if bytes + lasting == 0 {
            return Ok(());
        }
        let accounts = accounts(state, demand);
        let mut claimed = self.claimed.lock().unwrap_or_else(PoisonError::into_inner);
        let (mut share, mut above) = (self.bytes, 0_u64);
        for (depth, account) in accounts.iter().enumerate() {
            let memory = |tally: &Tally| match account {
                Account::Subtree(id) => self.memory(tally.subtree(id)),
                Account::Container(id) => self.memory(tally.own(id)),
            };
            let now = memory(state.tally()) + claimed.get(account).copied().unwrap_or(0);
            let before = memory(&self.baseline);
            let grown = now.saturating_sub(before);
            let left = share.saturating_sub(above.saturating_sub(grown));
            share = match depth {
                0 => left,
                1..=QUARTERED_DEPTH => left / 4,
                _ => left - left / 4,
            };
            if share == 0 || (now + bytes + lasting).saturating_sub(before) > share {
                let (Account::Subtree(id) | Account::Container(id)) = account;
                let path = (depth > 0).then(|| state.tree().path(id).unwrap_or_else(|| id.to_string()));
                return Err(NoRoom { holder: self.holder.clone(), path });
            }
            above = grown;
        }
        for account in accounts {
            *claimed.entry(account.clone()).or_default() += bytes + lasting;
            claim.parts.push((account, bytes));
        }
        Ok(())
    }

    /// Estimates the holder's memory for a use.
    fn memory(&self, used: Use) -> u64 {
        match self.holder {
            Holder::Local => memory_here(used),
            Holder::Region(_) => memory_everywhere(used),
        }
    }
}

/// Estimates the memory of all workspaces and their objects. It ignores that they share text.
#[must_use]
pub fn estimated_memory(state: &State) -> u64 {
    ClusterId::new(ROOT).map_or(0, |root| memory_here(state.tally().subtree(&root)))
}

fn memory_here(used: Use) -> u64 {
    memory_everywhere(used) + used.bytes + used.objects * OBJECT_BYTES
}

fn memory_everywhere(used: Use) -> u64 {
    used.derived * DERIVED_COPIES + used.workspaces * WORKSPACE_BYTES
}

/// The accounts that a demand is charged to, the whole tree first.
fn accounts(state: &State, demand: &Demand) -> Vec<Account> {
    let own = is_container(demand.workspace.as_str()).then(|| Account::Container(demand.workspace.clone()));
    let tenants = state.charged(demand).filter(|id| !is_container(id.as_str())).cloned();
    let subtrees = tenants.chain(ClusterId::new(ROOT).ok()).map(Account::Subtree);
    let mut accounts: Vec<Account> = own.into_iter().chain(subtrees).collect();
    accounts.reverse();
    accounts
}

/// Whether an operation passes any shortage, because a deletion, a move or a new budget may need it. An object can
/// grow by such steps only to the end of its size class.
fn makes_room(state: &State, operation: &Operation, demand: Option<&Demand>) -> bool {
    let is_small = demand.is_none_or(|demand| demand.adds.bytes + demand.adds.derived <= SLACK_BYTES as u64);
    let is_small_edit = is_small && demand.is_none_or(|demand| demand.is_edit);
    match operation {
        Operation::Put(key, draft) if draft.deleting || key.as_bytes().starts_with(LOGICAL_CLUSTERS_PREFIX) => {
            let begins = draft.deleting && state.get(key).is_some_and(|stored| !stored.deleting());
            !grows(operation, state) && (begins || is_small_edit)
        }
        Operation::UpdateWorkspace { deleting: true, .. } => is_small,
        Operation::UpdateWorkspace { .. } => is_small_edit,
        _ => false,
    }
}

/// The memory of the labels and owner references that an operation adds beyond the usual few.
fn entry_bytes(state: &State, operation: &Operation) -> u64 {
    let Operation::Put(key, draft) = operation else { return 0 };
    if is_vital(key.resource()) {
        return 0;
    }
    let before = state.get(key).map_or(0, |stored| stored.labels().len() + stored.owners().len());
    (draft.labels.len() + draft.owners.len()).saturating_sub(before.max(ENTRIES_COVERED)) as u64 * ENTRY_BYTES
}

/// Whether an operation that is charged to no workspace is too large for a shortage.
fn is_bulk(state: &State, operation: &Operation) -> bool {
    match operation {
        Operation::Put(key, draft) => {
            draft.bytes.len() > state.get(key).map_or(0, |stored| stored.size()) + COPY_SLACK_BYTES
        }
        _ => grows(operation, state),
    }
}
