//! Drives one operation from its committed phase to its end.
//!
//! A new leader repeats the steps of that phase. When another party finishes the operation, as a cancellation does, the running step
//! is dropped.

use super::{VolumeBackups, hooks::Hook, of_backup, repositories::describe, steps::RunningStep};
use crate::clock::Clock;
use futures::future::BoxFuture;
use manager_core::{
    backups,
    state::{
        State,
        records::backups::{
            BackupSet, Location, Operation, OperationId, OperationKind, OperationVolume, Phase,
        },
    },
};
use proto::{
    model::{NodeId, Timestamp},
    wire::{VolumeStep, VolumeStepProgress, VolumeStepResult, volume_step::Kind},
};
use std::{
    borrow::Cow,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tonic::Status;
use tracing::{info, warn};

/// One leader's run of an operation.
pub(super) struct Driver<'a> {
    pub leader: &'a VolumeBackups,
    /// The operation when this run began, or one of its parts.
    pub operation: Operation,
    /// Identifies the bucket when this run began.
    target_since: Timestamp,
    /// Shared with the drivers of the parts.
    pending: Arc<Mutex<Pending>>,
}

/// What remains to be recorded or run, however the steps end.
#[derive(Default)]
pub(super) struct Pending {
    /// Failures that did not stop the remaining steps, such as that of one repository. They fail the operation.
    pub errors: Vec<String>,
    /// The hooks whose `before` command may have run.
    pub hooks: Vec<Hook>,
    /// Whether an `after` command failed, or found no task to run in.
    pub has_missed_after: bool,
    /// Whether a snapshot has exceeded its pause or the space.
    pub has_overrun: bool,
}

/// The progress of an operation. It is not replicated.
#[derive(Clone, Default)]
pub(super) struct Progress {
    pub step: String,
    pub bytes: VolumeStepProgress,
    /// The total of a step that reports none; zero if it is unknown.
    pub expected_bytes: u64,
    pub estimated_downtime_ms: Option<i64>,
    /// Whether this leader drove the whole operation, and ran `after` for each `before`.
    pub has_completed_hooks: bool,
}

/// Runs an operation, and records its outcome. Fails only if that cannot be recorded.
pub(super) async fn drive(leader: &VolumeBackups, id: OperationId) -> Result<(), Status> {
    let Some(operation) = leader.store.latest().backups().operation(id).cloned() else { return Ok(()) };
    leader.progress().retain(|id, _| leader.store.latest().backups().operation(*id).is_some());
    let (kind, volumes) = (operation.kind.name(), Vec::from_iter(operation.names()).join(","));
    info!(operation = %id, kind, %volumes, phase = ?operation.phase, "volume operation started");
    let driver = Driver::new(leader, operation);
    let is_finished = |state: &State| state.backups().operation(id).is_none_or(Operation::is_finished);
    let result = tokio::select! {
        biased;
        () = leader.wait_for(&is_finished) => Ok(()),
        // Steps can be cancelled at any point, and the rest is in `pending`.
        result = driver.run() => result,
    };
    let has_overrun = driver.pending().has_overrun;
    if has_overrun {
        leader.commit(&|state| backups::record_overrun(state, id).map_err(of_backup)).await?;
    }
    let error = {
        let mut pending = driver.pending();
        pending.errors.extend(result.err().map(|status| status.message().to_owned()));
        (!pending.errors.is_empty()).then(|| pending.errors.join("; "))
    };
    let finish = |state: &State| {
        backups::finish(state, id, error.clone(), Vec::new(), Clock::wall()).map_err(of_backup)
    };
    leader.commit(&finish).await?;
    match driver.state().backups().operation(id).and_then(|operation| operation.error.as_ref()) {
        Some(error) => warn!(operation = %id, kind, %volumes, %error, "volume operation failed"),
        None => info!(operation = %id, kind, %volumes, "volume operation finished"),
    }
    driver.run_after().await;
    let has_completed_hooks = driver.operation.phase == Phase::Queued && !driver.pending().has_missed_after;
    leader.progress().entry(id).or_default().has_completed_hooks = has_completed_hooks;
    for part in driver.parts() {
        part.discard_unused_captures().await;
    }
    driver.discard_failed_transfers().await;
    Ok(())
}

impl<'a> Driver<'a> {
    pub(super) fn new(leader: &'a VolumeBackups, operation: Operation) -> Self {
        let target_since = leader.store.latest().backups().target_since;
        Self { leader, operation, target_since, pending: Arc::default() }
    }

