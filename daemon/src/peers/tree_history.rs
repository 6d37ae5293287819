//! Checks, before another region may pull this group's documents, that the hashes of its copy fit this group's history.
//!
//! They do not after all machines of this region were rolled back to an older state. The documents then restart in a
//! generation above the copy's and include the rows that only the copy has, as after a restore
//! ([`hanse_store::restored`]).

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Error, Result, ensure};
use hanse_base::clock::Clock;
use hanse_base::id::{DaemonId, GroupId};
use hanse_store::format;
use hanse_store::home::Home;
use hanse_store::restored::Learned;
use hanse_store::txn::Operation;
use hanse_sync::stream_kind::StreamKind;
use hanse_tree::history::{Mark, Relation};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::peers::forwarding::Forwarding;
use crate::peers::lineage_check::{ROWS_MAX, commit_all, newer_rows};
use crate::peers::tree_exchange::pull_copy;
use crate::status::{Parting, Question};

const ASK_MAX: Duration = Duration::from_secs(3);
const PULL_MAX: Duration = Duration::from_secs(600);
/// How long `hanse status` reports a divergence.
const TOLD_MS: u64 = 24 * 3_600_000;

/// The response to [`Question::History`]. Versions before format 3 respond with an error, which decodes as no marks.
#[derive(Serialize, Deserialize)]
pub(crate) struct Marks {
    #[serde(default)]
    pub(crate) marks: Vec<Mark>,
}

/// The marks of the copy whose rows were compared last. Locked during a comparison.
type ComparedCopy = Arc<tokio::sync::Mutex<Vec<Mark>>>;

pub(crate) struct HistoryCheck {
    home: Arc<dyn Home>,
    forwarding: Forwarding,
    clock: Arc<dyn Clock>,
    compared: Mutex<BTreeMap<GroupId, ComparedCopy>>,
    partings: Mutex<BTreeMap<GroupId, Parting>>,
}

impl HistoryCheck {
    pub(crate) fn new(home: Arc<dyn Home>, forwarding: Forwarding, clock: Arc<dyn Clock>) -> Self {
        Self { home, forwarding, clock, compared: Mutex::default(), partings: Mutex::default() }
    }

    /// The divergences that this daemon has found recently.
    pub(crate) fn partings(&self) -> Vec<Parting> {
        let partings = self.partings.lock().unwrap_or_else(PoisonError::into_inner);
        partings.values().filter(|parting| self.clock.wall_ms() < parting.at_ms + TOLD_MS).cloned().collect()
    }

    /// Checks the copy of `group`, which `daemon` serves. Returns `Ok` if that group may pull.
    pub(crate) async fn clear(&self, group: &GroupId, daemon: DaemonId) -> Result<()> {
        let question = serde_json::to_vec(&Question::History { group: self.home.group().clone() })?;
        let response = self.forwarding.mesh().call(daemon, StreamKind::Status, question.into(), ASK_MAX).await?;
        let Marks { marks } = serde_json::from_slice(&response)?;
        if self.home.read_local().relation(&marks) == Relation::Follows {
            return Ok(());
        }
        // Comparing a large copy takes longer than the session waits. The next session finds the result here.
        let compared =
            Arc::clone(self.compared.lock().unwrap_or_else(PoisonError::into_inner).entry(group.clone()).or_default());
        let mut compared = compared.try_lock()?;
        // This replica may merely lag behind its group.
        let relation = self.home.read_linearizable().await?.relation(&marks);
        if relation != Relation::Follows && *compared != marks {
            self.compare_rows(group, daemon, relation).await?;
            *compared = marks;
        }
        Ok(())
    }

    async fn compare_rows(&self, group: &GroupId, daemon: DaemonId, relation: Relation) -> Result<()> {
        if relation == Relation::Parted {
            self.note(group, false)?;
        }
        let pulled = timeout(PULL_MAX, pull_copy(&self.forwarding, daemon, self.home.group())).await?;
        let (copy, heads) = pulled.map_err(Error::msg)?;
        let view = self.home.read_linearizable().await?;
        let lost = copy.rows().filter(|row| view.tree().get(&row.id).is_none() && !view.has_forgotten(row)).count();
        if relation == Relation::Older && lost == 0 {
            return Ok(());
        }
        self.note(group, false)?;
        let parts = Vec::from_iter(Learned::parts(&view, group, &copy, &heads).into_iter().map(Operation::Salvage));
        commit_all(&*self.home, &*self.clock, &parts, 1).await?;
        let (_, newer_names) = newer_rows(&*self.home.read_linearizable().await?, group, &copy, None);
        commit_all(&*self.home, &*self.clock, &newer_names, ROWS_MAX).await?;
        tracing::error!(%group, lost, "this region had lost changes that another has seen: its part of the tree begins anew");
        self.note(group, true)
    }

    /// Records a divergence. Fails if the group's format is too old to repair it.
    fn note(&self, group: &GroupId, healed: bool) -> Result<()> {
        let parting = Parting { group: group.to_string(), at_ms: self.clock.wall_ms(), healed };
        self.partings.lock().unwrap_or_else(PoisonError::into_inner).insert(group.clone(), parting);
        ensure!(self.home.read_local().format() >= format::WITH_SALVAGE, "the upgrade is not finalized");
        Ok(())
    }
}
