//! Keeps what the journals have recorded out of the older backup of a workspace that comes back under its own id.
//!
//! The journals outlast a workspace's deletion, and every region has those of the others. Revisions order an entry and an
//! object of the same region, and clocks those of two regions.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use hanse_base::id::{ClusterId, GroupId, RegionName};
use hanse_schema::metadata;
use hanse_schema::time::{Moment, Precision};
use hanse_store::key::{Key, Scope};
use hanse_store::state::State;
use serde_json::Value;

use super::Taken;
use crate::holdings::written_ms;
use crate::journal::{self, Entry, Header, Version};
use crate::narrowing::{Change, Narrowing, WithdrawnRules, implied_at, named, narrow, renewed};
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::copy;

/// The most findings that the notes name.
const NAMED_MAX: usize = 100;

/// The revocations that may be newer than the objects of one backup.
#[derive(Debug, Default)]
pub(super) struct Journals {
    /// The entries of each object. The flag is set for one from the region of the backup.
    entries: BTreeMap<Key, Vec<(Entry, bool)>>,
    /// The objects of the backup that have lost something since.
    findings: BTreeMap<Key, Finding>,
    withdrawn: WithdrawnRules,
    /// The defaults and shared roles that were in force at keys with entries, because the backup has no object there.
    implied: BTreeMap<Key, Vec<u8>>,
    /// The regions whose journals, as this region has them, may lack revocations since the backup.
    incomplete: BTreeSet<GroupId>,
}

#[derive(Debug, Default)]
struct Finding {
    is_left_out: bool,
    /// Each completes a sentence that begins with the object's kind and name.
    descriptions: BTreeSet<String>,
}

impl Journals {
    /// Reads this region's journal, and its copies of those of `others` and of the removed regions.
    pub(super) fn of(state: &State, others: &[GroupId], taken: Taken<'_>) -> Self {
        let removed = state.membership().removed_regions().iter().map(RegionName::as_str);
        let removed = removed.chain([taken.group]).filter_map(|name| GroupId::new(name).ok());
        let copies = others.iter().cloned().chain(removed).map(|group| (group.clone(), copy::journal(&group)));
        let journals: BTreeMap<GroupId, Scope> = copies.chain([(state.group().clone(), journal::records())]).collect();

        let mut ended = Self::default();
        for (group, scope) in &journals {
            let is_origin = group.as_str() == taken.group;
            let begins_later = Header::within(state, scope).is_none_or(|header| header.complete_after > taken.revision);
            // A removed region may have served for a while after the last copy.
            if (is_origin && (begins_later || state.is_removed(group))) || !copy::has_whole_journal(state, group) {
                ended.incomplete.insert(group.clone());
            }
            for entry in journal::entries_within(state, scope) {
                ended.entries.entry(entry.key.clone()).or_default().push((entry, is_origin));
            }
        }

        let implied = |key: &Key| Some((key.clone(), as_saved(key, implied_at(state, key)?, taken)));
        ended.implied = ended.entries.keys().filter_map(implied).collect();
        ended
    }

    /// Examines an object of the backup.
    pub(super) fn note(&mut self, key: &Key, bytes: &[u8]) {
        self.implied.remove(key);
        self.examine(key, bytes);
    }

    fn examine(&mut self, key: &Key, bytes: &[u8]) {
        if let Some((_, finding)) = self.narrowed(key, bytes).filter(|(_, finding)| !finding.descriptions.is_empty()) {
            self.findings.insert(key.clone(), finding);
            self.withdrawn.add(key, &parsed(bytes).unwrap_or_default());
        }
    }

    /// Limits it to the workspaces that keep their ids. A copy has new uids and tokens, and shows all that the backup has.
    pub(super) fn keep(&mut self, kept: &BTreeSet<ClusterId>) {
        let mut implied = self.implied.clone();
        implied.iter().for_each(|(key, bytes)| self.examine(key, bytes));
        self.findings.retain(|key, _| kept.contains(key.cluster_str()));
        implied.retain(|key, bytes| {
            let is_narrowed = |(object, _): (Value, Finding)| parsed(bytes).is_ok_and(|before| before != object);
            self.findings.contains_key(key) && self.narrowed(key, bytes).is_some_and(is_narrowed)
        });
        self.implied = implied;

        self.withdrawn.keep(kept);
        self.incomplete.retain(|_| !kept.is_empty());
    }

