//! Validates the resource limits of containers, and changes them while a standalone container runs.

use super::{disk_limits, node::Node};
use proto::{
    blocking,
    error_chain::Chain,
    model::{
        Task, TaskSpec,
        standalone::{CgroupOptions, ContainerOptions},
    },
};
use std::sync::Arc;
use worker_core::oci_spec::{DiskWeight, SpecError, cgroup_options};
use worker_runtime::{Running, RunningError};

/// Why a container cannot have its limits.
#[derive(Debug, thiserror::Error)]
pub enum LimitsError {
    /// A value is invalid, or unsupported on this node.
    #[error(transparent)]
    Invalid(#[from] SpecError),
    /// A block device is missing or unsuitable.
    #[error("{0}")]
    Disk(String),
    /// The kernel rejected a value, such as a memory limit below the current usage.
    #[error("cannot change the container's limits")]
    Kernel(#[source] RunningError),
}

/// The result of validating a container's limits.
pub(super) struct Checked {
    /// The device weights that the kernel supports.
    pub disk_weights: Vec<DiskWeight>,
    /// One for each option that has no effect.
    pub warnings: Vec<String>,
}

/// Validates a container's limits against this node, and returns warnings.
pub(crate) async fn check(
    node: &Arc<Node>,
    task: &Task,
    options: &ContainerOptions,
) -> Result<Vec<String>, LimitsError> {
    Ok(checked(node, task, &options.cgroup).await?.warnings)
}

/// Validates the limits of a running container, applies them, and returns warnings. After an error, some may have changed.
pub(crate) async fn apply(
    node: &Arc<Node>,
    task: &Task,
    options: &ContainerOptions,
    running: &Running,
) -> Result<Vec<String>, LimitsError> {
    let warnings = check(node, task, options).await?;
    let spec = &task.spec.task;
    // The kernel lacks the weight's files where it has no I/O weights, and they are then skipped.
    let resources = cgroup_options::updated_resources(
        spec,
        &options.cgroup,
        node.runtime.node_cgroups(),
        spec.io.weight,
    )?;
    let running = running.clone();
    blocking(move || running.update(&resources)).await.map_err(LimitsError::Kernel)?;
    Ok(warnings)
}

/// Like [`check`], and also resolves the devices that have weights.
pub(super) async fn checked(
    node: &Arc<Node>,
    task: &Task,
    options: &CgroupOptions,
) -> Result<Checked, LimitsError> {
    let (node, spec, options) = (node.clone(), task.spec.clone(), options.clone());
    blocking(move || check_on_node(&node, &spec.task, &options)).await
}

fn check_on_node(node: &Node, task: &TaskSpec, options: &CgroupOptions) -> Result<Checked, LimitsError> {
    let mut warnings = cgroup_options::check(task, options, &node.runtime.cgroup_support())?;
    if task.io.weight.is_some() && !disk_limits::has_weights() {
        warnings
            .push("--blkio-weight is ignored: this node's kernel does not support I/O weights".to_owned());
    }
    let mut disk_weights = Vec::new();
    for device in &options.device_weights {
        match disk_limits::device_weight(device)
            .map_err(|error| LimitsError::Disk(Chain(&error).to_string()))?
        {
            Some(weight) => disk_weights.push(weight),
            None => warnings.push(format!(
                "--blkio-weight-device is ignored for {}: it requires the bfq I/O scheduler",
                device.path
            )),
        }
    }
    Ok(Checked { disk_weights, warnings })
}
