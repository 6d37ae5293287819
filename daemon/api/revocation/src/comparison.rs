//! Compares a new lineage with one other region's copy of it, and takes away again what that shows to be taken away.
//!
//! Revisions tell which side is newer. An object that was last written at a revision that the copy has reached is in
//! the copy, so any difference there is a later change. The exception is a copy from another lineage that never had that
//! write: see the gaps of a [`Header`]. All steps can be repeated.

mod objects;
mod people_copy;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::{StreamExt, stream};
use hanse_base::id::{ClusterId, GroupId};
use hanse_base::mutant::Mutant;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::published::CLUSTER_ROLES;
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::Operation;
use serde::de::DeserializeOwned;
use tokio::task::yield_now;

use self::objects::Comparer;
use crate::error::{RevocationError, commit};
use crate::everywhere;
use crate::journal::{self, Entry, Header};
use crate::narrowing::WithdrawnRules;
use crate::review::{self, Compared, Finding};
use crate::witness::{self, CLUSTERS_MAX, Summary};
use hanse_api_authz::policy::SHARED;
use hanse_api_context::services::Services;
use hanse_api_kinds::stored_object;
use hanse_api_publication::excerpt::scope;
use hanse_api_publication::removal::{self, Removal};
use hanse_api_publication::{message, revoked_name};

/// The most pages of one kind of record that are fetched. A page has a thousand.
const RECORD_PAGES_MAX: usize = 200;
/// The most aggregated roles that are written at a time.
const COMMITS_MAX: usize = 32;

/// Compares this region with the copy that `witness` has. Returns whether that copy is newer than the state that this
/// lineage began from.
///
/// # Errors
/// One of the two regions is unavailable, or an object has changed meanwhile. Repeat the call.
pub async fn compare(services: &Services, witness: &GroupId) -> Result<bool, RevocationError> {
    let home = services.federation.local();
    let Some(restored) = home.read_linearizable().await?.restored().cloned() else { return Ok(false) };

    let removals = fetch_records(services, witness, removal::RESOURCE).await?;
    removal::take_over(&**home, removals, services.clock.wall_ms()).await?;
    let summary = match witness::summary(services, witness).await {
        Err(RevocationError::TooOld) => Summary::default(),
        summary => summary?,
    };

    // A region that has followed this lineage before its upgrade has nothing older left.
    let seen = summary.revision.filter(|seen| *seen < restored.begun);
    if seen.is_some() && !Mutant::PastGrants.lives() {
        compare_clusters(services, witness, &summary).await?;
        journal::take_over(services, &summary.entries, restored.begun).await?;
        people_copy::compare(services, witness).await?;
    }
    end_replaced_tokens(services, witness, &summary).await?;
    for revoked in fetch_records(services, witness, revoked_name::RESOURCE).await? {
        everywhere::take_over(services, &revoked).await?;
    }
    list_removed_regions(services, witness, &summary).await?;

    let has_journal = summary.header.as_ref().is_some_and(|header| header.complete_after <= restored.backup);
    let compared = Compared {
        begun: restored.begun,
        copy_ms: summary.confirmed_ms.filter(|_| seen.is_some()),
        is_from_backup: summary.is_restored,
        has_journal: has_journal && summary.has_all_entries,
    };
    // The witness must get the header with its first page of this lineage.
    let state = home.read_linearizable().await?;
    let operations = Header::of(&state).put(&state).into_iter().chain([compared.put(witness)]).collect();
    commit(services, vec![record::unchanged(&state, &journal::header_key())], operations).await?;
    Ok(seen.is_some_and(|seen| seen > restored.backup))
}

async fn fetch_records<T: DeserializeOwned>(
    services: &Services,
    witness: &GroupId,
    resource: &str,
) -> Result<Vec<T>, RevocationError> {
    let specs = message::records(&*services.federation, witness, resource, RECORD_PAGES_MAX).await?;
    Ok(specs.into_iter().filter_map(|spec| serde_json::from_value(spec).ok()).collect())
}

