//! Finds what a name holds in one region, and builds the writes that end it.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hanse_base::id::ClusterId;
use hanse_schema::metadata;
use hanse_schema::time::unix_ms;
use hanse_schema::value::{items, text};
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::published::CLUSTER_ROLE_BINDINGS;
use hanse_store::record;
use hanse_store::state::State;
use hanse_store::txn::{Operation, Precondition};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::task::coop::consume_budget;

use crate::narrowing::{Change, deactivate, named, without_subjects};
use hanse_api_authn::certificate::scoped;
use hanse_api_authz::policy::{ROLE_BINDINGS, SHARED};
use hanse_api_http::federation::locate::{CLOSED_LABEL, home_id};
use hanse_api_kinds::logical_cluster;
use hanse_api_kinds::stored_object::{self, parsed, set_label};
use hanse_api_publication::excerpt::scope;
use hanse_api_publication::revoked_name::{self, Subject};

const SIGNING_REQUESTS: &str = "certificatesigningrequests.certificates.k8s.io";

/// Something that a name holds in a workspace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Holding {
    /// The workspace's path, or its id.
    pub workspace: String,
    /// What it is.
    pub kind: HoldingKind,
    /// The role of a grant.
    pub role: Option<String>,
    /// The kind and name of the object.
    pub object: String,
}

/// The kinds of a [`Holding`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum HoldingKind {
    /// A binding that names it.
    Grant,
    /// A valid certificate that a workspace has signed, if its signing request is still stored.
    Certificate,
    /// Its home workspace.
    Home,
}

/// The preconditions and the operations of a transaction.
pub(crate) type Writes = (Vec<Precondition>, Vec<Operation>);

/// A holding, with the writes that end it.
pub(crate) struct Found {
    pub(crate) holding: Holding,
    /// The latest time that its object shows, in milliseconds since 1970.
    pub(crate) written_ms: u64,
    /// Builds them when they are needed. Many large bindings may share their text in the state, and their writes do not.
    pub(crate) writes: Box<dyn FnOnce() -> Writes + Send>,
}

/// All that the subject holds in the workspaces that this region serves. Its certificates count unless a record from
/// before `at_ms` has ended them.
pub(crate) async fn find(state: &State, subject: &Subject, at_ms: u64) -> Vec<Found> {
    // JSON escapes some characters, so only a plain part of the name selects the objects to parse.
    let word = subject.name().split(|letter: char| !letter.is_ascii_alphanumeric()).max_by_key(|part| part.len());
    let mut found = Vec::new();
    for resource in [CLUSTER_ROLE_BINDINGS, ROLE_BINDINGS] {
        for (key, object) in state.list(&scope(resource, None), None) {
            consume_budget().await;
            if object.contains_word(word.unwrap_or_default()) && is_served(state, &key.cluster()) {
                found.extend(grant(state, key, object, subject));
            }
        }
    }

    if let Subject::User(name) = subject {
        let ended_ms = revoked_name::times_ms(state, name).filter(|ended_ms| *ended_ms < at_ms).max();
        for (key, object) in state.list(&scope(SIGNING_REQUESTS, None), None) {
            consume_budget().await;
            found
                .extend(certificate(state, key, object, name, at_ms).filter(|found| Some(found.written_ms) > ended_ms));
        }
        found.extend(home(state, name));
    }
    found
}

fn is_served(state: &State, cluster: &ClusterId) -> bool {
    state.cluster(cluster).is_some() || cluster.as_str() == SHARED
}

fn holding(state: &State, cluster: &ClusterId, kind: HoldingKind, object: String) -> Holding {
    Holding { workspace: state.tree().path_or_id(cluster), kind, role: None, object }
}

fn grant(state: &State, key: &Key, object: &Arc<Object>, subject: &Subject) -> Option<Found> {
    let subject = subject.clone();
    let is_named = move |named: &Value| named["kind"] == subject.kind() && named["name"] == subject.name();
    let binding = parsed(&object.bytes()).ok()?;
    items(&binding["subjects"]).iter().any(&is_named).then_some(())?;

    let role = Some(text(&binding["roleRef"]["name"]).to_owned());
    let holding = Holding { role, ..holding(state, &key.cluster(), HoldingKind::Grant, named(key)) };
    let (unchanged, key, object) = (record::unchanged(state, key), key.clone(), Arc::clone(object));
    let writes = Box::new(move || {
        let narrowed = match without_subjects(&key, &parsed(&object.bytes()).unwrap_or_default(), is_named) {
            Change::Replace(binding) => stored_object::draft(&binding).ok(),
            _ => None,
        };
        (vec![unchanged], vec![narrowed.map_or(Operation::Delete(key.clone()), |draft| Operation::Put(key, draft))])
    });
    Some(Found { holding, written_ms: written_ms(&binding), writes })
}

/// The record of the name ends a certificate, so it needs no write.
fn certificate(state: &State, key: &Key, request: &Object, name: &str, now_ms: u64) -> Option<Found> {
    let pem = STANDARD.decode(parsed(&request.bytes()).ok()?["status"]["certificate"].as_str()?).ok()?;
    let (holder, written_ms) = scoped::holder(&pem, now_ms)?;
    let object = format!("CertificateSigningRequest {}", key.name());
    let holding = holding(state, &key.cluster(), HoldingKind::Certificate, object);
    (holder == name && is_served(state, &key.cluster())).then_some(Found {
        holding,
        written_ms,
        writes: Box::new(Writes::default),
    })
}

/// Closing a home makes it inactive, and labels its row so that the name leads to a new one.
fn home(state: &State, name: &str) -> Option<Found> {
    let id = home_id(state, name);
    state.cluster(&id).filter(|cluster| !cluster.deleting)?;
    let row = &state.tree().get(&id)?.row;
    let mut content = parsed(&row.content.unpack()).ok()?;
    set_label(&mut content, CLOSED_LABEL, "true");
    let written_ms = unix_ms(&content["metadata"]["creationTimestamp"]).unwrap_or_default();

    let mut preconditions = Vec::new();
    let content = content.to_string().into();
    let mut operations =
        vec![Operation::UpdateWorkspace { id: id.clone(), version: row.version, content, deleting: false }];
    let key = logical_cluster::key(&id)?;
    if let Some(mut description) = state.get(&key).and_then(|object| parsed(&object.bytes()).ok()) {
        deactivate(&mut description);
        preconditions.push(record::unchanged(state, &key));
        operations.push(Operation::Put(key, stored_object::draft(&description).ok()?));
    }
    let object = format!("LogicalCluster {}", metadata::LOGICAL_CLUSTER_NAME);
    Some(Found {
        holding: holding(state, &id, HoldingKind::Home, object),
        written_ms,
        writes: Box::new(|| (preconditions, operations)),
    })
}

/// The latest time of a write that an object shows, in milliseconds since 1970.
pub(crate) fn written_ms(object: &Value) -> u64 {
    let managers = items(&object["metadata"]["managedFields"]).iter().map(|manager| &manager["time"]);
    managers.chain([&object["metadata"]["creationTimestamp"]]).filter_map(unix_ms).max().unwrap_or_default()
}
