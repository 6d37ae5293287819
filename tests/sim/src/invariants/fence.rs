//! After a takeover a region has one owner. Its old lineage acknowledges only what comes through daemons that cannot
//! know better, and the new one keeps every write up to the revision of its notice.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use hanse_base::id::DaemonId;
use hanse_store::txn::{Operation, Outcome, Precondition, Txn};
use hanse_tree::batch::Cursor;

use super::{Broken, broken};
use crate::world::group_of;

/// The point at which a new lineage has left the old one.
#[derive(Debug, Clone)]
pub struct Takeover {
    /// The region, by number.
    pub region: usize,
    /// The notice promises all writes of the old lineage up to this revision.
    pub kept: u64,
    /// The new lineage's first revision. It is above all of the old one's.
    pub begun: u64,
    /// The old lineage's documents, as the standby had them. The new lineage writes only later generations.
    pub documents: Cursor,
}

/// What a daemon could know of the takeover when a request was sent to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// Perhaps nothing.
    Unaware,
    /// The standby can reach it, and so must wait for its confirmation.
    Asked,
    /// It has applied the notice.
    Informed,
    /// It belongs to the old lineage, and has had the time or the duty to ask a holder of the notice.
    Replaced,
}

/// An acknowledged creation of an object whose home is the region.
#[derive(Debug, Clone)]
pub struct Write {
    /// The object's name. No client changes or deletes an object.
    pub name: String,
    /// The daemon that the client called.
    pub daemon: DaemonId,
    /// What that daemon could know.
    pub standing: Standing,
    /// The time of the request.
    pub sent: Duration,
    /// The time of the response.
    pub answered: Duration,
    /// The object's revision, which also tells the lineage.
    pub revision: u64,
}

impl Takeover {
    /// Whether the new lineage has acknowledged a write of this revision.
    #[must_use]
    pub const fn is_new(&self, revision: u64) -> bool {
        revision >= self.begun
    }

    /// Whether the new lineage must have the write of this revision.
    #[must_use]
    pub const fn keeps(&self, revision: u64) -> bool {
        revision <= self.kept || self.is_new(revision)
    }

    /// Checks an entry that a replica has applied after the notice.
    ///
    /// # Errors
    /// It has merged changes of the old lineage's documents. A region that is behind may take those that a third one
    /// has merged before the notice.
    pub fn merges(&self, daemon: DaemonId, commands: &[Bytes], outcomes: &[Bytes]) -> Result<(), Broken> {
        let group = group_of(self.region);
        let is_old = |operation: &Operation| {
            let Operation::MergeChanges { document, .. } = operation else { return false };
            let old = self.documents.get(document.ordinal);
            document.group == group && old.is_some_and(|(generation, _)| document.generation <= generation)
        };
        // The precondition of a merge names the notice of the sender's region.
        let is_relayed = |txn: &Txn| match &txn.preconditions[..] {
            [Precondition::Absent(notice) | Precondition::At(notice, _)] => notice.name() != group.as_str(),
            _ => false,
        };
        for (command, outcome) in commands.iter().zip(outcomes) {
            if Txn::decode(command).is_ok_and(|txn| txn.operations.iter().any(is_old) && !is_relayed(&txn))
                && matches!(Outcome::decode(outcome), Ok(Outcome::Done { .. }))
            {
                return broken("fence", format!("daemon {daemon} has the notice, and merges from the old lineage"));
            }
        }
        Ok(())
    }

    /// Checks who has acknowledged the writes.
    ///
    /// # Errors
    /// The old lineage has acknowledged one that it must not have got, or a name was created twice. A name may be
    /// created again if the takeover has lost it.
    pub fn acknowledged(&self, writes: &[Write]) -> Result<(), Broken> {
        let first = writes.iter().filter(|write| self.is_new(write.revision)).map(|write| write.answered).min();
        let (mut old_names, mut kept_names) = (BTreeSet::new(), BTreeSet::new());
        for Write { name, daemon, standing, sent, revision, .. } in writes {
            let is_old = !self.is_new(*revision);
            let is_twice = (is_old && !old_names.insert(name)) || (self.keeps(*revision) && !kept_names.insert(name));
            let what = match standing {
                Standing::Replaced => "an old daemon that reaches a holder of the notice serves",
                Standing::Informed if is_old => "a daemon that has the notice writes to the old lineage",
                Standing::Asked if is_old && first.is_some_and(|first| *sent > first) => {
                    "the old lineage acknowledges a write after the new one has"
                }
                _ if is_twice => "a name is created twice",
                _ => continue,
            };
            return broken("fence", format!("{what}: {name}, sent to daemon {daemon} at {sent:?}"));
        }
        Ok(())
    }

    /// Checks the new lineage's last list of the objects: the revision of each name.
    ///
    /// # Errors
    /// It lacks a write that it must have.
    pub fn holds(&self, writes: &[Write], listed: &BTreeMap<String, u64>) -> Result<(), Broken> {
        match writes.iter().find(|write| self.keeps(write.revision) && listed.get(&write.name) != Some(&write.revision))
        {
            Some(Write { name, revision, .. }) => {
                broken("fence", format!("{name} of revision {revision} is lost; the notice says {}", self.kept))
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use hanse_base::id::DaemonId;
    use hanse_tree::batch::Cursor;

    use super::{Standing, Takeover, Write};

    fn takeover() -> Takeover {
        Takeover { region: 0, kept: 10, begun: 100, documents: Cursor::default() }
    }

    fn write(name: &str, standing: Standing, second: u64, revision: u64) -> Write {
        let (sent, answered) = (Duration::from_secs(second), Duration::from_secs(second + 1));
        Write { name: name.to_owned(), daemon: DaemonId(1), standing, sent, answered, revision }
    }

    #[test]
    fn a_second_owner_is_found() {
        for (other, holds) in [
            (write("b", Standing::Unaware, 9, 20), true),
            (write("b", Standing::Asked, 5, 20), true),
            (write("b", Standing::Asked, 7, 20), false),
            (write("b", Standing::Informed, 1, 20), false),
            (write("b", Standing::Informed, 7, 102), true),
            (write("b", Standing::Replaced, 1, 20), false),
            (write("a", Standing::Asked, 1, 11), true),
            (write("a", Standing::Asked, 1, 10), false),
            (write("a", Standing::Asked, 7, 102), false),
        ] {
            let writes = [write("a", Standing::Asked, 5, 101), other];
            assert_eq!(takeover().acknowledged(&writes).is_ok(), holds, "{:?}", writes[1]);
        }
    }

    #[test]
    fn only_writes_of_the_old_lineage_after_the_notices_revision_may_be_lost() {
        let listed = BTreeMap::from([("a".to_owned(), 9)]);
        for (revision, holds) in [(9, true), (10, false), (11, true), (101, false)] {
            let writes = [write("a", Standing::Unaware, 1, revision)];
            assert_eq!(takeover().holds(&writes, &listed).is_ok(), holds, "{revision}");
        }
    }
}
