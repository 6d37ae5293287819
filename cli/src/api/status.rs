//! `hanse api status`: the bindings of a workspace, and what keeps their objects from being served.

use clap::Args;
use hanse_schema::export::condition;
use hanse_schema::export::decision::{ClaimStates, resource_name};
use hanse_schema::value::{items, text};
use serde_json::{Value, json};

use super::bind::{provider_of, reference};
use super::catalog::{APIS, problems};
use super::delivery;
use crate::client::ClientError;
use crate::kube::{Kube, escaped};
use crate::output;

const WATCHING: &str = "ProviderWatching";

#[derive(Debug, Args)]
pub(super) struct Status {
    /// The name of one binding [default: all]
    binding: Option<String>,
}

impl Status {
    pub(super) fn run(&self, kube: &Kube, workspace: &str) -> Result<(String, Value), ClientError> {
        let all = match bindings(kube, workspace) {
            Err(refusal @ ClientError::Status { .. }) => usable(kube, workspace).ok_or(refusal)?,
            all => all?,
        };
        let shown = match &self.binding {
            Some(name) => vec![named(&all, workspace, name)?],
            None => all.iter().collect(),
        };
        let mut lines: Vec<String> = shown.iter().flat_map(|binding| described(binding, workspace)).collect();
        if lines.is_empty() {
            lines.push(format!("{workspace} binds no export: `hanse api catalog` lists those that you may bind"));
        }
        Ok((output::lines(&lines), json!({"items": shown.into_iter().map(summary).collect::<Value>()})))
    }
}

/// The bindings of a workspace, without the built-in ones.
pub(super) fn bindings(kube: &Kube, workspace: &str) -> Result<Vec<Value>, ClientError> {
    let is_built_in = |binding: &&Value| matches!(bound_to(binding), ["root", "tenancy.kcp.io" | "topology.kcp.io"]);
    let all = kube.get(&format!("/clusters/{workspace}{APIS}/v1alpha2/apibindings"))?;
    Ok(items(&all["items"]).iter().filter(|binding| !is_built_in(binding)).cloned().collect())
}

/// The bindings whose resources the user may list, if there are any.
fn usable(kube: &Kube, workspace: &str) -> Option<Vec<Value>> {
    let namespace = kube.context().ok()?.namespace;
    let namespace = if namespace.is_empty() { "default".to_owned() } else { escaped(&namespace) };
    let page = kube.get(&format!("/clusters/{workspace}/access/bindings?namespace={namespace}")).ok()?;
    Some(items(&page["items"]).to_vec()).filter(|all| !all.is_empty())
}

pub(super) fn named<'a>(all: &'a [Value], workspace: &str, name: &str) -> Result<&'a Value, ClientError> {
    all.iter().find(|binding| binding["metadata"]["name"] == name).ok_or_else(|| {
        ClientError::Refused(format!("{workspace} has no binding {name}: `hanse api status` shows their names"))
    })
}

/// The export of a binding, by the path that it had when the binding was created.
pub(super) fn export_of(binding: &Value) -> String {
    let path = reference(binding)["path"].as_str().filter(|path| !path.is_empty());
    let own = text(&binding["metadata"]["annotations"]["kcp.io/path"]);
    format!("{}:{}", path.unwrap_or(own), text(&reference(binding)["name"]))
}

/// The logical cluster and the name of a binding's export. They stay when another workspace takes the path.
pub(super) fn bound_to(binding: &Value) -> [&str; 2] {
    [provider_of(binding), text(&reference(binding)["name"])]
}

/// Whether a provider has lately watched the binding's workspace. `None` if an older daemon is there.
pub(super) fn is_watched(binding: &Value) -> Option<bool> {
    condition(binding, WATCHING)["status"].as_str().map(|status| status == "True")
}

/// `Bound`, `Binding` or `Deleting`.
pub(super) fn phase(binding: &Value) -> &str {
    if binding["metadata"]["deletionTimestamp"].is_null() { text(&binding["status"]["phase"]) } else { "Deleting" }
}

fn described(binding: &Value, workspace: &str) -> Vec<String> {
    let state = match phase(binding) {
        "Bound" => "is bound to",
        "Deleting" => "is being unbound from",
        _ => "waits for",
    };
    let mut lines = vec![format!("{} {state} {}", text(&binding["metadata"]["name"]), export_of(binding))];
    let served: Vec<String> = items(&binding["status"]["boundResources"]).iter().map(resource_name).collect();
    let claims = ClaimStates::of(binding);
    for (title, names) in [
        ("serves", &served),
        ("accepted claims:", &claims.accepted),
        ("rejected claims:", &claims.rejected),
        ("undecided claims:", &claims.undecided),
    ] {
        lines.extend((!names.is_empty()).then(|| format!("  {title} {}", names.join(", "))));
    }
    lines.extend(delivery::destination(binding));
    if !claims.undecided.is_empty() {
        let export = bound_to(binding).map(escaped).join(":");
        lines.push(format!("    to read and decide them: hanse api bind :{export} -w :{workspace}"));
    }
    let watching = match is_watched(binding) {
        Some(true) => "a provider has lately watched this workspace",
        Some(false) => text(&condition(binding, WATCHING)["message"]),
        None => "whether a provider watches is not known: this region has a daemon of an older version",
    };
    if delivery::absence(binding).is_none() {
        lines.push(format!("  {watching}"));
    }
    lines.extend(problems(binding).iter().map(|problem| format!("  {problem}")));
    lines
}

fn summary(binding: &Value) -> Value {
    json!({
        "name": binding["metadata"]["name"], "export": export_of(binding), "exportCluster": provider_of(binding),
        "phase": phase(binding),
        "resources": items(&binding["status"]["boundResources"]).iter().map(resource_name).collect::<Value>(),
        "claims": ClaimStates::of(binding),
        "providerWatching": is_watched(binding),
        "delivery": delivery::summary(binding),
        "conditions": binding["status"]["conditions"],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_daemon_shows_undecided_claims_and_no_guess_about_the_provider() {
        let status = json!({"phase": "Bound", "exportPermissionClaims": [{"resource": "secrets"}]});
        let binding = json!({"status": status});
        let text = described(&binding, "root").join("\n");
        assert!(text.contains("undecided claims: secrets") && text.contains("is not known"), "{text}");
        assert!(summary(&binding)["providerWatching"].is_null());
    }
}
