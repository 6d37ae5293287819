//! ClusterRole aggregation: `aggregationRule` selects other ClusterRoles by label, and their rules become the role's
//! own.
//!
//! The rules and their order are upstream's (k8s.io/kubernetes/pkg/controller/clusterroleaggregation).
//!
//! Many small roles can select one large one, so the copies must fit the budgets. A role that does not fit gains no
//! rules, but loses those that are revoked. It waits for a change of any role, or for the next retry.

use std::collections::{BTreeMap, BTreeSet};

use hanse_base::id::ClusterId;
use hanse_schema::kind::Subresource;
use hanse_schema::metadata;
use hanse_schema::selector::label::Selector;
use hanse_schema::value::items;
use hanse_store::budget::{Demand, Limits};
use hanse_store::history::Event;
use hanse_store::key::{Key, Scope};
use hanse_store::object::{Draft, Object};
use hanse_store::state::State;
use hanse_store::txn::Operation;
use serde_json::{Map, Value, json};

use crate::managed::Write;
use crate::object::{contains, draft, parse};
use crate::settings::Settings;
use crate::task::{Item, Now, Step, Task};

/// Group-resource of cluster roles.
pub(crate) const CLUSTER_ROLES: &str = "clusterroles.rbac.authorization.k8s.io";
/// The field manager name of upstream's aggregation controller.
const MANAGER: &str = "clusterrole-aggregation-controller";
/// Fields of a rule, in the order in which they are written. Only the first is written when it is empty.
const RULE_FIELDS: [&str; 5] = ["verbs", "apiGroups", "resources", "resourceNames", "nonResourceURLs"];
/// Maximum size of the rules of one role. A role that would become larger is left unchanged.
const RULES_BYTES_MAX: usize = 1 << 20;

/// Whether a role has an `aggregationRule`. A byte search avoids parsing.
fn aggregates(role: &Object) -> bool {
    contains(&role.bytes(), b"\"aggregationRule\"")
}

/// The valid selectors of a role's `aggregationRule`.
fn selectors(role: &Value) -> Vec<Selector> {
    let selectors = items(&role["aggregationRule"]["clusterRoleSelectors"]);
    selectors.iter().filter_map(|selector| Selector::from_object(selector, "").ok()).collect()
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

/// The next step for the roles of a logical cluster. Parses only those that take part in an aggregation.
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
    let mut roles: BTreeMap<String, Value> =
        aggregated.iter().map(|(key, object)| (key.name().to_owned(), parse(&object.bytes()))).collect();
    let defaults = default_roles(settings);
    let all: Vec<Selector> = roles.values().chain(&defaults).flat_map(selectors).collect();
    let replaceable: BTreeSet<String> = defaults.iter().map(|role| metadata::name(role).to_owned()).collect();
    for (key, object) in state.list(&scope, None) {
        if replaceable.contains(key.name()) || is_selected(object, &all) {
            roles.entry(key.name().to_owned()).or_insert_with(|| parse(&object.bytes()));
        }
    }
    for mut role in defaults {
        if let Some(rules) = rules(&role, &roles) {
            role["rules"] = rules.into();
        }
        roles.entry(metadata::name(&role).to_owned()).or_insert(role);
    }
    let (mut batch, mut revocations) = (task.batch(), task.batch());
    let (mut total, mut waits) = (None, false);
    for (key, object) in aggregated {
        if batch.is_full() || revocations.is_full() {
            break;
        }
        let role = &roles[key.name()];
        let Some(rules) = rules(role, &roles) else { continue };
        let kept = without_revoked(role, &rules);
        let mut changed = with_rules(role, rules, now.wall_ms);
        let whole = draft(&changed);
        if !(is_short && kept.is_some()) && fits(state, &settings.budgets, &mut total, key, &whole) {
            batch.replace(key, object, whole);
        } else {
            waits = true;
            let Some(kept) = kept else { continue };
            changed = with_rules(role, kept, now.wall_ms);
            revocations.replace(key, object, draft(&changed));
        }
        // Later roles see this update. Otherwise two roles that aggregate each other would swap rules forever.
        roles.insert(key.name().to_owned(), changed);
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

/// The role's present rules that are among the desired ones. `None` if all are.
fn without_revoked(role: &Value, desired: &[Value]) -> Option<Vec<Value>> {
    let has = role["rules"].as_array().filter(|has| !has.is_empty())?;
    let desired: BTreeSet<String> = desired.iter().map(Value::to_string).collect();
    let kept: Vec<Value> = has.iter().map(written).filter(|rule| desired.contains(&rule.to_string())).collect();
    (kept.len() < has.len()).then_some(kept)
}

/// The desired rules of a role. `None` if it is not aggregated, already has them, has an invalid selector, or would
/// become too large.
fn rules(role: &Value, all: &BTreeMap<String, Value>) -> Option<Vec<Value>> {
    let selectors = role["aggregationRule"]["clusterRoleSelectors"].as_array();
    role["aggregationRule"].as_object()?;
    let (mut rules, mut known, mut bytes) = (Vec::new(), BTreeSet::new(), 0);
    for selector in selectors.into_iter().flatten() {
        let selector = Selector::from_object(selector, "").ok()?;
        for (name, other) in all {
            if name == metadata::name(role) || !selector.matches_with(|key| metadata::label(other, key)) {
                continue;
            }
            for rule in other["rules"].as_array().into_iter().flatten() {
                let rule = written(rule);
                let text = rule.to_string();
                if known.contains(&text) {
                    continue;
                }
                bytes += text.len();
                if bytes > RULES_BYTES_MAX {
                    tracing::warn!(role = metadata::name(role), "the rules of an aggregated role are too large");
                    return None;
                }
                known.insert(text);
                rules.push(rule);
            }
        }
    }
    let has: Vec<Value> = role["rules"].as_array().into_iter().flatten().map(written).collect();
    (has != rules).then_some(rules)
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

/// A rule with its fields in one order, without those that are empty.
fn written(rule: &Value) -> Value {
    let mut fields = Map::new();
    for field in RULE_FIELDS {
        let list = rule[field].as_array().cloned().unwrap_or_default();
        if field == "verbs" || !list.is_empty() {
            fields.insert(field.to_owned(), list.into());
        }
    }
    fields.into()
}

#[cfg(test)]
mod role_test;
