//! Authorization: Kubernetes' RBAC inside kcp's layers.
//!
//! ```text
//! user ──► identities in one logical cluster ──► required groups ──► `access` on `/` ──► rules of the bound roles
//! ```
//! All but `policies` and `workspace_issuers` is pure. Sources: kubernetes.io/docs/reference/access-authn-authz/rbac, and kcp's pkg/authorization.
//!
//! Reading order: `rule`, `role`, [`defaults`], `identity`, `policy`, `decision`, `escalation`, `impersonation`,
//! `policies`.

pub(crate) mod rule;

pub(crate) mod role;

pub mod defaults;
pub(crate) mod identity;

pub(crate) mod policy;

pub(crate) mod decision;
pub(crate) mod escalation;
pub(crate) mod impersonation;

pub(crate) mod policies;
pub(crate) mod workspace_issuers;
