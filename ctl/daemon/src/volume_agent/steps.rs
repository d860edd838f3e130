//! Dispatches a step to the worker or to restic.

use super::{Service, blocking, cancelled, locks::Resource, required};
use crate::repositories::Events;
use proto::wire::{
    BackupMode, VolumeStepEvent, VolumeStepProgress, VolumeStepResult,
    volume_step::{Backup, Kind, Pass, Restore},
    volume_step_event,
};
use std::{collections::BTreeSet, path::PathBuf, slice, sync::Arc, time::Duration};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use worker::{Containers, StepContext};

/// How often the free space is checked while restic restores.
const SPACE_CHECK_INTERVAL: Duration = Duration::from_millis(50);

impl Service {
    /// Runs a step under its locks. To stop it, cancel the token and keep polling.
    pub(super) async fn run(
        &self,
        operation: String,
        kind: Kind,
        cancel: CancellationToken,
        events: &Events,
    ) -> Result<VolumeStepResult, Status> {
        let locking = self.agent.locks.lock(resources(&operation, &kind));
        let _locks = cancel.run_until_cancelled(locking).await.ok_or_else(cancelled)?;
        if cancel.is_cancelled() {
            return Err(cancelled());
        }
        let (copies, step) = (self.copies.clone(), context(operation, cancel, events.clone()));
        match kind {
            Kind::Probe(request) => {
                let containers = self.containers()?;
                let probed = blocking(move || containers.probe_volumes(&copies, &request.volumes)).await?;
                let restic_version = self.node.repositories.version().await.unwrap_or_default();
                Ok(VolumeStepResult { restic_version, ..probed })
            }
            Kind::Exec(request) => {
                let containers = self.containers()?;
                Box::pin(containers.run_backup_command(&copies, &step, request)).await?;
                Ok(VolumeStepResult::default())
            }
            Kind::Capture(request) => {
                if Pass::try_from(request.pass).is_err() {
                    return Err(Status::invalid_argument("unknown kind of pass: upgrade this node"));
                }
                if request.pass() == Pass::Frozen && request.max_pause_ms <= 0 {
                    return Err(Status::invalid_argument("a frozen pass needs a positive maximum pause"));
                }
                let containers = self.containers()?;
                let barrier = (!request.barrier.is_empty()).then(|| {
                    self.agent.barriers.register(&request.barrier, step.cancel.clone(), events.clone())
                });
                blocking(move || {
                    containers.capture_volumes(&copies, &step, &request, barrier.as_ref().map(|it| it as _))
                })
                .await
            }
            Kind::Thaw(request) => {
                self.agent.barriers.release(&request.barrier);
                Ok(VolumeStepResult::default())
            }
            Kind::Backup(request) => Box::pin(self.backup(&step, request, events)).await,
            Kind::Restore(request) if !request.from_volume.is_empty() => {
                blocking(move || copies.stage_copy(&step, &request.from_volume, &request.volume)).await?;
                Ok(VolumeStepResult::default())
            }
            Kind::Restore(request) => {
                Box::pin(self.restore(&step, request, events)).await?;
                Ok(VolumeStepResult::default())
            }
            Kind::Transfer(request) => Box::pin(self.transfer(step, request)).await,
            Kind::Commit(request) => {
                let containers = self.containers()?;
                blocking(move || containers.commit_volume(&copies, &step.operation, request)).await
            }
            Kind::Retire(request) => {
                let containers = self.containers()?;
                blocking(move || containers.retire_volume(&copies, request)).await
            }
            Kind::HoldKey(request) => {
                let node = self.node.clone();
                let held = proto::blocking(move || node.hold_backup_key(request.key)).await;
                held.map_err(|error| Status::failed_precondition(error.to_string()))?;
                Ok(VolumeStepResult::default())
            }
            Kind::Space(_) => {
                let agent = self.agent.clone();
                blocking(move || agent.make_room()).await
            }
            Kind::Discard(request) => {
                let agent = self.agent.clone();
                blocking(move || {
                    if !step.operation.is_empty() {
                        copies.discard(&step.operation)?;
                    }
                    request.captures.iter().try_for_each(|volume| copies.remove_capture(volume))?;
                    agent.trim_captures();
                    Ok(VolumeStepResult::default())
                })
                .await
            }
            Kind::Pull(request) => {
                let pulling = Box::pin(crate::images::prefetch::prefetch(&self.node, request));
                step.cancel.run_until_cancelled(pulling).await.ok_or_else(cancelled)??;
                Ok(VolumeStepResult::default())
            }
            Kind::Repository(request) => {
                let running = Box::pin(self.node.repositories.run(request, Some(events)));
                step.cancel.run_until_cancelled(running).await.ok_or_else(cancelled)?
            }
        }
    }