    /// Returns a driver for each part of the operation. Only those have a single source and target.
    pub(super) fn parts(&self) -> Vec<Self> {
        let of_part = |part: Cow<'_, Operation>| Self {
            leader: self.leader,
            operation: part.into_owned(),
            target_since: self.target_since,
            pending: self.pending.clone(),
        };
        self.operation.parts().into_iter().map(of_part).collect()
    }

    fn run(&self) -> BoxFuture<'_, Result<(), Status>> {
        Box::pin(async move {
            self.advance(Phase::Running).await?;
            match &self.operation.kind {
                OperationKind::Snapshot { .. } => Box::pin(self.snapshot()).await,
                OperationKind::Restore { .. } => Box::pin(self.restore()).await,
                OperationKind::Move => Box::pin(self.relocate()).await,
                OperationKind::Verify | OperationKind::Maintenance => Box::pin(self.maintain()).await,
                OperationKind::Remove { snapshots, all } => Box::pin(self.remove(snapshots, *all)).await,
            }
        })
    }

    pub(super) fn state(&self) -> Arc<State> {
        self.leader.store.latest()
    }

    pub(super) fn pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the names of the volumes on the source.
    pub(super) fn names(&self) -> Vec<String> {
        self.operation.volumes.iter().map(|volume| volume.name.clone()).collect()
    }

    /// Commits a phase, unless an earlier leader has.
    pub(super) async fn advance(&self, phase: Phase) -> Result<(), Status> {
        if self.operation.phase >= phase {
            return Ok(());
        }
        let id = self.operation.id;
        self.leader
            .commit(&|state| backups::advance(state, id, phase, Clock::wall()).map_err(of_backup))
            .await
    }

    /// Holds the volumes, and waits until their tasks have stopped. The reconciler fails a hold that lasts too long.
    pub(super) async fn stop_tasks(&self) -> Result<(), Status> {
        self.show("stopping the services".to_owned());
        self.advance(Phase::Stopping).await?;
        let has_stopped = |state: &State| {
            let operation = state.backups().operation(self.operation.id);
            operation.is_some_and(|it| !it.is_finished() && backups::has_stopped(state, it))
        };
        self.leader.wait_for(&has_stopped).await;
        Ok(())
    }

    /// Sets the step that users see.
    pub(super) fn show(&self, step: String) {
        let mut all = self.leader.progress();
        let progress = all.entry(self.operation.id).or_default();
        *progress =
            Progress { step, estimated_downtime_ms: progress.estimated_downtime_ms, ..Progress::default() };
    }

    /// Runs a step of this operation, and reports its progress.
    pub(super) fn step(&self, node: NodeId, kind: Kind) -> BoxFuture<'_, Result<VolumeStepResult, Status>> {
        let id = self.operation.id;
        Box::pin(async move {
            let report =
                |bytes: VolumeStepProgress| self.leader.progress().entry(id).or_default().bytes = bytes;
            self.start_step(node, kind).await?.finish(&report).await
        })
    }

    pub(super) async fn start_step(&self, node: NodeId, kind: Kind) -> Result<RunningStep, Status> {
        self.leader
            .steps
            .start(node, VolumeStep { operation: self.operation.id.to_string(), kind: Some(kind) })
            .await
    }

    /// Returns the current version of the set that has or gets a volume's snapshot.
    pub(super) fn set(&self, volume: &OperationVolume) -> Result<Arc<BackupSet>, Status> {
        let set = volume.snapshot_set().and_then(|id| self.state().backups().sets.get(&id).cloned());
        set.ok_or_else(|| Status::not_found(format!("the snapshots of volume {} were removed", volume.name)))
    }

    /// Commits what a step has found or changed in one repository.
    pub(super) async fn record(
        &self,
        set: &BackupSet,
        location: Location,
        change: &(dyn Fn(&mut BackupSet) + Sync),
    ) -> Result<(), Status> {
        let update = |state: &State| {
            if location == Location::Bucket && state.backups().target_since != self.target_since {
                return Err(Status::aborted("the cluster's bucket was changed meanwhile: try again"));
            }
            Ok(backups::update_set(state, set.id, change))
        };
        self.leader.commit(&update).await
    }

    /// Describes the failure of an action on one repository, such as `cannot verify volume db in the bucket: CAUSE`.
    pub(super) fn failure(
        &self,
        action: &str,
        set: &BackupSet,
        location: Location,
        status: &Status,
    ) -> String {
        format!(
            "cannot {action} volume {} {}: {}",
            set.name,
            describe(&self.state(), location),
            status.message()
        )
    }
}
