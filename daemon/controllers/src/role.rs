//! ClusterRole aggregation: `aggregationRule` selects other ClusterRoles by label, and their rules become the role's
//! own.
//!
//! The rules and their order are upstream's (k8s.io/kubernetes/pkg/controller/clusterroleaggregation).
//!
//! Many small roles can select one large one, so the copies must fit the budgets and a limit. A role that does not fit gains no
//! rules, but loses those that are revoked. It waits for a change of any role, or for the next retry.

mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_schema::kind::Subresource;
use hanse_schema::metadata;
use hanse_schema::selector::label::Selector;
use hanse_store::budget::{Demand, Limits};
use hanse_store::history::Event;
use hanse_store::key::{Key, Scope};
use hanse_store::object::{Draft, Object};
use hanse_store::state::State;
use hanse_store::txn::Operation;
use serde_json::{Map, Value, json};

use self::rules::{Roles, RuleId, written};
use crate::managed::Write;
use crate::object::{contains, draft, parse};
use crate::settings::Settings;
use crate::task::{Item, Now, Step, Task};

/// Group-resource of cluster roles.
pub(crate) const CLUSTER_ROLES: &str = "clusterroles.rbac.authorization.k8s.io";
/// The field manager name of upstream's aggregation controller.
const MANAGER: &str = "clusterrole-aggregation-controller";
/// No role gains rules while the aggregated roles of its logical cluster have this size together.
const AGGREGATED_BYTES_MAX: usize = 16 << 20;

fn selectors(role: &Value) -> Vec<Selector> {
    Selector::of_aggregation(&role["aggregationRule"]).unwrap_or_default()
}

/// Whether a role has an `aggregationRule`. A byte search avoids parsing.
fn aggregates(role: &Object) -> bool {
    contains(&role.bytes(), b"\"aggregationRule\"")
}

fn is_selected(role: &Object, selectors: &[Selector]) -> bool {
    selectors.iter().any(|selector| selector.matches_with(|key| role.label(key)))
}

/// The selectors of all aggregated roles, so that the write of a role that none selects causes no work.
#[derive(Debug, Default)]
pub(crate) struct Aggregations {
    /// By logical cluster and role.
    selectors: BTreeMap<ClusterId, BTreeMap<String, Vec<Selector>>>,
    /// The same of all default roles, from their first use on.
    defaults: Option<BTreeMap<String, Vec<Selector>>>,
}

impl Aggregations {
    /// Records the selectors of the role at the key. Returns the item of its logical cluster if the role is aggregated.
    pub(crate) fn examine(&mut self, state: &State, key: &Key) -> Option<Item> {
        if let Some(role) = state.get(key).filter(|role| aggregates(role)) {
            let own = selectors(&parse(&role.bytes()));
            self.selectors.entry(key.cluster()).or_default().insert(key.name().to_owned(), own);
            return Some(Item::Roles(key.cluster()));
        }
        let roles = self.selectors.get_mut(key.cluster_str())?;
        roles.remove(key.name());
        if roles.is_empty() {
            self.selectors.remove(key.cluster_str());
        }
        None
    }

    /// The item that the event of a ClusterRole enqueues, if it can change the rules of an aggregated role.
    pub(crate) fn triggered(&mut self, state: &State, event: &Event, settings: &Settings) -> Option<Item> {
        let key = &event.key;
        if let Some(item) = self.examine(state, key) {
            return Some(item);
        }
        let stored = self.selectors.get(key.cluster_str())?;
        let defaults = self.defaults.get_or_insert_with(|| {
            default_roles(settings).iter().map(|role| (metadata::name(role).to_owned(), selectors(role))).collect()
        });
        let selects = |selectors: &Vec<Selector>| {
            std::iter::once(&event.object).chain(&event.previous).any(|role| is_selected(role, selectors))
        };
        let counts = defaults.contains_key(key.name()) || stored.values().chain(defaults.values()).any(selects);
        counts.then(|| Item::Roles(key.cluster()))
    }
}

fn default_roles(settings: &Settings) -> Vec<Value> {
    settings.default_roles.map_or_else(Vec::new, |make| make())
}

