//! Read-only queries that several rules share. They read the state, and import no rule.

pub(crate) mod backends;
pub mod backups;
pub(crate) mod budget;
pub mod conditions;
pub mod contacts;
pub mod credentials;
pub mod dependencies;
pub(crate) mod edge;
pub mod failover;
pub mod find;
pub(crate) mod followers;
pub mod host_directories;
pub mod ownership;
pub mod placement;
pub(crate) mod reboots;
pub(crate) mod replication;
pub(crate) mod slots;
pub mod taints;
pub(crate) mod watched_image;
