//! A workspace with a user who is no administrator of the platform.

use anyhow::{Context, Result};
use serde_json::json;

use crate::client::{Access, Client};

/// Creates `root:<name>`, and returns the access of a service account that may do everything in it.
///
/// # Errors
/// A request fails.
pub async fn create(administrator: &Access, name: &str) -> Result<Access> {
    let client = Client::new(administrator.clone())?;
    client
        .post("/clusters/root/apis/tenancy.kcp.io/v1alpha1/workspaces", &json!({"metadata": {"name": name}}))
        .await?
        .ok()?;
    let binding = json!({
        "metadata": {"name": "tenant"}, "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "namespace": "default", "name": "default"}],
    });
    let base = format!("/clusters/root:{name}");
    client.post(&format!("{base}/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"), &binding).await?.ok()?;
    let made = client
        .post(&format!("{base}/api/v1/namespaces/default/serviceaccounts/default/token"), &json!({"spec": {}}))
        .await?
        .ok()?;
    let token = made["status"]["token"].as_str().context("a token")?.to_owned();
    Ok(Access { token: Some(token), ..administrator.clone() })
}
