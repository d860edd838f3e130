//! Feature levels: the versions of the replicated state, and the check of a peer's level.
//!
//! A binary works with two levels, its own and that of the previous release. Raft, registration and the CLI reject older peers, so
//! no rule outside the state machine depends on an older level.

use tonic::Status;

/// The highest feature level that this binary supports. It rises with any change to what the state stores, or to how an entry applies.
///
/// | Level | Release |
/// | --- | --- |
/// | 7 | 0.1 |
/// | 12 | 0.2 |
/// | 13 | 0.3 |
/// | 14 | 0.4 |
/// | 15 | 0.5 |
pub const FEATURE_LEVEL: u32 = 15;

/// The level of the previous release: the lowest that a peer may have, and the lowest at which a leader serves.
pub const PREVIOUS_LEVEL: u32 = 14;

/// Error for a peer below [`PREVIOUS_LEVEL`]. The field names the peer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0} runs a version before 0.4, or its upgrade to 0.4 is not final: upgrade all nodes to 0.4 and run 'shoal swarm upgrade \
     --finalize' first, or stop all daemons and install 0.5 on every node"
)]
pub struct OutdatedPeer(pub &'static str);

impl From<OutdatedPeer> for Status {
    fn from(error: OutdatedPeer) -> Self {
        Status::failed_precondition(error.to_string())
    }
}

/// Rejects a peer whose feature level is below [`PREVIOUS_LEVEL`].
pub fn check_peer(peer: &'static str, level: u32) -> Result<(), OutdatedPeer> {
    if level < PREVIOUS_LEVEL { Err(OutdatedPeer(peer)) } else { Ok(()) }
}

/// Returns whether a cluster's upgrade to this release is final, so that every manager knows all fields of a request.
pub fn is_current(level: u32) -> bool {
    level >= FEATURE_LEVEL
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_peers_before_the_previous_release_are_rejected() {
        let is_accepted = |level| check_peer("this node", level).is_ok();
        assert_eq!([0, 13, 14, 15, 16].map(is_accepted), [false, false, true, true, true]);
    }
}
