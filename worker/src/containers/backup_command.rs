//! Runs the hooks and dump commands of backup policies.

use super::{Containers, OUTPUTS_MAX, program::carry};
use crate::storage::volumes::{StepContext, VolumeCopies, VolumeStepError};
use proto::{
    blocking,
    model::TaskId,
    wire::{ContainerOutput, container_output::Kind, volume_step::Exec},
};
use std::{error::Error, iter};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use worker_core::oci_spec::exec::ExecSpec;
use worker_runtime::Program;

/// The length of the error output that a failure quotes.
const STDERR_BYTES_MAX: usize = 1024;

impl Containers {
    /// Runs a command in a task, and fails unless it exits with 0. Cancelling the step kills it.
    pub async fn run_backup_command(
        &self,
        copies: &VolumeCopies,
        step: &StepContext,
        request: Exec,
    ) -> Result<(), VolumeStepError> {
        let Exec { task_id: task, command, dump_volume } = request;
        let dump = (!dump_volume.is_empty()).then_some(dump_volume);
        let ((outputs, queue), kill) = (mpsc::channel(OUTPUTS_MAX), step.cancel.child_token());
        let consumed = {
            let (copies, step, dump, kill) = (copies.clone(), step.clone(), dump.clone(), kill.clone());
            blocking(move || consume(&copies, &step, dump.as_deref(), queue).inspect_err(|_| kill.cancel()))
        };
        let (exited, stderr) =
            tokio::join!(kill.run_until_cancelled(self.run_tied(&task, command, outputs)), consumed);
        let result = stderr.and_then(|stderr| match exited {
            None => Err(VolumeStepError::Cancelled),
            Some(Ok(0)) => Ok(()),
            Some(Ok(code)) => Err(VolumeStepError::Command { task, code, stderr }),
            Some(Err(error)) => Err(VolumeStepError::Containers(
                format!("run the backup policy's command in task {task}"),
                error,
            )),
        });
        let Some(volume) = dump else { return result };
        let (copies, operation) = (copies.clone(), step.operation.clone());
        blocking(move || {
            result
                .and_then(|()| copies.complete_dump(&operation, &volume))
                .inspect_err(|_| copies.abort_staging(&operation, &volume))
        })
        .await
    }

    /// Sends a command's output, and returns its exit code. Dropping the future kills it.
    async fn run_tied(
        &self,
        task: &str,
        args: Vec<String>,
        outputs: mpsc::Sender<ContainerOutput>,
    ) -> Result<i32, Box<dyn Error + Send + Sync>> {
        let task: TaskId = task.parse()?;
        let program = self.0.node.runtime.exec(task, ExecSpec { args, ..Default::default() }, true).await?;
        let Program { stdin, stdout, stderr, remote: _remote, mut end, .. } = program;
        drop(stdin);
        let exited = CancellationToken::new();
        let code = async {
            let code = end.code().await;
            exited.cancel();
            code
        };
        let stderr = async {
            if let Some(stderr) = stderr {
                carry(stderr, Kind::Stderr, &outputs, &exited).await;
            }
        };
        let (code, ..) = tokio::join!(code, carry(stdout, Kind::Stdout, &outputs, &exited), stderr);
        Ok(code?)
    }
}

/// Stores the standard output as the dump of a volume, or drops it. Returns the end of the error output. Blocking.
fn consume(
    copies: &VolumeCopies,
    step: &StepContext,
    dump: Option<&str>,
    mut queue: mpsc::Receiver<ContainerOutput>,
) -> Result<String, VolumeStepError> {
    let mut stderr = Vec::<u8>::new();
    let mut stdout = iter::from_fn(|| queue.blocking_recv()).filter_map(|output| match output.kind? {
        Kind::Stdout(bytes) => Some(bytes),
        Kind::Stderr(bytes) => {
            stderr.extend(bytes);
            let surplus = stderr.len().saturating_sub(STDERR_BYTES_MAX);
            stderr.drain(..surplus);
            None
        }
        _ => None,
    });
    match dump {
        Some(volume) => copies.write_dump(&step.operation, volume, &mut stdout)?,
        None => stdout.for_each(drop),
    }
    let text = String::from_utf8_lossy(&stderr).replace(char::is_control, " ");
    Ok(match text.trim() {
        "" => "no error output".to_owned(),
        text => text.to_owned(),
    })
}
