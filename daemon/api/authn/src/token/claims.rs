//! The claims of a service account token: those of k8s.io/kubernetes/pkg/serviceaccount, with kcp's `clusterName` among
//! the private claims.

use serde::{Deserialize, Serialize};

/// The payload of a token, as it is signed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Claims {
    /// The issuer's name.
    #[serde(rename = "iss")]
    pub(crate) issuer: String,
    /// The account's user name.
    #[serde(rename = "sub")]
    pub(crate) subject: String,
    /// The intended recipients.
    #[serde(rename = "aud")]
    pub(crate) audiences: Audiences,
    /// The expiry time, in seconds since the epoch. Absent from a token stored in a Secret, which is valid as long as
    /// that Secret exists.
    #[serde(rename = "exp", default, skip_serializing_if = "Option::is_none")]
    pub(crate) expires: Option<u64>,
    /// The time of issue.
    #[serde(rename = "iat")]
    pub(crate) issued: u64,
    /// The start of the validity period.
    #[serde(rename = "nbf")]
    pub(crate) not_before: u64,
    /// A unique id that identifies the token in logs.
    #[serde(rename = "jti", default)]
    pub(crate) id: String,
    #[serde(rename = "kubernetes.io")]
    pub(crate) private: Private,
}

/// The private claims of Kubernetes and kcp.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Private {
    /// The logical cluster of the account. The token is valid only there.
    #[serde(rename = "clusterName")]
    pub(crate) cluster: String,
    /// The namespace of the account.
    pub(crate) namespace: String,
    /// The account.
    #[serde(rename = "serviceaccount")]
    pub(crate) account: Reference,
    /// The bound Secret. The token is invalid without it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) secret: Option<Reference>,
}

/// Identifies one object. The uid distinguishes it from a later object of the same name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reference {
    /// The object's `metadata.name`.
    pub name: String,
    /// The object's `metadata.uid`.
    pub uid: String,
}

/// The `aud` claim, which RFC 7519 allows to be a string or a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Audiences {
    /// A list. This server always writes one, even for a single audience.
    Many(Vec<String>),
    /// A single string, which other issuers may write.
    One(String),
}

impl Audiences {
    /// The audiences that are also in `desired`, in the token's order.
    pub(crate) fn among(&self, desired: &[String]) -> Vec<String> {
        let own = match self {
            Self::Many(own) => own.as_slice(),
            Self::One(own) => std::slice::from_ref(own),
        };
        own.iter().filter(|audience| desired.contains(audience)).cloned().collect()
    }
}
