//! Provisioning of daemons: `hansed up`, `hansed init`, `hansed join`, `hansed restore`, and the processes that
//! `hansed up` supervises.

mod admin_socket;
mod balancer;
mod config_text;
pub(crate) mod init;
pub(crate) mod join;
mod joined;
pub(crate) mod kubeconfig;
pub(crate) mod machine;
pub(crate) mod prepare;
pub(crate) mod probe;
mod record;
pub(crate) mod restore;
mod restore_keys;
mod sites;
pub(crate) mod supervise;
mod survey;
pub(crate) mod up;
