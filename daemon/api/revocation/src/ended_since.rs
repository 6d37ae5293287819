//! Keeps what the journals have recorded out of the older backup of a workspace that comes back under its own id.
//!
//! The journals outlast a workspace's deletion, and every region has those of the others. Revisions order an entry and an
//! object of the same region, and clocks those of two regions.

use std::collections::{BTreeMap, BTreeSet};

use hanse_base::id::{ClusterId, GroupId};
use hanse_schema::metadata;
use hanse_store::key::{Key, Scope};
use hanse_store::record;
use hanse_store::state::State;
use serde_json::Value;

use crate::holdings::written_ms;
use crate::journal::{self, Entry, Version};
use crate::narrowing::{Change, Narrowing, named, narrow, renewed};
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::copy;
use hanse_api_publication::excerpt::JOURNAL;

/// The most findings that the notes name.
const NAMED_MAX: usize = 100;

/// The revocations that may be newer than the objects of one backup.
#[derive(Debug, Default)]
pub struct EndedSince {
    /// The entries of each object. The flag is set for one from the region of the backup.
    entries: BTreeMap<Key, Vec<(Entry, bool)>>,
    /// The objects of the backup that have lost something since.
    findings: BTreeMap<Key, Finding>,
}

#[derive(Debug, Default)]
struct Finding {
    is_left_out: bool,
    /// Each completes a sentence that begins with the object's kind and name.
    descriptions: BTreeSet<String>,
}

/// What a restore stores for an object of the backup.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The object as it is.
    Unchanged,
    /// This object, which gives less.
    Narrowed(Vec<u8>),
    /// Nothing.
    LeftOut,
}

impl EndedSince {
    /// Reads this region's journal, and its copies of those of `others`. `origin` is the group of the backup.
    #[must_use]
    pub fn of(state: &State, others: &[GroupId], origin: &str) -> Self {
        let copy_of = |group| (group, copy::scope(group, JOURNAL, Some(&record::cluster())));
        let journals: Vec<(&GroupId, Scope)> =
            others.iter().map(copy_of).chain([(state.group(), journal::records())]).collect();

        let mut ended = Self::default();
        for (group, scope) in &journals {
            for entry in state.list(scope, None).filter_map(|(_, object)| record::decode::<Entry>(object)) {
                ended.entries.entry(entry.key.clone()).or_default().push((entry, group.as_str() == origin));
            }
        }
        ended
    }

    /// Examines an object of the backup.
    pub fn note(&mut self, key: &Key, bytes: &[u8]) {
        if let Some((_, finding)) = self.narrowed(key, bytes).filter(|(_, finding)| !finding.descriptions.is_empty()) {
            self.findings.insert(key.clone(), finding);
        }
    }

    /// Limits it to the workspaces that keep their ids. A copy has new uids and tokens, and shows all that the backup has.
    pub fn keep(&mut self, kept: &BTreeSet<ClusterId>) {
        self.findings.retain(|key, _| kept.contains(key.cluster_str()));
    }

    /// The keys of the objects that are left out.
    pub fn left_out(&self) -> impl Iterator<Item = &Key> {
        self.findings.iter().filter(|(_, finding)| finding.is_left_out).map(|(key, _)| key)
    }

    /// What to store for an object that was examined.
    #[must_use]
    pub fn outcome(&self, key: &Key, bytes: &[u8]) -> Outcome {
        match self.findings.get(key).and_then(|_| self.narrowed(key, bytes)) {
            None => Outcome::Unchanged,
            Some((_, Finding { is_left_out: true, .. })) => Outcome::LeftOut,
            Some((object, _)) => Outcome::Narrowed(object.to_string().into_bytes()),
        }
    }

    /// One line for each finding. `path_of` gives the path that a workspace of the backup gets.
    pub fn notes(&self, path_of: impl Fn(&ClusterId) -> String) -> Vec<String> {
        let all = self.findings.iter().flat_map(|(key, found)| found.descriptions.iter().map(move |text| (key, text)));
        let more = all.clone().count().checked_sub(NAMED_MAX).filter(|more| *more > 0);
        let line = |(key, text): (&Key, &String)| format!("in {}, {} {text}", path_of(&key.cluster()), named(key));
        all.take(NAMED_MAX).map(line).chain(more.map(|more| format!("and {more} more revocations"))).collect()
    }

    /// Takes from an object what each later entry no longer gives. `None` if it has no entry.
    fn narrowed(&self, key: &Key, bytes: &[u8]) -> Option<(Value, Finding)> {
        let (entries, mut object) = (self.entries.get(key)?, parsed(bytes).ok()?);
        let (revision, written_ms) = (metadata::text(&object, "resourceVersion").parse().ok(), written_ms(&object));
        let is_later = |(entry, is_of_origin): &&(Entry, bool)| {
            if *is_of_origin { Some(entry.revision.0) > revision } else { entry.at_ms >= written_ms }
        };

        let mut finding = Finding::default();
        for (entry, _) in entries.iter().filter(is_later) {
            let narrowing = match &entry.version {
                Version::Deleted => narrow(key, Some(&object), None),
                Version::Fields(fields) => narrow(key, Some(&object), Some(fields)),
                Version::TooLarge => Some(Narrowing::unknown("was changed, and is too large to be compared")),
            };
            let Some(Narrowing { change, description }) = narrowing else { continue };
            let verdict = if change == Change::Unknown { "it is back as it was, so check it" } else { "that stays so" };
            finding.descriptions.insert(format!("{description}; {verdict}"));
            match change {
                Change::Replace(narrowed) => object = narrowed,
                Change::Renew => object = renewed(object, entry.revision),
                Change::Delete => finding.is_left_out = true,
                Change::Unknown => {}
            }
        }
        Some((object, finding))
    }
}
