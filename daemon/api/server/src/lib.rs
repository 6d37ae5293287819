//! The listener and the handling around a request: connections, TLS, limits, access log, health, metrics.
//!
//! Reading order: [`listener`], [`api`], `pages`.

pub mod access_log;
mod activity;
pub mod api;
pub mod fairness;
pub mod health;
mod host_name;
mod internal;
pub mod listener;
mod pages;
mod socket;
mod tcp;
mod websocket;
mod window_updates;

pub mod audit;
mod route;
