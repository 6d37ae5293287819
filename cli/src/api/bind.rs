//! `hanse api bind`. It accepts no claim unless the user names it.

use std::time::Duration;

use clap::Args;
use hanse_delivery::annotation;
use hanse_delivery::plan::Plan;
use hanse_delivery::record::{CLUSTER, DISCARD, Leaving, PREFIX};
use hanse_schema::export::BUILT_IN_EXPORTS;
use hanse_schema::export::decision::{Decision, about, decision, is_same, resource_name};
use hanse_schema::value::{items, text};
use serde_json::{Value, json};

use super::catalog::{self, APIS, explained, is_well_named, problems};
use super::delivery;
use crate::client::ClientError;
use crate::kube::{Kube, unless};
use crate::output;
use crate::ws::entered_cluster;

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
    /// The cluster in which the objects run, if the export names several [default: the one for the workspace's region]
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Let the move to --cluster delete what exists only in the old cluster, such as a Secret that a pod has made
    #[arg(long, requires = "cluster")]
    force: bool,
}

impl Bind {
    /// Creates the binding, or updates the claim decisions of an existing one.
    ///
    /// A binding stays with the logical cluster that it was created for, even if another one takes the path later. So
    /// the lookup goes by the logical cluster's id.
    pub(super) fn run(&self, kube: &Kube, workspace: &str) -> Result<(String, Value), ClientError> {
        let (path, name) = catalog::reference(workspace, &self.export)?;
        let collection = format!("/clusters/{workspace}{APIS}/v1alpha2/apibindings");
        let all = kube.get(&collection)?;
        // The catalog leaves out the built-in exports. The server checks the right to bind them.
        let export = match path == "root" && BUILT_IN_EXPORTS.contains(&name) {
            true => Some(json!({"cluster": path, "name": name})),
            false => catalog::find(kube, (&path, name), "binds")?,
        };
        let mut bindings = items(&all["items"]).to_vec();
        bindings
            .retain(|binding| binding["metadata"]["deletionTimestamp"].is_null() && reference(binding)["name"] == name);
        let provider = match &export {
            Some(export) => Some(text(&export["cluster"]).to_owned()),
            None => entered_cluster(kube, &path)?,
        };
        let id = provider.as_deref().unwrap_or(&path);
        let own = bindings.iter().find(|binding| provider_of(binding) == id);
        let by_path = bindings.iter().find(|binding| reference(binding)["path"] == *path);
        let binding = match (own, by_path, &export) {
            (Some(stored), ..) => self.change(kube, &collection, stored)?,
            // Rejecting a claim grants nothing, so it is safe without knowing which workspace has the path.
            (None, Some(stored), _) if provider.is_none() && self.accept.is_empty() && !self.reject.is_empty() => {
                self.change(kube, &collection, stored)?
            }
            (None, Some(stored), _) if export.is_none() || self.name.is_none() => {
                return Err(not_the_same(stored, &path, provider.is_some()));
            }
            (None, _, Some(export)) => self.create(kube, &collection, &path, export)?,
            (None, _, None) => {
                return Err(ClientError::Refused(format!(
                    "{path}:{name} does not exist, or you may not bind it: `hanse api catalog` lists what you may"
                )));
            }
        };
        if binding["status"]["phase"] != "Bound" {
            let (name, problems) = (text(&binding["metadata"]["name"]), output::lines(&problems(&binding)));
            let why = format!("the binding {name} waits; to give up, delete it with kubectl\n{problems}");
            return Err(ClientError::Refused(why.trim_end().to_owned()));
        }
        let binding = with_prefix(kube, &collection, binding);
        let shown = if provider.is_some() { &path } else { provider_of(&binding) };
        let first = format!("{shown}:{name} is bound in {workspace}");
        Ok((output::lines(&[vec![first], described(&binding), problems(&binding)].concat()), binding))
    }

