//! `hanse api`: exports and bindings, one command each.

mod bind;
mod catalog;
mod consumers;
mod delivery;
mod difference;
mod from_cluster;
mod manifests;
mod objects;
mod process;
mod publish;
mod reaper;
mod roles;
mod run;
mod status;
mod unbind;
mod widen_roles;

use clap::{Args, Subcommand};

use crate::client::ClientError;
use crate::kube::Kube;
use crate::workspace_path::resolve;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  hanse api publish -f crds.yaml --export certs --claim secrets,events
  hanse api publish --from root:clusters:prod-eu --export vms virtualmachines.kubevirt.io
  hanse api catalog
  hanse api bind root:services:certs --accept secrets
  hanse api status
  hanse api consumers root:services:certs
  hanse api run --export certs -- controller --kubeconfig {kubeconfig}")]
pub(crate) struct Api {
    #[command(subcommand)]
    verb: Verb,
    /// The workspace to work in
    #[arg(short, long, global = true, default_value = ".")]
    workspace: String,
    #[command(flatten)]
    kube: Kube,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Offer CustomResourceDefinitions, of files or of a mounted cluster, as an export, and show what changes
    Publish(Box<publish::Publish>),
    /// List the exports that you may bind, and what their claims would open
    Catalog,
    /// Serve an export in the workspace, or decide about its claims
    Bind(bind::Bind),
    /// Show the workspace's bindings, their undecided claims, and whether a provider watches in this region
    Status(status::Status),
    /// Delete a binding, after showing the objects that go with it
    Unbind(unbind::Unbind),
    /// List the workspaces that bind an export, in all regions
    Consumers(consumers::Consumers),
    /// Let view, edit and admin cover the bindings of a workspace from before 0.3.0, and let admin manage it
    WidenRoles(widen_roles::WidenRoles),
    /// Run one process of an ordinary controller for each consumer of an export
    Run(run::Run),
    /// Clean up after the `hanse api run` that has started this process
    #[command(hide = true)]
    Reap,
}

impl Api {
    pub(crate) fn run(&self, as_json: bool) -> Result<String, ClientError> {
        let (kube, workspace) = (&self.kube, || resolve(&self.kube, &self.workspace));
        let (text, json) = match &self.verb {
            Verb::Publish(publish) => {
                // Reads the files first: a credential plugin may consume standard input.
                let manifests = publish.read()?;
                publish.run(kube, &workspace()?, manifests)?
            }
            Verb::Catalog => catalog::list(kube)?,
            Verb::Bind(bind) => bind.run(kube, &workspace()?)?,
            Verb::Status(status) => status.run(kube, &workspace()?)?,
            Verb::Unbind(unbind) => unbind.run(kube, &workspace()?)?,
            Verb::Consumers(consumers) => consumers.run(kube, &workspace()?)?,
            Verb::WidenRoles(widen) => widen.run(kube, &workspace()?)?,
            Verb::Run(run) => return run.run(kube, &workspace()?).map(|()| String::new()),
            Verb::Reap => return reaper::run().map(|()| String::new()).map_err(run::unsupervised),
        };
        Ok(if as_json { format!("{json:#}\n") } else { text })
    }
}
