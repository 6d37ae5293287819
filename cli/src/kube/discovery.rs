//! The resources that a workspace serves, as `kubectl api-resources` lists them.

use hanse_schema::value::{items, text, texts};

use super::{Kube, escaped};
use crate::client::ClientError;

/// A server without aggregated discovery, such as an old mounted cluster, responds with the second media type.
const AGGREGATED: &str = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json";

pub(crate) struct Resource {
    pub(crate) group: String,
    pub(crate) plural: String,
    pub(crate) kind: String,
    pub(crate) short_names: Vec<String>,
    pub(crate) is_namespaced: bool,
}

impl Resource {
    /// Whether `NAME[.GROUP]` means this resource. The name is its plural, a short name, or its kind in any case.
    pub(crate) fn is_named(&self, typed: &str) -> bool {
        let (word, group) = typed.split_once('.').unwrap_or((typed, &self.group));
        let is_short = self.short_names.iter().any(|short| short == word);
        group == self.group && (word == self.plural || is_short || word.eq_ignore_ascii_case(&self.kind))
    }
}

/// Sorted by group, so that the core group is first.
pub(crate) fn resources(kube: &Kube, workspace: &str) -> Result<Vec<Resource>, ClientError> {
    let mut found = Vec::new();
    for root in ["api", "apis"] {
        let path = format!("/clusters/{workspace}/{root}");
        let page = kube.get_as(AGGREGATED, &path)?;
        for group in items(&page["items"]) {
            let entries = items(&group["versions"]).iter().flat_map(|version| items(&version["resources"]));
            found.extend(entries.map(|entry| Resource {
                group: text(&group["metadata"]["name"]).to_owned(),
                plural: text(&entry["resource"]).to_owned(),
                kind: text(&entry["responseKind"]["kind"]).to_owned(),
                short_names: texts(&entry["shortNames"]),
                is_namespaced: entry["scope"] == "Namespaced",
            }));
        }
        let core = items(&page["versions"]).iter().map(|version| ("", text(version)));
        let named = items(&page["groups"])
            .iter()
            .map(|group| (text(&group["name"]), text(&group["preferredVersion"]["version"])));
        for (group, version) in core.chain(named) {
            let below = format!("{}/{}", escaped(group), escaped(version));
            let page = kube.get(&format!("{path}/{}", below.trim_start_matches('/')))?;
            found.extend(items(&page["resources"]).iter().filter(|entry| !text(&entry["name"]).contains('/')).map(
                |entry| Resource {
                    group: group.to_owned(),
                    plural: text(&entry["name"]).to_owned(),
                    kind: text(&entry["kind"]).to_owned(),
                    short_names: texts(&entry["shortNames"]),
                    is_namespaced: entry["namespaced"] == true,
                },
            ));
        }
    }
    found.sort_by(|a, b| a.group.cmp(&b.group));
    Ok(found)
}
