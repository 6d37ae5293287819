//! Tells a new lineage what this region holds of it. The protocol is JSON in a forwarded request without a user.
//!
//! The mirror leaves this region's copy as it is until the new lineage has read it: that serves no publications before.

use std::time::Duration;

use hanse_base::id::{ClusterId, GroupId, RegionName, Revision};
use hanse_store::published::{
    AGENTS, AUTHENTICATIONS, CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, EXPORTS, ISSUERS, USERS, WORKSPACE_TYPES,
};
use hanse_store::state::{ROOT, State};
use hanse_store::yielding::Owners;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::error::{self, RevocationError, response, unreadable};
use crate::journal::{Entry, Header, entries_within};
use hanse_api_authz::policy::SHARED;
use hanse_api_context::services::Services;
use hanse_api_http::federation::ForwardedResponse;
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;
use hanse_api_publication::copy;
use hanse_api_publication::stay::Stay;

/// The target of these requests. The listener does not serve it.
pub const TARGET: &str = "/revocations/v1/copy";
/// The published resources that are compared.
pub(crate) const COPIED: [&str; 9] = [
    LOGICAL_CLUSTERS,
    CLUSTER_ROLE_BINDINGS,
    CLUSTER_ROLES,
    USERS,
    ISSUERS,
    AUTHENTICATIONS,
    WORKSPACE_TYPES,
    AGENTS,
    EXPORTS,
];
/// The most logical clusters in one request.
pub(crate) const CLUSTERS_MAX: usize = 500;
/// A response ends with the logical cluster that reaches this size.
const RESPONSE_BYTES: usize = 1 << 20;
/// A logical cluster with more counts as incomplete.
const CLUSTER_BYTES_MAX: usize = 24 << 20;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Request {
    /// Asks for a [`Summary`]. It has the names and hashes of the sender's unconfirmed file tokens.
    Summary(Vec<(String, String)>),
    /// Asks for the [`Copies`] of the first of these logical clusters, in the copy of a group.
    Clusters { of: GroupId, ids: Vec<ClusterId> },
    /// Asks for the [`Owners`] of these workspaces.
    Owners(Vec<ClusterId>),
}

/// What a region knows of the sender as a whole.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Summary {
    /// The sender's revision up to which the copy has all changes; `None` without a copy.
    pub(crate) revision: Option<Revision>,
    /// When the sender last confirmed the copy.
    pub(crate) confirmed_ms: Option<u64>,
    /// Whether the region was restored itself after that, so that it may have forgotten a later state.
    pub(crate) is_restored: bool,
    /// The header of the sender's journal.
    pub(crate) header: Option<Header>,
    /// The entries of that journal.
    pub(crate) entries: Vec<Entry>,
    /// Whether the copy had room for all of them.
    pub(crate) has_all_entries: bool,
    /// The hashes of the unconfirmed tokens whose users have only other tokens here.
    pub(crate) replaced_tokens: Vec<String>,
    pub(crate) removed_regions: Vec<RegionName>,
}

/// The copies of some logical clusters, in the order of the request.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Copies {
    /// As in [`Summary`].
    pub(crate) revision: Option<Revision>,
    pub(crate) clusters: Vec<ClusterCopy>,
}

/// The copy of one logical cluster.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum ClusterCopy {
    /// The resource, the name and the published fields of each object.
    Whole(Vec<(String, String, Box<RawValue>)>),
    /// It lacks objects, so an absence proves nothing.
    Incomplete,
    /// The workspace is deleted, lost or unknown, or is at home elsewhere.
    Void,
}

pub(crate) async fn summary(services: &Services, witness: &GroupId) -> Result<Summary, RevocationError> {
    let request = Request::Summary(services.authenticator.tokens().unconfirmed());
    error::ask(services, witness, TARGET, &request, RESPONSE_TIMEOUT).await
}

pub(crate) async fn copies(
    services: &Services,
    witness: &GroupId,
    of: &GroupId,
    ids: &[ClusterId],
) -> Result<Copies, RevocationError> {
    let request = Request::Clusters { of: of.clone(), ids: ids.to_vec() };
    let copies: Copies = error::ask(services, witness, TARGET, &request, RESPONSE_TIMEOUT).await?;
    if copies.clusters.is_empty() || copies.clusters.len() > ids.len() {
        return Err(RevocationError::Unavailable("it sends other copies than it was asked for".to_owned()));
    }
    Ok(copies)
}

