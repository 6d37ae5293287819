//! Cuts the changes of a logical cluster into pages. Compares two states, so no change can be too old.

use std::sync::Arc;

use hanse_base::id::{ClusterId, Revision};
use hanse_store::handover::Page;
use hanse_store::key::{Key, Scope};
use hanse_store::object::{Draft, Object, take_over};
use hanse_store::state::State;
use hanse_store::transit::scope;

/// A page stays below these limits, unless it has one object.
pub(super) const PAGE_BYTES: usize = 1 << 20;
const PAGE_OBJECTS: usize = 1_000;

/// An object to store, or with `None` to delete.
pub(super) type Change = (Key, Option<Arc<Object>>);

/// The objects that have changed after `synced`, and those that `before` had and `now` lacks.
pub(super) fn changes(id: &ClusterId, before: Option<&State>, now: &State, synced: Revision) -> Vec<Change> {
    let changed = |state: &State| -> Vec<Scope> {
        let resources = state.moving_resources(id).filter(|resource| now.last_change(id, resource) > synced);
        resources.map(|resource| scope(resource, id)).collect()
    };
    let mut changes = Vec::new();
    if let Some(before) = before {
        for scope in changed(before) {
            let mut left = now.list(&scope, None).map(|(key, _)| key).peekable();
            for (key, _) in before.list(&scope, None) {
                while left.next_if(|other| *other < key).is_some() {}
                changes.extend((left.peek() != Some(&key)).then(|| (key.clone(), None)));
            }
        }
    }
    for scope in changed(now) {
        let newer = now.list(&scope, None).filter(|(_, object)| object.revision() > synced);
        changes.extend(newer.map(|(key, object)| (key.clone(), Some(Arc::clone(object)))));
    }
    changes
}

/// Takes the next page from the front of `changes`. Returns it with the bytes of its objects.
pub(super) fn next(changes: &mut &[Change], revision: Revision) -> (Page, usize) {
    let (mut objects, mut bytes) = (Vec::new(), 0);
    while let Some(((key, object), rest)) = changes.split_first() {
        let size = key.as_bytes().len() + object.as_ref().map_or(0, |object| object.size());
        if objects.len() == PAGE_OBJECTS || !objects.is_empty() && bytes + size > PAGE_BYTES {
            break;
        }
        objects.push((key.clone(), object.as_deref().map(draft)));
        (bytes, *changes) = (bytes + size, rest);
    }
    (Page { revision, objects, is_synced: changes.is_empty(), total: None }, bytes)
}

/// At the target a custom resource may be newer than a definition that it does not conform to: see [`take_over`].
fn draft(object: &Object) -> Draft {
    let marked = || {
        let mut value = serde_json::from_slice(&object.text()).ok()?;
        take_over(&mut value);
        Draft::of(&value)
    };
    object.begins_with(b"{\"apiVersion\":").then(marked).flatten().unwrap_or_else(|| object.draft())
}
