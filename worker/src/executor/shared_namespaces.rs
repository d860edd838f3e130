//! Finds the namespaces of other containers that a standalone container or a follower joins.

use super::node::Node;
use crate::ledger::LedgerError;
use proto::model::{
    Propagation, Task, TaskId, TaskNetwork, confinement::IpcNamespace, standalone::ContainerOptions,
};
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};
use worker_core::oci_spec::{NetworkNamespace, ResolvedMount, ResolvedSource, standalone::JoinedNamespaces};
use worker_runtime::{ContainerDir, RuntimeError, StagedMount, StagedOrigin};

const SHM: &str = "/dev/shm";

/// Why a container cannot join another container's namespace.
#[derive(Debug, thiserror::Error)]
pub(super) enum ShareError {
    #[error("cannot join the {kind} namespace of container {id}: it is not running; start it first")]
    NotRunning { kind: &'static str, id: TaskId },
    #[error("cannot join the namespaces of service {0}: its task is not running on this node")]
    NoOwner(proto::model::Name),
    #[error("cannot join the IPC namespace of container {0}: it runs with --ipc none")]
    NoSharedMemory(TaskId),
    #[error(
        "with --userns-remap, the containers whose namespaces are joined must share one remapped user namespace: join \
         only one container, or add --userns host"
    )]
    Users,
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    #[error(transparent)]
    Ledger(#[from] LedgerError),
}

/// The namespaces that a container joins.
#[derive(Debug, Default)]
pub(super) struct SharedNamespaces {
    pub network: Option<SharedNetwork>,
    /// The main process of the container whose PID namespace it joins.
    pid: Option<u32>,
    /// The same for the IPC namespace.
    ipc: Option<u32>,
}

/// The network of another container.
#[derive(Debug)]
pub(super) struct SharedNetwork {
    pub namespace: NetworkNamespace,
    /// The container that has the `hosts`, `hostname` and `resolv.conf` of this network.
    pub owner: TaskId,
    pub hostname: Option<String>,
}

impl SharedNamespaces {
    /// Looks up the containers that the options name. `is_remapped` is whether the joining container has a user namespace.
    /// Blocking.
    pub(super) fn find(
        node: &Node,
        options: &ContainerOptions,
        is_remapped: bool,
    ) -> Result<Self, ShareError> {
        let main_process = |kind: &'static str, id: Option<TaskId>| -> Result<Option<u32>, ShareError> {
            let Some(id) = id else { return Ok(None) };
            Ok(Some(node.runtime.running(id)?.ok_or(ShareError::NotRunning { kind, id })?.pid()))
        };
        let network = main_process("network", options.network_container)?;
        let pid = main_process("PID", options.pid_container)?;
        let ipc = main_process("IPC", options.ipc_container)?;
        if let Some(id) = options.ipc_container
            && node
                .ledger
                .task(id)?
                .is_some_and(|it| it.spec.task.container.confinement.ipc == IpcNamespace::None)
        {
            return Err(ShareError::NoSharedMemory(id));
        }
        if is_remapped {
            // Only the user namespace that owns a namespace can mount its /proc, /sys or /dev/mqueue.
            let joined = [network, pid, ipc].into_iter().flatten();
            let users: BTreeSet<_> = joined.map(|pid| identity(&namespace_path(pid, "user"))).collect();
            if users.len() > 1 || users.contains(&identity(Path::new("/proc/self/ns/user"))) {
                return Err(ShareError::Users);
            }
        }
        let network = options.network_container.zip(network).map(|(id, pid)| shared_network(node, id, pid));
        Ok(Self { network: network.transpose()?, pid, ipc })
    }

    /// Looks up the namespaces that a service's task shares with its owner, if it is a follower. Blocking.
    pub(super) fn of_follower(node: &Node, task: &Task, is_remapped: bool) -> Result<Self, ShareError> {
        let Some(follows) = &task.spec.task.follows else { return Ok(Self::default()) };
        let missing = || ShareError::NoOwner(follows.owner.clone());
        let owner = task.owner.ok_or_else(missing)?;
        let options = ContainerOptions {
            network_container: follows.network.then_some(owner),
            pid_container: follows.pid.then_some(owner),
            ipc_container: follows.ipc.then_some(owner),
            ..ContainerOptions::default()
        };
        let mut shared = Self::find(node, &options, is_remapped)?;
        if let Some(network) = &mut shared.network {
            // A path by PID could lead to any namespace once the owner has exited.
            let is_host = || {
                Ok::<_, LedgerError>(
                    node.ledger.task(owner)?.is_some_and(|it| it.spec.task.network == TaskNetwork::Host),
                )
            };
            network.namespace = match node.network.attachment(&owner.to_string()) {
                Some(attachment) => NetworkNamespace::Joined(attachment.netns),
                None if is_host()? => NetworkNamespace::Host,
                None => return Err(missing()),
            };
        }
        Ok(shared)
    }

    /// Returns a process in the user namespace that the container must share, if it is remapped.
    pub(super) fn user_namespace_member(&self) -> Option<u32> {
        self.pid.or(self.ipc)
    }

    /// Returns the paths of the PID and IPC namespaces.
    pub(super) fn paths(&self) -> JoinedNamespaces {
        JoinedNamespaces {
            pid: self.pid.map(|pid| namespace_path(pid, "pid")),
            ipc: self.ipc.map(|pid| namespace_path(pid, "ipc")),
        }
    }

    /// Adds the `/dev/shm` of the container whose IPC namespace is joined, unless another mount is there.
    pub(super) fn add_shared_memory(
        &self,
        container: &ContainerDir,
        mounts: &mut Vec<ResolvedMount>,
        staged: &mut Vec<StagedMount>,
    ) {
        let is_taken = mounts.iter().any(|mount| Path::new(&mount.target) == Path::new(SHM));
        let Some(pid) = self.ipc.filter(|_| !is_taken) else { return };
        // Staged mounts are numbered by their index.
        let at = container.staged(mounts.len());
        mounts.push(ResolvedMount {
            target: SHM.into(),
            read_only: false,
            source: ResolvedSource::Path(at.clone()),
        });
        let origin = StagedOrigin::Container { pid, path: SHM.into() };
        staged.push(StagedMount {
            at,
            origin,
            subpath: None,
            propagation: Propagation::RPrivate,
            is_containers: false,
        });
    }
}

fn shared_network(node: &Node, id: TaskId, pid: u32) -> Result<SharedNetwork, ShareError> {
    let path = namespace_path(pid, "net");
    let is_host = identity(&path) == identity(Path::new("/proc/self/ns/net"));
    let namespace = if is_host { NetworkNamespace::Host } else { NetworkNamespace::Joined(path) };
    // A container can only join an older one, so the chain has no cycle.
    let mut owner = id;
    while let Some(next) = node.ledger.own_task(owner)?.and_then(|own| own.options.network_container) {
        owner = next;
    }
    Ok(SharedNetwork { namespace, owner, hostname: node.files.hostname(owner) })
}

fn namespace_path(pid: u32, kind: &str) -> PathBuf {
    format!("/proc/{pid}/ns/{kind}").into()
}

/// Returns a value that is equal for two paths of the same namespace; `None` if the process has exited.
fn identity(namespace: &Path) -> Option<PathBuf> {
    fs::read_link(namespace).ok()
}
