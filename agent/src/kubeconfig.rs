//! Reads the entries of a kubeconfig as client-go's `tools/clientcmd` does. They stay plain values, so that a fault in
//! one entry stops no other.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::{GeneralPurpose, PAD, STANDARD};
use serde_json::{Value, json};
use serde_saphyr::DuplicateKeyPolicy;

use crate::yaml;

/// Go's decoder ignores the unused bits of the last character.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&base64::alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));

/// A fault in the user's files. No message quotes their content.
#[derive(Debug, thiserror::Error)]
pub enum KubeconfigError {
    /// The kubeconfig, or a file that it names, cannot be read.
    #[error("{path}: {source}", path = path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The kubeconfig cannot be parsed.
    #[error("{path} is no kubeconfig: {why}", path = path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The parser's message.
        why: String,
    },
}

/// Reads the first YAML document of a file. Like kubectl, ignores the others.
///
/// # Errors
/// The file cannot be read or parsed.
pub fn read(path: &Path) -> Result<Value, KubeconfigError> {
    let text = File::open(path).and_then(yaml::read_text);
    let text = text.map_err(|source| KubeconfigError::File { path: path.to_owned(), source })?;
    let wrong = |why: String| KubeconfigError::Malformed { path: path.to_owned(), why };
    match yaml::documents(&text, DuplicateKeyPolicy::LastWins).map_err(wrong)?.into_iter().next() {
        None => Ok(json!({"apiVersion": "v1", "kind": "Config"})),
        Some(content) if content.is_object() => Ok(content),
        Some(_) => Err(wrong("it must have clusters, users and contexts".to_owned())),
    }
}

/// A `cluster`, `user` or `context` without its empty fields. Of two with one name, the last counts.
pub fn entry(content: &Value, kind: &str, name: &str) -> Option<Value> {
    let entry = items(&content[format!("{kind}s")]).iter().rfind(|entry| text(&entry["name"]) == name)?;
    let mut fields = entry[kind].as_object().cloned().unwrap_or_default();
    fields.retain(|_, value| !value.is_null() && *value != "");
    Some(fields.into())
}

/// A cluster of the kubeconfig `file`, with its authority inline.
///
/// # Errors
/// The file of the authority cannot be read.
pub fn self_contained_cluster(file: &Path, mut cluster: Value) -> Result<Value, KubeconfigError> {
    inline(file, &mut cluster, "certificate-authority")?;
    Ok(cluster)
}

/// A user of the kubeconfig `file`, with its certificate and key inline, and with absolute paths.
///
/// # Errors
/// The file of the certificate or of its key cannot be read.
pub fn self_contained_user(file: &Path, mut user: Value) -> Result<Value, KubeconfigError> {
    inline(file, &mut user, "client-certificate")?;
    if user["client-certificate-data"].is_null() {
        user.as_object_mut().and_then(|fields| fields.shift_remove("client-key"));
    }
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

/// The content of a cluster's extension; null if there is none. kubectl and kcp's plugin keep extensions.
pub fn extension<'a>(cluster: &'a Value, name: &str) -> &'a Value {
    let own = items(&cluster["extensions"]).iter().find(|entry| entry["name"] == name);
    own.map_or(&Value::Null, |entry| &entry["extension"])
}

/// The bytes of a field in base64, such as `client-key-data`. `None` if there are none.
///
/// # Errors
/// The field is not base64.
pub fn decoded(entry: &Value, field: &str) -> Result<Option<Vec<u8>>, String> {
    let bytes = from_base64(text(&entry[field])).ok_or_else(|| format!("{field} is not base64"))?;
    Ok(Some(bytes).filter(|bytes| !bytes.is_empty()))
}

/// Decodes base64 that may be wrapped.
pub(crate) fn from_base64(text: &str) -> Option<Vec<u8>> {
    BASE64.decode(text.split_ascii_whitespace().collect::<String>()).ok()
}

/// Empty for a value that is no string.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Empty for a value that is no list.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Replaces a field that names a file by the file's content. Content that is already inline becomes one line of base64:
/// Go also takes it wrapped, or as a list of numbers.
fn inline(file: &Path, entry: &mut Value, field: &str) -> Result<(), KubeconfigError> {
    let data = format!("{field}-data");
    let Some(fields) = entry.as_object_mut() else { return Ok(()) };
    let named = fields.shift_remove(field);
    let mut content: String = match fields.get(&data) {
        Some(Value::String(wrapped)) => wrapped.split_ascii_whitespace().collect(),
        Some(list) => STANDARD.encode(serde_json::from_value::<Vec<u8>>(list.clone()).unwrap_or_default()),
        None => String::new(),
    };
    if let Some(path) = named.as_ref().and_then(Value::as_str).filter(|_| content.is_empty()) {
        let (path, mut bytes) = (beside(file, path), Vec::new());
        let read = File::open(&path).and_then(|file| file.take(yaml::BYTES_MAX as u64).read_to_end(&mut bytes));
        read.map_err(|source| KubeconfigError::File { path, source })?;
        content = STANDARD.encode(bytes);
    }
    if content.is_empty() {
        fields.shift_remove(&data);
    } else {
        fields.insert(data, content.into());
    }
    Ok(())
}

/// A path in a kubeconfig is relative to the directory of that file.
fn beside(file: &Path, path: &str) -> PathBuf {
    let joined = file.parent().unwrap_or(file).join(path);
    std::path::absolute(&joined).unwrap_or(joined)
}
