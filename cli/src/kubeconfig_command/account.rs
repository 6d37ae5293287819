//! A kubeconfig for CI or GitOps: one service account in one workspace.

use std::time::Duration;

use clap::Args;
use hanse_schema::value::text;
use serde_json::{Value, json};

use crate::client::ClientError;
use crate::grant::Grant;
use crate::kube::{Kube, escaped, unless};
use crate::kubeconfig::{Context, decoded, write};
use crate::members::duration;
use crate::output;
use crate::workspace_path::{mounted, resolve};

const TOKEN_LIFE: Duration = Duration::from_secs(30 * 86_400);
/// Kubernetes refuses a shorter life.
const TOKEN_LIFE_MIN: Duration = Duration::from_secs(600);
/// The fields of the user's cluster that hold on another machine, too. A proxy does not, and can have a password.
const CLUSTER_FIELDS: [&str; 4] =
    ["server", "certificate-authority-data", "tls-server-name", "insecure-skip-tls-verify"];

#[derive(Debug, Default, PartialEq, Eq, Args)]
pub(super) struct Account {
    /// Print a kubeconfig for this service account, which is created if it is missing
    #[arg(long, value_name = "NAME", required = true)]
    service_account: Option<String>,
    /// Its workspace [default: the current one]
    #[arg(short, long)]
    workspace: Option<String>,
    /// Its namespace [default: default]
    #[arg(short, long)]
    namespace: Option<String>,
    /// Also grant it this ClusterRole in the whole workspace, such as edit
    #[arg(long)]
    role: Option<String>,
    /// How long the token lasts [default: 30d]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    ttl: Option<Duration>,
    /// Keep the token in a new Secret; it lasts until you delete that
    #[arg(long, conflicts_with = "ttl")]
    no_expiry: bool,
}

impl Account {
    /// Returns the kubeconfig. Says on standard error what it has made.
    pub(super) fn kubeconfig(&self, kube: &Kube, as_json: bool) -> Result<String, ClientError> {
        let (name, namespace) = (self.name(), self.namespace.as_deref().unwrap_or("default"));
        if name.is_empty() || self.ttl.is_some_and(|life| life < TOKEN_LIFE_MIN) {
            return Err(ClientError::Refused("give a name, and a --ttl of at least 10m".to_owned()));
        }
        let path = resolve(kube, self.workspace.as_deref().unwrap_or("."))?;
        if mounted(kube, &path)?.is_some() {
            return Err(ClientError::Refused(format!(
                "{path} is a mounted cluster, whose own tokens do not pass Hanse: take a service account of another \
                 workspace, and `hanse grant` it a role here"
            )));
        }
        // The id outlives a rename, and never leads to a later workspace with the same path.
        let place = kube.get(&format!("/clusters/{path}/access/agents"))?;
        let (id, home) = (escaped(text(&place["cluster"])), text(&place["regions"][0][0]));
        let objects = format!("/clusters/{id}/api/v1/namespaces/{}", escaped(namespace));
        self.prepare(kube, &path, namespace, &objects)?;
        let token = if self.no_expiry { self.stored_token(kube, &objects)? } else { self.token(kube, &objects)? };
        let own = kube.reached()?.cluster;
        let mut context = Context {
            name: path,
            cluster: CLUSTER_FIELDS.into_iter().filter_map(|field| Some((field, own.get(field)?.clone()))).collect(),
            user_name: name.to_owned(),
            user: json!({"token": token}),
            namespace: namespace.to_owned(),
        };
        context.set_place(&format!("/clusters/{id}"));
        // An older daemon lists no regions. Through its home, the workspace depends on no other region.
        let mut regions = kube.regions().unwrap_or_default();
        regions.sort_by_key(|region| region.name != home);
        let content = context.for_regions(&regions);
        Ok(if as_json { format!("{content:#}\n") } else { write::text(&content) })
    }

    /// Creates the account if it is missing, and grants the role. Deletes a new account again if the grant fails.
    fn prepare(&self, kube: &Kube, path: &str, namespace: &str, objects: &str) -> Result<(), ClientError> {
        let name = self.name();
        let account = format!("{objects}/serviceaccounts/{}", escaped(name));
        let create = || kube.post(&format!("{objects}/serviceaccounts"), &json!({"metadata": {"name": name}}));
        let created = unless("NotFound", kube.get(&account))?.is_none().then(create).transpose()?;
        let grant = |role: &String| {
            Grant::new(kube, format!("serviceaccount:{namespace}:{name}"), role.clone(), format!(":{path}"))
                .grant(false)
        };
        let granted = self.role.as_ref().map(grant).transpose();
        if let Some(created) = created {
            let options = json!({"preconditions": {"uid": created["metadata"]["uid"]}});
            let is_undone = granted.is_err() && kube.delete_with(&account, &options).is_ok();
            if !is_undone {
                say(&format!("created the service account {name} in the namespace {namespace} of {path}\n"));
            }
        }
        say(&granted?.unwrap_or_default());
        Ok(())
    }

    fn name(&self) -> &str {
        self.service_account.as_deref().unwrap_or_default()
    }

    fn token(&self, kube: &Kube, objects: &str) -> Result<String, ClientError> {
        let request = json!({"spec": {"expirationSeconds": self.ttl.unwrap_or(TOKEN_LIFE).as_secs()}});
        let issued = kube.post(&format!("{objects}/serviceaccounts/{}/token", escaped(self.name())), &request)?;
        let end = text(&issued["status"]["expirationTimestamp"]);
        say(&format!("the token lasts until {end}, or until you delete the service account\n"));
        Ok(text(&issued["status"]["token"]).to_owned())
    }

    /// The server fills a token's Secret when it creates it.
    fn stored_token(&self, kube: &Kube, objects: &str) -> Result<String, ClientError> {
        let annotations = json!({"kubernetes.io/service-account.name": self.name()});
        let metadata = json!({"generateName": format!("{}-token-", self.name()), "annotations": annotations});
        let secret = json!({"metadata": metadata, "type": "kubernetes.io/service-account-token"});
        let secret: Value = kube.post(&format!("{objects}/secrets"), &secret)?;
        let name = text(&secret["metadata"]["name"]);
        let token = decoded(&secret["data"], "token").ok().flatten().and_then(|token| String::from_utf8(token).ok());
        let token = token.ok_or_else(|| {
            ClientError::Refused(format!(
                "the server has put no token into the Secret {name}: delete it, and give --ttl"
            ))
        })?;
        say(&format!("the token lasts until you delete the Secret {name}\n"));
        Ok(token)
    }
}

fn say(lines: &str) {
    drop(output::write(&mut std::io::stderr(), lines));
}
