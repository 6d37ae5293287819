//! `hanse api bind`. It accepts no claim unless the user names it.

use clap::Args;
use serde_json::{Value, json};

use super::catalog::{self, APIS, explained, items, problems, resource_name, text};
use crate::client::ClientError;
use crate::kubectl::Kubectl;

#[derive(Debug, Args)]
pub(super) struct Bind {
    /// The export, as `hanse api catalog` names it
    export: String,
    /// Name of a new binding [default: that of the export]
    #[arg(long)]
    name: Option<String>,
    /// Accept the claims on these resources, or `all`
    #[arg(long, value_delimiter = ',', value_name = "RESOURCES")]
    accept: Vec<String>,
    /// Reject the claims on these resources, or `all`
    #[arg(long, value_delimiter = ',', value_name = "RESOURCES")]
    reject: Vec<String>,
}

impl Bind {
    /// Makes the binding, or changes the decisions of the one that is there.
    pub(super) fn run(&self, kubectl: &Kubectl, workspace: &str) -> Result<(String, Value), ClientError> {
        let (path, name) = catalog::reference(workspace, &self.export)?;
        let (collection, reference) = (
            format!("/clusters/{workspace}{APIS}/v1alpha2/apibindings"),
            json!({"export": {"path": path, "name": name}}),
        );
        let (all, export) = (kubectl.get(&collection)?, catalog::find(kubectl, (&path, name), "binds")?);
        let is_meant = |binding: &&Value| {
            let is_there =
                export.as_ref().is_some_and(|export| export["cluster"] == binding["status"]["apiExportClusterName"]);
            let own = &binding["spec"]["reference"];
            binding["metadata"]["deletionTimestamp"].is_null()
                && (*own == reference || is_there && own["export"]["name"] == name)
        };
        let (mut binding, claims) = match (items(&all["items"]).iter().find(is_meant), &export) {
            (Some(stored), _) => (stored.clone(), &stored["status"]["exportPermissionClaims"]),
            (None, Some(export)) => (
                json!({"metadata": {"name": self.name.as_deref().unwrap_or(name)}, "spec": {"reference": reference}}),
                &export["claims"],
            ),
            (None, None) => {
                return Err(ClientError::Refused(format!(
                    "{path}:{name} does not exist, or you may not bind it: `hanse api catalog` lists what you may"
                )));
            }
        };
        binding["spec"]["permissionClaims"] =
            self.decisions(items(claims), items(&binding["spec"]["permissionClaims"]))?.into();
        let binding = kubectl.store(&collection, &binding)?;
        if binding["status"]["phase"] != "Bound" {
            let (name, problems) = (text(&binding["metadata"]["name"]), problems(&binding).join("\n"));
            return Err(ClientError::Refused(format!(
                "the binding {name} waits; to give up, delete it with kubectl\n{problems}"
            )));
        }
        let mut lines = vec![format!("{path}:{name} is bound in {workspace}")];
        lines.extend(
            items(&binding["status"]["boundResources"])
                .iter()
                .map(|resource| format!("  serves {}", resource_name(resource))),
        );
        for claim in items(&binding["status"]["exportPermissionClaims"]) {
            let about = |list| items(list).iter().find(|other| resource_name(other) == resource_name(claim));
            lines.push(
                match (
                    about(&binding["status"]["appliedPermissionClaims"]),
                    about(&binding["spec"]["permissionClaims"]),
                ) {
                    (Some(applied), _) => format!("  the provider may {}", explained(applied)),
                    (None, Some(_)) => format!("  the claim on {} is rejected", resource_name(claim)),
                    (None, None) => format!(
                        "  the provider asks to {}\n    to allow it, repeat this with --accept {}",
                        explained(claim),
                        resource_name(claim)
                    ),
                },
            );
        }
        Ok(([lines, problems(&binding)].concat().join("\n") + "\n", binding))
    }

    fn decisions(&self, claims: &[Value], before: &[Value]) -> Result<Vec<Value>, ClientError> {
        let mut decisions = before.to_vec();
        for (typed, state) in self
            .accept
            .iter()
            .map(|typed| (typed, "Accepted"))
            .chain(self.reject.iter().map(|typed| (typed, "Rejected")))
        {
            let meant: Vec<&Value> = claims
                .iter()
                .filter(|claim| ["all", &resource_name(claim), text(&claim["resource"])].contains(&&**typed))
                .collect();
            if meant.is_empty() && typed != "all" {
                return Err(ClientError::Refused(format!(
                    "the export does not claim {typed}: `hanse api catalog` shows its claims"
                )));
            }
            for claim in meant {
                let is_about = |decision: &Value| resource_name(decision) == resource_name(claim);
                let selector = before
                    .iter()
                    .find(|old| is_about(old))
                    .map(|old| &old["selector"])
                    .or(claim.get("defaultSelector"));
                let mut decision = claim.clone();
                (decision["state"], decision["selector"]) =
                    (json!(state), selector.cloned().unwrap_or_else(|| json!({"matchAll": true})));
                decisions.retain(|old| !is_about(old));
                decisions.push(decision);
            }
        }
        Ok(decisions)
    }
}
