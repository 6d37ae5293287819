//! The configuration that the daemon passes to the controllers.

use std::ops::Range;
use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_store::budget::Limits;
use serde_json::Value;

use crate::controller_metrics::ControllerMetrics;

/// The controllers' configuration. By default they do not recreate the default objects of a namespace.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// The CA certificates, in PEM, with which clients verify this API server: the content of `kube-root-ca.crt`. With
    /// `None`, these config maps are not maintained.
    pub root_ca: Option<Arc<str>>,
    /// Whether every namespace is to have its service account `default`.
    pub service_accounts: bool,
    /// Returns the ClusterRoles that every logical cluster has without storing them. An aggregated role comes after the
    /// roles that it aggregates.
    pub default_roles: Option<fn() -> Vec<Value>>,
    /// `None`: approved signing requests wait for a signer outside the daemon.
    pub signer: Option<Arc<dyn Signer>>,
    /// The default budgets of subtrees.
    pub budgets: Limits,
    /// The controllers' metrics.
    pub controller_metrics: Arc<ControllerMetrics>,
}

/// Issues client certificates.
pub trait Signer: std::fmt::Debug + Send + Sync {
    /// Signs a certificate request. Both are PEM. The certificate is valid in this logical cluster, for the range
    /// `valid_s` of Unix seconds.
    ///
    /// # Errors
    /// A message that tells the requester what to change.
    fn sign(&self, cluster: &ClusterId, request: &[u8], valid_s: Range<u64>) -> Result<String, String>;
}