    pub(super) fn containers(&self) -> Result<Containers, Status> {
        let containers = self.node.running_engine().map(|agent| agent.containers().clone());
        containers.ok_or_else(|| Status::unavailable("the node's agent is restarting: try again shortly"))
    }

    async fn backup(
        &self,
        step: &StepContext,
        request: Backup,
        events: &Events,
    ) -> Result<VolumeStepResult, Status> {
        let repository = required(request.repository, "repository")?;
        let snapshot = required(request.snapshot, "snapshot")?;
        let mode = BackupMode::try_from(snapshot.mode)
            .map_err(|_| Status::invalid_argument("unknown backup mode: upgrade this node"))?;
        let source = self.backup_source(step, &request.volume, mode).await?;
        let running = self.node.repositories.backup(&repository, &snapshot, &source, Some(events));
        let result = step.cancel.run_until_cancelled(running).await.ok_or_else(cancelled)??;
        // restic cannot detect files that `volume rm` removed before it listed them.
        self.backup_source(step, &request.volume, mode).await?;
        Ok(result)
    }

    async fn backup_source(
        &self,
        step: &StepContext,
        volume: &str,
        mode: BackupMode,
    ) -> Result<PathBuf, Status> {
        let (copies, operation, volume) = (self.copies.clone(), step.operation.clone(), volume.to_owned());
        blocking(move || match mode {
            BackupMode::Freeze | BackupMode::Stop => copies.captured(&operation, &volume),
            BackupMode::Dump => copies.dumped(&operation, &volume),
            BackupMode::Live => copies.data(&volume),
        })
        .await
    }

    async fn restore(&self, step: &StepContext, request: Restore, events: &Events) -> Result<(), Status> {
        let repository = required(request.repository, "repository")?;
        let target = (self.copies.clone(), step.operation.clone(), request.volume);
        let (copies, operation, volume) = target.clone();
        let Some(dir) = blocking(move || copies.begin_restore(&operation, &volume)).await? else {
            return Ok(());
        };
        let (copies, operation, volume) = target;
        // Dropping the first future kills restic; the others have no effects.
        let restored = tokio::select! {
            restored = self.node.repositories.restore(&repository, &request.snapshot, &dir, Some(events)) => restored,
            status = self.until_full(&volume) => Err(status),
            () = step.cancel.cancelled() => Err(cancelled()),
        };
        let is_complete = restored.is_ok();
        blocking(move || {
            if is_complete {
                return copies.complete_staging(&operation, &volume);
            }
            copies.abort_staging(&operation, &volume);
            Ok(())
        })
        .await?;
        restored
    }

    /// Waits until the disk has no more space for a volume's staging directory.
    async fn until_full(&self, volume: &str) -> Status {
        loop {
            sleep(SPACE_CHECK_INTERVAL).await;
            let (copies, volume) = (self.copies.clone(), volume.to_owned());
            if let Err(status) = blocking(move || copies.check_space(&volume, 0)).await {
                return status;
            }
        }
    }
}

/// Returns the locks that a step needs. Repositories have restic's own.
fn resources(operation: &str, kind: &Kind) -> BTreeSet<Resource> {
    let volumes: &[String] = match kind {
        Kind::Probe(_)
        | Kind::Pull(_)
        | Kind::Repository(_)
        | Kind::Thaw(_)
        | Kind::Space(_)
        | Kind::HoldKey(_) => {
            return BTreeSet::new();
        }
        Kind::Exec(_) | Kind::Restore(_) => &[],
        Kind::Capture(request) => &request.volumes,
        Kind::Discard(request) => &request.captures,
        // Only a dump is among the operation's files, so its other volumes are stored concurrently.
        Kind::Backup(request)
            if request.snapshot.as_ref().is_some_and(|it| it.mode() != BackupMode::Dump) =>
        {
            return [Resource::Volume(request.volume.clone())].into();
        }
        Kind::Backup(request) => slice::from_ref(&request.volume),
        Kind::Transfer(request) => slice::from_ref(&request.volume),
        Kind::Commit(request) => slice::from_ref(&request.volume),
        Kind::Retire(request) => slice::from_ref(&request.volume),
    };
    let operation = (!operation.is_empty()).then(|| Resource::Operation(operation.to_owned()));
    volumes.iter().cloned().map(Resource::Volume).chain(operation).collect()
}

fn context(operation: String, cancel: CancellationToken, events: Events) -> StepContext {
    let progress = move |done_bytes: u64, total_bytes: u64| {
        let kind = volume_step_event::Kind::Progress(VolumeStepProgress { done_bytes, total_bytes });
        // A slow leader must not prolong a pause.
        let _ = events.try_send(Ok(VolumeStepEvent { kind: Some(kind) }));
    };
    StepContext { operation, cancel, progress: Arc::new(progress) }
}
