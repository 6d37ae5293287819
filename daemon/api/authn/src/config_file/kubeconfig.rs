//! Parses a kubeconfig for an operator's webhook, in the format that kube-apiserver's webhook flags accept.

use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::config_file::{FileError, document};
use hanse_api_egress::endpoint::Endpoint;

/// The server and the credentials of the current context. Reads the files that it names, relative to its own `path`.
///
/// # Errors
/// Names the field that is wrong, and never shows its value.
pub fn endpoint(text: &str, path: &Path) -> Result<Endpoint, FileError> {
    read(&document(text, "Config", &["v1"])?, path.parent().unwrap_or(path)).map_err(FileError)
}

fn read(config: &Value, directory: &Path) -> Result<Endpoint, String> {
    let context = entry(config, "context", &config["current-context"])?;
    let cluster = entry(config, "cluster", &context["cluster"])?;
    let user = entry(config, "user", &context["user"])?;
    let is_set = |value: &Value| !value.is_null() && *value != false;
    if let Some(field) = UNSUPPORTED.into_iter().find(|field| is_set(&cluster[field]) || is_set(&user[field])) {
        return Err(format!("{field} is not supported: use certificate-authority, and token or client-certificate"));
    }
    let file = |part: &Value, field: &str| {
        let read = part[field].as_str().map(|name| std::fs::read(directory.join(name)));
        read.transpose().map_err(|error| format!("the file of {field} cannot be read: {error}"))
    };
    let content = |part: &Value, field: &str| match part[format!("{field}-data")].as_str() {
        Some(data) => STANDARD
            .decode(data.replace(char::is_whitespace, ""))
            .map(Some)
            .or(Err(format!("{field}-data must be base64"))),
        None => file(part, field),
    };
    let server = cluster["server"]
        .as_str()
        .ok_or("it names no server: write a cluster with a server, and set current-context")?;
    let bundle = content(cluster, "certificate-authority")?.map(|pem| STANDARD.encode(pem));
    let mut endpoint = Endpoint::new(server, bundle.as_deref()).map_err(|error| format!("cluster: {error}"))?;
    if let Some(token) = file(user, "tokenFile")?.as_deref().or(user["token"].as_str().map(str::as_bytes)) {
        endpoint = endpoint.with_token(String::from_utf8_lossy(token).trim())?;
    }
    match (content(user, "client-certificate")?, content(user, "client-key")?) {
        (Some(chain), Some(key)) => endpoint.with_certificate(&chain, &key),
        (None, None) => Ok(endpoint),
        _ => Err("client-certificate and client-key belong together: write both or none".to_owned()),
    }
}

/// Finds a context, cluster or user by name. Without a name, returns the only entry, or null.
fn entry<'c>(config: &'c Value, kind: &str, name: &Value) -> Result<&'c Value, String> {
    let entries = config[format!("{kind}s")].as_array().map(Vec::as_slice).unwrap_or_default();
    match (name.as_str().unwrap_or_default(), entries) {
        ("", [only]) => Ok(&only[kind]),
        ("", _) => Ok(&Value::Null),
        (name, _) => {
            let found = entries.iter().find(|entry| entry["name"] == name);
            found.map(|entry| &entry[kind]).ok_or_else(|| format!("there is no {kind} {name:?}: add it to {kind}s"))
        }
    }
}

const UNSUPPORTED: [&str; 6] =
    ["insecure-skip-tls-verify", "proxy-url", "tls-server-name", "exec", "auth-provider", "password"];

#[cfg(test)]
mod tests {
    const FILE: &str = "apiVersion: v1\nkind: Config\ncurrent-context: c\ncontexts: [{name: c, context: {cluster: b, user: u}}]\n\
        clusters: [{name: a}, {name: b, cluster: {server: 'https://b.test/x'}}]\nusers: [{name: u, user: {token: hush}}]";

    #[test]
    fn the_current_context_counts_and_a_mistake_shows_no_secret() {
        let read = |text: &str| super::endpoint(text, "absent/kubeconfig".as_ref());
        assert_eq!(read(FILE).unwrap().url(), "https://b.test/x");
        for (from, to, why) in [
            ("context: c", "context: d", "no context \"d\""),
            ("cluster: b", "cluster: a", "names no server"),
            ("https", "http", "'https' is the only"),
            ("token", "password", "password is not supported"),
            ("token", "tokenFile", "cannot be read"),
            ("token", "client-key-data", "both or none"),
            ("token", "client-certificate-data: hush, client-key-data", "private key in PEM"),
        ] {
            let error = read(&FILE.replacen(from, to, 1)).unwrap_err().to_string();
            assert!(error.contains(why) && !error.contains("hush"), "{error}");
        }
    }
}
