//! Carries down the service accounts that workloads name, with the Roles that are bound to them. Of a Role, only the
//! part within `ACCOUNT_RIGHTS` goes. Rights that the workspace no longer gives are taken away in the cluster.

use std::collections::{BTreeMap, BTreeSet};

use hanse_delivery::annotation;
use hanse_delivery::order::{Condition, carried};
use serde_json::{Value, json};

use super::api::{Failure, JSON};
use super::events::subject;
use super::inputs::{INPUT_OF, is_input};
use super::object::{digest, expect, field, label};
use super::pass::{Pass, Stop, Visit};
use super::references::{Reference, SECRETS};
use super::summary::ORIGIN;
use crate::consent::{ACCOUNT_RIGHTS, RBAC, Resource};
use crate::kubeconfig::{items, text};

/// Every namespace of a cluster has this account, so the agent writes into the one that is there.
const DEFAULT: &str = "default";

pub(super) type ByName = BTreeMap<String, Value>;

/// Service accounts, Roles and RoleBindings.
pub(super) fn resources() -> [Resource; 3] {
    let of_rbac = |plural, kind| Resource { group: RBAC.to_owned(), ..Resource::core(plural, kind) };
    [
        Resource::core("serviceaccounts", "ServiceAccount"),
        of_rbac("roles", "Role"),
        of_rbac("rolebindings", "RoleBinding"),
    ]
}

/// The part of a Role's rules that an account may have in the cluster, and whether that is less than they give.
fn allowed(rules: &[Value]) -> (Vec<Value>, bool) {
    let (mut kept, mut is_less) = (Vec::new(), false);
    for rule in rules {
        let has = |list: &str, value: &str| items(&rule[list]).iter().any(|own| own == value || own == "*");
        let mut granted = BTreeSet::new();
        for (group, resources, verbs) in ACCOUNT_RIGHTS.iter().filter(|(group, ..)| has("apiGroups", group)) {
            let resources: Vec<&str> = resources.iter().copied().filter(|own| has("resources", own)).collect();
            let verbs: Vec<&str> = verbs.iter().copied().filter(|own| has("verbs", own)).collect();
            if !resources.is_empty() && !verbs.is_empty() {
                granted.extend(resources.iter().flat_map(|resource| verbs.iter().map(move |verb| (*resource, *verb))));
                kept.push(json!({"apiGroups": [group], "resources": resources, "verbs": verbs, "resourceNames": items(&rule["resourceNames"])}));
            }
        }
        let lacks = |resource: &Value| {
            items(&rule["verbs"]).iter().any(|verb| !granted.contains(&(text(resource), text(verb))))
        };
        is_less |= items(&rule["resources"]).iter().any(lacks);
    }
    (kept, is_less)
}

