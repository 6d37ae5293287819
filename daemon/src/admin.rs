//! The administrative interface of a daemon: the admin socket, `/admin` and `/metrics`.
//!
//! Reading order: [`socket`], [`remote`], [`overview`], [`survival`], [`diagnosis`], [`explain`], [`metrics`], [`site_metrics`],
//! [`debug`], [`takeover`]; for file transfers [`frames`], [`files`], [`backup`], [`restore_workspace`], [`custody`]. `agreement` compares the
//! states of a region's replicas.

pub(crate) mod agreement;
pub(crate) mod backup;
pub(crate) mod custody;
pub(crate) mod debug;
pub(crate) mod diagnosis;
pub(crate) mod explain;
pub(crate) mod files;
pub(crate) mod frames;
pub(crate) mod metrics;
pub(crate) mod overview;
mod recovery;
pub(crate) mod remote;
pub(crate) mod restore_workspace;
pub(crate) mod site_metrics;
pub(crate) mod socket;
pub(crate) mod survival;
pub(crate) mod takeover;
