//! The stored types of each feature, and the changes to them. Field and variant names are part of the stored format.

pub mod alerts;
pub mod backups;
pub mod catalog;
pub mod catalog_change;
pub mod catalog_collection;
pub mod certificates;
pub mod project_archives;
pub mod releases;
pub mod replication;
pub mod sources;
mod volume_operations;
pub mod volumes;
