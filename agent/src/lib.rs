//! Offers Kubernetes clusters as workspaces. This crate implements `hanse agent`.
//!
//! Promise: the credentials of a cluster never leave this process, and every request from Hanse reaches a cluster as a
//! user and groups whose names begin with `hanse:`, or as the user of an export to which the cluster's owner has consented. The agent listens on no port. It knows daemons only through
//! [`hanse_tunnel`].
//!
//! The agent keeps a control connection to each of its regions (two by default), and opens one data connection for each
//! request in flight.
//!
//! Reading order: [`error`], [`invitation`]; [`yaml`], [`kubeconfig`], [`credentials`] and [`transport`], which `hanse` shares;
//! `source`, `session`, `names`, `cluster`, `impersonation`, `proxy`, [`identity`], `dial`, `link`, [`run`], [`dry_run`];
//! [`consent`], `delivery`.

mod cluster;
pub mod consent;
pub mod credentials;
mod delivery;
mod dial;
pub mod dry_run;
pub mod error;
pub mod identity;
mod impersonation;
pub mod invitation;
pub mod kubeconfig;
mod link;
mod names;
mod proxy;
pub mod run;
mod session;
mod source;
pub mod transport;
pub mod yaml;
