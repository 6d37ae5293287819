//! `hanse grant` and `hanse revoke`: a role together with access to the workspace, as ordinary bindings.

use std::io::Write;

use clap::Args;
use hanse_agent::run::CLUSTER_ADMIN_ADVICE;
use serde_json::{Value, json};

use crate::client::ClientError;
use crate::kube::{Kube, escaped, naming_role, unless};
use crate::output::one_line;
use crate::workspace_path::{mounted, resolve};

pub(crate) const RBAC: &str = "rbac.authorization.k8s.io";
const ROLES: [&str; 4] = ["view", "edit", "admin", "cluster-admin"];
const ACCESS: &str = "system:kcp:workspace:access";

#[derive(Debug, Args)]
pub(crate) struct Grant {
    /// A user, group:NAME, or serviceaccount:NAMESPACE:NAME
    subject: String,
    /// A ClusterRole: view, edit, admin, cluster-admin, or one of the workspace's own
    role: String,
    /// The workspace
    #[arg(default_value = ".")]
    workspace: String,
    /// In this namespace only
    #[arg(short, long)]
    namespace: Option<String>,
    #[command(flatten)]
    kube: Kube,
}

/// One binding, and the collection that holds it.
struct Binding {
    collection: String,
    object: Value,
}

impl Binding {
    fn path(&self) -> String {
        format!("{}/{}", self.collection, escaped(self.object["metadata"]["name"].as_str().unwrap_or_default()))
    }
}

impl Grant {
    /// A role in all namespaces of a workspace.
    pub(crate) fn new(kube: &Kube, subject: String, role: String, workspace: String) -> Self {
        Self { subject, role, workspace, namespace: None, kube: kube.clone() }
    }

    /// The same role, in this namespace only if one is given.
    pub(crate) fn within(self, namespace: Option<String>) -> Self {
        Self { namespace, ..self }
    }

    /// Creates the bindings. Idempotent.
    pub(crate) fn grant(&self, as_json: bool) -> Result<String, ClientError> {
        let path = resolve(&self.kube, &self.workspace)?;
        let mount = self.mounted(&path)?;
        let bindings = self.bindings(mount.as_ref().unwrap_or(&path))?;
        self.expect_role(&path)?;
        // A dry run of the second binding comes first, so that a user who may create only the first does not leave it
        // behind.
        let [_, access] = &bindings;
        unless("AlreadyExists", self.kube.post(&format!("{}?dryRun=All", access.collection), &access.object))
            .map_err(|error| naming_role(error, mount.as_ref().unwrap_or(&path)))?;
        for binding in &bindings {
            if unless("AlreadyExists", self.kube.post(&binding.collection, &binding.object))?.is_none() {
                let stored = self.kube.get(&binding.path())?;
                if ["subjects", "roleRef"].iter().any(|field| stored[field] != binding.object[field]) {
                    let name = &stored["metadata"]["name"];
                    return Err(ClientError::Refused(format!(
                        "the binding {name} exists, and grants something else: delete it with kubectl"
                    )));
                }
            }
        }
        if let Some(warning) = mount.and_then(|_| self.warning_of_mount()) {
            drop(writeln!(std::io::stderr(), "Warning: {}", one_line(&warning)));
        }
        Ok(self.told("has", &path, as_json))
    }

    /// Deletes the bindings that [`Grant::grant`] created.
    pub(crate) fn revoke(&self, as_json: bool) -> Result<String, ClientError> {
        let path = resolve(&self.kube, &self.workspace)?;
        let mount = self.mounted(&path)?;
        let bindings = self.bindings(mount.as_ref().unwrap_or(&path))?;
        let mut deleted = Vec::new();
        for binding in &bindings {
            deleted.extend(unless("NotFound", self.kube.delete(&binding.path()))?);
        }
        if let Some(held) = deleted.iter().find(|object| object["metadata"]["finalizers"][0].is_string()) {
            let name = &held["metadata"]["name"];
            return Err(ClientError::Refused(format!(
                "the binding {name} stays in force until its finalizers are gone: remove them"
            )));
        }
        if deleted.is_empty() {
            let why = format!(
                "`hanse grant` has not given {0} the role {1} in {path}: `hanse who-can` shows the bindings, and \
                 an administrator ends all grants of a name with `hanse revoke {0} --all`",
                self.subject, self.role
            );
            return Err(ClientError::Refused(why));
        }
        Ok(self.told("no longer has", &path, as_json))
    }

