//! The review of a new lineage: what its comparisons have taken away again, and what they could not decide. It is made
//! of records, and stays until an administrator confirms it.

use hanse_base::id::{ClusterId, GroupId, Revision, is_segment};
use hanse_schema::time::{Moment, Precision};
use hanse_store::record;
use hanse_store::restored::Restored;
use hanse_store::state::State;
use hanse_store::txn::Operation;
use serde::{Deserialize, Serialize};

use crate::error::{RevocationError, commit};
use crate::lost_people::{self, LostPerson};
use hanse_api_context::services::Services;
use hanse_api_kinds::binding::hashed;

/// The kinds of the records: one for each finding, one for each compared region, and the last confirmation.
const FINDINGS: &str = "review-findings";
const COMPARED: &str = "review-compared";
const CONFIRMED: &str = "review-confirmed";
/// The most findings that a region keeps. A comparison goes on taking access away beyond them.
const FINDINGS_MAX: u64 = 10_000;
const TEXT_CHARACTERS_MAX: usize = 1_000;
/// The most records in one transaction.
const BATCH_MAX: usize = 500;
/// An idle copy is confirmed every five minutes. One that is older than twice that has lost contact before the loss.
const FRESH_MS: u64 = 600_000;

/// One difference between this region and another one's copy of it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// Whether this region has followed the copy.
    is_decided: bool,
    workspace: Option<ClusterId>,
    /// The region with the copy.
    witness: GroupId,
    /// What had happened according to the copy.
    text: String,
}

impl Finding {
    /// A change that this region has repeated.
    pub fn decided(workspace: Option<ClusterId>, witness: &GroupId, text: String) -> Self {
        let text = text.chars().take(TEXT_CHARACTERS_MAX).collect();
        Self { is_decided: true, workspace, witness: witness.clone(), text }
    }

    /// A change that a person must repeat, or leave.
    pub fn undecided(workspace: Option<ClusterId>, witness: &GroupId, text: String) -> Self {
        Self { is_decided: false, ..Self::decided(workspace, witness, text) }
    }

    /// Stands for the findings beyond the limit.
    pub(crate) fn overflow(witness: &GroupId) -> Self {
        Self::undecided(None, witness, format!("there are more differences than the {FINDINGS_MAX} that are listed"))
    }

    /// The operation that stores it. The same finding from another region replaces it.
    pub(crate) fn put(&self) -> Operation {
        let workspace = self.workspace.as_ref().map_or("", ClusterId::as_str);
        record::put(&record::key(FINDINGS, &hashed(&format!("{workspace} {}", self.text))), self)
    }
}

/// The further findings that the review takes.
pub(crate) fn room(state: &State) -> u64 {
    FINDINGS_MAX.saturating_sub(state.count(&record::scope(FINDINGS)))
}

/// Adds findings to the review.
///
/// # Errors
/// The group is unavailable.
pub async fn add(services: &Services, mut findings: Vec<Finding>) -> Result<(), RevocationError> {
    let room = usize::try_from(room(&services.federation.local().read_local())).unwrap_or(usize::MAX);
    if let Some(first_too_many) = findings.get(room) {
        findings[room] = Finding::overflow(&first_too_many.witness);
        findings.truncate(room + 1);
    }
    for batch in findings.chunks(BATCH_MAX) {
        commit(services, Vec::new(), batch.iter().map(Finding::put).collect()).await?;
    }
    Ok(())
}

/// The record of a completed comparison with one region.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Compared {
    /// The first revision of the lineage.
    pub(crate) begun: Revision,
    /// When the region's copy was last confirmed; `None` if it had none to show.
    pub(crate) copy_ms: Option<u64>,
    /// Whether that region has the copy from an old state of its own.
    pub(crate) is_from_backup: bool,
    /// Whether the copy had all entries of the journal that this lineage lacks.
    pub(crate) has_journal: bool,
}

impl Compared {
    pub(crate) fn put(&self, witness: &GroupId) -> Operation {
        record::put(&record::key(COMPARED, witness.as_str()), self)
    }
}

/// The review, as an administrator sees it.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Review {
    /// What was taken away again, or has kept its newer name.
    pub repeated: Vec<Item>,
    /// What a person must decide.
    pub undecided: Vec<Item>,
    /// The users and issuers that only other regions have.
    pub people: Vec<LostPerson>,
    /// The regions that have not been compared yet.
    pub waiting: Vec<GroupId>,
    /// The time of the newest copy, if that is too recent for a doubt. Nobody can tell whether the lost lineage has ended
    /// then, or was only cut off.
    pub copied_at: Option<String>,
}

