//! The agent's kubeconfig, which the sessions of its clusters share. In a pod it is made from the service account.

use std::io::IsTerminal;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kube_client::Config;
use serde_json::{Value, json};

use crate::credentials::cache::CredentialCache;
use crate::error::AgentError;
use crate::kubeconfig::{self, items, text};

const PLUGIN_TIMEOUT: Duration = Duration::from_secs(60);
/// At a terminal a plugin may wait for a login.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(15 * 60);

pub(crate) struct Source {
    /// Empty in a pod.
    pub(crate) path: PathBuf,
    pub(crate) credentials: CredentialCache,
    /// The last content that could be parsed, and the state of the file when it was last read.
    loaded: Mutex<(Arc<Value>, Option<Stamp>)>,
}

/// The inode, length and time of change of a regular file.
type Stamp = (u64, u64, i64, i64);

impl Source {
    /// Reads a kubeconfig. Without one, describes the cluster that the agent runs in.
    pub(crate) fn read(path: Option<&Path>) -> Result<Self, AgentError> {
        let stamp = path.and_then(stamp);
        let content = match path {
            Some(path) => kubeconfig::read(path).map_err(|error| error.to_string()),
            None => of_pod().ok_or_else(|| "this is no pod: name the clusters with --kubeconfig FILE".to_owned()),
        };
        let timeout = if std::io::stdin().is_terminal() { LOGIN_TIMEOUT } else { PLUGIN_TIMEOUT };
        Ok(Self {
            path: path.map(Path::to_owned).unwrap_or_default(),
            credentials: CredentialCache::new(timeout),
            loaded: Mutex::new((Arc::new(content.map_err(AgentError::Kubeconfig)?), stamp)),
        })
    }

    /// A self-contained kubeconfig that stands in no file. As in a pod, its server is reached without a proxy.
    pub(crate) fn inline(content: Value) -> Self {
        let (credentials, loaded) = (CredentialCache::new(PLUGIN_TIMEOUT), Mutex::new((Arc::new(content), None)));
        Self { path: PathBuf::new(), credentials, loaded }
    }

    pub(crate) fn is_pod(&self) -> bool {
        self.path.as_os_str().is_empty()
    }

    pub(crate) fn content(&self) -> Arc<Value> {
        Arc::clone(&self.loaded().0)
    }

    /// The names of its contexts.
    pub(crate) fn contexts(&self) -> Vec<String> {
        items(&self.content()["contexts"]).iter().map(|context| text(&context["name"]).to_owned()).collect()
    }

    /// Reads the file again if it has changed. A pipe is read only once.
    pub(crate) fn reload(&self) {
        let Some(now) = stamp(&self.path) else { return };
        if self.loaded().1.replace(now) == Some(now) {
            return;
        }
        match kubeconfig::read(&self.path) {
            Ok(content) => self.loaded().0 = Arc::new(content),
            Err(error) => tracing::warn!("the kubeconfig stays as it was: {error}"),
        }
    }

    fn loaded(&self) -> MutexGuard<'_, (Arc<Value>, Option<Stamp>)> {
        self.loaded.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn stamp(path: &Path) -> Option<Stamp> {
    let file = path.metadata().ok().filter(std::fs::Metadata::is_file)?;
    Some((file.ino(), file.len(), file.ctime(), file.ctime_nsec()))
}

fn of_pod() -> Option<Value> {
    let Config { cluster_url, root_cert_file, auth_info, default_namespace, .. } = Config::incluster().ok()?;
    let cluster = json!({"server": cluster_url.to_string(), "certificate-authority": root_cert_file?.to_str()?});
    Some(json!({
        "clusters": [{"name": "pod", "cluster": cluster}],
        "users": [{"name": "pod", "user": {"tokenFile": auth_info.token_file}}],
        "contexts": [{"name": "pod", "context": {"cluster": "pod", "user": "pod", "namespace": default_namespace}}],
    }))
}
