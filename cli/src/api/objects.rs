//! Visits the objects of a bound resource, page by page.

use hanse_schema::value::{items, text};
use serde_json::Value;

use crate::client::ClientError;
use crate::kube::{Kube, escaped, pages};

/// So many objects of the largest size still fit into one response.
const PAGE_OBJECTS: usize = 250;

/// Calls `visit` with the metadata of each object. `base` is the path of one logical cluster at `server`, or of all
/// consumers. `bound` is an item of `status.boundResources`. Skips a cached resource, whose objects are the provider's.
pub(super) fn each(
    kube: &Kube,
    (server, base): (&str, &str),
    bound: &Value,
    mut visit: impl FnMut(&Value),
) -> Result<(), ClientError> {
    let [group, plural] = ["group", "resource"].map(|field| escaped(text(&bound[field])));
    let (root, versions) = match &*group {
        "" => (format!("{base}/api"), vec!["v1".to_owned()]),
        _ => {
            let root = format!("{base}/apis/{group}");
            let page = kube.get_at(server, &root)?;
            (root, items(&page["versions"]).iter().map(|version| escaped(text(&version["version"]))).collect())
        }
    };
    // Not every version of the group has the resource. A stored one comes first, because it needs no conversion.
    let (stored, others): (Vec<_>, Vec<_>) =
        versions.iter().partition(|version| items(&bound["storageVersions"]).iter().any(|own| own == *version));
    for version in stored.into_iter().chain(others) {
        let page = kube.get_at(server, &format!("{root}/{version}"))?;
        let Some(served) = items(&page["resources"]).iter().find(|own| own["name"] == bound["resource"]) else {
            continue;
        };
        if !items(&served["verbs"]).iter().any(|verb| verb == "delete") {
            return Ok(());
        }
        let collection = format!("{root}/{version}/{plural}?limit={PAGE_OBJECTS}");
        for page in pages(collection, |path| kube.get_at(server, path)) {
            items(&page?["items"]).iter().for_each(|object| visit(&object["metadata"]));
        }
        return Ok(());
    }
    Err(ClientError::Refused(format!("no version of {plural} is served")))
}
