//! `hanse api catalog`, and claims in plain words.

use hanse_delivery::plan::Plan;
use hanse_schema::export::decision::resource_name;
use hanse_schema::value::{items, text};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::client::ClientError;
use crate::kube::Kube;
use crate::output;
use crate::workspace_path::join;

pub(super) const APIS: &str = "/apis/apis.kcp.io";

pub(super) fn list(kube: &Kube) -> Result<(String, Value), ClientError> {
    let all = kube.get("/access/exports")?;
    let offered: Vec<&Value> = items(&all["items"]).iter().filter(|export| export["binds"] == true).collect();
    let mut lines = Vec::new();
    for export in &offered {
        lines.push(format!("{}:{} (region {})", text(&export["path"]), text(&export["name"]), text(&export["region"])));
        lines
            .extend(items(&export["resources"]).iter().map(|resource| format!("  offers {}", resource_name(resource))));
        lines.extend(Plan::deserialize(&export["delivery"]).iter().flat_map(super::delivery::offered));
        lines.extend(items(&export["claims"]).iter().map(|claim| format!("  asks to {}", explained(claim))));
    }
    if offered.is_empty() {
        lines.push("you may bind no export: a provider allows it with `hanse api publish --for`".to_owned());
    }
    lines.extend(
        items(&all["incomplete"])
            .iter()
            .map(|region| format!("the exports of region {} are not known here now", text(region))),
    );
    Ok((output::lines(&lines), json!({"items": offered, "incomplete": all["incomplete"]})))
}

/// Splits an export reference, `PATH:NAME` or a name in this workspace, into workspace and name.
pub(super) fn reference<'a>(workspace: &str, typed: &'a str) -> Result<(String, &'a str), ClientError> {
    let (path, name) = typed.rsplit_once(':').unwrap_or((".", typed));
    Ok((join(Some(workspace), path).map_err(ClientError::Refused)?, name))
}

/// Finds the catalog entry of an export that the user `binds` or `serves`. Retries, because a newly published export
/// may not have reached this region yet.
pub(super) fn find(kube: &Kube, (path, name): (&str, &str), right: &str) -> Result<Option<Value>, ClientError> {
    let is_meant = |export: &&Value| {
        (export["path"] == path || export["cluster"] == path) && export["name"] == name && export[right] == true
    };
    for _ in 0..4 {
        if let Some(export) = items(&kube.get("/access/exports")?["items"]).iter().find(is_meant) {
            return Ok(Some(export.clone()));
        }
        std::thread::sleep(std::time::Duration::from_millis(250));
    }
    Ok(None)
}

/// Finds the catalog entry of an export whose consumers the user may see.
pub(super) fn served(kube: &Kube, workspace: &str, typed: &str) -> Result<Value, ClientError> {
    let (path, name) = reference(workspace, typed)?;
    find(kube, (&path, name), "serves")?.ok_or_else(|| {
        ClientError::Refused(format!(
            "{path}:{name} does not exist, or you lack the verb list on its apiexports/content"
        ))
    })
}

/// Splits the URL of an export in one region into server and path.
pub(super) fn split_endpoint(endpoint: &str) -> (&str, &str) {
    endpoint.split_at(endpoint.find("/services/").unwrap_or_default())
}

/// Describes the access that a permission claim, or a decision about one, gives the provider.
pub(super) fn explained(claim: &Value) -> String {
    if !is_well_named(claim) {
        return format!("use {:?}, which is no resource", resource_name(claim));
    }
    let has = |verbs: &[&str]| items(&claim["verbs"]).iter().any(|own| own == "*" || verbs.contains(&text(own)));
    let words = [
        ("read", &["get", "list", "watch"][..]),
        ("create", &["create"]),
        ("change", &["update", "patch"]),
        ("delete", &["delete", "deletecollection"]),
    ];
    let words: Vec<&str> = words.into_iter().filter(|(_, verbs)| has(verbs)).map(|(word, _)| word).collect();
    let meaning = match (text(&claim["group"]), text(&claim["resource"]), has(&["create", "update", "patch"])) {
        ("", "secrets", _) => ": passwords, keys, and the tokens of service accounts",
        ("", "namespaces", _) if has(&["delete"]) => ": a namespace goes with everything in it",
        ("rbac.authorization.k8s.io", _, true) => ": with that he can give anybody any right here",
        ("admissionregistration.k8s.io", _, true) => ": with that he can see, change or refuse every write here",
        ("apis.kcp.io", "apibindings", true) => ": with that he can accept any claim here, his own too",
        ("apiextensions.k8s.io", _, true) => ": with that he can read or remove your own custom resources",
        ("authentication.k8s.io", ..) => return format!("ask whose a token is ({})", resource_name(claim)),
        ("authorization.k8s.io", ..) => return format!("ask what a user may do here ({})", resource_name(claim)),
        _ => "",
    };
    match claim.get("selector").or(claim.get("defaultSelector")).filter(|selector| selector["matchAll"] != true) {
        Some(selector) => format!("{} the {} that match {selector}{meaning}", words.join(", "), resource_name(claim)),
        None => format!("{} all {} of the workspace{meaning}", words.join(", "), resource_name(claim)),
    }
}

/// Whether a claim's resource and group are safe to show in a command line. Older daemons store any text.
pub(super) fn is_well_named(claim: &Value) -> bool {
    let is_label = |label: &str| {
        label.starts_with(|first: char| first != '-')
            && label.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
    };
    let (resource, group) = (text(&claim["resource"]), text(&claim["group"]));
    is_label(resource) && resource != "all" && (group.is_empty() || group.split('.').all(is_label))
}

/// The deduplicated messages of the conditions with severity `Error`.
pub(super) fn problems(object: &Value) -> Vec<String> {
    let wrong = items(&object["status"]["conditions"]).iter().filter(|condition| condition["severity"] == "Error");
    std::collections::BTreeSet::from_iter(wrong.map(|condition| format!("problem: {}", text(&condition["message"]))))
        .into_iter()
        .collect()
}
