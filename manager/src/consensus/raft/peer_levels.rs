//! Keeps a manager with the state of an older release out of the Raft group of older managers.
//!
//! Its first entry as the leader migrates the state, which they could not apply. Managers up to 0.4 send no level, but those of a
//! cluster at the previous level are known to support it.

use super::Feed;
use proto::feature_level::{OutdatedPeer, PREVIOUS_LEVEL, check_peer};
use std::sync::{Arc, Once};
use tracing::error;

/// The check of other managers' feature levels. Clones share it.
#[derive(Clone)]
pub struct PeerLevels {
    /// The state, if it needed a migration at startup. A new member only passes through older levels while it replays the log.
    unmigrated: Option<Feed>,
    logged: Arc<Once>,
}

impl PeerLevels {
    /// Creates the check for a manager that has just loaded its snapshot.
    pub fn new(feed: &Feed) -> Self {
        Self {
            unmigrated: Some(feed).filter(|feed| needs_migration(feed)).cloned(),
            logged: Arc::new(Once::new()),
        }
    }

    /// Rejects a manager that sent this level, unless it supports the migration. Logs the first rejection.
    pub fn check(&self, level: u32) -> Result<(), OutdatedPeer> {
        if !self.unmigrated.as_ref().is_some_and(needs_migration) {
            return Ok(());
        }
        check_peer("another manager", level).inspect_err(|outdated| {
            self.logged.call_once(|| error!("this manager cannot take part in Raft: {outdated}"))
        })
    }
}

fn needs_migration(feed: &Feed) -> bool {
    feed.latest().cluster().is_some_and(|cluster| cluster.feature_level < PREVIOUS_LEVEL)
}
