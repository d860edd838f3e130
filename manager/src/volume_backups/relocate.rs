//! Moves volumes: copies them while their services run, stops those, and sends the rest.

use super::{checks, driver::Driver, millis, steps::hostname};
use manager_core::{
    backups::bound_directory,
    state::records::backups::{OperationKind, OperationVolume, Phase},
};
use proto::{
    model::host_path::MOVED_FROM_LABEL,
    wire::{
        VolumeStepResult,
        volume_step::{Discard, Kind, Pass, Transfer},
    },
};
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;
use tracing::debug;

const LIVE_PASSES_MAX: usize = 3;
/// After a pass that is shorter, another one would not reduce the downtime noticeably.
const SHORT_PASS: Duration = Duration::from_millis(500);
/// The estimate's allowance for stopping and starting a task.
const RESTART_TIME: Duration = Duration::from_secs(2);

impl Driver<'_> {
    pub(super) async fn relocate(&self) -> Result<(), Status> {
        let source = match self.probe_source().await {
            // The target has all data by then. Only the volumes' labels are lost with the source.
            Err(_) if self.operation.phase == Phase::Switching => VolumeStepResult::default(),
            probed => probed?,
        };
        if self.operation.phase < Phase::Stopping {
            checks::only_tasks(&hostname(&self.state(), self.operation.source), &source)?;
            let bytes = source.volumes.values().map(|volume| volume.size_bytes).sum();
            self.probe_target(bytes).await?;
            self.pull_images().await?;
            self.copy_live(&source).await?;
        }
        if self.operation.phase < Phase::Switching {
            self.stop_tasks().await?;
            self.transfer(Pass::Stopped, "final pass", None).await?;
        }
        let labels = |volume: &OperationVolume| {
            let mut labels = checks::labels(&source, &volume.name);
            // Without this label, the target would reject every mount of the volume.
            if let Some(directory) = bound_directory(&self.state(), &volume.name, self.operation.source) {
                labels.entry(MOVED_FROM_LABEL.to_owned()).or_insert_with(|| directory.to_owned());
            }
            labels
        };
        self.switch(&labels).await
    }

    /// Frees the file indexes that a failed move leaves in the source's memory. After a success, the retirement frees them.
    pub(super) async fn discard_failed_transfers(&self) {
        let id = self.operation.id;
        let has_failed = self.state().backups().operation(id).is_some_and(|it| it.error.is_some());
        if self.operation.kind != OperationKind::Move || !has_failed {
            return;
        }
        if let Err(status) = self.step(self.operation.source, Kind::Discard(Discard::default())).await {
            debug!(operation = %id, error = status.message(), "transfers not discarded");
        }
    }

    /// Probes the source, which must have all volumes.
    pub(super) async fn probe_source(&self) -> Result<VolumeStepResult, Status> {
        let hostname = hostname(&self.state(), self.operation.source);
        self.show(format!("checking node {hostname}"));
        let probed = self.leader.steps.probe(self.operation.source, self.names()).await?;
        match self.names().into_iter().find(|name| !probed.volumes.contains_key(name)) {
            Some(name) => Err(Status::not_found(format!(
                "volume {name} not found on node {hostname}: see `shoal volume ls --cluster`"
            ))),
            None => Ok(probed),
        }
    }

    /// Repeats live passes while they get much shorter. The last one predicts the final pass.
    async fn copy_live(&self, source: &VolumeStepResult) -> Result<(), Status> {
        let mut previous = Duration::MAX;
        for number in 1..=LIVE_PASSES_MAX {
            let started = Instant::now();
            self.transfer(Pass::Live, &format!("pass {number}"), (number == 1).then_some(source)).await?;
            let took = started.elapsed();
            let is_last = took < SHORT_PASS || took > previous / 2;
            // The first pass sends everything.
            if number > 1 || is_last {
                let estimate = Some(millis(took + RESTART_TIME));
                self.leader.progress().entry(self.operation.id).or_default().estimated_downtime_ms = estimate;
            }
            if is_last {
                break;
            }
            previous = took;
        }
        Ok(())
    }

    /// Sends one pass of each volume. `sizes` has their sizes, if the pass reads all data.
    async fn transfer(
        &self,
        pass: Pass,
        label: &str,
        sizes: Option<&VolumeStepResult>,
    ) -> Result<(), Status> {
        for volume in self.names() {
            let to = self.leader.steps.peer(self.operation.target)?;
            self.show(format!("copying {volume} to node {} ({label})", to.hostname));
            let bytes = sizes.and_then(|sizes| sizes.volumes.get(&volume)).map_or(0, |it| it.size_bytes);
            self.leader.progress().entry(self.operation.id).or_default().expected_bytes = bytes;
            let transfer = Transfer { volume, to: Some(to), pass: pass.into() };
            self.step(self.operation.source, Kind::Transfer(transfer)).await?;
        }
        Ok(())
    }
}
