//! The rules of the roles that take part in an aggregation. Each distinct rule is held once, as text: many roles may
//! share their text in the state, and a parsed role is ten times as large.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use hanse_schema::metadata;
use hanse_schema::selector::label::Selector;
use hanse_schema::value::{items, text};
use serde_json::{Map, Value};

use crate::object::parse;

/// Fields of a rule, in the order in which they are written. Only the first is written when it is empty.
const RULE_FIELDS: [&str; 5] = ["verbs", "apiGroups", "resources", "resourceNames", "nonResourceURLs"];
/// Maximum size of the rules of one role. A role that would become larger is left unchanged.
const RULES_BYTES_MAX: usize = 1 << 20;

/// The position of a rule among the distinct ones.
pub(super) type RuleId = usize;

/// Roles by name.
#[derive(Default)]
pub(super) struct Roles {
    roles: BTreeMap<String, Role>,
    texts: Vec<Rc<str>>,
    ids: BTreeMap<Rc<str>, RuleId>,
    /// The distinct lists of rules.
    lists: BTreeSet<Rc<[RuleId]>>,
}

struct Role {
    labels: BTreeMap<String, String>,
    /// `None` unless it is aggregated, with valid selectors.
    selectors: Option<Vec<Selector>>,
    rules: Rc<[RuleId]>,
}

impl Roles {
    pub(super) fn has(&self, name: &str) -> bool {
        self.roles.contains_key(name)
    }

    pub(super) fn add(&mut self, name: &str, role: &Value) {
        let rules = items(&role["rules"]).iter().map(|rule| self.id_of(&written(rule).to_string())).collect();
        let labels = metadata::labels(role).into_iter().flatten();
        let labels = labels.map(|(key, value)| (key.clone(), text(value).to_owned())).collect();
        let rules = self.shared(rules);
        let selectors = Selector::of_aggregation(&role["aggregationRule"]);
        self.roles.insert(name.to_owned(), Role { labels, selectors, rules });
    }

    /// Replaces the rules of a role.
    pub(super) fn set(&mut self, name: &str, rules: Vec<RuleId>) {
        let rules = self.shared(rules);
        if let Some(role) = self.roles.get_mut(name) {
            role.rules = rules;
        }
    }

    /// The selectors of all roles.
    pub(super) fn selectors(&self) -> impl Iterator<Item = &Selector> {
        self.roles.values().flat_map(|role| role.selectors.iter().flatten())
    }

    pub(super) fn values(&self, rules: &[RuleId]) -> Vec<Value> {
        rules.iter().map(|rule| parse(self.texts[*rule].as_bytes())).collect()
    }

    /// The desired rules of a role. `None` if it is not aggregated, already has them, has an invalid selector, or would
    /// become too large.
    pub(super) fn desired(&self, name: &str) -> Option<Vec<RuleId>> {
        let role = self.roles.get(name)?;
        let (mut rules, mut known, mut bytes) = (Vec::new(), BTreeSet::new(), 0);
        for selector in role.selectors.as_ref()? {
            let is_selected = |other: &Role| selector.matches_with(|key| other.labels.get(key).map(String::as_str));
            let selected = self.roles.iter().filter(|(other_name, other)| *other_name != name && is_selected(other));
            for rule in selected.flat_map(|(_, other)| other.rules.iter()).filter(|rule| known.insert(**rule)) {
                bytes += self.texts[*rule].len();
                if bytes > RULES_BYTES_MAX {
                    tracing::warn!(role = name, "the rules of an aggregated role are too large");
                    return None;
                }
                rules.push(*rule);
            }
        }
        (*role.rules != *rules).then_some(rules)
    }

    /// The role's present rules that are among the desired ones. `None` if all are.
    pub(super) fn without_revoked(&self, name: &str, desired: &[RuleId]) -> Option<Vec<RuleId>> {
        let (has, desired) = (&self.roles.get(name)?.rules, BTreeSet::from_iter(desired));
        let kept: Vec<RuleId> = has.iter().copied().filter(|rule| desired.contains(rule)).collect();
        (kept.len() < has.len()).then_some(kept)
    }

    fn id_of(&mut self, rule: &str) -> RuleId {
        if let Some(id) = self.ids.get(rule) {
            return *id;
        }
        let (rule, id) = (Rc::<str>::from(rule), self.texts.len());
        self.texts.push(Rc::clone(&rule));
        self.ids.insert(rule, id);
        id
    }

    fn shared(&mut self, rules: Vec<RuleId>) -> Rc<[RuleId]> {
        let list = self.lists.get(&rules[..]).map_or_else(|| rules.into(), Rc::clone);
        self.lists.insert(Rc::clone(&list));
        list
    }
}

/// A rule with its fields in one order, without those that are empty.
pub(super) fn written(rule: &Value) -> Value {
    let mut fields = Map::new();
    for field in RULE_FIELDS {
        let list = rule[field].as_array().cloned().unwrap_or_default();
        if field == "verbs" || !list.is_empty() {
            fields.insert(field.to_owned(), list.into());
        }
    }
    fields.into()
}
