//! The resources that a workspace serves, as `kubectl api-resources` lists them.

use http::Method;
use serde_json::Value;

use super::exchange::Request;
use super::{Kube, escaped};
use crate::client::ClientError;

/// A server without aggregated discovery, such as an old mounted cluster, answers in the second form.
const AGGREGATED: &str = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json";

pub(crate) struct Resource {
    pub(crate) group: String,
    pub(crate) plural: String,
    pub(crate) kind: String,
    pub(crate) short_names: Vec<String>,
    pub(crate) is_namespaced: bool,
}

/// Sorted by group, so that the core group is first.
pub(crate) fn resources(kube: &Kube, workspace: &str) -> Result<Vec<Resource>, ClientError> {
    let (context, mut found) = (kube.context()?, Vec::new());
    for root in ["api", "apis"] {
        let path = format!("/clusters/{workspace}/{root}");
        let page = kube.request(&Request {
            server: context.server().0,
            method: Method::GET,
            path: &path,
            accept: AGGREGATED,
            body: &Value::Null,
        })?;
        for group in list(&page["items"]) {
            let entries = list(&group["versions"]).flat_map(|version| list(&version["resources"]));
            found.extend(entries.map(|entry| Resource {
                group: text(&group["metadata"]["name"]),
                plural: text(&entry["resource"]),
                kind: text(&entry["responseKind"]["kind"]),
                short_names: list(&entry["shortNames"]).map(text).collect(),
                is_namespaced: entry["scope"] == "Namespaced",
            }));
        }
        let core = list(&page["versions"]).map(|version| (String::new(), text(version)));
        let named =
            list(&page["groups"]).map(|group| (text(&group["name"]), text(&group["preferredVersion"]["version"])));
        for (group, version) in core.chain(named) {
            let below = format!("{}/{}", escaped(&group), escaped(&version));
            let page = kube.get(&format!("{path}/{}", below.trim_start_matches('/')))?;
            found.extend(list(&page["resources"]).filter(|entry| !text(&entry["name"]).contains('/')).map(|entry| {
                Resource {
                    group: group.clone(),
                    plural: text(&entry["name"]),
                    kind: text(&entry["kind"]),
                    short_names: list(&entry["shortNames"]).map(text).collect(),
                    is_namespaced: entry["namespaced"] == true,
                }
            }));
        }
    }
    found.sort_by(|a, b| a.group.cmp(&b.group));
    Ok(found)
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
