//! The provider and the consumers of a cached resource. Its object is older than the cache, so no list may be empty.

use serde_json::{Value, json};

use super::{APIS, Client};
use crate::client::objects::json_of;

const TIDES: &str = "apis/sea.example.com/v1/tides";
/// The identity of the cache, and its SHA-256.
const KEY: &str = "abc";
const KEY_HASH: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

impl Client {
    /// Raises the number of the cached object until the stop signal.
    pub async fn provide_cached(mut self) {
        self.published().sent = 1;
        for (collection, object) in manifests() {
            while !matches!(
                self.permit.ask("POST", format!("/clusters/root/{collection}"), &object).await,
                Ok((201 | 409, _))
            ) {
                if self.permit.is_over() {
                    return;
                }
                self.pause(200).await;
            }
        }
        let target = format!("/clusters/root/{TIDES}/now");
        for number in 2.. {
            self.pause(700).await;
            let mut tide = match self.permit.ask("GET", target.clone(), &Value::Null).await {
                _ if self.permit.is_over() => return,
                Ok((200, body)) => json_of(&body),
                _ => continue,
            };
            tide["number"] = number.into();
            self.published().sent = number;
            if matches!(self.permit.ask("PUT", target.clone(), &tide).await, Ok((200, _))) && !self.permit.is_over() {
                self.published().acknowledged = number;
            }
        }
    }

    /// Lists the resource in a workspace of its region, until it has received the stop signal and seen the last number.
    pub async fn consume_cached(mut self, region: usize) {
        let binding = json!({"metadata": {"name": "tides"}, "spec": {"reference": {"export": {"path": "root", "name": "tides"}}}});
        let mut place = None;
        while !self.permit.is_over() || !self.published().has_arrived(region) {
            self.pause(600).await;
            let Some(place) = &place else {
                place = self.create_workspace(region).await;
                continue;
            };
            match self.permit.ask("GET", format!("{place}/{TIDES}"), &Value::Null).await {
                Ok((200, body)) => {
                    let (number, sent) = (json_of(&body)["items"][0]["number"].as_u64(), self.published().sent);
                    self.published().served[region].push((number.unwrap_or_default(), sent));
                }
                Ok((404, _)) => drop(self.permit.ask("POST", format!("{place}/{APIS}/apibindings"), &binding).await),
                _ => {}
            }
        }
    }
}

/// The provider's objects in the order of their creation, each with its collection.
fn manifests() -> [(&'static str, Value); 7] {
    let object = |name: &str, spec: Value| json!({"metadata": {"name": name}, "spec": spec});
    let definition = |schema: Value| {
        let version = json!({"name": "v1", "served": true, "storage": true, "schema": schema});
        json!({"group": "sea.example.com", "scope": "Cluster", "names": {"plural": "tides", "kind": "Tide"}, "versions": [version]})
    };
    let fields = json!({"type": "object", "properties": {"number": {"type": "integer"}}});
    let crd = object("tides.sea.example.com", definition(json!({"openAPIV3Schema": fields})));
    let identity = json!({"secretRef": {"namespace": "default", "name": "tides"}});
    let cache = json!({"group": "sea.example.com", "resource": "tides", "identity": identity});
    let slice = json!({"clusterCachedResource": {"name": "tides"}, "export": {"name": "tides"}});
    let reference = json!({"apiGroup": "cache.kcp.io", "kind": "ClusterCachedResourceEndpointSlice", "name": "tides"});
    let storage = json!({"virtual": {"reference": reference, "identityHash": KEY_HASH}});
    let resource =
        json!({"group": "sea.example.com", "name": "tides", "schema": "a.tides.sea.example.com", "storage": storage});
    [
        ("apis/apiextensions.k8s.io/v1/customresourcedefinitions", crd),
        (TIDES, json!({"apiVersion": "sea.example.com/v1", "kind": "Tide", "metadata": {"name": "now"}, "number": 1})),
        ("api/v1/namespaces/default/secrets", json!({"metadata": {"name": "tides"}, "stringData": {"key": KEY}})),
        ("apis/cache.kcp.io/v1alpha1/clustercachedresources", object("tides", cache)),
        ("apis/cache.kcp.io/v1alpha1/clustercachedresourceendpointslices", object("tides", slice)),
        ("apis/apis.kcp.io/v1alpha1/apiresourceschemas", object("a.tides.sea.example.com", definition(fields))),
        ("apis/apis.kcp.io/v1alpha2/apiexports", object("tides", json!({"resources": [resource]}))),
    ]
}
