//! Resumable snapshot transfer: tracks the chunks that other managers have already received.
//!
//! openraft gives a snapshot up once five pieces in a row have failed, as when the link is cut for some seconds, and whenever the group
//! changes, and begins at the first one again. The other manager still has what had come, so that is not sent a second time. If it has
//! not, as after a restart, it refuses the next piece, and gets all of them.

use super::{RaftId, TypeConfig, network::Failure};
use openraft::{
    Vote,
    error::{InstallSnapshotError, RPCError, RaftError},
    raft::{InstallSnapshotRequest, InstallSnapshotResponse},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// What another manager answers to a piece.
pub(super) type Taken =
    Result<InstallSnapshotResponse<RaftId>, Failure<RaftError<RaftId, InstallSnapshotError>>>;

/// How much each manager has of the snapshot that it was sent last. Clones share it, as openraft begins anew by another connection.
#[derive(Debug, Clone, Default)]
pub(super) struct SnapshotProgress(Arc<Mutex<BTreeMap<RaftId, Part>>>);

/// The beginning of a snapshot.
#[derive(Debug)]
struct Part {
    /// The lead in which it was sent. Who leads in between may send the same snapshot, written out in another way.
    vote: Vote<RaftId>,
    snapshot: String,
    bytes: u64,
}

impl SnapshotProgress {
    fn parts(&self) -> MutexGuard<'_, BTreeMap<RaftId, Part>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a manager has this one. The last one it has to be told of, since only then it takes the snapshot up.
    pub fn has(&self, manager: RaftId, piece: &InstallSnapshotRequest<TypeConfig>) -> bool {
        !piece.done && self.parts().get(&manager).is_some_and(|part| end(piece) <= part.bytes_of(piece))
    }

    /// Notes what a manager has answered to one.
    pub fn note(&self, manager: RaftId, piece: &InstallSnapshotRequest<TypeConfig>, answer: &Taken) {
        let mut parts = self.parts();
        match answer {
            Ok(answer) if answer.vote <= piece.vote => {
                let bytes = parts.get(&manager).map_or(0, |part| part.bytes_of(piece));
                // A connection that was replaced may still have one under way. If all begins anew meanwhile, what is before it is missing.
                if piece.offset <= bytes {
                    let (vote, snapshot) = (piece.vote, piece.meta.snapshot_id.clone());
                    parts.insert(manager, Part { vote, snapshot, bytes: bytes.max(end(piece)) });
                }
            }
            // It follows somebody else, or lacks those before.
            Ok(_) | Err(RPCError::RemoteError(_)) => drop(parts.remove(&manager)),
            // It did not hear this one, or could not say so.
            Err(_) => {}
        }
    }
}

impl Part {
    /// How much it is of the snapshot that a piece belongs to.
    fn bytes_of(&self, piece: &InstallSnapshotRequest<TypeConfig>) -> u64 {
        let is_same = (self.vote, &self.snapshot) == (piece.vote, &piece.meta.snapshot_id);
        if is_same { self.bytes } else { 0 }
    }
}

fn end(piece: &InstallSnapshotRequest<TypeConfig>) -> u64 {
    piece.offset + piece.data.len() as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use openraft::{
        SnapshotMeta, SnapshotSegmentId,
        error::{NetworkError, RemoteError, SnapshotMismatch},
    };
    use std::io;

    /// The other manager.
    const OTHER: RaftId = 8;

    /// One of four pieces of ten bytes.
    fn piece(snapshot: &str, number: u64) -> InstallSnapshotRequest<TypeConfig> {
        InstallSnapshotRequest {
            vote: Vote::new_committed(3, 7),
            meta: SnapshotMeta { snapshot_id: snapshot.to_owned(), ..SnapshotMeta::default() },
            offset: number * 10,
            data: vec![0; 10],
            done: number == 3,
        }
    }

    fn taken() -> Taken {
        Ok(InstallSnapshotResponse { vote: Vote::new_committed(3, 7) })
    }

    /// Which pieces are sent when openraft begins anew.
    fn sent_anew(pieces: &SnapshotProgress, snapshot: &str) -> Vec<u64> {
        (0..4).filter(|number| !pieces.has(OTHER, &piece(snapshot, *number))).collect()
    }

    #[test]
    fn a_snapshot_goes_on_where_a_cut_link_has_ended_it() {
        let pieces = SnapshotProgress::default();
        assert_eq!(sent_anew(&pieces, "a"), [0, 1, 2, 3]);
        pieces.note(OTHER, &piece("a", 0), &taken());
        pieces.note(OTHER, &piece("a", 1), &taken());
        let cut = io::Error::from(io::ErrorKind::ConnectionReset);
        pieces.note(OTHER, &piece("a", 2), &Err(RPCError::Network(NetworkError::new(&cut))));
        assert_eq!(sent_anew(&pieces, "a"), [2, 3]);
        assert_eq!(sent_anew(&pieces, "a newer one"), [0, 1, 2, 3]);
        assert!(!pieces.has(OTHER + 1, &piece("a", 0)), "each manager gets all of it");
        pieces.note(OTHER, &piece("a", 2), &taken());
        pieces.note(OTHER, &piece("a", 3), &taken());
        assert_eq!(sent_anew(&pieces, "a"), [3], "the last one is always told");
    }

    #[test]
    fn a_manager_that_was_started_anew_gets_all_of_it() {
        let pieces = SnapshotProgress::default();
        pieces.note(OTHER, &piece("a", 0), &taken());
        let segment = |offset| SnapshotSegmentId { id: "a".to_owned(), offset };
        let lacks = SnapshotMismatch { expect: segment(0), got: segment(10) };
        let lacks = RaftError::APIError(InstallSnapshotError::SnapshotMismatch(lacks));
        pieces.note(OTHER, &piece("a", 1), &Err(RPCError::RemoteError(RemoteError::new(7, lacks))));
        assert_eq!(sent_anew(&pieces, "a"), [0, 1, 2, 3]);
    }

    #[test]
    fn a_piece_that_comes_late_does_not_stand_for_those_before_it() {
        let pieces = SnapshotProgress::default();
        pieces.note(OTHER, &piece("a", 0), &taken());
        pieces.note(OTHER, &piece("a", 2), &taken());
        assert_eq!(sent_anew(&pieces, "a"), [1, 2, 3]);
    }

    #[test]
    fn a_later_lead_begins_at_the_first_piece() {
        let pieces = SnapshotProgress::default();
        pieces.note(OTHER, &piece("a", 0), &taken());
        assert!(pieces.has(OTHER, &piece("a", 0)));
        let later = InstallSnapshotRequest { vote: Vote::new_committed(5, 7), ..piece("a", 0) };
        assert!(!pieces.has(OTHER, &later));
    }
}
