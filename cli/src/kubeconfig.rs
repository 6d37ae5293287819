//! Finds and merges kubeconfigs by kubectl's rules. They are kept as plain values, so that a write loses no field.

pub(crate) mod regions;
mod update;
mod user;
pub(crate) mod write;

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hanse_schema::value::items;
use serde_json::{Value, json};
use serde_saphyr::DuplicateKeyPolicy;

use crate::client::ClientError;
use crate::yaml;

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
        let (file, mut cluster) =
            cluster.ok_or_else(|| refused(format!("the context {name:?} has no cluster with a server")))?;
        inline(file, &mut cluster, "certificate-authority")?;
        let user = match self.entry("user", &field("user")) {
            Some((file, user)) => self_contained(file, user)?,
            None if field("user").is_empty() => json!({}),
            None => return Err(refused(format!("the kubeconfig has no user {:?}", field("user")))),
        };
        Ok(Context { name: name.to_owned(), cluster, user_name: field("user"), user, namespace: field("namespace") })
    }

    /// A `cluster`, `user` or `context` without its empty fields, and the file that has it.
    fn entry(&self, kind: &str, name: &str) -> Option<(&Path, Value)> {
        self.files.iter().find_map(|(path, content)| {
            let entry = content[format!("{kind}s")].as_array()?.iter().rfind(|entry| entry["name"] == name)?;
            let mut fields = entry[kind].as_object().cloned().unwrap_or_default();
            fields.retain(|_, value| !value.is_null() && *value != "");
            Some((path.as_path(), fields.into()))
        })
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

/// The content of a cluster's extension; null if there is none. kubectl and kcp's plugin keep extensions.
pub(crate) fn extension<'a>(cluster: &'a Value, name: &str) -> &'a Value {
    let own = items(&cluster["extensions"]).iter().find(|entry| entry["name"] == name);
    own.map_or(&Value::Null, |entry| &entry["extension"])
}

/// Sets an extension of a cluster, which must be an object.
pub(crate) fn set_extension(cluster: &mut Value, name: &str, content: Value) {
    *write::entry(cluster, "extension", name) = content;
}

/// The bytes of a field in base64, such as `client-key-data`.
pub(crate) fn decoded(entry: &Value, field: &str) -> Result<Option<Vec<u8>>, String> {
    let decode = |text| STANDARD.decode(text).or(Err(format!("{field} is not base64")));
    entry[field].as_str().map(decode).transpose()
}

/// Reads the first YAML document of a file. Like kubectl, ignores the others.
fn read(path: &Path) -> Result<Value, ClientError> {
    let text = File::open(path).and_then(yaml::read_text);
    let text = text.map_err(|source| ClientError::File { path: path.to_owned(), source })?;
    let wrong = |why: &str| ClientError::Refused(format!("{} is no kubeconfig: {why}", path.display()));
    match yaml::documents(&text, DuplicateKeyPolicy::LastWins).map_err(|why| wrong(&why))?.into_iter().next() {
        None => Ok(json!({"apiVersion": "v1", "kind": "Config"})),
        Some(content) if content.is_object() => Ok(content),
        Some(_) => Err(wrong("it must have clusters, users and contexts")),
    }
}

fn self_contained(file: &Path, mut user: Value) -> Result<Value, ClientError> {
    inline(file, &mut user, "client-certificate")?;
    inline(file, &mut user, "client-key")?;
    if let Some(path) = user["tokenFile"].as_str() {
        user["tokenFile"] = beside(file, path).to_string_lossy().into();
    }
    // A command without a slash is looked up in PATH.
    if let Some(command) = user["exec"]["command"].as_str().filter(|command| command.contains('/')) {
        user["exec"]["command"] = beside(file, command).to_string_lossy().into();
    }
    Ok(user)
}

/// Replaces a field that names a file by the file's content. Strips whitespace from content that is already inline.
fn inline(file: &Path, entry: &mut Value, field: &str) -> Result<(), ClientError> {
    let (named, data) = (entry.as_object_mut().and_then(|fields| fields.shift_remove(field)), format!("{field}-data"));
    if let Some(text) = entry[&data].as_str() {
        entry[&data] = text.split_ascii_whitespace().collect::<String>().into();
    } else if let Some(path) = named.as_ref().and_then(Value::as_str).map(|path| beside(file, path)) {
        entry[&data] = STANDARD.encode(fs::read(&path).map_err(|source| ClientError::File { path, source })?).into();
    }
    Ok(())
}

/// A path in a kubeconfig is relative to the directory of that file.
fn beside(file: &Path, path: &str) -> PathBuf {
    let joined = file.parent().unwrap_or(file).join(path);
    std::path::absolute(&joined).unwrap_or(joined)
}

#[cfg(test)]
mod kubeconfig_test;
