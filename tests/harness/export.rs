//! Schemas, exports and bindings for tests and the benchmark. The provider is `root`, and a kind `Boat` has the plural `boats`.

use anyhow::Result;
use serde_json::{Value, json};

use crate::client::Client;

/// The URL path of `apis.kcp.io/v1alpha1` in `root`.
pub const PROVIDER: &str = "/clusters/root/apis/apis.kcp.io/v1alpha1";
/// The bindings, below a workspace.
pub const BINDINGS: &str = "/apis/apis.kcp.io/v1alpha2/apibindings";

/// Stores a schema whose versions `v1`, `v2` … each have one of these texts in their `spec`; the last is stored. Returns its name.
///
/// # Errors
/// It is refused.
pub async fn schema(client: &Client, kind: &str, fields: &[&str]) -> Result<String> {
    let version = |(field, number): (&&str, usize)| {
        let spec = json!({"type": "object", "properties": {*field: {"type": "string"}}});
        let schema = json!({"type": "object", "properties": {"spec": spec}});
        json!({"name": format!("v{number}"), "served": true, "storage": number == fields.len(), "schema": schema})
    };
    let plural = format!("{}s", kind.to_lowercase());
    let name = format!("v{}.{plural}.sea.example.com", fields.len());
    let spec = json!({
        "group": "sea.example.com", "scope": "Namespaced", "names": {"plural": plural, "kind": kind},
        "versions": fields.iter().zip(1..).map(version).collect::<Value>(), "conversion": {"strategy": "None"},
    });
    client
        .post(&format!("{PROVIDER}/apiresourceschemas"), &json!({"metadata": {"name": name}, "spec": spec}))
        .await?
        .ok()?;
    Ok(name)
}

/// Stores an export, with the identity of another one unless that is null.
///
/// # Errors
/// It is refused.
pub async fn export(client: &Client, name: &str, schemas: &[String], like: &Value) -> Result<Value> {
    let spec = json!({"latestResourceSchemas": schemas, "identity": like["spec"]["identity"]});
    client.post(&format!("{PROVIDER}/apiexports"), &json!({"metadata": {"name": name}, "spec": spec})).await?.ok()
}

/// A binding with the name of its export.
#[must_use]
pub fn binding(export: &str) -> Value {
    json!({"metadata": {"name": export}, "spec": {"reference": {"export": {"path": "root", "name": export}}}})
}

/// An object in `v1`, whose text is `port`.
#[must_use]
pub fn object(kind: &str, name: &str) -> Value {
    json!({"apiVersion": "sea.example.com/v1", "kind": kind, "metadata": {"name": name}, "spec": {"port": "Riga"}})
}

/// The URL path of a kind's objects in a workspace below `root`.
#[must_use]
pub fn collection(workspace: &str, kind: &str) -> String {
    format!("/clusters/root:{workspace}/apis/sea.example.com/v1/namespaces/default/{}s", kind.to_lowercase())
}
