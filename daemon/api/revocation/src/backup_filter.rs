//! Keeps out of a workspace's backup the access that has ended since.
//!
//! | what is newer | applies to |
//! | --- | --- |
//! | the names that were revoked everywhere | every restore |
//! | the journals of all regions | a workspace that keeps its id |
//! | the users and issuers of the present | `root` |
//!
//! A restore reads its file twice. It first shows each object to [`BackupFilter::note`], decides which ids are kept,
//! and then stores what [`BackupFilter::apply`] returns.

mod journals;
mod names;
mod people;

use std::borrow::Cow;
use std::collections::BTreeSet;

use hanse_base::id::{ClusterId, GroupId, Revision};
use hanse_store::key::Key;
use hanse_store::state::State;

use self::journals::Journals;
use self::names::RevokedNames;
use self::people::NewerPeople;

/// What a region knows to be newer than one backup.
#[derive(Debug)]
pub struct BackupFilter {
    names: RevokedNames,
    journals: Journals,
    people: NewerPeople,
}

/// Where and when a backup was taken.
#[derive(Debug, Clone, Copy)]
pub struct Taken<'a> {
    /// The group.
    pub group: &'a str,
    /// Its revision.
    pub revision: Revision,
    /// Its time.
    pub time_ms: u64,
}

impl BackupFilter {
    /// Reads this region's records, and its copies of the journals of `others`.
    #[must_use]
    pub fn new(state: &State, others: &[GroupId], taken: Taken<'_>) -> Self {
        Self {
            names: RevokedNames::of(state, taken.time_ms),
            journals: Journals::of(state, others, taken),
            people: NewerPeople::default(),
        }
    }

    /// Examines an object of the backup. Returns it without the revoked names.
    pub fn note<'a>(&mut self, key: &Key, bytes: &'a [u8]) -> Cow<'a, [u8]> {
        let stripped = self.names.note(key, bytes).map_or(Cow::Borrowed(bytes), Cow::Owned);
        self.journals.note(key, &stripped);
        stripped
    }

    /// Names the workspaces that keep their ids, after all objects were noted.
    pub fn keep(&mut self, kept: &BTreeSet<ClusterId>) {
        self.journals.keep(kept);
    }

    /// Lets the users and issuers that the home of `root` knows take the place of those in a backup of `root`.
    pub fn keep_people(&mut self, state: &State) {
        self.people = NewerPeople::of(state);
    }

    /// What to store for an object that was noted; `None` if it is left out.
    #[must_use]
    pub fn apply<'a>(&self, key: &Key, bytes: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        let newer = self.names.strip(key, bytes).or_else(|| self.people.replacement(key, bytes));
        self.journals.apply(key, newer.map_or(Cow::Borrowed(bytes), Cow::Owned))
    }

    /// The defaults and shared roles that have lost something since, and that the backup does not store. After
    /// [`BackupFilter::keep`], treat them as further objects of the backup.
    pub fn implied(&self) -> impl Iterator<Item = (&Key, &[u8])> {
        self.journals.implied()
    }

    /// The keys of the objects that are left out.
    pub fn left_out(&self) -> impl Iterator<Item = &Key> {
        self.journals.left_out()
    }

    /// Lines for the operator. `path_of` gives the path that a workspace of the backup gets.
    pub fn notes(&self, path_of: impl Fn(&ClusterId) -> String) -> Vec<String> {
        self.names.notes().chain(self.journals.notes(path_of)).collect()
    }
}
