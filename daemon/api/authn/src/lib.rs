//! Authentication: turns the credentials of a request into a user.
//!
//! Credentials are a client certificate or a bearer token. A token is checked against the token file, the service
//! account keys, the OIDC issuers of the daemon's file, the federation's users and issuers ([`directory`]), and the token webhook, in
//! this order. This crate must not know RBAC, kinds or
//! routing.
//!
//! A forwarded request contains the client's own token or certificate chain, and the home authenticates it again. A
//! client proves possession of a certificate's private key only to the daemon that it connected to. The home trusts
//! that daemon on this one point.
//!
//! Each region's key signs service account tokens and agents' certificates, each valid in one logical cluster. Other
//! regions verify them with the public keys of that logical cluster's home. `docs/operate/authentication.md` describes
//! what a compromised region can still do.
//!
//! [`config_file`] reads the files that an operator writes, such as kubeconfigs. The shared `limits`, the bounded
//! `cache` and the `federation` port are in `hanse_api_http`.
//!
//! Reading order: [`user`], [`authenticate`], [`token`], `certificate`, `token_file`, `oidc`, `token_webhook`,
//! [`config_file`].

pub mod authenticate;
pub mod certificate;
pub mod directory;
mod external;
pub mod fingerprint;
mod jws;
pub mod oidc;
pub mod token;
pub mod token_file;
pub mod token_webhook;
pub mod user;

pub mod config_file;
