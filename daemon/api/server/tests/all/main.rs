//! In-process tests of the whole API, on in-memory groups and a federation of function calls.

#![allow(clippy::missing_panics_doc, clippy::unwrap_used, reason = "these are tests")]

mod exports;
mod fixture;
mod hook;

mod access;
mod access_growth;
mod access_table;
mod apiserver_metrics;
mod audit;
mod away;
mod budget_reports;
mod budgets;
mod content;
mod crds;
mod delete;
mod egress;
mod founder;
mod gates;
mod homes;
mod junk;
mod kcp_plugins;
mod lists;
mod move_orders;
mod moving_requests;
mod namespaces;
mod objects;
mod orphans;
mod patches;
mod people;
mod policies;
mod publications;
mod publications_in_moves;
mod quotas;
mod region_keys;
mod regions;
mod relocation;
mod request_memory;
mod self_review;
mod serve;
mod shards;
mod shared_roles;
mod tenants;
mod token_webhook;
mod tokens;
mod tokens_outside;
mod top;
mod types;
mod watches;
mod webhooks;
mod workspace_issuers;
mod workspace_limits;
mod workspace_quotas;
mod workspaces;
mod writes;
