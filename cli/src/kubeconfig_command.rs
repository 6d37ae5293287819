//! `hanse kubeconfig`: prints a kubeconfig for a service account, or keeps a context for each region in the user's own.

mod account;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use crate::client::ClientError;
use crate::kube::Kube;
use crate::table;

#[derive(Debug, Args)]
#[command(
    subcommand_negates_reqs = true,
    after_help = "Examples:
  hanse kubeconfig update
  (umask 077; hanse kubeconfig --service-account deploy --role edit -w root:acme >ci.yaml)
  hanse kubeconfig --service-account flux --no-expiry"
)]
pub(crate) struct KubeconfigCommand {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    account: account::Account,
    #[command(flatten)]
    kube: Kube,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Give your kubeconfig a context for each region, and correct the regions' addresses in it
    Update {
        /// Begin the names of the contexts with this, such as prod-
        #[arg(long, value_name = "TEXT")]
        prefix: Option<String>,
    },
}

impl KubeconfigCommand {
    pub(crate) fn run(&self, as_json: bool) -> Result<String, ClientError> {
        match &self.verb {
            None => self.account.kubeconfig(&self.kube, as_json),
            Some(_) if self.account != account::Account::default() => {
                Err(ClientError::Refused("these flags are for a new kubeconfig: leave out `update`".to_owned()))
            }
            Some(Verb::Update { prefix }) => update(&self.kube, prefix.as_deref().unwrap_or_default(), as_json),
        }
    }
}

fn update(kube: &Kube, prefix: &str, as_json: bool) -> Result<String, ClientError> {
    let regions = kube.regions()?;
    let added = kube.kubeconfig()?.update(&kube.context()?, &regions, prefix)?;
    let contexts =
        regions.iter().zip(added).map(|(region, is_new)| (format!("{prefix}{}", region.name), region, is_new));
    if as_json {
        let items = contexts.map(|(context, region, is_new)| {
            json!({"context": context, "region": region.name, "server": region.server, "added": is_new})
        });
        return Ok(format!("{:#}\n", json!({"items": Value::from_iter(items)})));
    }
    let rows = contexts.map(|(context, region, is_new)| {
        vec![context, region.server.clone(), if is_new { "added" } else { "known" }.to_owned()]
    });
    Ok(table::render(&["CONTEXT", "SERVER", "STATE"], &Vec::from_iter(rows)))
}
