//! Aggregated roles hold copies of their members' rules, which count until the controller has written those roles again.
//! So they lose the rules of each narrowed ClusterRole at once. The controller gives back what is still due.

use std::collections::{BTreeMap, BTreeSet};

use hanse_base::id::ClusterId;
use hanse_store::key::Key;
use hanse_store::published::CLUSTER_ROLES;
use serde_json::Value;

use hanse_api_authz::rule::Rule;
use hanse_api_kinds::stored_object::parsed;

/// The rules that the narrowed ClusterRoles of each logical cluster have had, as JSON.
#[derive(Debug, Default)]
pub(crate) struct WithdrawnRules(BTreeMap<ClusterId, BTreeSet<String>>);

impl WithdrawnRules {
    /// Notes an object as it was before its narrowing.
    pub(crate) fn add(&mut self, key: &Key, older: &Value) {
        if key.resource() == CLUSTER_ROLES {
            self.0.entry(key.cluster()).or_default().extend(Rule::list(&older["rules"]).iter().map(text));
        }
    }

    pub(crate) fn clusters(&self) -> impl Iterator<Item = &ClusterId> {
        self.0.keys()
    }

    pub(crate) fn keep(&mut self, kept: &BTreeSet<ClusterId>) {
        self.0.retain(|cluster, _| kept.contains(cluster));
    }

    /// An aggregated role without the withdrawn rules. `None` for any other object, and for one that has none of them.
    pub(crate) fn taken_from(&self, key: &Key, bytes: &[u8]) -> Option<Value> {
        let withdrawn = self.0.get(key.cluster_str()).filter(|_| key.resource() == CLUSTER_ROLES)?;
        let mut role = parsed(bytes).ok().filter(|role| role["aggregationRule"].is_object())?;
        let stays = Vec::from_iter(Rule::list(&role["rules"]).iter().map(|rule| !withdrawn.contains(&text(rule))));
        stays.contains(&false).then_some(())?;

        let mut stays = stays.into_iter();
        role["rules"].as_array_mut()?.retain(|_| stays.next().unwrap_or(true));
        Some(role)
    }
}

fn text(rule: &Rule) -> String {
    rule.to_json().to_string()
}
