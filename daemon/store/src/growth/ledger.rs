//! The growth of each subtree since a shortage began.

use std::collections::BTreeMap;

use hanse_base::id::ClusterId;

use crate::budget::is_container;
use crate::state::State;

/// The accounts of deleted workspaces are removed once there are at least this many accounts.
const PRUNE_ACCOUNTS_MIN: usize = 4_096;

/// The accounts that a workspace's growth is charged to: its tenant first, itself last. A *tenant* is a child of `root`
/// or of `root:homes`. Those two are tenants too, for their own objects only.
pub(super) fn accounts(state: &State, workspace: &ClusterId) -> Vec<ClusterId> {
    let mut accounts = vec![workspace.clone()];
    if !is_container(workspace.as_str()) {
        accounts.extend(state.tree().ancestors(workspace).filter(|id| !is_container(id.as_str())).cloned());
    }
    accounts.reverse();
    accounts
}

/// Sums of charges. A charge stays with the ancestors that a workspace had at the time.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// Negative for a subtree that has freed more than it has taken. No entry is zero.
    growth: BTreeMap<ClusterId, i64>,
    /// The sum over the tenants that have grown. What a tenant frees is room for that tenant only.
    total: i64,
    /// What each tenant's exempt edits have taken beyond its share.
    pub(super) overdrafts: BTreeMap<ClusterId, i64>,
    prune_at: usize,
}

impl Ledger {
    pub(super) fn add(&mut self, accounts: &[ClusterId], bytes: i64) {
        for (depth, account) in accounts.iter().enumerate() {
            let before = self.growth.remove(account).unwrap_or(0);
            let after = before + bytes;
            if after != 0 {
                self.growth.insert(account.clone(), after);
            }
            if depth == 0 {
                self.total += after.max(0) - before.max(0);
            }
        }
    }

    pub(super) fn growth(&self, account: &ClusterId) -> i64 {
        self.growth.get(account).copied().unwrap_or(0)
    }

    pub(super) fn total(&self) -> i64 {
        self.total
    }

    /// Removes the accounts of deleted workspaces whenever the accounts have doubled. Their ancestors keep the charges.
    pub(super) fn prune(&mut self, state: &State) {
        if self.growth.len() >= self.prune_at.max(PRUNE_ACCOUNTS_MIN) {
            self.growth.retain(|id, _| state.tree().is_live(id));
            self.overdrafts.retain(|id, _| state.tree().is_live(id));
            self.prune_at = self.growth.len() * 2;
        }
    }
}
