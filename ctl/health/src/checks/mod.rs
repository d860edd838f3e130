//! The rules for what is a problem.

pub(crate) mod backups;
pub(crate) mod certificates;
pub(crate) mod channels;
pub(crate) mod crashes;
pub(crate) mod data_path;
pub(crate) mod images;
pub(crate) mod nodes;
pub(crate) mod replication;
pub(crate) mod responses;
pub(crate) mod routes;
pub(crate) mod services;
pub(crate) mod sources;
