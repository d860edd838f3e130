//! The OCI spec of a build's container: that of a task, with limits that protect the node's services.

use super::{BuildCommand, BuildRunError, BuildSettings};
use crate::executor::{Node, disk_limits, of_node};
use oci_spec::runtime::Spec;
use proto::model::{Confinement, ContainerSpec, IoLimits, Limits, SwapLimit, TaskId};
use worker_core::oci_spec::{
    Architecture, GeneratedFiles, Identity, ImageConfig, NetworkNamespace, ResolvedMount, SpecInput, build,
};

/// An eighth of a task's CPU weight.
const CPU_SHARES: u64 = 128;
/// About a fifth of a task's I/O weight with `io.weight`, and an eighth with BFQ.
const IO_WEIGHT: u16 = 12;
/// The most processes and threads of one command.
const MAX_PIDS: u64 = 8192;
/// The kernel kills these processes first when the node runs out of memory.
const OOM_SCORE_ADJ: i32 = 1000;

/// Returns a command's memory limit in bytes, or 0 for none.
pub(super) fn memory_limit(node: &Node, settings: &BuildSettings) -> u64 {
    settings.memory_limit(node.description.memory_bytes, node.runtime.has_memory_controller())
}

/// Builds the spec. Blocks.
pub(super) fn create(
    node: &Node,
    id: TaskId,
    command: &BuildCommand,
    identity: &Identity,
    mounts: &[ResolvedMount],
    network: &NetworkNamespace,
) -> Result<Spec, BuildRunError> {
    let container = container(command)?;
    let limits = Limits {
        memory_bytes: Some(memory_limit(node, &command.settings)).filter(|bytes| *bytes > 0),
        // The default limit only reserves memory for services, so a compiler on a small server may swap.
        swap: if command.settings.memory_bytes.is_none() { SwapLimit::Unlimited } else { SwapLimit::None },
        pids: Some(MAX_PIDS),
        ..Limits::default()
    };
    let io = IoLimits { weight: disk_limits::has_weights().then_some(IO_WEIGHT), ..IoLimits::default() };
    let input = SpecInput {
        task: id,
        container: &container,
        limits: &limits,
        image: &ImageConfig::default(),
        identity,
        mounts,
        network,
        cgroup_path: &node.runtime.cgroup_path(id),
        node_cgroups: node.runtime.node_cgroups(),
        // They are among `mounts`, read-only.
        files: &GeneratedFiles::default(),
        available_capabilities: &node.capabilities,
        architecture: Architecture::NATIVE,
        of_node: &of_node::look_up(&container.confinement, &io).map_err(BuildRunError::start)?,
    };
    let mut spec = build(&input).map_err(BuildRunError::start)?;
    if let Some(resources) = spec.linux_mut().as_mut().and_then(|linux| linux.resources_mut().as_mut()) {
        resources.cpu_mut().get_or_insert_default().set_shares(Some(CPU_SHARES));
    }
    Ok(spec)
}

fn container(command: &BuildCommand) -> Result<ContainerSpec, BuildRunError> {
    // The general error quotes the value, which may be a secret here.
    if let Some(variable) = command.env.iter().find(|it| it.contains('\0') || it.starts_with('=')) {
        let name = variable.split(['=', '\0']).next().unwrap_or_default();
        return Err(BuildRunError::Start(format!(
            "invalid environment variable `{name}`: it needs a name, and cannot contain a NUL byte"
        )));
    }
    if command.args.is_empty() {
        return Err(BuildRunError::Start("the command is empty: specify a program".to_owned()));
    }
    let settings = &command.settings;
    Ok(ContainerSpec {
        args: command.args.clone(),
        // A name without a value unsets the default, which BuildKit does not have.
        env: ["HOSTNAME".to_owned()].into_iter().chain(command.env.iter().cloned()).collect(),
        workdir: Some(command.workdir.clone()).filter(|path| !path.is_empty()),
        hostname: Some(settings.effective_hostname().to_owned()),
        ulimits: settings.ulimits.clone(),
        oom_score_adj: OOM_SCORE_ADJ,
        confinement: Confinement {
            privileged: command.is_insecure,
            shm_bytes: settings.shm_bytes,
            ..Confinement::default()
        },
        ..ContainerSpec::default()
    })
}
