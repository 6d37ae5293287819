//! Authorization: Kubernetes' RBAC inside kcp's layers.
//!
//! ```text
//! user ──► identities in one logical cluster ──► required groups ──► `access` on `/` ──► rules of the bound roles
//! ```
//! All but `policies` and `workspace_issuers` is pure. Sources: kubernetes.io/docs/reference/access-authn-authz/rbac, and kcp's pkg/authorization.
//!
//! Reading order: `rule`, `role`, [`defaults`], `identity`, `policy`, `decision`, `escalation`, `impersonation`,
//! `policies`.

pub mod rule;

pub mod role;

pub mod defaults;
pub mod identity;

pub mod policy;

pub mod decision;
pub mod escalation;
pub mod impersonation;

pub mod policies;
pub mod workspace_issuers;
