//! Finds and merges kubeconfigs by kubectl's rules. They are kept as plain values, so that a write loses no field.

pub(crate) mod regions;
mod update;
mod user;
pub(crate) mod write;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use hanse_agent::kubeconfig::{self, KubeconfigError};
pub(crate) use hanse_agent::kubeconfig::{decoded, extension};
use serde_json::{Value, json};

use crate::client::ClientError;

/// The kubeconfig files that exist, in order of precedence: the first file that defines a name wins.
pub(crate) struct Kubeconfig {
    files: Vec<(PathBuf, Value)>,
}

/// A context with its cluster and user resolved. Certificates and keys are inline, paths are absolute, and empty fields
/// are absent.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) name: String,
    pub(crate) cluster: Value,
    pub(crate) user_name: String,
    pub(crate) user: Value,
    pub(crate) namespace: String,
}

impl Kubeconfig {
    /// Reads the given file, or else those of `KUBECONFIG`, or else `~/.kube/config`.
    pub(crate) fn load(given: Option<&Path>) -> Result<Self, ClientError> {
        if let Some(path) = given.filter(|path| !path.as_os_str().is_empty()) {
            return Ok(Self { files: vec![(path.to_owned(), read(path)?)] });
        }
        Self::of_files(default_paths())
    }

    /// Like [`Self::load`]. If no file exists, the first one counts as empty.
    pub(crate) fn load_or_empty(given: Option<&Path>) -> Result<Self, ClientError> {
        let given = given.filter(|path| !path.as_os_str().is_empty());
        let paths = given.map_or_else(default_paths, |path| vec![path.to_owned()]);
        let mut kubeconfig = Self::of_files(paths.clone())?;
        if kubeconfig.files.is_empty() {
            kubeconfig.files.extend(paths.into_iter().next().map(|path| (path, Value::Null)));
        }
        Ok(kubeconfig)
    }

    fn of_files(paths: impl IntoIterator<Item = PathBuf>) -> Result<Self, ClientError> {
        let mut files = Vec::new();
        for path in paths {
            match read(&path) {
                Err(ClientError::File { source, .. }) if source.kind() == ErrorKind::NotFound => {}
                content => files.push((path, content?)),
            }
        }
        Ok(Self { files })
    }

    /// The context of this name, or the current one.
    pub(crate) fn context(&self, name: Option<&str>) -> Result<Context, ClientError> {
        let refused = |why: String| {
            ClientError::Refused(format!("{why}: set KUBECONFIG, or give --kubeconfig FILE or --context NAME"))
        };
        let current = self.files.iter().filter_map(|(_, content)| content["current-context"].as_str());
        let name = name.into_iter().chain(current).find(|name| !name.is_empty());
        let missing =
            if self.files.is_empty() { "there is no kubeconfig" } else { "the kubeconfig has no current context" };
        let name = name.ok_or_else(|| refused(missing.to_owned()))?;
        let (_, context) =
            self.entry("context", name).ok_or_else(|| refused(format!("the kubeconfig has no context {name:?}")))?;
        let field = |field: &str| context[field].as_str().unwrap_or_default().to_owned();
        let cluster = self.entry("cluster", &field("cluster")).filter(|(_, cluster)| cluster["server"].is_string());
        let (file, cluster) =
            cluster.ok_or_else(|| refused(format!("the context {name:?} has no cluster with a server")))?;
        let cluster = kubeconfig::self_contained_cluster(file, cluster)?;
        let user = match self.entry("user", &field("user")) {
            Some((file, user)) => kubeconfig::self_contained_user(file, user)?,
            None if field("user").is_empty() => json!({}),
            None => return Err(refused(format!("the kubeconfig has no user {:?}", field("user")))),
        };
        Ok(Context { name: name.to_owned(), cluster, user_name: field("user"), user, namespace: field("namespace") })
    }

    /// A `cluster`, `user` or `context` without its empty fields, and the file that has it.
    fn entry(&self, kind: &str, name: &str) -> Option<(&Path, Value)> {
        self.files.iter().find_map(|(path, content)| Some((path.as_path(), kubeconfig::entry(content, kind, name)?)))
    }
}

impl Context {
    /// The server without its path, and the workspace that the path names.
    pub(crate) fn server(&self) -> (&str, Option<&str>) {
        let (host, place) = split_server(&self.cluster);
        (host, place.strip_prefix("/clusters/").and_then(|path| path.split('/').next()))
    }

    /// The path of the server's URL, such as `/clusters/root`.
    pub(crate) fn place(&self) -> &str {
        split_server(&self.cluster).1
    }

    /// Gives the server's URL another path.
    pub(crate) fn set_place(&mut self, place: &str) {
        self.cluster["server"] = format!("{}{place}", self.server().0).into();
    }

    /// A kubeconfig with this context alone, which works in any directory.
    pub(crate) fn to_kubeconfig(&self) -> Value {
        let Self { name, cluster, user_name, user, namespace } = self;
        json!({
            "apiVersion": "v1", "kind": "Config", "current-context": name,
            "clusters": [{"name": name, "cluster": cluster}],
            "users": [{"name": user_name, "user": user}],
            "contexts": [{"name": name, "context": {"cluster": name, "user": user_name, "namespace": namespace}}],
        })
    }
}

fn default_paths() -> Vec<PathBuf> {
    match std::env::var_os("KUBECONFIG").filter(|list| !list.is_empty()) {
        Some(list) => std::env::split_paths(&list).filter(|path| !path.as_os_str().is_empty()).collect(),
        None => Vec::from_iter(std::env::home_dir().map(|home| home.join(".kube/config"))),
    }
}

/// Splits the URL of a cluster's server before the path that Hanse routes by.
fn split_server(cluster: &Value) -> (&str, &str) {
    let server = cluster["server"].as_str().unwrap_or_default().trim_end_matches('/');
    server.split_at(server.find("/services/").or_else(|| server.find("/clusters/")).unwrap_or(server.len()))
}

/// Sets an extension of a cluster, which must be an object.
pub(crate) fn set_extension(cluster: &mut Value, name: &str, content: Value) {
    *write::entry(cluster, "extension", name) = content;
}

fn read(path: &Path) -> Result<Value, ClientError> {
    Ok(kubeconfig::read(path)?)
}

impl From<KubeconfigError> for ClientError {
    fn from(error: KubeconfigError) -> Self {
        match error {
            KubeconfigError::File { path, source } => Self::File { path, source },
            KubeconfigError::Malformed { .. } => Self::Refused(error.to_string()),
        }
    }
}

#[cfg(test)]
mod kubeconfig_test;
