//! Marks the Workspaces whose name and type do not say what they are: mounted clusters, and users' homes.

use serde_json::Value;

use crate::metadata;

/// The annotation that names a workspace's creator.
pub const OWNER_ANNOTATION: &str = "experimental.tenancy.kcp.io/owner";
/// The annotation of a Workspace that was created as a mount of another kind than ClusterMount. Only the server sets it.
pub const URL_MOUNT: &str = "experimental.tenancy.kcp.io/mount";

/// `mount` for a mounted cluster, `user:NAME` for a home, and `None` for any other Workspace.
#[must_use]
pub fn of(workspace: &Value) -> Option<String> {
    let spec = &workspace["spec"];
    if spec["mount"]["ref"]["kind"] == "ClusterMount" || metadata::annotation(workspace, URL_MOUNT).is_some() {
        return Some("mount".to_owned());
    }
    let is_home = spec["type"]["name"] == "home" && spec["type"]["path"] == "root";
    let owner = metadata::annotation(workspace, OWNER_ANNOTATION).filter(|_| is_home)?;
    Some(format!("user:{}", serde_json::from_str::<Value>(owner).ok()?["username"].as_str()?))
}

/// Whether a part of a user's name, between colons, can stand in the path `user:NAME`. A URL takes it unescaped.
#[must_use]
pub fn is_name_part(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"@.+_-".contains(&byte))
}

/// Like [`of`], for a Workspace in JSON. Parses only those that can have a mark.
#[must_use]
pub fn of_json(workspace: &[u8]) -> Option<String> {
    let text = str::from_utf8(workspace).ok();
    of(&serde_json::from_str(text.filter(|text| text.contains("\"mount\"") || text.contains("\"home\""))?).ok()?)
}
