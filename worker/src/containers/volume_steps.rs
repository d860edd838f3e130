//! The steps of snapshots, restores and moves that depend on a volume's containers. All functions block.

use super::{Containers, volume::users};
use crate::{
    executor::freeze::{FreezeError, while_frozen, while_stopped},
    storage::volumes::{StepContext, VolumeCopies, VolumeStepError},
};
use proto::{
    model::volume_backup::{LIVE_PASSES_MAX, TARGET_PAUSE},
    wire::{
        VolumeStepResult,
        volume_step::{Capture, Commit, Pass, Retire, Transfer},
    },
};
use std::{
    error::Error,
    io,
    time::{Duration, Instant},
};
use tracing::info;
use worker_core::{own_task::is_own, volumes::uses_volume};
use worker_files::{Cutter, mirror::MirrorError};

type StepResult = Result<VolumeStepResult, VolumeStepError>;

/// Makes the freezes of several nodes overlap, so that their captures are from one instant.
pub trait FreezeBarrier {
    /// Reports that this node's writers are frozen.
    fn arrive(&self);
    /// Blocks until all nodes have arrived. Returns false at the deadline, or if the step is cancelled.
    fn wait(&self, deadline: Instant) -> bool;
}

impl Containers {
    /// Reports the free space, and those of the volumes that exist.
    pub fn probe_volumes(&self, copies: &VolumeCopies, names: &[String]) -> StepResult {
        let tasks = self.0.node.ledger.tasks().map_err(|error| unlisted(error.into()))?;
        let mut result = VolumeStepResult { free_bytes: copies.free_bytes()?, ..Default::default() };
        for name in names {
            let Some(mut volume) = copies.probe(name)? else { continue };
            let standalone = tasks.iter().filter(|task| is_own(task) && uses_volume(task, name));
            volume.standalone_containers = standalone.map(|task| task.spec.name.to_string()).collect();
            result.volumes.insert(name.clone(), volume);
        }
        Ok(result)
    }

    /// Mirrors volumes to their captures, which a failure removes.
    pub fn capture_volumes(
        &self,
        copies: &VolumeCopies,
        step: &StepContext,
        request: &Capture,
        barrier: Option<&dyn FreezeBarrier>,
    ) -> StepResult {
        let pause = self.run_capture_passes(copies, step, request, barrier).inspect_err(|error| {
            // The repetition of a cancelled step reuses the files.
            if !matches!(error, VolumeStepError::Cancelled) {
                request.volumes.iter().for_each(|name| copies.abort_capture(name));
            }
        })?;
        if request.pass() != Pass::Live {
            request.volumes.iter().for_each(|name| copies.complete_capture(&step.operation, name));
        }
        Ok(VolumeStepResult {
            pause_ms: pause.as_millis().try_into().unwrap_or(i64::MAX),
            ..Default::default()
        })
    }

    /// Passes one pass of a transfer to `send`, in chunks.
    pub fn send_volume(
        &self,
        copies: &VolumeCopies,
        step: &StepContext,
        request: &Transfer,
        send: &mut dyn FnMut(Vec<u8>) -> io::Result<()>,
    ) -> StepResult {
        let (name, mut stream) = (&request.volume, Cutter::new(send));
        let totals = if request.pass() == Pass::Live {
            copies.send(step, name, true, &mut stream)?
        } else {
            let names = std::slice::from_ref(name);
            while_stopped(&self.0.node, names, || copies.send(step, name, false, &mut stream))
                .map_err(|error| inconsistent(names, error))??
        };
        Ok(VolumeStepResult {
            size_bytes: totals.read_bytes,
            added_bytes: totals.written_bytes,
            ..Default::default()
        })
    }

