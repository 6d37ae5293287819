//! `hanse api unbind`. It deletes no object unless the user has confirmed that.

use clap::Args;
use hanse_delivery::annotation;
use hanse_delivery::record::{CLUSTER, KEEP, keeps};
use hanse_schema::export::condition;
use hanse_schema::export::decision::{ClaimStates, resource_name};
use hanse_schema::value::{items, text};
use serde::Serialize;
use serde_json::{Value, json};

use super::bind::provider_of;
use super::catalog::APIS;
use super::{delivery, objects, status};
use crate::client::ClientError;
use crate::kube::{Kube, escaped, unless};
use crate::output;

/// The most objects of one resource that are shown by name.
const NAMES_MAX: usize = 10;

#[derive(Debug, Args)]
pub(super) struct Unbind {
    /// The name of the binding, as `hanse api status` shows it
    binding: String,
    /// Go ahead although the binding has objects
    #[arg(long)]
    yes: bool,
    /// Show what would be deleted, and delete nothing
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Leave everything running in the cluster to which the objects were delivered. This needs no agent, and no --yes
    #[arg(long)]
    keep: bool,
}

/// The objects of one bound resource.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Content {
    resource: String,
    count: usize,
    names: Vec<String>,
    with_finalizers: usize,
    /// Why the objects could not be listed.
    error: Option<String>,
}

impl Unbind {
    pub(super) fn run(&self, kube: &Kube, workspace: &str) -> Result<(String, Value), ClientError> {
        let (all, name) = (status::bindings(kube, workspace)?, &self.binding);
        let binding = status::named(&all, workspace, name)?;
        let (context, base) = (kube.reached()?, format!("/clusters/{workspace}"));
        let bound = items(&binding["status"]["boundResources"]).iter();
        let mut contents: Vec<Content> = bound.map(|one| Content::of(kube, (context.server().0, &base), one)).collect();
        contents.retain(|content| content.count > 0 || content.error.is_some());
        let mut lines = vec![format!("unbinding {name} ({}) from {workspace}", status::export_of(binding))];
        lines.extend(consequences(binding, &all, &contents));
        let (cluster, namespaces) = (annotation(binding, CLUSTER), delivery::namespaces(binding));
        match cluster {
            None if self.keep => {
                return Err(ClientError::Refused(format!("{name} delivers to no cluster: leave out --keep")));
            }
            Some(cluster) if self.keep => lines.push(format!("  leaves everything running in cluster {cluster}")),
            Some(cluster) if !namespaces.is_empty() => lines.push(format!(
                "  deletes in cluster {cluster} the namespaces for {}, with all in them; --keep leaves them",
                namespaces.join(", ")
            )),
            _ => {}
        }
        let report = |is_deleted: bool| json!({"name": name, "objects": contents, "deleted": is_deleted});
        if self.dry_run {
            return Ok((output::lines(&lines) + "nothing was deleted\n", report(false)));
        }
        let is_empty = contents.is_empty() && namespaces.is_empty();
        if !(self.yes || self.keep || is_empty) {
            let advice = "nothing was deleted: to go ahead, repeat this with --yes";
            return Err(ClientError::Refused(output::lines(&lines) + advice));
        }
        let path = format!("{base}{APIS}/v1alpha2/apibindings/{}", escaped(name));
        // A binding that is being deleted may have been marked for its successor.
        if self.keep != keeps(binding) && (self.keep || binding["metadata"]["deletionTimestamp"].is_null()) {
            kube.merge(&path, &json!({"metadata": {"annotations": {KEEP: self.keep.then_some("true")}}}))?;
        }
        unless("NotFound", kube.delete(&path))?;
        lines.push(format!(
            "the binding {name} is being deleted; `hanse api status` shows it until its objects are gone"
        ));
        Ok((output::lines(&lines), report(true)))
    }
}

impl Content {
    fn of(kube: &Kube, place: (&str, &str), bound: &Value) -> Self {
        let mut content = Self { resource: resource_name(bound), ..Self::default() };
        let listed = objects::each(kube, place, bound, |metadata| {
            content.count += 1;
            content.with_finalizers += usize::from(!items(&metadata["finalizers"]).is_empty());
            if content.names.len() < NAMES_MAX {
                let name = format!("{}/{}", text(&metadata["namespace"]), text(&metadata["name"]));
                content.names.push(name.trim_start_matches('/').to_owned());
            }
        });
        Self { error: listed.err().map(|error| error.to_string()), ..content }
    }
}

fn consequences(binding: &Value, all: &[Value], contents: &[Content]) -> Vec<String> {
    let waits = binding["spec"]["deletionPolicy"] == "WaitForSuccessor";
    let (verb, mut lines) = (if waits { "keeps, until a successor takes them," } else { "deletes" }, Vec::new());
    for Content { resource, count, names, error, .. } in contents {
        let more = if *count > names.len() { ", ..." } else { "" };
        lines.push(match error {
            Some(error) => format!("  {verb} all {resource}, which cannot be listed: {error}"),
            None => format!("  {verb} {count} {resource}: {}{more}", names.join(", ")),
        });
    }
    let held: usize = contents.iter().map(|content| content.with_finalizers).sum();
    if contents.is_empty() {
        lines.push("  deletes no object".to_owned());
    } else if !waits {
        lines.push("  deletes the objects that only these own".to_owned());
        lines.extend(
            (held > 0 && annotation(binding, CLUSTER).is_none())
                .then(|| format!("  waits until the finalizers of {held} objects are removed")),
        );
    }
    // The server does not say of which binding another one is the successor.
    let succeeds = |other: &&Value| {
        provider_of(other) == provider_of(binding)
            && other["metadata"]["name"] != binding["metadata"]["name"]
            && text(&condition(other, "BindingUpToDate")["message"]).contains("this binding is its successor")
    };
    for other in all.iter().filter(succeeds).filter(|_| !contents.is_empty()) {
        let name = text(&other["metadata"]["name"]);
        lines.push(format!("  spares the objects of each resource that the successor {name} also has"));
    }
    let accepted = ClaimStates::of(binding).accepted;
    lines.extend((!accepted.is_empty()).then(|| format!("  ends the provider's access to {}", accepted.join(", "))));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_binding_that_waits_for_a_successor_announces_no_deletion() {
        let boats =
            [Content { resource: "boats".to_owned(), count: 2, names: vec!["a".to_owned()], ..Content::default() }];
        let of = |policy: &str| consequences(&json!({"spec": {"deletionPolicy": policy}}), &[], &boats).join("\n");
        assert!(of("Delete").contains("deletes 2 boats: a, ..."));
        assert!(!of("WaitForSuccessor").contains("deletes"));
    }
}