    /// Says what a role means in a mounted cluster, where that differs from what its name suggests.
    fn warning_of_mount(&self) -> Option<String> {
        let everywhere = format!(
            "{} may run pods and read Secrets in every namespace, kube-system included, and so take over the cluster; \
             for one namespace, grant {ACCESS}, and bind the user hanse:NAME there with kubectl",
            self.subject
        );
        match &*self.role {
            "edit" | "admin" => Some(everywhere),
            "cluster-admin" => Some(CLUSTER_ADMIN_ADVICE.to_owned()),
            _ => None,
        }
    }

    /// Returns the binding of the role, and a binding for access, in the workspace of this path or id. Each grant has its
    /// own access binding, so that it can be revoked independently.
    fn bindings(&self, holder: &str) -> Result<[Binding; 2], ClientError> {
        let subject = subject(&self.subject)?;
        // An object name may contain neither `/` nor `%`.
        let name = escaped(&format!("{}:{}", self.role, self.subject)).replace('%', "=");
        let binding = |collection: &str, name: String, role: &str| Binding {
            collection: format!("/clusters/{holder}/apis/{RBAC}/v1/{collection}"),
            object: json!({"metadata": {"name": name}, "subjects": [subject], "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": role}}),
        };
        let (collection, place) = match self.namespace.as_deref().map(escaped) {
            Some(namespace) => (format!("namespaces/{namespace}/rolebindings"), format!("-{namespace}")),
            None => ("clusterrolebindings".to_owned(), String::new()),
        };
        Ok([
            binding(&collection, format!("grant:{name}"), &self.role),
            binding("clusterrolebindings", format!("access{place}:{name}"), ACCESS),
        ])
    }

    /// Returns the id of a mounted workspace, if the grant is possible there.
    fn mounted(&self, path: &str) -> Result<Option<String>, ClientError> {
        let mount = mounted(&self.kube, path)?;
        if mount.is_some() && (self.namespace.is_some() || !ROLES.contains(&&*self.role) && self.role != ACCESS) {
            return Err(ClientError::Refused(format!(
                "{path} is a mounted cluster: grant view, edit, admin or cluster-admin for all of it; or grant {ACCESS}, and bind the user hanse:NAME there with kubectl"
            )));
        }
        Ok(mount)
    }

    /// Checks that the role exists. Kubernetes accepts a binding to a missing role, so a typo would silently grant
    /// nothing.
    fn expect_role(&self, path: &str) -> Result<(), ClientError> {
        if ROLES.contains(&&*self.role) || self.role == ACCESS {
            return Ok(());
        }
        let stored = self.kube.get(&format!("/clusters/{path}/apis/{RBAC}/v1/clusterroles/{}", escaped(&self.role)));
        let missing = || {
            ClientError::Refused(format!(
                "{path} has no ClusterRole {}: take view, edit, admin or cluster-admin, or create it",
                self.role
            ))
        };
        unless("NotFound", unless("Forbidden", stored))?.map(drop).ok_or_else(missing)
    }

    fn told(&self, verb: &str, path: &str, as_json: bool) -> String {
        let Self { subject, role, namespace, .. } = self;
        if as_json {
            return format!(
                "{:#}\n",
                json!({"subject": subject, "role": role, "workspace": path, "namespace": namespace})
            );
        }
        let namespace =
            namespace.as_ref().map(|namespace| format!("the namespace {namespace} of ")).unwrap_or_default();
        format!("{subject} {verb} the role {role} in {namespace}{path}\n")
    }
}

/// Parses a command-line subject into the subject of a binding.
pub(crate) fn subject(typed: &str) -> Result<Value, ClientError> {
    Ok(match typed.split_once(':') {
        Some(("group", name)) => json!({"kind": "Group", "apiGroup": RBAC, "name": name}),
        Some(("serviceaccount", account)) => {
            let wrong = || ClientError::Refused("write a service account as serviceaccount:NAMESPACE:NAME".to_owned());
            let (namespace, name) = account.split_once(':').ok_or_else(wrong)?;
            json!({"kind": "ServiceAccount", "name": name, "namespace": namespace})
        }
        _ => json!({"kind": "User", "apiGroup": RBAC, "name": typed}),
    })
}