    /// Makes an operation's staging directory the data of a volume that no container runs on.
    pub fn commit_volume(&self, copies: &VolumeCopies, operation: &str, request: Commit) -> StepResult {
        let Commit { volume, keep_as, labels, in_place, keeps_empty } = request;
        let (kept, labels) =
            ((!keep_as.is_empty()).then_some(keep_as.as_str()), labels.into_iter().collect());
        let check_unused = || self.check_unused(&volume);
        let overwritten = if in_place {
            copies.commit_in_place(operation, &volume, &keep_as, keeps_empty, &check_unused)?
        } else {
            None
        };
        let is_kept = overwritten.map_or_else(
            || copies.commit(operation, &volume, kept, keeps_empty, labels, &check_unused),
            Ok,
        )?;
        info!(operation, volume, keep_as, is_kept, "volume data committed");
        Ok(VolumeStepResult { is_kept, ..Default::default() })
    }

    /// Renames a volume that no container runs on.
    pub fn retire_volume(&self, copies: &VolumeCopies, request: Retire) -> StepResult {
        let Retire { volume, keep_as } = request;
        let is_kept = copies.retire(&volume, &keep_as, &|| self.check_unused(&volume))?;
        info!(volume, keep_as, is_kept, "volume retired");
        Ok(VolumeStepResult { is_kept, ..Default::default() })
    }

    /// Returns how long the containers were frozen.
    fn run_capture_passes(
        &self,
        copies: &VolumeCopies,
        step: &StepContext,
        request: &Capture,
        barrier: Option<&dyn FreezeBarrier>,
    ) -> Result<Duration, VolumeStepError> {
        let (node, names) = (&self.0.node, &request.volumes);
        let pass = |is_live: bool, deadline: Option<Instant>| {
            names.iter().try_for_each(|name| copies.capture_pass(step, name, is_live, deadline))
        };
        match request.pass() {
            Pass::Live => pass(true, None).map(|()| Duration::ZERO),
            Pass::Stopped => {
                while_stopped(node, names, || pass(false, None))
                    .map_err(|error| inconsistent(names, error))??;
                Ok(Duration::ZERO)
            }
            Pass::Frozen => {
                let max_pause = Duration::from_millis(request.max_pause_ms.unsigned_abs());
                // With a barrier, the leader has run the live passes of all nodes.
                for _ in (0..LIVE_PASSES_MAX).filter(|_| barrier.is_none()) {
                    let start = Instant::now();
                    pass(true, None)?;
                    if start.elapsed() <= max_pause.min(TARGET_PAUSE) {
                        break;
                    }
                }
                let exceeded = || VolumeStepError::PauseExceeded(names.join("`, `"), max_pause);
                let frozen_pass = |deadline: Instant| {
                    barrier.inspect(|it| it.arrive());
                    pass(false, Some(deadline))?;
                    match barrier.is_none_or(|it| it.wait(deadline)) {
                        true => Ok(()),
                        false if step.cancel.is_cancelled() => Err(VolumeStepError::Cancelled),
                        false => Err(exceeded()),
                    }
                };
                match while_frozen(node, names, max_pause, frozen_pass) {
                    Err(FreezeError::Expired)
                    | Ok((Err(VolumeStepError::Mirror(_, MirrorError::Deadline)), _)) => Err(exceeded()),
                    Err(error) => Err(inconsistent(names, error)),
                    Ok((passed, pause)) => passed.map(|()| pause),
                }
            }
        }
    }

    fn check_unused(&self, volume: &str) -> Result<(), VolumeStepError> {
        let users = users(&self.0.node, volume).map_err(|error| unlisted(error.into()))?;
        if users.is_empty() {
            Ok(())
        } else {
            Err(VolumeStepError::InUse(volume.to_owned(), users.join(", ")))
        }
    }
}

fn inconsistent(volumes: &[String], error: FreezeError) -> VolumeStepError {
    VolumeStepError::Containers(
        format!("make a consistent copy of volume `{}`", volumes.join("`, `")),
        error.into(),
    )
}

fn unlisted(error: Box<dyn Error + Send + Sync>) -> VolumeStepError {
    VolumeStepError::Containers("list the node's containers".to_owned(), error)
}
