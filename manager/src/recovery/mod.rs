//! Bootstrap and disaster recovery: backups, forcing a new cluster, and autolock.

pub mod autolock;
pub mod backup;
pub(crate) mod bootstrap;
pub(crate) mod database;
pub mod force_new_cluster;
pub mod quarantine;
pub mod secret_key;
pub(crate) mod stale_generation;
pub(crate) mod start_error;

use std::{fs, path::Path};

/// The name of the database in a manager's directory.
const DATABASE: &str = "db";

/// Whether a manager's directory holds a database.
pub(crate) fn has_database(data_dir: &Path) -> bool {
    fs::read_dir(data_dir.join(DATABASE)).is_ok_and(|mut files| files.next().is_some())
}
