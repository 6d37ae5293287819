//! Keys and certificates: who signs whom, what the files hold that the configuration names, and how certificates are renewed.
//!
//! Reading order: [`key_files`], [`pki`], [`authority`]; [`renewal`] for other daemons, [`api_certificate`], [`serving`] and
//! [`credentials`] for clients.

pub(crate) mod api_certificate;
pub(crate) mod authority;
pub(crate) mod credentials;
pub(crate) mod disk_keys;
pub(crate) mod key_files;
pub(crate) mod pki;
pub(crate) mod renewal;
pub(crate) mod serving;
pub(crate) mod signer;