    /// See [`super::BackupFilter::implied`].
    pub(super) fn implied(&self) -> impl Iterator<Item = (&Key, &[u8])> {
        self.implied.iter().map(|(key, bytes)| (key, bytes.as_slice()))
    }

    /// The keys of the objects that are left out.
    pub(super) fn left_out(&self) -> impl Iterator<Item = &Key> {
        self.findings.iter().filter(|(_, finding)| finding.is_left_out).map(|(key, _)| key)
    }

    /// What to store for an object that was examined; `None` if it is left out.
    pub(super) fn apply<'a>(&self, key: &Key, bytes: Cow<'a, [u8]>) -> Option<Cow<'a, [u8]>> {
        let encoded = |object: Value| Cow::Owned(object.to_string().into_bytes());
        let bytes = match self.findings.get(key).and_then(|_| self.narrowed(key, &bytes)) {
            None => bytes,
            Some((_, Finding { is_left_out: true, .. })) => return None,
            Some((object, _)) => encoded(object),
        };
        Some(self.withdrawn.taken_from(key, &bytes).map_or(bytes, encoded))
    }

    /// One line for each finding, and for each incomplete journal. `path_of` gives the path that a workspace of the backup gets.
    pub(super) fn notes(&self, path_of: impl Fn(&ClusterId) -> String) -> Vec<String> {
        let all = self.findings.iter().flat_map(|(key, found)| found.descriptions.iter().map(move |text| (key, text)));
        let more = all.clone().count().checked_sub(NAMED_MAX).filter(|more| *more > 0);
        let line = |(key, text): (&Key, &String)| format!("in {}, {} {text}", path_of(&key.cluster()), named(key));
        let more = more.map(|more| format!("and {more} more revocations"));
        let doubt = |group| {
            format!("the journal of region {group} may lack revocations since the backup: repeat those not named here")
        };
        all.take(NAMED_MAX).map(line).chain(more).chain(self.incomplete.iter().map(doubt)).collect()
    }

    /// Takes from an object what each later entry no longer gives. `None` if it has no entry.
    fn narrowed(&self, key: &Key, bytes: &[u8]) -> Option<(Value, Finding)> {
        let (entries, mut object) = (self.entries.get(key)?, parsed(bytes).ok()?);
        let (revision, written_ms) = (metadata::text(&object, "resourceVersion").parse().ok(), written_ms(&object));
        // Nothing tells since when a backup lacks an object: a parcel is older than its file.
        let is_implied = self.implied.contains_key(key);
        let is_later = |(entry, is_of_origin): &&(Entry, bool)| {
            is_implied || if *is_of_origin { Some(entry.revision.0) > revision } else { entry.at_ms >= written_ms }
        };

        let mut finding = Finding::default();
        for (entry, _) in entries.iter().filter(is_later) {
            let narrowing = match &entry.version {
                Version::Deleted => narrow(key, Some(&object), None),
                Version::Fields(fields) => narrow(key, Some(&object), Some(fields)),
                Version::TooLarge => Some(Narrowing::unknown("was changed, and is too large to be compared")),
            };
            let Some(Narrowing { change, description, remainder }) = narrowing else { continue };
            finding.descriptions.extend(remainder.map(|remainder| format!("{remainder}; that is undone, so check it")));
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

/// A default or a shared role as an object that was written when the backup was taken.
fn as_saved(key: &Key, mut object: Value, taken: Taken<'_>) -> Vec<u8> {
    let metadata = &mut object["metadata"];
    metadata["uid"] = format!("{}/{}", key.cluster_str(), key.name()).into();
    metadata["resourceVersion"] = taken.revision.to_string().into();
    metadata["creationTimestamp"] = Moment::from_unix_ms(taken.time_ms).format(Precision::Seconds).into();
    renewed(object, taken.revision).to_string().into_bytes()
}
