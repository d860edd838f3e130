//! The gRPC services for users and joining nodes.

pub(crate) mod alerts;
pub mod ca;
pub mod container_proxy;
pub(crate) mod control;
pub(crate) mod dashboard_login;
pub mod event_log;
pub(crate) mod images;
pub(crate) mod ingress;
pub(crate) mod inventory;
pub(crate) mod log_search;
pub(crate) mod monitoring;
pub(crate) mod pending_root;
pub(crate) mod replication;
pub(crate) mod trust;
pub(crate) mod users;
mod volume_access;
pub(crate) mod volume_backups;
mod volume_transfer;
