//! Tracks which generation of its cluster a node follows. Force-new-cluster and restore each start a new one.
//!
//! A cluster may be founded anew, by a manager that is left of it or from a backup. Managers of the old group may be there
//! still, or come back, and some nodes may reach only them. Whoever has heard of the later generation never goes back.

use proto::model::Timestamp;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How long containers run on that the managers don't know, since this node has met them: they may be of the time between the
/// backup and its restoration, and people have to see what is lost before it stops.
pub const HOLD_TIME: Duration = Duration::from_secs(600);

/// Which founding of its cluster a node follows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterGeneration {
    /// The latest that it has heard of.
    pub generation: u64,
    /// Since when it follows that; `None` if it has followed no other.
    pub since: Option<Timestamp>,
    /// Whether this node's own manager must not run any more: it is of an earlier one, or its group had let it go.
    pub has_outlived_manager: bool,
}

/// Says why a manager is not followed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "it belongs to cluster generation {theirs}, but this node follows generation {ours} after a restore or \
     --force-new-cluster. If that manager does not become a worker automatically, run `shoal swarm leave --force` on \
     it and join it again"
)]
pub struct Outdated {
    ours: u64,
    theirs: u64,
}

impl ClusterGeneration {
    /// Meets managers of a generation: follows them if it is not older than the one known. Answers how much longer containers
    /// run on that they do not know.
    pub fn meet(&mut self, generation: u64, now: Timestamp) -> Result<Duration, Outdated> {
        if generation < self.generation {
            return Err(Outdated { ours: self.generation, theirs: generation });
        }
        if generation > self.generation {
            (self.generation, self.since) = (generation, Some(now));
        }
        // With a clock that was set back it is the whole time again.
        Ok(self.since.map_or(Duration::ZERO, |since| HOLD_TIME.saturating_sub(now.since(since))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(1_000_000);

    #[test]
    fn a_node_follows_the_latest_generation_and_never_goes_back() {
        let mut following = ClusterGeneration::default();
        assert_eq!(following.meet(0, NOW), Ok(Duration::ZERO), "nothing was ever founded anew");
        assert_eq!(following.meet(2, NOW), Ok(HOLD_TIME));
        assert_eq!(following.meet(1, NOW), Err(Outdated { ours: 2, theirs: 1 }));
        let later = NOW + Duration::from_secs(60);
        assert_eq!(following.meet(2, later), Ok(HOLD_TIME - Duration::from_secs(60)));
        assert_eq!(following.meet(2, NOW + HOLD_TIME), Ok(Duration::ZERO));
        assert_eq!(following.meet(3, later), Ok(HOLD_TIME));
    }
}
