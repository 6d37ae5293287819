//! The file format of an AuthenticationConfiguration. An empty string means an absent field.
//!
//! The serialized form gives the fingerprint. It lacks the way to the issuer, which may differ between regions.

use serde::{Deserialize, Serialize};

/// The whole file.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct File {
    pub(super) jwt: Vec<Jwt>,
    pub(super) anonymous: Option<Anonymous>,
}

/// Configures whether anonymous requests are allowed, and on which paths.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Anonymous {
    pub(super) enabled: bool,
    pub(super) conditions: Vec<AnonymousCondition>,
}

/// One exact path.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct AnonymousCondition {
    pub(super) path: String,
}

/// One issuer, and the mapping from its tokens to users.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Jwt {
    pub(super) issuer: Issuer,
    pub(super) claim_validation_rules: Vec<ClaimRule>,
    pub(super) claim_mappings: ClaimMappings,
    pub(super) user_validation_rules: Vec<UserRule>,
    pub(super) login: Option<Login>,
}

/// The public client with which `hanse login` uses an issuer. Kubernetes does not have this field.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Login {
    #[serde(rename = "clientID")]
    pub(super) client_id: String,
    pub(super) scopes: Vec<String>,
}

/// A token issuer and its accepted audiences.
#[derive(Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Issuer {
    pub(super) url: String,
    #[serde(rename = "discoveryURL", skip_serializing)]
    pub(super) discovery_url: String,
    #[serde(skip_serializing)]
    pub(super) certificate_authority: String,
    pub(super) audiences: Vec<String>,
    pub(super) audience_match_policy: String,
}

/// A claim with its required value, or an expression with its message.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct ClaimRule {
    pub(super) claim: String,
    pub(super) required_value: String,
    pub(super) expression: String,
    pub(super) message: String,
}

/// The sources of a user's name, groups, uid and extra values.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct ClaimMappings {
    pub(super) username: Source,
    pub(super) groups: Source,
    pub(super) uid: Source,
    pub(super) extra: Vec<Extra>,
}

/// A claim with a prefix, or an expression.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Source {
    pub(super) claim: String,
    pub(super) prefix: Option<String>,
    pub(super) expression: String,
}

/// One key of a user's `extra`.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Extra {
    pub(super) key: String,
    pub(super) value_expression: String,
}

/// An expression that the mapped user must satisfy.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct UserRule {
    pub(super) expression: String,
    pub(super) message: String,
}