async fn compare_clusters(services: &Services, witness: &GroupId, summary: &Summary) -> Result<(), RevocationError> {
    let home = services.federation.local();
    let mut entries = BTreeMap::<ClusterId, Vec<&Entry>>::new();
    for entry in summary.entries.iter().filter(|entry| journal::RESOURCES.contains(&entry.key.resource())) {
        entries.entry(entry.key.cluster()).or_default().push(entry);
    }

    let ids = compared_clusters(&*home.read_linearizable().await?);
    let mut rest = ids.as_slice();
    while !rest.is_empty() {
        let copies = witness::copies(services, witness, home.group(), &rest[..rest.len().min(CLUSTERS_MAX)]).await?;
        let (batch, later) = rest.split_at(copies.clusters.len());
        rest = later;

        let state = home.read_linearizable().await?;
        let Some(mut comparer) = Comparer::new(services, &state, witness, summary) else { return Ok(()) };
        for (id, copy) in batch.iter().zip(copies.clusters) {
            comparer.cluster(id, copy, entries.get(id).map_or(&[], Vec::as_slice));
        }
        let (transactions, withdrawn) = comparer.into_results();
        for (preconditions, operations) in transactions {
            commit(services, preconditions, operations).await?;
        }
        narrow_aggregated_roles(services, &withdrawn).await?;
        yield_now().await;
    }
    Ok(())
}

async fn narrow_aggregated_roles(services: &Services, withdrawn: &WithdrawnRules) -> Result<(), RevocationError> {
    let state = services.federation.local().read_linearizable().await?;
    let narrowed = |cluster| {
        let roles = scope(CLUSTER_ROLES, Some(cluster));
        let write = |(key, role): (&Key, &Arc<Object>)| {
            let draft = stored_object::draft(&withdrawn.taken_from(key, &role.bytes())?).ok()?;
            Some((record::unchanged(&state, key), Operation::Put(key.clone(), draft)))
        };
        Vec::from_iter(state.list(&roles, None).filter_map(write))
    };
    let writes = Vec::from_iter(withdrawn.clusters().flat_map(narrowed));

    let mut commits = stream::iter(writes)
        .map(|(unchanged, put)| commit(services, vec![unchanged], vec![put]))
        .buffer_unordered(COMMITS_MAX);
    while let Some(result) = commits.next().await {
        // A role that has changed meanwhile was written by the controller.
        if !matches!(result, Err(RevocationError::Refused(_))) {
            result?;
        }
    }
    Ok(())
}

/// The logical clusters that have come back with their objects, and `root` in any case.
fn compared_clusters(state: &State) -> Vec<ClusterId> {
    let has_objects = |id: &&ClusterId| id.as_str() == hanse_store::state::ROOT || !state.is_content_lost(id);
    let at_home = state.clusters().filter(|(_, cluster)| !cluster.deleting).map(|(id, _)| id).filter(has_objects);
    at_home.cloned().chain(ClusterId::new(SHARED).ok()).collect()
}

/// Ends the tokens that `hansed restore` has taken from an old file, if the witness has replaced them.
async fn end_replaced_tokens(services: &Services, witness: &GroupId, summary: &Summary) -> Result<(), RevocationError> {
    let state = services.federation.local().read_local();
    let mut operations = Vec::new();
    for (name, hash) in services.authenticator.tokens().unconfirmed() {
        if summary.replaced_tokens.contains(&hash) && !removal::is_removed(&state, &hash) {
            let text =
                format!("the token of {name} in the token file was replaced: copy its line from region {witness}");
            operations.extend(Removal::of_token(&name, &hash, services.clock.wall_ms()).put());
            operations.push(Finding::decided(None, witness, text).put());
        }
    }
    commit(services, Vec::new(), operations).await
}

/// Only the region of `root` removes regions, so no other one's word can do that here.
async fn list_removed_regions(
    services: &Services,
    witness: &GroupId,
    summary: &Summary,
) -> Result<(), RevocationError> {
    let state = services.federation.local().read_local();
    if state.owner_of_root() != Some(state.group()) {
        return Ok(());
    }
    let regions = services.federation.regions().into_iter().filter(|region| !region.local);
    let forgotten = regions.filter(|region| summary.removed_regions.contains(&region.region)).map(|region| {
        let name = region.region;
        let text = format!("region {name} was removed: type `hanse region remove {name} --force` again");
        Finding::undecided(None, witness, text)
    });
    review::add(services, forgotten.collect()).await
}
