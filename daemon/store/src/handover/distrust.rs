//! Ends the validity of a former home's keys for a logical cluster.

use std::sync::Arc;

use hanse_base::id::{ClusterId, GroupId};
use hanse_tree::row::Row;

use crate::apply::{Steps, malformed};
use crate::format;
use crate::txn::Refusal;

impl Steps<'_> {
    /// Applies [`Operation::Distrust`](crate::txn::Operation::Distrust).
    pub(crate) fn distrust(&mut self, id: &ClusterId, group: &GroupId) -> Result<(), Refusal> {
        if self.state.format < format::WITH_MOVES {
            return Err(malformed("the group's format has no former homes"));
        }
        let custody = self.state.cluster(id).and(self.state.custody(id));
        let Some(mut custody) = custody.filter(|custody| custody.former.contains(group)).cloned() else {
            return Ok(());
        };
        custody.former.retain(|former| former != group);
        let row = self.row_at_home(id)?;
        self.write(Row { version: row.version.saturating_add(1), custody: Some(Arc::new(custody)), ..row })
    }
}
