//! What a restore leaves for an operator: its traces in the status, and a `root` that has lost its objects.

use bytes::Bytes;
use hanse_api_http::federation::locate::root;
use hanse_base::id::{Epoch, GroupId};
use hanse_store::handover::revival::Revival;
use hanse_store::home::{Home, commit};
use hanse_store::state::{ROOT, State};
use hanse_store::txn::{NewWorkspace, Operation, Txn};
use serde_json::{Value, json};

use crate::admin::custody::advice;
use crate::status::{Displacement, RecoveryStatus};

/// The part of a daemon's status that tells of restores.
pub(super) fn status(state: &State, now_ms: u64) -> RecoveryStatus {
    RecoveryStatus {
        is_drill: state.is_drill(),
        is_root_lost: state.cluster(&root()).is_some() && state.is_content_lost(&root()),
        displacements: Displacement::recent(state, now_ms),
    }
}

/// The epoch of `root`, if this group serves it and it has lost its objects.
///
/// # Errors
/// It cannot be restored here. The message says what to do.
pub(super) fn lost_root(state: &State) -> Result<Epoch, String> {
    let id = root();
    if state.cluster(&id).is_none() {
        let home = state.home_of(&id).map_or("unknown", GroupId::as_str);
        return Err(format!("root is restored at its home, region {home}: give --region {home}"));
    }
    if state.vacancy(&id).is_none() {
        let why = "root has not lost its objects, and a restore would overwrite newer ones: to read the backup, restore \
                   it with --drill --to root:NAME";
        return Err(why.to_owned());
    }
    Ok(state.epoch(&id))
}

/// Removes the mark from a `root` that has lost its objects, and restores nothing. Repeating it changes nothing.
///
/// # Errors
/// One line that says what is wrong and what to do.
pub(super) async fn keep_empty_root(home: &dyn Home, now_ms: u64) -> Result<Value, String> {
    let (id, state) = (root(), home.read_linearizable().await.map_err(|error| format!("{error}: try again"))?);
    if state.cluster(&id).is_some() && !state.is_content_lost(&id) {
        return Ok(json!({"path": ROOT, "changed": false}));
    }

    let kept = vec![(id.clone(), lost_root(&state)?)];
    let workspaces = vec![NewWorkspace {
        id: id.clone(),
        parent: id.clone(),
        name: ROOT.to_owned(),
        reserved: false,
        content: Bytes::from_static(b"{}"),
        objects: Vec::new(),
    }];
    let operations = vec![Operation::Revival(Revival::Restore { stage: id, workspaces, kept, signer: None })];
    commit(home, Txn { time_ms: now_ms, preconditions: Vec::new(), operations }).await.map_err(advice)?;
    Ok(json!({"path": ROOT, "changed": true}))
}
