//! Linearizable reads (Raft read index), which see every change acknowledged before them: the leader confirms
//! its leadership once for all waiting reads.

use super::ProposeError;
use crate::consensus::raft::Raft;
use openraft::error::{CheckIsLeaderError, RaftError};
use std::time::Duration;
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep_until},
};

/// Reads that may wait; further ones wait for room.
const READS_WAITING: usize = 1_024;
/// How long the others may take to say that this manager leads. A busy machine is late, a manager that is cut off hears
/// nothing.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);
/// They are asked no more often than this. Those whose processes are gone refuse at once.
const ASK_PERIOD: Duration = Duration::from_millis(20);

type Reader = oneshot::Sender<Result<(), ProposeError>>;

/// The way to be sure. Clones share it.
#[derive(Clone)]
pub struct ReadIndex(mpsc::Sender<Reader>);

impl ReadIndex {
    /// For this group. The task behind it ends with the last clone.
    pub fn new(raft: Raft) -> Self {
        let (readers, waiting) = mpsc::channel(READS_WAITING);
        tokio::spawn(answer(raft, waiting));
        Self(readers)
    }

    /// Returns once this manager has applied everything that was acknowledged before the call.
    pub async fn pass(&self) -> Result<(), ProposeError> {
        let (reader, answered) = oneshot::channel();
        let stopping = || ProposeError::Storage("the manager is stopping".to_owned());
        self.0.send(reader).await.map_err(|_| stopping())?;
        answered.await.unwrap_or_else(|_| Err(stopping()))
    }
}

/// What comes while the others are asked is not covered by their answer, and has to wait for the next one.
async fn answer(raft: Raft, mut waiting: mpsc::Receiver<Reader>) {
    while let Some(first) = waiting.recv().await {
        let mut readers = vec![first];
        while let Ok(next) = waiting.try_recv() {
            readers.push(next);
        }
        let confirmed = confirm(&raft).await;
        for reader in readers {
            // Whoever asked may have given up waiting.
            let _ = reader.send(confirmed.clone());
        }
    }
}

async fn confirm(raft: &Raft) -> Result<(), ProposeError> {
    let begun = Instant::now();
    loop {
        let asked = Instant::now();
        match raft.ensure_linearizable().await {
            Ok(_) => return Ok(()),
            Err(RaftError::Fatal(fatal)) => return Err(ProposeError::Storage(fatal.to_string())),
            // Each attempt waits only for a third of a second, plus the allowance for latency.
            Err(RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(_)))
                if begun.elapsed() < ANSWER_TIME_MAX =>
            {
                sleep_until(asked + ASK_PERIOD).await
            }
            Err(RaftError::APIError(_)) => return Err(ProposeError::NotLeader),
        }
    }
}
