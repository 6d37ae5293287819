//! The descriptors of the built-in types, one file for each upstream package.

pub mod admission;
pub mod api_binding;
pub mod api_export;
pub mod api_schema;
pub mod apis_v1alpha1;
pub mod authentication;
pub mod authorization;
pub mod autoscaling;
pub mod cache;
pub mod certificates;
pub mod coordination;
pub mod core;
pub mod crd;
pub mod events;
pub mod flow_control;
pub mod kcp;
pub mod meta;
pub mod migration;
pub mod mount;
pub mod people;
pub mod rbac;
pub mod shard;
pub mod topology;
pub mod workspace_authentication;
pub mod workspace_type;
