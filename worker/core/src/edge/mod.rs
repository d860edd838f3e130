//! Rules of the edge proxy, and of the node that runs it.

pub mod balance;
pub mod compression;
pub mod forwarded;
pub mod hop_by_hop;
pub mod matching;
pub mod proxy_protocol;
pub mod rate_limit;
pub mod raw_query;
pub mod retry;
pub mod rewrite;
pub mod stats;
pub mod sticky;
pub mod target;
pub mod versions;
pub mod watchdog;

pub mod backends;
pub mod configuration;
mod container;
pub mod roster;
pub mod traffic;
pub mod usage;

pub use container::{
    CONTROL_SOCKET, DASHBOARD_SOCKET, REGISTRY_SOCKET, SOCKET_DIRECTORY, USER_ID, container, identity,
};
