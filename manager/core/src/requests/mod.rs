//! What people ask of the cluster, checked against the state: each request becomes a transaction, or
//! an error that says what would be right.
//!
//! A transaction expects the objects it was made from. If it is refused as stale, something else came
//! first: the caller makes it anew from the present state, which also checks the request again.

mod aliases;
pub mod attachment;
mod autoscale;
mod canary_steps;
pub(crate) mod client_data;
pub mod cluster;
pub mod connection;
pub mod container;
pub mod data;
pub mod default_order;
pub mod dns_zone;
pub mod fixed_address;
mod followers;
pub mod grant;
pub mod job;
mod metric_login;
mod needs;
pub mod network;
pub mod node;
pub mod one_off;
pub mod payload;
pub mod person;
mod policy;
pub mod port_access;
mod ports;
mod problems;
pub mod questions;
pub mod registry_login;
mod reservations;
mod route;
pub mod safe_rollback;
pub mod service;
pub mod stack;
mod stack_addresses;
mod stack_anonymous_volumes;
mod stack_kept;
mod stack_mode;
mod stack_payloads;
mod stack_removal;
mod stack_sent_paths;
pub mod tool_warnings;
pub mod ttl;
mod volume_passwords;