    fn change(&self, kube: &Kube, collection: &str, stored: &Value) -> Result<Value, ClientError> {
        // The default bindings of built-in exports cannot be written.
        if self.accept.is_empty() && self.reject.is_empty() && self.cluster.is_none() {
            return Ok(stored.clone());
        }
        let (mut binding, claims) = (stored.clone(), items(&stored["status"]["exportPermissionClaims"]));
        binding["spec"]["permissionClaims"] =
            self.decisions(claims, items(&stored["spec"]["permissionClaims"]))?.into();
        self.choose_cluster(&mut binding, Plan::of(stored).is_some())?;
        if let Some(old_cluster) = self.cluster_to_leave(stored).filter(|_| self.force) {
            binding["metadata"]["annotations"][DISCARD] = old_cluster.into();
        }
        kube.store(collection, &binding)
    }

    /// The cluster that a binding leaves by this command, or is leaving already.
    fn cluster_to_leave(&self, binding: &Value) -> Option<String> {
        let present = annotation(binding, CLUSTER).filter(|present| Some(*present) != self.cluster.as_deref());
        present.map(str::to_owned).or_else(|| Some(Leaving::any(binding)?.cluster))
    }

    /// The workspace's home resolves the path itself, and may be more current than the catalog. Accepts claims only if
    /// both agree.
    fn create(&self, kube: &Kube, collection: &str, path: &str, export: &Value) -> Result<Value, ClientError> {
        let name = self.name.as_deref().unwrap_or(text(&export["name"]));
        let spec = json!({
            "reference": {"export": {"path": path, "name": export["name"]}},
            "permissionClaims": self.decisions(items(&export["claims"]), &[])?,
        });
        let mut binding = json!({"metadata": {"name": name}, "spec": spec});
        self.choose_cluster(&mut binding, export["delivery"].is_object())?;
        let post = |query: &str, advice: &str| match unless(
            "AlreadyExists",
            kube.post(&format!("{collection}{query}"), &binding),
        )? {
            Some(made) if export["cluster"] == provider_of(&made) => Ok(made),
            Some(_) => Err(ClientError::Refused(format!("another workspace has just taken the path {path}: {advice}"))),
            None => Err(ClientError::Refused(format!(
                "the binding {name} exists for another export, or is being deleted: give another --name"
            ))),
        };
        post("?dryRun=All", "look at `hanse api catalog` again")?;
        post("", &format!("delete the binding {name}, which is bound to that one"))
    }

    fn choose_cluster(&self, binding: &mut Value, has_clusters: bool) -> Result<(), ClientError> {
        match &self.cluster {
            Some(_) if !has_clusters => {
                return Err(ClientError::Refused("the export names no cluster: leave out --cluster".to_owned()));
            }
            Some(cluster) => binding["metadata"]["annotations"][CLUSTER] = cluster.as_str().into(),
            None => {}
        }
        Ok(())
    }

    fn decisions(&self, claims: &[Value], before: &[Value]) -> Result<Vec<Value>, ClientError> {
        let mut decisions = before.to_vec();
        let accepted = self.accept.iter().map(|typed| (typed, ACCEPTED));
        for (typed, state) in accepted.chain(self.reject.iter().map(|typed| (typed, "Rejected"))) {
            for claim in meant(claims, typed, state)? {
                let selector = about(before, claim).map(|old| &old["selector"]).or(claim.get("defaultSelector"));
                let mut decision = claim.clone();
                decision["selector"] = selector.cloned().unwrap_or_else(|| json!({"matchAll": true}));
                decision["state"] = json!(state);
                decisions.retain(|old| !is_same(old, claim));
                decisions.push(decision);
            }
        }
        Ok(decisions)
    }
}

/// Waits a moment for the agent of the binding's cluster, which gives it a prefix.
fn with_prefix(kube: &Kube, collection: &str, mut binding: Value) -> Value {
    let path = format!("{collection}/{}", text(&binding["metadata"]["name"]));
    for _ in 0..60 {
        if annotation(&binding, CLUSTER).is_none() || annotation(&binding, PREFIX).is_some() {
            break;
        }
        std::thread::sleep(Duration::from_millis(50));
        binding = kube.get(&path).unwrap_or(binding);
    }
    binding
}

const ACCEPTED: &str = "Accepted";

pub(super) fn reference(binding: &Value) -> &Value {
    &binding["spec"]["reference"]["export"]
}

