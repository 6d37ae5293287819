//! Authorization: Kubernetes' RBAC inside kcp's authorizer layers.
//!
//! ```text
//! user ──► identities in one logical cluster ──► required groups ──► `access` on `/` ──► rules of the bound roles
//! ```
//! A decision is a pure function of a user, an action and the policy of one logical cluster. Only `policies`,
//! `expired`, `subjects`, `people` and `workspace_issuers` keep state or do I/O. Default roles are defined in code. This crate
//! must not know routing, verbs or admission: they call it.
//!
//! `policies` caches each parsed policy, and parses only the objects that have changed since. The local replica may
//! allow a request. A denial is decided again on a linearizable read, so a grant takes effect as soon as it is
//! acknowledged.
//!
//! The policy of a logical cluster in another region consists of its publications. The daemon fetches them from that
//! home, and uses the local copy while the home is unreachable. Requests for an export use the copy also while the home
//! is reachable, unless the copy is known to be behind or incomplete. The grants in a copy end at an age limit;
//! [`expired`] has what goes on after that.
//!
//! Sources: kubernetes.io/docs/reference/access-authn-authz/rbac, and kcp's pkg/authorization.
//!
//! Reading order: `rule`, [`intersection`], `role`, [`defaults`], `identity`, [`platform`], `policy`, `decision`, `escalation`,
//! `impersonation`, `local`, `cache`, `policies`, [`expired`], [`subjects`], [`people`], `workspace_issuers`.

pub mod intersection;
pub mod rule;

pub mod role;

pub mod defaults;
pub mod identity;
pub mod platform;

pub mod policy;

pub mod decision;
pub mod escalation;
pub mod impersonation;

mod cache;
pub mod expired;
mod local;
pub mod people;
pub mod policies;
pub mod subjects;
pub mod workspace_issuers;

#[cfg(test)]
mod rig_test;
