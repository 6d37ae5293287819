//! Checks the kubeconfig of an ordered cluster. A tenant controls it, and the agent would use it with its own files,
//! programs and network. So it is not passed on: a new one is built from the few fields that are harmless.

use http::Uri;
use serde_json::{Value, json};
use serde_saphyr::DuplicateKeyPolicy;

use crate::kubeconfig::{entry, items, text};
use crate::yaml;

/// The name of the context, the cluster and the user in the result.
pub(super) const CONTEXT: &str = "ordered";
const BYTES_MAX: usize = 256 << 10;
const OF_CLUSTER: [&str; 4] = ["server", "certificate-authority-data", "tls-server-name", "insecure-skip-tls-verify"];
const OF_USER: [&str; 3] = ["token", "client-certificate-data", "client-key-data"];
const REFUSED: [(&str, &str); 7] = [
    ("exec", "a plugin"),
    ("auth-provider", "a plugin"),
    ("tokenFile", "a file"),
    ("client-certificate", "a file"),
    ("client-key", "a file"),
    ("certificate-authority", "a file"),
    ("proxy-url", "a proxy"),
];

/// The harmless part of a kubeconfig's current context. `servers` are patterns as in [`crate::consent::Mounts`], with
/// their names filled in.
///
/// # Errors
/// A message for the tenant. It quotes no credentials.
pub(super) fn checked(bytes: &[u8], servers: &[String]) -> Result<Value, String> {
    let content = (bytes.len() <= BYTES_MAX).then(|| parsed(bytes)).flatten().ok_or("it is no kubeconfig")?;
    let current = match (text(&content["current-context"]), items(&content["contexts"])) {
        ("", [only]) => text(&only["name"]),
        (current, _) => current,
    };
    let context = entry(&content, "context", current).ok_or("it has no current context")?;
    let [cluster, user] =
        ["cluster", "user"].map(|kind| entry(&content, kind, text(&context[kind])).unwrap_or_default());
    if let Some((field, what)) = REFUSED.iter().find(|(field, _)| cluster.get(field).or(user.get(field)).is_some()) {
        return Err(format!("{field} names {what}; only credentials that stand in the kubeconfig count"));
    }
    if !servers.iter().any(|pattern| is_allowed(text(&cluster["server"]), pattern)) {
        return Err(format!("its server is not among those that the provider allows: {}", servers.join(", ")));
    }
    let only = |entry: &Value, fields: &[&'static str]| -> Value {
        let is_plain = |value: &&Value| value.is_string() || value.is_boolean();
        fields.iter().filter_map(|field| Some((*field, entry.get(field).filter(is_plain)?.clone()))).collect()
    };
    Ok(json!({
        "clusters": [{"name": CONTEXT, "cluster": only(&cluster, &OF_CLUSTER)}],
        "users": [{"name": CONTEXT, "user": only(&user, &OF_USER)}],
        "contexts": [{"name": CONTEXT, "context": {"cluster": CONTEXT, "user": CONTEXT}}],
    }))
}

fn parsed(bytes: &[u8]) -> Option<Value> {
    yaml::documents(&yaml::read_text(bytes).ok()?, DuplicateKeyPolicy::LastWins).ok()?.into_iter().next()
}

/// Whether a URL is `https://HOST[:PORT]`, and matches a pattern.
fn is_allowed(server: &str, pattern: &str) -> bool {
    let parts = |url: &str| {
        let authority = url.strip_prefix("https://")?.trim_end_matches('/').to_ascii_lowercase();
        let (host, port) =
            authority.rsplit_once(':').filter(|_| !authority.ends_with(']')).unwrap_or((&authority, "443"));
        Some((host.to_owned(), port.to_owned()))
    };
    let Some(((host, port), (hosts, ports))) = parts(server).zip(parts(pattern)) else { return false };
    // The URL must mean the same to the client that will dial it.
    let is_plain = server.parse::<Uri>().is_ok_and(|url| {
        url.host().is_some_and(|own| own.eq_ignore_ascii_case(&host))
            && url.port_u16().unwrap_or(443).to_string() == port
    });
    let matches = |(label, wanted): (&str, &str)| label == wanted || wanted == "*" && !label.is_empty();
    is_plain
        && (ports == "*" || ports == port)
        && host.split('.').count() == hosts.split('.').count()
        && host.split('.').zip(hosts.split('.')).all(matches)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(cluster: Value, user: Value) -> Result<Value, String> {
        let context = json!([{"name": "a", "context": {"cluster": "a", "user": "a"}}]);
        let content = json!({"clusters": [{"name": "a", "cluster": cluster}], "users": [{"name": "a", "user": user}], "contexts": context});
        checked(
            content.to_string().as_bytes(),
            &["https://*.shop-default.svc".to_owned(), "https://10.0.0.1:*".to_owned()],
        )
    }

    #[test]
    fn only_a_server_that_the_provider_allows_counts() {
        for server in ["https://dev.shop-default.svc", "https://DEV.shop-default.svc:443/", "https://10.0.0.1:6443"] {
            assert!(check(json!({"server": server}), json!({})).is_ok(), "{server}");
        }
        for server in [
            "http://dev.shop-default.svc",
            "https://dev.lab-default.svc",
            "https://dev.shop-default.svc:8443",
            "https://a.dev.shop-default.svc",
            "https://dev.shop-default.svc.example.com",
            "https://.shop-default.svc",
            "https://other/.shop-default.svc",
            "https://other?.shop-default.svc",
            "https://other#.shop-default.svc",
            "https://a@dev.shop-default.svc",
            "https://10.0.0.1:1@other",
            "https://10.0.0.1:6443/api/v1/namespaces/lab/services/a/proxy",
            "dev.shop-default.svc",
            "",
        ] {
            assert!(check(json!({"server": server}), json!({})).unwrap_err().contains("its server"), "{server}");
        }
    }

    #[test]
    fn plugins_files_and_proxies_are_refused_and_other_fields_are_dropped() {
        let server = "https://dev.shop-default.svc";
        for (field, _) in REFUSED {
            let value = if field == "exec" || field == "auth-provider" {
                json!({"command": "a", "name": "a"})
            } else {
                json!("a")
            };
            let refused = [
                check(json!({"server": server, field: value}), json!({})),
                check(json!({"server": server}), json!({field: value})),
            ];
            assert!(refused.iter().all(Result::is_err), "{field}");
        }
        let kept = check(json!({"server": server, "extensions": []}), json!({"token": "t", "as": "root"})).unwrap();
        assert_eq!(
            (&kept["clusters"][0]["cluster"], &kept["users"][0]["user"]),
            (&json!({"server": server}), &json!({"token": "t"}))
        );
        assert!(checked(b"\xff\x00{", &[]).is_err());
    }
}
