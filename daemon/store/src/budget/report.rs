//! Reports: what a subtree uses in one region, as a [record] that the other regions copy.

use hanse_base::id::ClusterId;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::tally::Use;
use crate::key::Key;
use crate::object::Object;
use crate::record;

/// The kind of the records. Each is named after its workspace's id.
pub const KIND: &str = "use";
/// The resource of the records.
pub const RESOURCE: &str = "records/use";
/// The resource of their copies.
pub(super) const COPIES: &str = "published/records/use";
/// A larger amount counts as this one, so that the reports of all regions can be added.
const AMOUNT_MAX: u64 = 1 << 48;

/// The part of a subtree's [`Use`] that only its region knows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// See [`Use::objects`].
    pub objects: u64,
    /// See [`Use::bytes`].
    pub bytes: u64,
    /// See [`Use::published`].
    pub published: u64,
}

impl From<Use> for Report {
    fn from(Use { objects, bytes, published, .. }: Use) -> Self {
        Self { objects, bytes, published }
    }
}

impl From<Report> for Use {
    fn from(report: Report) -> Self {
        let [objects, bytes, published] = [report.objects, report.bytes, report.published].map(|n| n.min(AMOUNT_MAX));
        Self { objects, bytes, published, ..Self::default() }
    }
}

/// Updates the sums of the other regions' reports, if the key is that of a report's copy.
pub(super) fn index(sums: &mut OrdMap<ClusterId, Use>, key: &Key, before: Option<&Object>, after: Option<&Object>) {
    let Some(id) = (key.resource() == COPIES).then(|| ClusterId::new(key.name()).ok()).flatten() else { return };
    let read = |object: Option<&Object>| Use::from(object.and_then(record::decode::<Report>).unwrap_or_default());
    let sum = sums.get(&id).copied().unwrap_or_default() + read(after) - read(before);
    if sum == Use::default() {
        sums.remove(&id);
    } else {
        sums.insert(id, sum);
    }
}
