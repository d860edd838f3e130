//! The hold on the feature level, which keeps an upgrade reversible.
//!
//! `swarm upgrade` writes the file before it installs a version, and removes it with `--finalize`. Its first line is the level.

use super::IdentityStore;
use proto::feature_level::{FEATURE_LEVEL, PREVIOUS_LEVEL};
use std::{fs, io};
use tracing::{info, warn};

/// The file's name in the identity directory.
const FILE: &str = "upgrade-hold";

/// The level that a node advertises while the file exists.
#[derive(Debug)]
pub(crate) struct UpgradeHold(Option<u32>);

impl UpgradeHold {
    /// Reads the file. One that is unreadable holds the level of the previous release, because raising a level is irreversible.
    pub(crate) fn read(store: &IdentityStore) -> Self {
        let path = store.dir.join(FILE);
        let level = match fs::read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Self(None),
            text => text.ok().and_then(|text| text.lines().next()?.trim().parse::<u32>().ok()),
        };
        match level {
            Some(level) => info!(level, "feature level held until `shoal swarm upgrade --finalize`"),
            None => {
                warn!(path = %path.display(), "cannot read the held feature level; remove the file to finalize")
            }
        }
        Self(Some(level.unwrap_or(PREVIOUS_LEVEL).clamp(PREVIOUS_LEVEL, FEATURE_LEVEL)))
    }

    /// Returns the level to advertise now.
    pub(crate) fn level(&self, store: &IdentityStore) -> u32 {
        self.0.filter(|_| store.dir.join(FILE).try_exists().unwrap_or(true)).unwrap_or(FEATURE_LEVEL)
    }
}
