//! An item of `permissionClaims` as a struct: the request of an APIExport, or the decision of an APIBinding.

use std::sync::Arc;

use hanse_api_http::status::qualified;
use hanse_schema::export::resource_of;
use hanse_schema::kind::Kind;
use hanse_schema::kinds::by_storage;
use hanse_schema::value::{items, text};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::workspace_type::SYSTEM_EXPORTS;

/// A claim as it stands in an object. [`crate::binding::Claim`] is the claim that is in force.
#[derive(Debug, Clone, Copy)]
pub struct PermissionClaim<'a> {
    /// The API group and the plural.
    pub resource: (&'a str, &'a str),
    /// `identityHash`; empty for a built-in resource.
    pub identity: &'a str,
    /// The export that offers the resource, if the claim names it. Otherwise null.
    pub export: &'a Value,
    /// The label selector of a decision.
    pub selector: &'a Value,
    /// The selector that an export proposes for default bindings.
    pub default_selector: Option<&'a Value>,
    /// Whether a decision's `state` is `Accepted`.
    pub is_accepted: bool,
    verbs: &'a [Value],
    json: &'a Value,
}

impl<'a> PermissionClaim<'a> {
    /// Reads one item.
    #[must_use]
    pub fn of(claim: &'a Value) -> Self {
        Self {
            resource: resource_of(claim),
            identity: text(&claim["identityHash"]),
            export: &claim["export"],
            selector: &claim["selector"],
            default_selector: claim.get("defaultSelector"),
            is_accepted: claim["state"] == "Accepted",
            verbs: items(&claim["verbs"]),
            json: claim,
        }
    }

    /// Reads `spec.permissionClaims` of an export or a binding.
    pub fn all(object: &'a Value) -> impl Iterator<Item = Self> + Clone {
        items(&object["spec"]["permissionClaims"]).iter().map(Self::of)
    }

    /// Returns the item unchanged.
    #[must_use]
    pub fn json(&self) -> &'a Value {
        self.json
    }

    /// Returns the verbs, among which may be `*`.
    pub fn verbs(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.verbs.iter().filter_map(Value::as_str)
    }

    /// Returns `<plural>.<group>`.
    #[must_use]
    pub fn name(&self) -> String {
        qualified(self.resource.0, self.resource.1)
    }

    /// The resources that the claim opens: its own, and for events those of the other group, too.
    pub fn resources(&self) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        let twin = match self.resource {
            ("", "events") => Some(("events.k8s.io", "events")),
            ("events.k8s.io", "events") => Some(("", "events")),
            _ => None,
        };
        std::iter::once(self.resource).chain(twin.filter(|_| self.identity.is_empty()))
    }

    /// Whether this decision refers to an export's claim. A decision without an identity matches any identity.
    #[must_use]
    pub fn decides(&self, claim: &PermissionClaim<'_>) -> bool {
        self.resource == claim.resource && ["", claim.identity].contains(&self.identity)
    }

    /// Builds an item for the same resource and identity.
    #[must_use]
    pub fn item(&self, verbs: &[&str], selector: &Value) -> Value {
        let [group, resource, identity] = ["group", "resource", "identityHash"].map(|field| &self.json[field]);
        json!({"group": group, "resource": resource, "verbs": verbs, "identityHash": identity, "selector": selector})
    }

    /// Returns the storage name of a built-in resource, or the prefix of an exported resource's storage names. Returns
    /// `None` for a resource that cannot be claimed.
    #[must_use]
    pub fn storage(&self) -> Option<String> {
        let (group, _) = self.resource;
        let is_built_in = self.identity.is_empty()
            || SYSTEM_EXPORTS.contains(&group) && self.identity == identity_hash(group.as_bytes());
        if is_built_in {
            claimable(self.resource).map(|kind| kind.storage_name())
        } else {
            Some(format!("{}:{}:", self.name(), self.identity))
        }
    }
}

/// The built-in kind of a resource, if providers can claim it.
pub fn claimable((group, plural): (&str, &str)) -> Option<&'static Arc<Kind>> {
    const OF_KCP: [&str; 9] = [
        "apibindings",
        "apiexports",
        "apiresourceschemas",
        "logicalclusters",
        "partitions",
        "partitionsets",
        "workspaceauthenticationconfigurations",
        "workspaces",
        "workspacetypes",
    ];
    let is_closed = plural.starts_with("selfsubject")
        || group.starts_with("flowcontrol.")
        || group.ends_with(".hanse.dev")
        || group.ends_with(".kcp.io") && !OF_KCP.contains(&plural);
    by_storage(group, plural).filter(|_| !is_closed)
}

/// The `identityHash` of a key. The key of a built-in export is its name.
pub fn identity_hash(key: &[u8]) -> String {
    Sha256::digest(key).iter().map(|byte| format!("{byte:02x}")).collect()
}
