//! `--entrypoint ""`, as docker's `run` has it: the image's entrypoint and its command are void.

use proto::wire::ContainerSpec;
use std::mem;

/// Nothing would be run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("clearing the entrypoint also clears the image's command: specify a command after the image")]
pub struct NothingToRun;

/// Removes the image's entrypoint but not its command, as an empty list does in Compose files and the Docker API.
pub fn clear(container: &mut ContainerSpec) {
    if leave_out(container).is_err() {
        container.entrypoint = vec![String::new()];
    }
}

/// Has a container run what was written behind the image, and nothing before it.
pub fn leave_out(container: &mut ContainerSpec) -> Result<(), NothingToRun> {
    if container.args.is_empty() {
        return Err(NothingToRun);
    }
    container.entrypoint = mem::take(&mut container.args);
    Ok(())
}
