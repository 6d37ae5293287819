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

#[cfg(test)]
mod tests {
    use hanse_base::id::{ClusterId, GroupId, Revision};
    use hanse_store::key::Key;
    use hanse_store::machine::Machine;
    use hanse_store::object::Draft;
    use hanse_store::state::State;
    use hanse_store::transit::DOORS;
    use hanse_store::txn::{Operation, Txn};
    use serde_json::json;

    use super::{PAGE_BYTES, PAGE_OBJECTS, changes, next};

    /// Every group is the home of such a logical cluster.
    fn id() -> ClusterId {
        ClusterId::new("system:moving").unwrap()
    }

    fn key(resource: &str, name: &str) -> Key {
        Key::new(resource, &id(), "", name).unwrap()
    }

    fn put(resource: &str, name: &str, bytes: usize) -> Operation {
        Operation::Put(key(resource, name), Draft::of(&json!({"metadata": {}, "data": "x".repeat(bytes)})).unwrap())
    }

    fn after(state: &State, operations: Vec<Operation>) -> State {
        state.rehearsed(Txn { time_ms: 0, preconditions: Vec::new(), operations }).unwrap()
    }

    fn with(operations: Vec<Operation>) -> State {
        after(Machine::new(GroupId::new("eu").unwrap()).state(), operations)
    }

    #[test]
    fn a_round_has_what_was_changed_or_deleted_since_the_one_before_and_no_door() {
        let maps = ["a", "b", "c", "d"].map(|name| put("maps", name, 1));
        let before = with(maps.into_iter().chain([put("secrets", "s", 1), put(DOORS[1], "door", 1)]).collect());
        let [a, d, s] = [key("maps", "a"), key("maps", "d"), key("secrets", "s")].map(Operation::Delete);
        let now = after(&before, vec![a, d, s, put("maps", "c", 2), put("maps", "e", 1), put(DOORS[1], "door", 2)]);
        let names = |before: Option<&State>, synced: Revision| -> Vec<String> {
            let changes = changes(&id(), before, &now, synced).into_iter();
            changes.map(|(key, object)| format!("{}{}", if object.is_some() { "+" } else { "-" }, key.name())).collect()
        };
        assert_eq!(names(None, Revision(0)), ["+b", "+c", "+e"]);
        assert_eq!(names(Some(&before), before.revision()), ["-a", "-d", "-s", "+c", "+e"]);
        assert_eq!(names(None, before.revision()), ["+c", "+e"]);
        assert!(names(Some(&now), now.revision()).is_empty());
    }

    #[test]
    fn a_page_ends_at_its_limits_and_only_the_last_is_synced() {
        let half = PAGE_BYTES / 2;
        for (sizes, expected) in [
            (vec![], vec![(0, true)]),
            (vec![1; PAGE_OBJECTS + 1], vec![(PAGE_OBJECTS, false), (1, true)]),
            (vec![half, 1, half, PAGE_BYTES], vec![(2, false), (1, false), (1, true)]),
        ] {
            let puts = sizes.iter().enumerate().map(|(number, bytes)| put("maps", &number.to_string(), *bytes));
            let state = with(puts.collect());
            let all = changes(&id(), None, &state, Revision(0));
            let mut left = &all[..];
            for (objects, is_synced) in expected {
                let (page, _) = next(&mut left, state.revision());
                assert_eq!((page.objects.len(), page.is_synced), (objects, is_synced));
            }
        }
    }
}
