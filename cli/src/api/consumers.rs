//! `hanse api consumers`: the bindings of an export in all regions, as its provider sees them.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use hanse_schema::export::condition;
use hanse_schema::export::decision::{ClaimStates, resource_name};
use hanse_schema::value::{items, text};
use serde::Serialize;
use serde_json::{Value, json};

use super::catalog::{self, APIS};
use super::{objects, status};
use crate::client::ClientError;
use crate::kube::Kube;
use crate::{output, table};

#[derive(Debug, Args)]
pub(super) struct Consumers {
    /// The export: a name in the workspace, or PATH:NAME
    export: String,
}

/// One binding of the export.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Consumer {
    path: String,
    cluster: String,
    region: String,
    binding: String,
    phase: String,
    /// The versions in which its objects may be stored.
    versions: BTreeSet<String>,
    /// Whether it serves all resources of the export, each with the export's schema.
    up_to_date: bool,
    claims: ClaimStates,
    /// By resource.
    objects: BTreeMap<String, usize>,
    provider_watching: Option<bool>,
}

impl Consumers {
    /// Asks all regions at once. One that does not respond is named, and its consumers are missing.
    pub(super) fn run(&self, kube: &Kube, workspace: &str) -> Result<(String, Value), ClientError> {
        let export = catalog::served(kube, workspace, &self.export)?;
        let region_of = |endpoint: &str| {
            let mut regions = export["regions"].as_object().into_iter().flatten();
            // An older daemon names no regions.
            let name = regions.find(|(_, own)| *own == endpoint).map(|(name, _)| name.as_str());
            name.unwrap_or(catalog::split_endpoint(endpoint).0).to_owned()
        };
        let (mut found, mut incomplete) = (Vec::new(), BTreeMap::new());
        std::thread::scope(|scope| {
            let ask = |endpoint| (region_of(endpoint), scope.spawn(move || in_region(kube, endpoint)));
            for (region, asked) in items(&export["endpoints"]).iter().map(text).map(ask).collect::<Vec<_>>() {
                match asked.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)) {
                    Ok(all) => found.extend(all.into_iter().map(|one| Consumer { region: region.clone(), ..one })),
                    Err(error) => drop(incomplete.insert(region, error.to_string())),
                }
            }
        });
        found.sort_by(|one, other| (&one.path, &one.binding).cmp(&(&other.path, &other.binding)));
        let headers = ["PATH", "REGION", "PHASE", "VERSION", "OBJECTS", "WATCHED", "CLAIMS"];
        let shown = table::render(&headers, &found.iter().map(Consumer::row).collect::<Vec<_>>());
        let notes = incomplete.iter().map(|(region, why)| format!("the consumers in {region} are missing: {why}"));
        Ok((shown + &output::lines(&notes.collect::<Vec<_>>()), json!({"items": found, "incomplete": incomplete})))
    }
}

fn in_region(kube: &Kube, endpoint: &str) -> Result<Vec<Consumer>, ClientError> {
    let (server, service) = catalog::split_endpoint(endpoint);
    let base = format!("{service}/clusters/*");
    let list = kube.get_at(server, &format!("{base}{APIS}/v1alpha2/apibindings"))?;
    // With a claim on APIBindings, the list also has those of other exports.
    let is_own = |binding: &&Value| service.ends_with(&format!("/{}", status::bound_to(binding).join("/")));
    let bindings: Vec<&Value> = items(&list["items"]).iter().filter(is_own).collect();
    let all_bound = bindings.iter().flat_map(|binding| items(&binding["status"]["boundResources"]));
    let resources: BTreeMap<String, &Value> = all_bound.map(|bound| (resource_name(bound), bound)).collect();
    let mut counts = BTreeMap::<(String, String), usize>::new();
    for (resource, bound) in resources {
        objects::each(kube, (server, &base), bound, |metadata| {
            *counts.entry((cluster_of(metadata).to_owned(), resource.clone())).or_default() += 1;
        })?;
    }
    Ok(bindings.into_iter().map(|binding| Consumer::of(binding, &counts)).collect())
}

fn cluster_of(metadata: &Value) -> &str {
    text(&metadata["annotations"]["kcp.io/cluster"])
}

impl Consumer {
    /// `counts` has the number of objects by logical cluster and resource.
    fn of(binding: &Value, counts: &BTreeMap<(String, String), usize>) -> Self {
        let (metadata, bound) = (&binding["metadata"], items(&binding["status"]["boundResources"]));
        let count = |resource: String| {
            let count = counts.get(&(cluster_of(metadata).to_owned(), resource.clone()));
            (resource, count.copied().unwrap_or_default())
        };
        Self {
            path: text(&metadata["annotations"]["kcp.io/path"]).to_owned(),
            cluster: cluster_of(metadata).to_owned(),
            region: String::new(),
            binding: text(&metadata["name"]).to_owned(),
            phase: status::phase(binding).to_owned(),
            versions: bound.iter().flat_map(|one| items(&one["storageVersions"])).map(text).map(Into::into).collect(),
            up_to_date: condition(binding, "BindingUpToDate")["status"] == "True",
            claims: ClaimStates::of(binding),
            objects: bound.iter().map(resource_name).map(count).collect(),
            provider_watching: status::is_watched(binding),
        }
    }

    fn row(&self) -> Vec<String> {
        let or_dash = |cell: String| if cell.is_empty() { "-".to_owned() } else { cell };
        let behind = if self.up_to_date || self.versions.is_empty() { "" } else { " (behind)" };
        let ClaimStates { accepted, rejected, undecided } = &self.claims;
        let states = [("accepted", accepted), ("rejected", rejected), ("undecided", undecided)];
        let states = states.into_iter().filter(|(_, names)| !names.is_empty());
        let claims: Vec<String> = states.map(|(state, names)| format!("{state}: {}", names.join(","))).collect();
        vec![
            self.path.clone(),
            self.region.clone(),
            self.phase.clone(),
            or_dash(self.versions.iter().map(String::as_str).collect::<Vec<_>>().join(",") + behind),
            self.objects.values().sum::<usize>().to_string(),
            self.provider_watching.map_or("?", |is_watched| if is_watched { "yes" } else { "no" }).to_owned(),
            or_dash(claims.join("; ")),
        ]
    }
}
