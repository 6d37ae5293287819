//! Keys and certificates: the chain of trust, the key files that the configuration names, and certificate renewal.
//!
//! The federation's root signs an authority for each region. That authority signs the region's daemons, both their peer
//! certificates and their API serving certificates. A peer certificate's URI names federation, region and daemon
//! (`sync/src/identity.rs`). Peers accept it only with the authority of that region, so a region can impersonate its
//! own daemons and no others. Peer certificates last a day by default, and each daemon renews its own.
//!
//! Reading order: [`key_files`], [`pki`], [`authority`]; [`renewal`] for peers; [`api_certificate`], [`serving`] and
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