impl Visit<'_> {
    /// Carries the accounts before a workload, unless this visit has done so for its account.
    pub(super) async fn carry_account_once(&self, target: &str, account: &str) -> Result<(), Stop> {
        let mut carried = self.carried_accounts.lock().await;
        if !carried.contains(account) {
            carried.extend(self.carry_accounts(target, Some(account)).await?);
        }
        Ok(())
    }

    /// Returns the accounts that are named. `also` is an account that no order in the tables may name yet.
    pub(super) async fn carry_accounts(&self, target: &str, also: Option<&str>) -> Result<BTreeSet<String>, Stop> {
        let Pass { syncer, consumer, region, .. } = self.pass;
        let [accounts, roles, bindings] = resources();
        let orders = region.orders.iter().flat_map(|table| table.within(consumer, self.namespace, ""));
        let copies = syncer.copies.iter().flat_map(|table| table.within("", target, ""));
        let mut named: BTreeSet<String> = orders.filter_map(|(_, own)| own.facts.account).collect();
        named.extend(copies.filter_map(|(_, own)| own.facts.account).chain(also.map(str::to_owned)));
        let (own, held) = self.both_sides(&accounts, target).await?;
        // A pod without a workload may run as an account that has gone down before.
        let is_wanted = |name: &String| named.contains(name) || held.get(name).is_some_and(is_input);
        let wanted: ByName = own.into_iter().filter(|(name, _)| is_wanted(name)).collect();
        for account in wanted.values() {
            let secrets = items(&account["imagePullSecrets"])
                .iter()
                .filter_map(|own| Reference::new(SECRETS, text(&own["name"])));
            self.carry_each(target, secrets.collect()).await?;
        }
        let as_account = |own: &Value| {
            let fields = ["imagePullSecrets", "automountServiceAccountToken"].into_iter();
            let mut desired: Value = fields.filter_map(|field| Some((field, own.get(field)?.clone()))).collect();
            desired["metadata"] = json!({"labels": carried(own, "labels"), "annotations": carried(own, "annotations")});
            desired
        };
        let desired = wanted.iter().map(|(name, own)| (name.clone(), as_account(own))).collect();
        let carried = self.reconcile(&accounts, target, desired, &held, &named).await?;
        self.carry_roles(target, [&roles, &bindings], &carried).await?;
        Ok(named)
    }

    async fn carry_roles(
        &self,
        target: &str,
        [roles, bindings]: [&Resource; 2],
        accounts: &BTreeSet<String>,
    ) -> Result<(), Stop> {
        let (own_roles, held_roles) = self.both_sides(roles, target).await?;
        let (own_bindings, held_bindings) = self.both_sides(bindings, target).await?;
        let (mut desired_roles, mut desired) = (ByName::new(), ByName::new());
        for (name, binding) in own_bindings {
            let is_carried = |own: &&Value| {
                own["kind"] == "ServiceAccount"
                    && ["", self.namespace].contains(&text(&own["namespace"]))
                    && accounts.contains(text(&own["name"]))
            };
            let subjects = items(&binding["subjects"]).iter().filter(is_carried);
            let subjects: Vec<Value> = subjects
                .map(|own| json!({"kind": "ServiceAccount", "namespace": target, "name": own["name"]}))
                .collect();
            let role =
                own_roles.get(text(&binding["roleRef"]["name"])).filter(|_| binding["roleRef"]["kind"] == "Role");
            let Some(role) = role.filter(|_| !subjects.is_empty()) else { continue };
            let ((rules, is_less), role_name) = (allowed(items(&role["rules"])), field(role, "name"));
            if is_less && held_roles.get(role_name).is_none_or(|held| items(&held["rules"]).len() != rules.len()) {
                let why = "in the cluster, accounts get only a part of these rights: see the manual of workloads";
                self.warn(
                    &subject(roles, self.namespace, role_name, field(role, "uid")),
                    &Condition::unmet("RightsReduced", why),
                )
                .await?;
            }
            desired_roles.insert(role_name.to_owned(), json!({"rules": rules}));
            desired.insert(
                name,
                json!({"roleRef": {"apiGroup": RBAC, "kind": "Role", "name": role_name}, "subjects": subjects}),
            );
        }
        let carried = self.reconcile(roles, target, desired_roles, &held_roles, &BTreeSet::new()).await?;
        desired.retain(|_, binding| carried.contains(text(&binding["roleRef"]["name"])));
        // A reference to a role cannot change, so such a binding is deleted now, and made by the next survey.
        desired
            .retain(|name, binding| held_bindings.get(name).is_none_or(|held| held["roleRef"] == binding["roleRef"]));
        self.reconcile(bindings, target, desired, &held_bindings, &BTreeSet::new()).await.map(drop)
    }

    /// The objects of the workspace, and those of the cluster. Without the claim, the workspace counts as empty.
    pub(super) async fn both_sides(&self, resource: &Resource, target: &str) -> Result<(ByName, ByName), Failure> {
        let (mut own, mut held) = (ByName::new(), ByName::new());
        let add = |all: &mut ByName, object: Value| drop(all.insert(field(&object, "name").to_owned(), object));
        self.pass.cluster.list(&resource.collection(target), JSON, |object| add(&mut held, object)).await?;
        if self.pass.may_use(&resource.plural) {
            self.pass
                .workspace
                .list(&resource.collection(self.namespace), JSON, |object| add(&mut own, object))
                .await?;
        }
        Ok((own, held))
    }

    /// Applies the desired objects, and deletes the others of this export unless they are `in_use`. Returns the names of
    /// those that are in the cluster now. An object of the cluster's owner stays as it is.
    pub(super) async fn reconcile(
        &self,
        resource: &Resource,
        target: &str,
        desired: ByName,
        held: &ByName,
        in_use: &BTreeSet<String>,
    ) -> Result<BTreeSet<String>, Stop> {
        let Pass { syncer, cluster, .. } = self.pass;
        let (mark, mut present) = (format!("{INPUT_OF}{}", syncer.key), BTreeSet::new());
        let path = |name: &str| {
            resource
                .path(target, &form_urlencoded::byte_serialize(name.as_bytes()).collect::<String>().replace('+', "%20"))
        };
        for (name, own) in held.iter().filter(|(name, own)| label(own, &mark).is_some() && !desired.contains_key(*name))
        {
            if !in_use.contains(name) {
                cluster.delete_unchanged(&path(name), own).await?;
            }
        }
        for (name, mut object) in desired {
            let (held, version) = (held.get(&name), format!("{:016x}", digest(&object)));
            if held.is_some_and(|held| !is_input(held)) && (&*resource.kind, &*name) != ("ServiceAccount", DEFAULT) {
                continue;
            }
            if held.is_none_or(|held| annotation(held, ORIGIN) != Some(&version)) {
                (object["apiVersion"], object["kind"]) = (resource.api_version().into(), resource.kind.as_str().into());
                object["metadata"]["name"] = name.as_str().into();
                object["metadata"]["labels"][&mark] = "true".into();
                object["metadata"]["annotations"][ORIGIN] = version.into();
                expect(&mut object, held);
                cluster.apply(&path(&name), &syncer.key, &object).await.map_err(Stop::of_cluster)?;
            }
            present.insert(name);
        }
        Ok(present)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_role_reaches_the_namespace_its_quota_or_its_policies() {
        let (rules, is_less) = allowed(&[json!({"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]})]);
        let shown = Value::from(rules).to_string();
        assert!(is_less && shown.contains("\"leases\""));
        for word in
            ["*", "namespaces", "resourcequotas", "limitranges", "networkpolicies", "rolebindings", "escalate", "token"]
        {
            assert!(!shown.contains(word), "{word}");
        }
        let narrow = json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"], "resourceNames": ["a"]});
        assert_eq!(allowed(std::slice::from_ref(&narrow)), (vec![narrow], false));
    }
}
