//! Serves the export, import and removal of volumes on container streams.

use super::{
    Containers,
    archive::{PIECES_MAX, forward_stdin, stdout_writer},
    refusal, say,
};
use crate::{
    executor::{
        Node,
        freeze::{FreezeError, while_frozen, while_stopped},
    },
    storage::volumes::{ExportCopy, NamedVolumeError, TransferError},
};
use futures::Stream;
use proto::{
    aligned_timer::nap,
    blocking,
    error_chain::{Chain, full_chain},
    model::{
        Task, TaskState,
        volume_backup::{DEFAULT_MAX_PAUSE, LIVE_PASSES_MAX, TARGET_PAUSE},
    },
    wire::{
        ContainerInput, ContainerOutput, ContainerRefusal, ProgramEnded, ProgramStarted, VolumeTransfer,
        container_output::Kind,
    },
};
use std::{
    error::Error,
    io::Write,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};
use tokio::sync::mpsc;
use tracing::info;
use worker_core::{
    own_task::{is_active, is_own},
    volumes::{mounts_volume, uses_volume},
};
use worker_files::{END_OF_ARCHIVE, Pieces};

impl Containers {
    /// Exports or imports a volume, and sends `ended` on success.
    pub(super) async fn transfer_volume(
        &self,
        VolumeTransfer { name, is_import, unprivileged, stack, .. }: VolumeTransfer,
        inputs: impl Stream<Item = ContainerInput> + Send + Unpin,
        outputs: &mpsc::Sender<ContainerOutput>,
    ) -> Result<(), ContainerRefusal> {
        let action = if is_import { "import" } else { "export" };
        info!(volume = name, action, "volume transfer requested");
        let (node, volume) = (self.0.node.clone(), name.clone());
        let transferred = if is_import {
            let stack = Some(stack).filter(|stack| !stack.is_empty());
            if stack.is_some() {
                say(outputs, Kind::Started(ProgramStarted::default())).await;
            }
            let (chunks, mut queue) = mpsc::channel::<Vec<u8>>(PIECES_MAX);
            let import = blocking(move || {
                let archive = Pieces::new(|| queue.blocking_recv());
                node.volumes
                    .import(&volume, archive, unprivileged, stack.as_deref(), &|| users(&node, &volume))
            });
            tokio::select! {
                imported = import => imported,
                never = forward_stdin(inputs, chunks) => match never {},
            }
        } else {
            let outputs = outputs.clone();
            blocking(move || export(&node, &volume, &outputs)).await
        };
        transferred.map_err(|error| {
            let host = &self.0.node.description.hostname;
            refusal(format!("cannot {action} volume `{name}` on node {host}: {}", Chain(&error)))
        })?;
        say(outputs, Kind::Ended(ProgramEnded { code: 0 })).await;
        Ok(())
    }
}

/// Sends a volume's archive and any warnings. Blocking.
fn export(node: &Node, name: &str, outputs: &mpsc::Sender<ContainerOutput>) -> Result<(), TransferError> {
    let (names, mut archive) = ([name.to_owned()], stdout_writer(outputs));
    let sockets = match while_stopped(node, &names, || node.volumes.export(name, None, &mut archive)) {
        Err(FreezeError::Running(_)) => {
            let mut copy = ExportCopy::new(&node.volumes, name);
            let frozen = freeze_copy(node, &names, &mut copy).map_err(TransferError::Inconsistent)?;
            node.volumes.export(name, Some(&frozen), &mut archive)?
        }
        exported => exported.map_err(|error| TransferError::Inconsistent(error.into()))??,
    };
    archive.write_all(&END_OF_ARCHIVE).and_then(|()| archive.flush()).map_err(TransferError::Stream)?;
    if sockets > 0 {
        let warning = format!("volume `{name}` has sockets, which tar cannot store: {sockets} skipped");
        // Fails only if the client is gone.
        let _ = outputs.blocking_send(ContainerOutput { kind: Some(Kind::Stderr(warning.into_bytes())) });
    }
    Ok(())
}

/// Copies a volume as it is at one instant, and returns the copy's directory. Blocking.
fn freeze_copy(
    node: &Node,
    names: &[String],
    copy: &mut ExportCopy,
) -> Result<PathBuf, Box<dyn Error + Send + Sync>> {
    for _ in 0..LIVE_PASSES_MAX {
        let start = Instant::now();
        copy.pass(None)?;
        if start.elapsed() <= TARGET_PAUSE {
            break;
        }
    }
    Ok(while_frozen(node, names, DEFAULT_MAX_PAUSE, |deadline| copy.pass(Some(deadline)))?.0?)
}

/// Removes a volume that the leader has found unused by services. Terminated tasks never restart, so unlike stopped
/// standalone containers they do not keep it. Idempotent and blocking.
pub(super) fn remove(node: &Node, volume: &str) -> Result<(), String> {
    info!(volume, "volume removal requested");
    match node.volumes.remove_named(volume, &|| obstacle(node, volume)) {
        Ok(_) | Err(NamedVolumeError::NotFound(_)) => Ok(()),
        Err(NamedVolumeError::Needed { reason, .. }) => Err(reason),
        Err(error) => Err(full_chain(&error)),
    }
}

/// Returns the container that keeps a volume from being removed. Blocking.
fn obstacle(node: &Node, volume: &str) -> Option<String> {
    let reason = |task: &Task| match is_own(task) {
        true => Some(format!("it is in use by container {}: remove that first", task.spec.name)),
        false => (!task.status.state.is_terminal() && mounts_volume(task, &node.description, volume))
            .then(|| format!("it is in use by task {}: retry once that has stopped", task.name())),
    };
    match node.ledger.tasks() {
        Ok(tasks) => tasks.iter().filter(|task| uses_volume(task, volume)).find_map(reason),
        Err(error) => Some(full_chain(&error)),
    }
}

/// Deletes retired copies when they expire, or when the disk is full. Never returns.
pub(crate) async fn expire_retired(node: Arc<Node>) {
    const PERIOD: Duration = Duration::from_secs(10);
    loop {
        nap(PERIOD).await;
        let node = node.clone();
        let deleted = blocking(move || {
            let is_full = || node.disks.is_data_disk_full();
            node.volumes.delete_retired(SystemTime::now(), &is_full, &|name| obstacle(&node, name))
        });
        match deleted.await {
            Ok(names) => names.iter().for_each(|volume| info!(volume, "retired copy deleted")),
            Err(error) => tracing::warn!(error = %Chain(&error), "cannot delete a retired copy"),
        }
    }
}

/// Names the containers that have a volume mounted, or are about to mount it. Blocking.
pub(super) fn users(node: &Node, volume: &str) -> Result<Vec<String>, TransferError> {
    // Such a task is either rejected or finds the import, so its retries must not fail the import.
    let awaits_restore = |task: &Task| {
        task.status.state <= TaskState::Preparing
            && task.required_volumes.iter().any(|required| required == volume)
            && node.volumes.has_vanished(volume)
    };
    let name = |task: &Task| match is_own(task) {
        true => is_active(task).then(|| format!("container {}", task.spec.name)),
        false if awaits_restore(task) || !mounts_volume(task, &node.description, volume) => None,
        false => (!task.status.state.is_terminal()).then(|| format!("task {}", task.name())),
    };
    Ok(node.ledger.tasks()?.iter().filter(|task| uses_volume(task, volume)).filter_map(name).collect())
}