/// The owners of some workspaces in the tree of `witness`.
///
/// # Errors
/// That region is unavailable.
pub async fn owners(services: &Services, witness: &GroupId, ids: &[ClusterId]) -> Result<Owners, RevocationError> {
    let mut all = Owners::new();
    for batch in ids.chunks(CLUSTERS_MAX) {
        let request = Request::Owners(batch.to_vec());
        all.append(&mut error::ask(services, witness, TARGET, &request, RESPONSE_TIMEOUT).await?);
    }
    Ok(all)
}

/// The response at [`TARGET`].
pub async fn respond(services: &Services, from: &GroupId, body: &[u8]) -> ForwardedResponse {
    let read = async {
        let request: Request = serde_json::from_slice(body).map_err(unreadable)?;
        Ok((request, services.federation.local().read_linearizable().await?))
    };
    match read.await {
        Ok((Request::Summary(tokens), state)) => response(Ok(summarize(services, &state, from, tokens))),
        Ok((Request::Clusters { of, ids }, state)) => response(Ok(copies_of(&state, &of, &ids))),
        Ok((Request::Owners(ids), state)) => response(Ok(state.owners(ids.into_iter().take(CLUSTERS_MAX)))),
        Err(error) => response(Err::<(), _>(error)),
    }
}

fn summarize(services: &Services, state: &State, group: &GroupId, tokens: Vec<(String, String)>) -> Summary {
    let (journal, confirmed_ms) = (copy::journal(group), copy::confirmed_ms(state, group));
    let file = services.authenticator.tokens();
    let is_replaced = |(name, hash): &(String, String)| file.has_name(name) && !file.of_name(name).contains_key(hash);
    Summary {
        revision: copy::revision(state, group),
        confirmed_ms,
        is_restored: state.restored().is_some_and(|restored| Some(restored.at_ms) > confirmed_ms),
        header: Header::within(state, &journal),
        entries: entries_within(state, &journal).collect(),
        has_all_entries: copy::has_whole_journal(state, group),
        replaced_tokens: tokens.into_iter().filter(is_replaced).map(|(_, hash)| hash).collect(),
        removed_regions: state.membership().removed_regions().iter().cloned().collect(),
    }
}

fn copies_of(state: &State, group: &GroupId, ids: &[ClusterId]) -> Copies {
    let (mut clusters, mut bytes) = (Vec::new(), 0);
    for id in ids.iter().take(CLUSTERS_MAX) {
        let (copy, size) = copy_of(state, group, id);
        clusters.push(copy);
        bytes += size;
        if bytes >= RESPONSE_BYTES {
            break;
        }
    }
    Copies { revision: copy::revision(state, group), clusters }
}

/// The copy of a logical cluster, and its size.
fn copy_of(state: &State, group: &GroupId, id: &ClusterId) -> (ClusterCopy, usize) {
    let is_whole = if id.as_str() == SHARED {
        copy::left_out_of(state, group, id) == 0
    } else if is_served_by(state, group, id) {
        Stay::of(state, id).is_current && copy::is_whole(state, id)
    } else {
        return (ClusterCopy::Void, 0);
    };

    let scopes = COPIED.map(|resource| (resource, copy::scope(group, resource, Some(id))));
    let all =
        || scopes.iter().flat_map(|(resource, scope)| state.list(scope, None).map(move |found| (resource, found)));
    let bytes = all().map(|(_, (key, object))| key.as_bytes().len() + object.size()).sum();
    if !is_whole || bytes > CLUSTER_BYTES_MAX {
        return (ClusterCopy::Incomplete, 0);
    }
    let items = all().filter_map(|(resource, (key, object))| {
        Some(((*resource).to_owned(), key.name().to_owned(), serde_json::from_slice(&object.bytes()).ok()?))
    });
    (ClusterCopy::Whole(items.collect()), bytes)
}

/// Whether the group has last served the logical cluster, with its objects, as far as this region knows.
fn is_served_by(state: &State, group: &GroupId, id: &ClusterId) -> bool {
    let workspace = state.workspace_key(id).and_then(|key| state.get(key));
    let lives = id.as_str() == ROOT || workspace.is_some_and(|workspace| !workspace.deleting());
    lives && state.home_of(id) == Some(group) && !state.is_content_lost(id)
}
