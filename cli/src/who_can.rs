//! `hanse who-can`: lists the subjects to which a workspace's bindings grant a verb.

use clap::Args;

use crate::client::ClientError;
use crate::kube::discovery::{self, Resource};
use crate::kube::{Kube, escaped};
use crate::output::Form;
use crate::table;
use crate::workspace_path::{mounted, resolve};

#[derive(Debug, Args)]
pub(crate) struct WhoCan {
    /// get, list, create, use, access …
    verb: String,
    #[arg(help = "RESOURCE[.GROUP][/NAME] as kubectl takes it, or a path such as /metrics")]
    resource: String,
    /// A part of the resource, such as status
    #[arg(long)]
    subresource: Option<String>,
    /// The workspace
    #[arg(short, long, default_value = ".")]
    workspace: String,
    /// In this namespace [default: in any]
    #[arg(short, long)]
    namespace: Option<String>,
    #[command(flatten)]
    kube: Kube,
}

impl WhoCan {
    pub(crate) fn run(&self, form: Form) -> Result<String, ClientError> {
        let path = resolve(&self.kube, &self.workspace)?;
        if self.verb != "access"
            && let Some(id) = mounted(&self.kube, &path)?
        {
            return Err(ClientError::Refused(format!(
                "{path} is a mounted cluster, which decides by its own bindings: its owner can type `kubectl auth can-i \
                 --as hanse:NAME --as-group hanse:ROLE` there; `hanse who-can access / -w :{path}` shows who may enter \
                 it, and `-w :{id}` asks about Hanse's own objects"
            )));
        }
        let mut query = vec![("verb", self.verb.clone()), ("namespace", self.namespace.clone().unwrap_or_default())];
        let mut is_namespaced = false;
        if self.resource.starts_with('/') {
            query.push(("path", self.resource.clone()));
        } else {
            let (typed, name) = self.resource.split_once('/').unwrap_or((&self.resource, ""));
            let (resource, group);
            (resource, group, is_namespaced) = self.discovered(&path, typed)?;
            let part = self.subresource.clone().unwrap_or_default();
            query.extend([("resource", resource), ("group", group), ("name", name.to_owned()), ("subresource", part)]);
        }
        let query: Vec<String> = query.iter().map(|(key, value)| format!("{key}={}", escaped(value))).collect();
        let mut answer = self.kube.get(&format!("/clusters/{path}/access/who-can?{}", query.join("&")))?;
        if let Some(items) = answer.get_mut("items").and_then(|items| items.as_array_mut()) {
            items.retain(|item| is_namespaced || item["namespace"] == "");
        }
        if form.is_data() {
            return Ok(format!("{answer:#}\n"));
        }
        let items = answer["items"].as_array().into_iter().flatten();
        let cell = |value: &serde_json::Value| value.as_str().filter(|text| !text.is_empty()).unwrap_or("*").to_owned();
        let rows: Vec<_> = items
            .map(|item| ["kind", "name", "namespace", "binding"].map(|field| cell(&item[field])).to_vec())
            .collect();
        let note =
            if answer["complete"] == true { "" } else { "ClusterRoleBindings are missing: you may not list them\n" };
        Ok(table::fitted(form, &["KIND", "NAME", "NAMESPACE", "BINDING"], &["BINDING"], &rows) + note)
    }

    /// Plural and group of a resource that is named by plural, short name or kind, and whether RoleBindings can grant it.
    fn discovered(&self, path: &str, typed: &str) -> Result<(String, String, bool), ClientError> {
        let (word, wanted) = typed.split_once('.').map_or((typed, None), |(word, group)| (word, Some(group)));
        let served = discovery::resources(&self.kube, path)?.into_iter().find(|one| one.is_named(typed));
        if let Some(Resource { group, plural, is_namespaced, .. }) = served {
            let is_namespaced = is_namespaced || plural == "namespaces";
            return Ok((plural, group, is_namespaced));
        }
        // RBAC rules also name resources that discovery does not list: `users`, `signers.certificates.k8s.io`.
        match wanted.or(["users", "groups"].contains(&word).then_some("")).or((word == "*").then_some("*")) {
            Some(group) => Ok((word.to_owned(), group.to_owned(), true)),
            None => Err(ClientError::Refused(format!(
                "{path} has no resource {typed:?}: see `kubectl api-resources`, or write RESOURCE.GROUP"
            ))),
        }
    }
}