/// The next step for the roles of a logical cluster. Parses only those that take part in an aggregation, one at a time.
///
/// A group that `is_short` of disk space or memory may refuse additions, so revocations go alone then.
pub(crate) fn step(
    state: &State,
    cluster: &ClusterId,
    settings: &Settings,
    is_short: bool,
    task: &Task,
    now: Now,
) -> Step {
    let scope = Scope { resource: CLUSTER_ROLES.to_owned(), cluster: Some(cluster.clone()), namespace: None };
    let aggregated: Vec<_> = state.list(&scope, None).filter(|(_, role)| aggregates(role)).collect();
    if aggregated.is_empty() {
        return Step::Gone;
    }
    let mut roles = participants(state, &scope, &aggregated, settings);
    let mut stored_bytes: usize = aggregated.iter().map(|(_, role)| role.size()).sum();

    let (mut batch, mut revocations) = (task.batch(), task.batch());
    let (mut total, mut waits) = (None, false);
    for (key, object) in aggregated {
        if batch.is_full() || revocations.is_full() {
            break;
        }
        let Some(desired) = roles.desired(key.name()) else { continue };
        let kept = roles.without_revoked(key.name(), &desired);
        let with = |rules: &[RuleId]| draft(&with_rules(&parse(&object.bytes()), roles.values(rules), now.wall_ms));

        let may_grow = stored_bytes < AGGREGATED_BYTES_MAX && !(is_short && kept.is_some());
        let whole = may_grow.then(|| with(&desired));
        let rules = if let Some(whole) = whole.filter(|whole| fits(state, &settings.budgets, &mut total, key, whole)) {
            stored_bytes = stored_bytes - object.size() + whole.bytes.len();
            batch.replace(key, object, whole);
            desired
        } else {
            waits = true;
            let Some(kept) = kept else { continue };
            revocations.replace(key, object, with(&kept));
            kept
        };
        // Later roles see this update. Otherwise two roles that aggregate each other would swap rules forever.
        roles.set(key.name(), rules);
    }

    if !revocations.is_empty() {
        Step::Submit(revocations.into_txn(now.wall_ms))
    } else if !batch.is_empty() {
        batch.into_txn(now.wall_ms).budgeted(state, settings.budgets).map_or(Step::Rest, Step::Submit)
    } else if waits {
        Step::Rest
    } else {
        Step::Gone
    }
}

/// The aggregated roles, those that they select, and the defaults with what stored roles add to them.
fn participants(state: &State, scope: &Scope, aggregated: &[(&Key, &Arc<Object>)], settings: &Settings) -> Roles {
    let mut roles = Roles::default();
    for (key, object) in aggregated {
        roles.add(key.name(), &parse(&object.bytes()));
    }

    let defaults = default_roles(settings);
    let all: Vec<Selector> = roles.selectors().cloned().chain(defaults.iter().flat_map(selectors)).collect();
    let replaceable: BTreeSet<&str> = defaults.iter().map(metadata::name).collect();
    for (key, object) in state.list(scope, None) {
        if !roles.has(key.name()) && (replaceable.contains(key.name()) || is_selected(object, &all)) {
            roles.add(key.name(), &parse(&object.bytes()));
        }
    }

    for role in &defaults {
        let name = metadata::name(role);
        if !roles.has(name) {
            roles.add(name, role);
            if let Some(rules) = roles.desired(name) {
                roles.set(name, rules);
            }
        }
    }
    roles
}

/// Whether a role fits the budgets together with the `total` demand of the roles before it. If so, it joins the total.
fn fits(state: &State, defaults: &Limits, total: &mut Option<Demand>, key: &Key, role: &Draft) -> bool {
    let Some(mut demand) = state.demands(&[Operation::Put(key.clone(), role.clone())]).pop() else { return true };
    if let Some(before) = total.as_ref() {
        demand.adds = demand.adds + before.adds;
        demand.is_edit &= before.is_edit;
    }
    let has_room = state.expect_demand(&demand, defaults).is_ok();
    if has_room {
        *total = Some(demand);
    }
    has_room
}

/// The role with other rules, applied as upstream's controller applies them.
fn with_rules(role: &Value, rules: Vec<Value>, wall_ms: u64) -> Value {
    let mut applied = Map::new();
    for field in ["kind", "apiVersion"] {
        applied.insert(field.to_owned(), role[field].clone());
    }
    applied.insert("metadata".to_owned(), json!({"name": metadata::name(role)}));
    if !rules.is_empty() {
        applied.insert("rules".to_owned(), rules.clone().into());
    }
    let resource = ("rbac.authorization.k8s.io", "clusterroles");
    let write = Write { resource, part: Subresource::Object, manager: MANAGER, wall_ms };
    let mut changed = write.apply(role, &applied.into()).unwrap_or_else(|| role.clone());
    let has: Vec<Value> = changed["rules"].as_array().into_iter().flatten().map(written).collect();
    if let Some(fields) = changed.as_object_mut().filter(|fields| has != rules || !fields.contains_key("rules")) {
        fields.insert("rules".to_owned(), rules.into());
    }
    changed
}

#[cfg(test)]
mod role_test;
