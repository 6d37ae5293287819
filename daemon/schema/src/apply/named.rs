//! Adjusts a field set to its shape: adds struct fields as members, and collapses atomic values.

use super::path::PathElement;
use super::set::{Mark, Node, Set};
use super::shape::{Form, Shape};

/// Returns the set plus every struct field that leads to a member. Map keys are not added.
#[must_use]
pub(crate) fn with_known_fields(shape: Option<Shape<'_>>, set: &Set) -> Set {
    let atom = shape.map(|shape| shape.atom()).unwrap_or_default();
    let nodes = set.nodes().iter().map(|node| {
        let mut member = node.mark.member;
        if node.mark.below.is_empty() {
            return node.clone();
        }
        let child = match &node.element {
            PathElement::Field(name) => {
                let known = atom.map.and_then(|map| map.field(name));
                member |= known.is_some();
                known.or_else(|| atom.map.and_then(|map| map.element()))
            }
            PathElement::Key(_) => atom.list.map(|list| list.items),
            PathElement::Value(_) | PathElement::Index(_) => None,
        };
        let below = with_known_fields(child, &node.mark.below);
        Node { element: node.element.clone(), mark: Mark { member, below } }
    });
    Set::of_nodes(nodes.collect())
}

/// Reconciles the set with a schema in which a granular value has become atomic: the owner of any child then owns the
/// whole value. Returns `None` if nothing changes.
#[must_use]
pub(crate) fn reconciled(shape: Shape<'_>, set: &Set) -> Option<Set> {
    let form = shape.atom().form();
    let is_left = match &form {
        Form::Map(map) => map.is_unknown() || map.atomic,
        Form::List(list) => list.is_atomic(),
        Form::Scalar(_) | Form::Nothing => true,
    };
    if is_left {
        return None;
    }
    // Nothing is copied until something changes, which is hardly ever.
    let mut changed: Option<Vec<Node>> = None;
    for (index, node) in set.nodes().iter().enumerate() {
        let child = match (&form, &node.element) {
            (Form::List(list), _) => Some(list.items),
            (Form::Map(map), PathElement::Field(name)) => map.child(name),
            (Form::Map(map), _) => map.element(),
            _ => None,
        };
        if let Some(mark) = child.and_then(|child| reconciled_mark(child, &node.mark)) {
            changed.get_or_insert_with(|| set.nodes().to_vec())[index].mark = mark;
        }
    }
    changed.map(Set::of_nodes)
}

fn reconciled_mark(shape: Shape<'_>, mark: &Mark) -> Option<Mark> {
    if mark.below.is_empty() {
        return None;
    }
    let piece = match shape.atom().form() {
        Form::Map(map) => map.atomic && !map.is_unknown(),
        Form::List(list) => list.is_atomic(),
        Form::Scalar(_) | Form::Nothing => false,
    };
    if piece {
        return Some(Mark { member: true, below: Set::new() });
    }
    reconciled(shape, &mark.below).map(|below| Mark { member: mark.member, below })
}
