//! Who is asking: tokens, certificates, users.
//!
//! Reading order: [`user`], [`authenticate`], [`token`].

pub mod authenticate;
pub mod certificate;
mod external;
mod jws;
pub mod oidc;
pub mod token;
pub mod token_file;
pub mod token_webhook;
pub mod user;

pub mod config_file;