/// The id of the logical cluster whose export a binding serves.
pub(super) fn provider_of(binding: &Value) -> &str {
    text(&binding["status"]["apiExportClusterName"])
}

/// Builds the error for a binding that matches only by the path that it was created with. `is_taken`: another workspace
/// is known to have that path.
fn not_the_same(binding: &Value, path: &str, is_taken: bool) -> ClientError {
    let (name, export, id) =
        (text(&binding["metadata"]["name"]), text(&reference(binding)["name"]), provider_of(binding));
    let (why, other) = match is_taken {
        true => {
            (format!("another workspace has the path {path} now"), "; to bind the new export beside it, give --name")
        }
        false => (format!("you cannot see which workspace has the path {path} now"), ""),
    };
    ClientError::Refused(format!(
        "the binding {name} is bound to the logical cluster {id}, and {why}. To decide about the claims of the export that is bound, name it as :{id}:{export}{other}"
    ))
}

/// Resolves a word of `--accept` or `--reject` to claims. An accepted word opens only one resource, so a provider
/// cannot hide a second claim behind the name of a harmless one. Events count as one resource in two groups.
fn meant<'a>(claims: &'a [Value], typed: &str, state: &str) -> Result<Vec<&'a Value>, ClientError> {
    let is_named = |claim: &&Value| ["all", &resource_name(claim), text(&claim["resource"])].contains(&typed);
    let mut meant: Vec<&Value> = claims.iter().filter(|claim| is_well_named(claim)).filter(is_named).collect();
    if typed == "all" {
        return Ok(meant);
    }
    if state == ACCEPTED && meant.len() > 1 {
        let names: Vec<String> = meant.iter().map(|claim| resource_name(claim)).collect();
        meant.retain(|claim| [typed, "events.events.k8s.io"].contains(&&*resource_name(claim)));
        if meant.is_empty() {
            return Err(ClientError::Refused(format!(
                "{typed} is claimed in several groups: write {}",
                names.join(" or ")
            )));
        }
    }
    if meant.is_empty() {
        return Err(ClientError::Refused(format!(
            "the export does not claim {typed}: `hanse api catalog` shows its claims"
        )));
    }
    Ok(meant)
}

/// Describes the resources that a binding serves, and the decision on each permission claim.
fn described(binding: &Value) -> Vec<String> {
    let status = &binding["status"];
    let mut lines: Vec<String> = items(&status["boundResources"])
        .iter()
        .map(|resource| format!("  serves {}", resource_name(resource)))
        .collect();
    lines.extend(delivery::destination(binding));
    for claim in items(&status["exportPermissionClaims"]) {
        let name = resource_name(claim);
        match decision(binding, claim) {
            _ if !is_well_named(claim) => lines.push(format!("  the provider asks to {}", explained(claim))),
            Decision::Accepted(applied) => lines.push(format!("  the provider may {}", explained(applied))),
            Decision::Rejected => lines.push(format!("  the claim on {name} is rejected")),
            Decision::None => {
                lines.push(format!("  the provider asks to {}", explained(claim)));
                lines.push(format!("    to allow it, repeat this with --accept {name}"));
            }
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_printed_flag_accepts_the_claim_that_it_is_printed_for_and_no_other() {
        let claims = json!([
            {"resource": "secrets"}, {"resource": "all"}, {"resource": "a; touch x"}, {"resource": "a\nb"}, {"resource": "a,secrets"},
            {"resource": "roles"}, {"resource": "roles", "group": "rbac.authorization.k8s.io"}, {"resource": "x", "group": "$(id)"},
        ]);
        let text = output::lines(&described(&json!({"status": {"exportPermissionClaims": claims}})));
        let printed: Vec<&str> = text.lines().filter_map(|line| Some(line.split_once("--accept ")?.1)).collect();
        assert_eq!(printed, ["secrets", "roles", "roles.rbac.authorization.k8s.io"]);
        assert_eq!(text.lines().count(), items(&claims).len() + printed.len());
        for word in printed {
            let accepted = meant(items(&claims), word, ACCEPTED).unwrap();
            assert_eq!(accepted.into_iter().map(resource_name).collect::<Vec<_>>(), [word]);
        }
    }
}
