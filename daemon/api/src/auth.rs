//! Who is asking: tokens, certificates, users.
//!
//! Reading order: [`user`], [`authenticate`], [`token`].

pub mod authenticate;
pub mod certificate;
pub mod token;
pub mod token_file;
pub mod user;
