//! Exports and bindings. Alice offers boats in `root:acme` (eu); bob binds them in `root:globex` (us).

mod binding;
mod bound_schemas;
mod budgets;
mod caches;
mod claims;
mod consumers;
mod copies;
mod costs;
mod crd_watch;
mod deletion;
mod fair_copies;
mod growth;
mod inactive;
mod isolation;
mod moving_consumer;
mod provider;
mod references;
mod relocation;
mod roles;
mod warnings;
mod wildcard;

use hanse_schema::export::condition;
use serde_json::{Value, json};

use crate::fixture::{Region, synchronize};
use crate::tenants::{ACME, GLOBEX, role, settle, tenants};

pub(crate) const V1: &str = "/apis/apis.kcp.io/v1alpha1";
pub(crate) const BINDINGS: &str = "/apis/apis.kcp.io/v1alpha2/apibindings";
const EXPORTS: &str = "/apis/apis.kcp.io/v1alpha2/apiexports";
const BOATS: &str = "/apis/sea.example.com/v1/namespaces/default/boats";
const ALL_BOATS: &str = "/apis/sea.example.com/v1/boats";

/// The regions, with the export `boats` that bob may bind.
pub(crate) async fn offered(claims: &Value) -> Vec<Region> {
    let all = tenants().await;
    all[0].define(ACME, &schema("a", "Boat")).await;
    let mut export = export_of("boats", &["a.boats"]);
    export["spec"]["permissionClaims"] = claims.clone();
    all[0].by("alice", &format!("POST {ACME}{EXPORTS}"), &export).await.expect(201);
    all[0].grant_role(ACME, "bob", &role("binder", "bind", "apis.kcp.io", "apiexports")).await;
    settle(&all).await;
    all
}

/// As [`offered`], bound by bob, who has the boat `cog`.
async fn bound(claims: &Value) -> Vec<Region> {
    let all = offered(claims).await;
    all[1].bind("boats").await;
    all[1].by("bob", &format!("POST {GLOBEX}{BOATS}"), &boat("cog")).await.expect(201);
    all
}

/// Runs the leaders' background work until none remains.
async fn rest(all: &[Region]) {
    for _ in 0..2 {
        synchronize(all);
        settle(all).await;
        for region in all {
            region.reconcile().await;
        }
    }
}

fn version(name: &str, storage: bool, fields: &Value) -> Value {
    let status = json!({"type": "object", "properties": {"crew": {"type": "integer"}}});
    json!({
        "name": name, "served": true, "storage": storage,
        "schema": {"type": "object", "properties": {"spec": {"type": "object", "properties": fields}, "status": status}},
        "subresources": {"status": {}, "scale": {"specReplicasPath": ".spec.crew", "statusReplicasPath": ".status.crew"}},
        "selectableFields": [{"jsonPath": ".spec.crew"}],
    })
}

fn schema(prefix: &str, kind: &str) -> Value {
    let plural = format!("{}s", kind.to_lowercase());
    let v1 = version("v1", true, &json!({"port": {"type": "string"}, "crew": {"type": "integer", "default": 2}}));
    json!({
        "metadata": {"name": format!("{prefix}.{plural}.sea.example.com")},
        "spec": {"group": "sea.example.com", "names": {"plural": plural, "kind": kind}, "scope": "Namespaced", "versions": [v1]},
    })
}

/// Schemas are given as `<prefix>.<plural>`.
fn export_of(name: &str, schemas: &[&str]) -> Value {
    let resource = |schema: &&str| json!({"name": schema.split('.').nth(1), "group": "sea.example.com", "schema": format!("{schema}.sea.example.com")});
    json!({"metadata": {"name": name}, "spec": {"resources": schemas.iter().map(resource).collect::<Value>()}})
}

/// An export with the identity of `boats`.
fn sibling(name: &str, schemas: &[&str]) -> Value {
    let mut export = export_of(name, schemas);
    export["spec"]["identity"] = json!({"secretRef": {"namespace": "kcp-system", "name": "boats"}});
    export
}

pub(crate) fn binding_of(export: &str) -> Value {
    json!({"metadata": {"name": export}, "spec": {"reference": {"export": {"path": "root:acme", "name": export}}}})
}

pub(crate) fn claim(resource: &str, verbs: &str) -> Value {
    json!({"resource": resource, "verbs": verbs.split(' ').collect::<Value>()})
}

pub(crate) fn decided(resource: &str, verbs: &str, state: &str) -> Value {
    let mut claim = claim(resource, verbs);
    (claim["state"], claim["selector"]) = (json!(state), json!({"matchAll": true}));
    claim
}

fn boat(name: &str) -> Value {
    json!({"apiVersion": "sea.example.com/v1", "kind": "Boat", "metadata": {"name": name}, "spec": {"port": "Riga"}})
}

/// The reason of a false condition, or `True`.
fn says<'a>(object: &'a Value, kind: &str) -> &'a str {
    let found = condition(object, kind);
    found["reason"].as_str().or(found["status"].as_str()).unwrap_or_else(|| panic!("no {kind} in {object}"))
}

fn field<'a>(list: &'a Value, name: &str) -> Vec<&'a str> {
    list["items"].as_array().unwrap().iter().map(|item| item["metadata"][name].as_str().unwrap()).collect()
}

impl Region {
    pub(crate) async fn reconcile(&self) {
        let mut reconciler = self.reconciler.lock().await;
        for _ in 0..50 {
            let are_cached = self.caches.lock().await.step().await.unwrap();
            if reconciler.step().await.unwrap() && are_cached {
                return;
            }
        }
        panic!("the reconciler does not come to rest");
    }

    async fn define(&self, cluster: &str, schema: &Value) {
        self.post(&format!("{cluster}{V1}/apiresourceschemas"), schema).await.expect(201);
    }

    async fn bind(&self, export: &str) -> Value {
        self.by("bob", &format!("POST {GLOBEX}{BINDINGS}"), &binding_of(export)).await.expect(201)
    }

    async fn binding(&self, name: &str) -> Value {
        self.get(&format!("{GLOBEX}{BINDINGS}/{name}")).await.expect(200)
    }

    async fn decide(&self, decisions: &Value) -> Value {
        self.by("bob", &format!("PATCH {GLOBEX}{BINDINGS}/boats"), &json!({"spec": {"permissionClaims": decisions}}))
            .await
            .expect(200)
    }

    /// The virtual workspace of an export of `root:acme`: for all consumers, and for `root:globex`.
    async fn virtual_workspace(&self, export: &str) -> (String, String) {
        let base = format!("//services/apiexport/{}/{export}/clusters", self.id(ACME).await);
        (format!("{base}/*"), format!("{base}/{}", self.id(GLOBEX).await))
    }
}
