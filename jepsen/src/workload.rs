//! Workloads, by name.

use crate::port::Workload;

pub mod moves;
pub mod register;
pub mod set;
pub mod takeover;
pub mod tree;
pub mod watch;

pub(crate) mod clusters;
pub(crate) mod coverage;
pub(crate) mod driver;
pub(crate) mod finals;
pub(crate) mod objects;
pub(crate) mod outcome;

#[cfg(test)]
mod fake;
#[cfg(test)]
mod workload_test;

/// Returns the workloads that work with any nemesis.
#[must_use]
pub fn all() -> Vec<Box<dyn Workload>> {
    vec![
        Box::<register::Register>::default(),
        Box::<set::Set>::default(),
        Box::<watch::Watch>::default(),
        Box::new(tree::Tree::of_names()),
        Box::new(tree::Tree::of_moves()),
        Box::new(moves::Move::endless()),
    ]
}

/// Finds a workload by name: one of [`all`], or that of a drill.
#[must_use]
pub fn by_name(name: &str) -> Option<Box<dyn Workload>> {
    if name == takeover::NAME {
        return Some(Box::<takeover::Takeover>::default());
    }
    if name == moves::OF_DRILL {
        return Some(Box::new(moves::Move::of_drill()));
    }
    all().into_iter().find(|workload| workload.name() == name)
}