/// One line of a [`Review`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Item {
    /// The path of the workspace that it concerns, or its id.
    pub workspace: Option<String>,
    /// What had happened.
    pub text: String,
    /// The region that knew it.
    pub region: Option<GroupId>,
}

impl Review {
    /// The review in a state. `others` are the other regions of the federation.
    #[must_use]
    pub fn of(state: &State, others: &[GroupId]) -> Self {
        let Some(restored) = state.restored() else { return Self::default() };
        let mut review = Self { people: lost_people::all(state), ..Self::default() };

        let findings = record::scope(FINDINGS);
        let findings = state.list(&findings, None).filter_map(|(_, object)| record::decode::<Finding>(object));
        // Whoever has deleted a workspace has dealt with its findings.
        let is_deleted = |id: &ClusterId| is_segment(id.as_str()) && !state.tree().is_live(id);
        for finding in findings.filter(|finding| !finding.workspace.as_ref().is_some_and(is_deleted)) {
            let workspace = finding.workspace.map(|id| state.tree().address(&id));
            let list = if finding.is_decided { &mut review.repeated } else { &mut review.undecided };
            list.push(Item { workspace, text: finding.text, region: Some(finding.witness) });
        }
        review.repeated.sort();
        review.undecided.sort();

        let confirmed = state.get(&record::key(CONFIRMED, "last")).and_then(|object| record::decode(object));
        if confirmed != Some(restored.begun) {
            review.waiting = others.iter().filter(|group| state.must_learn_from(group)).cloned().collect();
            // Version 0.3 has met the other regions without a comparison, and has told the operator what to repeat.
            let is_from_before = !others.is_empty() && state.count(&record::scope(COMPARED)) == 0;
            let doubt = doubt(state, restored).filter(|_| review.waiting.is_empty() && !is_from_before);
            review.copied_at =
                newest_copy(state, restored).filter(|_| doubt.is_none()).map(|(_, copy_ms)| shown(copy_ms));
            review.undecided.extend(doubt.map(|text| Item { workspace: None, text, region: None }));
        }
        review
    }

    /// Whether there is nothing to confirm.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.repeated.is_empty() && self.undecided.is_empty() && self.people.is_empty() && self.waiting.is_empty()
    }
}

/// The comparison with the newest copy, and the time of that copy.
fn newest_copy(state: &State, restored: &Restored) -> Option<(Compared, u64)> {
    let scope = record::scope(COMPARED);
    let compared = state.list(&scope, None).filter_map(|(_, object)| record::decode::<Compared>(object));
    let newest = compared.filter(|compared| compared.begun == restored.begun).max_by_key(|compared| compared.copy_ms);
    newest.and_then(|newest| Some((newest.clone(), newest.copy_ms?)))
}

fn shown(time_ms: u64) -> String {
    Moment::from_unix_ms(time_ms).format(Precision::Seconds)
}

/// The revocations that none of the compared regions can have seen.
fn doubt(state: &State, restored: &Restored) -> Option<String> {
    let Some((newest, copy_ms)) = newest_copy(state, restored) else {
        return Some(
            "no other region had a copy to compare: repeat all revocations that the old state lacks".to_owned(),
        );
    };

    let time = shown(copy_ms);
    if !newest.has_journal {
        Some(format!(
            "no other region had all revocations in Roles, RoleBindings, service accounts, token Secrets and claims: repeat \
             those that the old state lacks, and all revocations after {time}"
        ))
    } else if newest.is_from_backup || restored.at_ms > copy_ms.saturating_add(FRESH_MS) {
        Some(format!("the newest copy in another region was of {time}: repeat the revocations after that time"))
    } else {
        None
    }
}

/// Returns the review. With `confirm` it also ends it: later comparisons begin a new one.
///
/// # Errors
/// The group is unavailable.
pub async fn show(services: &Services, confirm: bool) -> Result<Review, RevocationError> {
    let state = services.federation.local().read_linearizable().await?;
    let review = Review::of(&state, &others(services));
    let Some(restored) = state.restored().filter(|_| confirm) else { return Ok(review) };

    let scopes = [record::scope(FINDINGS), lost_people::scope()];
    let listed = scopes.iter().flat_map(|scope| state.list(scope, None)).map(|(key, _)| Operation::Delete(key.clone()));
    let operations: Vec<Operation> =
        listed.chain([record::put(&record::key(CONFIRMED, "last"), &restored.begun)]).collect();
    for batch in operations.chunks(BATCH_MAX) {
        commit(services, Vec::new(), batch.to_vec()).await?;
    }
    Ok(review)
}

/// The groups of the other regions.
pub fn others(services: &Services) -> Vec<GroupId> {
    services.federation.regions().into_iter().filter(|region| !region.local).map(|region| region.group).collect()
}
