//! The agent's key and certificate, and their storage.

use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hanse_tunnel::message::USER_PREFIX;
use kube_client::Client;
use rcgen::{CertificateParams, DnType, KeyPair};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::cluster::{self, Contexts, within};
use crate::error::{AgentError, explained};
use crate::invitation::Invitation;
use crate::names::Names;

const SECRET_PATIENCE: Duration = Duration::from_secs(30);

/// Everything that an agent needs to connect. Stored as JSON.
#[derive(Serialize, Deserialize)]
pub(crate) struct Identity {
    pub(crate) invitation: Invitation,
    /// PEM.
    pub(crate) key: String,
    /// PEM; `None` until the agent has joined.
    pub(crate) certificate: Option<String>,
    /// The workspaces that the contexts have got.
    #[serde(default)]
    pub(crate) names: Names,
}

impl Identity {
    pub(crate) fn new(invitation: Invitation) -> Result<Self, AgentError> {
        let key = KeyPair::generate().map_err(|error| AgentError::Key(error.to_string()))?.serialize_pem();
        Ok(Self { invitation, key, certificate: None, names: Names::new() })
    }

    pub(crate) fn signing_request(&self) -> Result<String, AgentError> {
        let mut subject = CertificateParams::default();
        subject.distinguished_name.push(DnType::CommonName, format!("{USER_PREFIX}{}", self.invitation.name));
        let request = KeyPair::from_pem(&self.key).and_then(|key| subject.serialize_request(&key)?.pem());
        request.map_err(|error| AgentError::Key(error.to_string()))
    }
}

/// The storage location of an identity.
#[derive(Debug, Clone)]
pub enum Store {
    /// A file that only its owner can read.
    File(PathBuf),
    /// The name of a Secret in the agent's namespace of its first cluster, for pods, which have no persistent disk.
    Secret(String),
}

impl Store {
    pub(crate) async fn load(&self, contexts: &Contexts) -> Result<Option<Identity>, AgentError> {
        let bytes = match self {
            Self::File(path) => match std::fs::read(path) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
                read => read.map(Some).map_err(explained),
            },
            Self::Secret(name) => {
                let read = async {
                    let (client, path) = secret(contexts, name).await?;
                    let secret = cluster::get(&client, &path).await?.unwrap_or_default();
                    secret["data"]["identity"].as_str().map(|data| STANDARD.decode(data).map_err(explained)).transpose()
                };
                within(SECRET_PATIENCE, read).await
            }
        };
        let identity = bytes.map_err(|why| self.error(why))?.map(|bytes| serde_json::from_slice(&bytes));
        identity
            .transpose()
            .or(Err(self.error("it holds something else: name another place with --identity".to_owned())))
    }

    pub(crate) async fn save(&self, contexts: &Contexts, identity: &Identity) -> Result<(), AgentError> {
        let text = json!(identity).to_string();
        let saved = match self {
            Self::File(path) => replace(path, &text).map_err(explained),
            Self::Secret(name) => {
                let written = async {
                    let (client, path) = secret(contexts, name).await?;
                    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": {"identity": STANDARD.encode(text)}});
                    let request = http::Request::patch(format!("{path}?fieldManager=hanse-agent&force=true"));
                    cluster::write(&client, request.header("content-type", "application/apply-patch+yaml"), &secret)
                        .await
                };
                within(SECRET_PATIENCE, written).await
            }
        };
        saved.map_err(|why| self.error(why))
    }

    pub(crate) fn error(&self, why: String) -> AgentError {
        match self {
            Self::File(path) => AgentError::Identity(path.display().to_string(), why),
            Self::Secret(name) => AgentError::Identity(format!("the Secret {name}"), why),
        }
    }
}

async fn secret(contexts: &Contexts, name: &str) -> Result<(Client, String), String> {
    let (_, first) = contexts.clusters("", &Names::new()).pop_first().ok_or("there is no cluster")?;
    let client = first.session.connect().await?;
    let path = format!("/api/v1/namespaces/{}/secrets/{name}", client.default_namespace());
    Ok((client, path))
}

/// Replaces the file atomically. It inherits mode 0600 from the temporary file.
fn replace(path: &Path, text: &str) -> std::io::Result<()> {
    let directory = path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."));
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    std::fs::File::open(directory)?.sync_all()
}
