//! Backups: the whole cluster state in one encrypted file.
//!
//! ```text
//! leader: it is time --> state: last_at --> each manager: writes a file into its folder, removes the oldest
//!                                      '--> one that was off does so when it is back
//! ```
//!
//! A file can be made into a cluster again (see [`crate::recovery::force_new_cluster`]), and [`verify`] tries just that beforehand.

mod blobs;
mod export;
mod file;
mod folder;
#[cfg(test)]
mod golden_tests;
mod keeping;
mod key_files;
mod service;
#[cfg(test)]
mod testing;
mod verify;

pub use crate::recovery::secret_key::KeyError;
pub use blobs::{BlobReader, BlobSink, BlobWriter, read_state};
pub use export::BlobFiles;
pub use file::{BackupError, Header, open, seal};
pub use folder::{Folder, Stored};
pub use keeping::{begin_always, store_key_always, write_always, write_last};
pub use key_files::{KeyFiles, StoredKey};
pub use service::BackupsService;
pub use verify::{Verified, VerifyError, verify};

use crate::recovery::secret_key::{Purpose, SecretKey};

/// The key of a cluster's backups.
pub type BackupKey = SecretKey<ForBackups>;

/// Tells the keys of backups from others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ForBackups {}

impl Purpose for ForBackups {
    const PREFIX: &'static str = "SHLBAK-1-";
    const OF: &'static str = "a backup";
    const PRINTED_BY: &'static str = "shoal swarm backup key";
    const DOMAIN: &'static str = "shoal backup";
}
