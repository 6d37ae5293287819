//! The harness of the end-to-end tests and the benchmark: real federations as processes, an API client without retries,
//! and links that can be cut.
//!
//! It knows only what a user knows: the executables, the files of `hansed up`, HTTP. Reading order: [`binary`],
//! [`federation`], [`client`], [`link`], [`machine`].

pub mod agent;
pub mod binary;
pub mod client;
pub mod cluster;
pub mod console;
pub mod delivery;
pub mod export;
pub mod federation;
pub mod link;
pub mod machine;
pub mod needs;
pub mod ports;
pub mod relay;
pub mod tenant;
pub mod upstream;
