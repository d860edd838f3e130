//! Snapshots, restores and moves of volumes, as the leader drives them.
//!
//! The `supervisor` starts a `driver` for each operation in the state, which runs `steps` on nodes. The rules are in
//! [`manager_core::backups`], and the nodes' side is in the daemon. Records have the wall clock's time, as schedules do.

mod admission;
pub mod bucket;
mod capture;
mod checks;
mod cleanup;
mod copies;
mod discovery;
mod driver;
mod grants;
mod hooks;
mod maintenance;
mod read;
mod relocate;
mod repositories;
mod restore;
mod snapshot;
mod space;
mod steps;
mod supervisor;
mod target;

pub(crate) use steps::Steps;
pub(crate) use supervisor::run;

use crate::{
    clock::Clock,
    consensus::store::{ProposeError, Store},
    dispatcher::VolumeRefresh,
    rpc::status::of_propose,
};
use driver::Progress;
use manager_core::{
    backups::{BackupError, ErrorKind},
    state::{
        Refusal, State, Transaction,
        records::backups::{Location, OperationId, SetId},
    },
};
use proto::wire;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::sync::Semaphore;
use tonic::{Code, Status};

/// How many snapshots users download at once. Each takes a restic process on the leader's node.
const READS_MAX: usize = 4;

/// Builds a transaction from the current state.
type Decide<'a> = dyn Fn(&State) -> Result<Transaction, Status> + Sync + 'a;

/// A manager's share of volume backups. Clones share it.
#[derive(Clone)]
pub struct VolumeBackups {
    /// Has no author.
    pub(crate) store: Store,
    pub(crate) clock: Clock,
    pub(crate) steps: Steps,
    pub(crate) volumes: VolumeRefresh,
    progress: Arc<Mutex<BTreeMap<OperationId, Progress>>>,
    reads: Arc<Semaphore>,
    /// The day on which maintenance last read a part of each repository.
    checked_days: Arc<Mutex<BTreeMap<(SetId, Location), u64>>>,
}

impl VolumeBackups {
    pub(crate) fn new(volumes: VolumeRefresh, steps: Steps, clock: Clock) -> Self {
        let (store, reads) = (volumes.store.clone(), Arc::new(Semaphore::new(READS_MAX)));
        Self { store, clock, steps, volumes, progress: Arc::default(), reads, checked_days: Arc::default() }
    }

    /// Adds the progress of an operation that this leader drives.
    pub(crate) fn add_progress(&self, view: &mut wire::VolumeOperation) {
        let id = view.id.parse::<OperationId>().ok();
        let Some(progress) = id.and_then(|id| self.progress().get(&id).cloned()) else { return };
        view.estimated_downtime_ms = progress.estimated_downtime_ms;
        if !view.is_finished {
            view.step = progress.step;
            view.done_bytes = progress.bytes.done_bytes;
            view.total_bytes = progress.bytes.total_bytes.max(progress.expected_bytes);
        }
    }

    fn progress(&self) -> MutexGuard<'_, BTreeMap<OperationId, Progress>> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn checked_days(&self) -> MutexGuard<'_, BTreeMap<(SetId, Location), u64>> {
        self.checked_days.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Commits an idempotent decision, which is made again until its outcome is known.
    async fn commit(&self, decide: &Decide<'_>) -> Result<(), Status> {
        loop {
            let transaction = decide(&self.store.latest())?;
            if transaction.changes.is_empty() {
                return Ok(());
            }
            match self.store.propose(transaction).await {
                Err(ProposeError::Refused(Refusal::Stale { .. }) | ProposeError::Unconfirmed) => {}
                result => return result.map(drop).map_err(of_propose),
            }
        }
    }

    /// Waits until the state meets a condition.
    async fn wait_for(&self, is_met: &(dyn Fn(&State) -> bool + Sync)) {
        let mut states = self.store.watch();
        while !is_met(&self.store.latest()) {
            states.changed().await.expect("the store has the sender");
        }
    }
}

/// Returns the status for a rejected request or transition.
pub(crate) fn of_backup(error: BackupError) -> Status {
    let code = match error.kind() {
        ErrorKind::Invalid => Code::InvalidArgument,
        ErrorKind::NotFound => Code::NotFound,
        ErrorKind::Denied => Code::PermissionDenied,
        ErrorKind::Precondition => Code::FailedPrecondition,
    };
    Status::new(code, error.to_string())
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
