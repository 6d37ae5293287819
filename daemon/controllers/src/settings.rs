//! What the daemon tells the controllers.

use std::ops::Range;
use std::sync::Arc;

use hanse_base::id::ClusterId;
use serde_json::Value;

use crate::tally::Tally;

/// The controllers' configuration. By default they bring nothing back into a namespace that was taken out of it.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// The certificates, in PEM, by which a client inside a namespace knows this API server: what `kube-root-ca.crt` holds.
    /// `None`: such config maps are nobody's care.
    pub root_ca: Option<Arc<str>>,
    /// Whether every namespace is to have its service account `default`.
    pub service_accounts: bool,
    /// Makes the ClusterRoles that every logical cluster has without storing them, each behind those that it is made of.
    pub default_roles: Option<fn() -> Vec<Value>>,
    /// `None`: approved signing requests wait for a signer outside the daemon.
    pub signer: Option<Arc<dyn Signer>>,
    /// Where the controllers write down what they have done and have to do.
    pub tally: Arc<Tally>,
}

/// Issues client certificates.
pub trait Signer: std::fmt::Debug + Send + Sync {
    /// A certificate for a signing request, both PEM, that counts in this logical cluster and in these seconds since 1970.
    ///
    /// # Errors
    /// What the requester must change.
    fn sign(&self, cluster: &ClusterId, request: &[u8], valid_s: Range<u64>) -> Result<String, String>;
}
