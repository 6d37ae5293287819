//! Offers Kubernetes clusters as workspaces: the work of `hanse agent`.
//!
//! Promise: the credentials of a cluster never leave this process, and every request from Hanse reaches a cluster as a user and
//! groups whose names begin with `hanse:`. It listens on no port. It knows daemons only by [`hanse_tunnel`].
//!
//! Reading order: [`error`], [`invitation`], `cluster`, `impersonation`, [`transport`], `self_signed`, `proxy`, [`identity`], `dial`, `link`, [`run`].

mod cluster;
mod dial;
pub mod error;
pub mod identity;
mod impersonation;
pub mod invitation;
mod link;
mod proxy;
pub mod run;
mod self_signed;
pub mod transport;
