//! `hanse api widen-roles`: gives a workspace from before version 0.3.0 the roles of a new one.

use clap::Args;
use hanse_schema::export::PLATFORM_ROLES;
use hanse_schema::value::{items, text};
use serde_json::{Value, json};

use super::catalog::APIS;
use super::status;
use crate::client::ClientError;
use crate::grant::RBAC;
use crate::kube::{Kube, escaped};
use crate::output;
use crate::ws::Mine;

#[derive(Debug, Args)]
pub(super) struct WidenRoles {
    /// Also in all descendants that you may enter
    #[arg(long)]
    subtree: bool,
    /// Show what would change, and write nothing
    #[arg(long)]
    dry_run: bool,
}

impl WidenRoles {
    /// Goes on after a workspace that fails. It can be repeated.
    pub(super) fn run(&self, kube: &Kube, workspace: &str) -> Result<(String, Value), ClientError> {
        let (mut lines, mut failures) = (Vec::new(), Vec::new());
        let mut places = vec![(workspace.to_owned(), workspace.to_owned())];
        if self.subtree {
            let (all, start) = (Mine::of(kube)?, format!("{workspace}:"));
            // Only its id reaches the bindings of a mounted workspace.
            let below = all.items.iter().filter(|item| item.path.starts_with(&start));
            places.extend(below.map(|item| (item.path.clone(), escaped(&item.cluster))));
            let missing = all.incomplete.iter();
            failures.extend(missing.map(|region| format!("the workspaces of region {region} are not known here now")));
        }
        for (path, cluster) in places {
            if let Err(error) = self.widen(kube, &cluster, |change| lines.push(format!("{path}: {change}"))) {
                failures.push(format!("{path}: {error}"));
            }
        }
        if !failures.is_empty() {
            let text = output::lines(&[lines, failures].concat());
            return Err(ClientError::Refused(format!(
                "some roles were not widened; repeat this later\n{}",
                text.trim_end()
            )));
        }
        let end = if self.dry_run || lines.is_empty() { "nothing was written\n" } else { "" };
        Ok((output::lines(&lines) + end, json!({"changes": lines, "dryRun": self.dry_run})))
    }

    /// Annotates the objects that lack the annotation. One with the value `false` stays as it is.
    fn widen(&self, kube: &Kube, cluster: &str, mut report: impl FnMut(String)) -> Result<(), ClientError> {
        let base = format!("/clusters/{cluster}");
        let (descriptions, grants) = (
            format!("{base}/apis/core.kcp.io/v1alpha1/logicalclusters"),
            format!("{base}/apis/{RBAC}/v1/clusterrolebindings"),
        );
        let mut mark = |collection: &str, object: &Value, change: String| {
            let mut marked = object.clone();
            if marked["metadata"]["annotations"][PLATFORM_ROLES].is_null() {
                marked["metadata"]["annotations"][PLATFORM_ROLES] = "true".into();
                if !self.dry_run {
                    kube.store(collection, &marked)?;
                }
                report(change);
            }
            Ok::<(), ClientError>(())
        };
        let manage = "manage child workspaces and bindings";
        mark(&descriptions, &kube.get(&format!("{descriptions}/cluster"))?, format!("new admins {manage}"))?;
        for grant in items(&kube.get(&grants)?["items"]).iter().filter(|grant| grant["roleRef"]["name"] == "admin") {
            let subjects: Vec<&str> = items(&grant["subjects"]).iter().map(|subject| text(&subject["name"])).collect();
            mark(&grants, grant, format!("these admins {manage}: {}", subjects.join(", ")))?;
        }
        for binding in status::bindings(kube, cluster)? {
            let change = format!("view, edit and admin cover the binding {}", text(&binding["metadata"]["name"]));
            mark(&format!("{base}{APIS}/v1alpha2/apibindings"), &binding, change)?;
        }
        Ok(())
    }
}
