//! Makes a task ready to start: image, mounts, network, files, and the spec of its container.

use super::{
    connection::{ConnectError, Connection, await_networks, connect},
    endpoint_settings::stored_endpoints,
    kernel_options,
    limits::LimitsError,
    links::{self, LinkError},
    log::{self, LogPlanError},
    mounts::ResolveError,
    node::Node,
    of_node::OfNodeError,
    project_files::{ProjectFilesError, ProjectMount},
    replicated_mounts::{ReplicatedMountError, ReplicatedMounts},
    secret_mounts::SecretMountsError,
    shared_namespaces::{ShareError, SharedNamespaces},
    standalone_inputs::StandaloneInputs,
};
use crate::network::host_ports::{self, PortError};
use crate::{
    executor::{
        devices::GiveError,
        task_files::{Content, TaskFilesError},
    },
    ledger::{Holding, LedgerError},
    network::host_dns::node_addresses,
    network::networks::NetworkFault,
    storage::volumes::{DirectoryError, MarkError},
};
use proto::{
    blocking,
    model::{
        ContainerSpec, HookPhase, Mount, MountKind, PULL_FAILED, ProbeKind, ServiceSpec, Task, TaskNetwork,
        TaskReason,
    },
};
use std::{
    future::Future,
    net::{Ipv4Addr, Ipv6Addr},
    sync::Arc,
};
use tokio_util::sync::CancellationToken;
use worker_core::{
    disk, edge, etc_files,
    health::{ImageHealthError, Plan, image_health},
    network::node_access::lan_address,
    network::{HostPort, endpoint::is_disconnected},
    oci_spec::{self, Architecture, NetworkNamespace, SpecError, SpecInput, links::LinkTarget},
    own_task::is_own,
    plugin::is_plugin,
    stop_order::StopOrder,
    templates::{self, FillError},
    user_map::{UserMap, needs_users_of_node},
};
use worker_images::{PullError, ReferenceError, StoreError};
use worker_network::Attachment;
use worker_runtime::{
    ContainerStart, IdentityError, Persistence, RuntimeError, Stdin, UserNamespaceError,
    shutdown::ShutdownPolicy,
};

/// A task that can be started.
pub(super) struct Prepared {
    pub start: ContainerStart,
    pub ports: Vec<HostPort>,
    pub has_probes: bool,
    pub project_mounts: Vec<ProjectMount>,
    pub replicated: ReplicatedMounts,
    /// What it reads if it is a service's; those of the node's own are asked for it with their start.
    pub stdin: Stdin,
}

/// Why a task can't be made ready.
#[derive(Debug, thiserror::Error)]
pub(super) enum PrepareError {
    #[error("this node is not accepting new tasks: {0}")]
    Pressure(String),
    #[error(
        "volume `{volume}` has vanished from this node: mount its disk, restore a snapshot with `shoal volume restore \
         {volume}`, or an archive with `shoal volume import --node {node} {volume}`; to start without the data: shoal service leave-data {slot}"
    )]
    VolumeVanished { volume: String, node: String, slot: String },
    #[error("{cause}; to start without the data: shoal service leave-data {slot}")]
    Directory { cause: DirectoryError, slot: String },
    #[error(transparent)]
    Mark(#[from] MarkError),
    #[error(transparent)]
    Replicated(#[from] ReplicatedMountError),
    #[error("cannot look up image `{image}` on this node")]
    Resolve {
        image: String,
        #[source]
        source: StoreError,
    },
    #[error("image `{image}` is not on this node, and is not a valid reference to pull")]
    Reference {
        image: String,
        #[source]
        source: ReferenceError,
    },
    #[error("image `{image}` {PULL_FAILED}")]
    Pull {
        image: String,
        #[source]
        source: Arc<PullError>,
    },
    #[error("cannot use image `{image}`")]
    Hold {
        image: String,
        #[source]
        source: StoreError,
    },
    #[error("cannot resolve the user for image `{image}`")]
    Identity {
        image: String,
        #[source]
        source: IdentityError,
    },
    #[error(transparent)]
    Mount(#[from] ResolveError),
    #[error(transparent)]
    ProjectFiles(#[from] ProjectFilesError),
    #[error("cannot create the directory for the proxy's sockets in the daemon's run directory")]
    ProxySockets(#[source] std::io::Error),
    #[error(transparent)]
    Port(#[from] PortError),
    #[error(transparent)]
    Network(#[from] NetworkFault),
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error(transparent)]
    Files(#[from] TaskFilesError),
    #[error(transparent)]
    Spec(#[from] SpecError),
    #[error(transparent)]
    Template(#[from] FillError),
    #[error(
        "cannot use the health check of image `{image}`: define one for the service, or use --no-healthcheck"
    )]
    Health {
        image: String,
        #[source]
        source: ImageHealthError,
    },
    #[error(transparent)]
    Payloads(#[from] SecretMountsError),
    #[error(transparent)]
    Log(#[from] LogPlanError),
    #[error(transparent)]
    OfNode(#[from] OfNodeError),
    #[error(transparent)]
    Device(#[from] GiveError),
    #[error("{0} conflicts with user namespace remapping on this node (--userns-remap): add --userns host")]
    NeedsUsersOfNode(&'static str),
    #[error(
        "runtime `{0}` not found on this node: start its daemon with --add-runtime {0}=PATH, or choose another runtime"
    )]
    UnknownRuntime(String),
    #[error(transparent)]
    Users(#[from] UserNamespaceError),
    #[error("the container's image was removed from this node: recreate the container")]
    ImageGone,
    #[error(transparent)]
    Limits(#[from] LimitsError),
    #[error(transparent)]
    Share(#[from] ShareError),
    #[error(transparent)]
    Link(#[from] LinkError),
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    /// The task is not wanted any more.
    #[error("task preparation was canceled")]
    Cancelled,
}

/// Prepares one task.
pub(super) struct Preparation<'a, P> {
    pub node: &'a Arc<Node>,
    pub task: &'a Task,
    /// Ends it between two steps, or in the middle of a pull or of a wait for the managers. It does so itself when a part
    /// fails.
    pub cancel: &'a CancellationToken,
    /// Told what is being done.
    pub progress: P,
}

impl<P: Fn(String, Option<TaskReason>) + Send + Sync> Preparation<'_, P> {
    /// Does every step, with the task's templates filled in. What was taken until it fails is to be given back by the
    /// caller.
    pub(super) async fn run(self) -> Result<Prepared, PrepareError> {
        let mut spec = match self.task.spec.task.edge {
            true => Some(proxy_spec(&self.task.spec)),
            false => templates::fill(self.task, &self.node.description)?,
        };
        // A standalone container got the defaults at its creation, and a proxy has its own limits.
        let defaults = &self.node.container_defaults;
        if *defaults != Default::default() && !is_own(self.task) && !self.task.spec.task.edge {
            defaults
                .apply(&mut spec.get_or_insert_with(|| ServiceSpec::clone(&self.task.spec)).task.container);
        }
        for (index, kind) in self.sent_copies().await {
            spec.get_or_insert_with(|| ServiceSpec::clone(&self.task.spec)).task.container.mounts[index]
                .kind = kind;
        }
        let Some(spec) = spec else { return self.carry_out().await };
        let task = Task { spec: Arc::new(spec), ..self.task.clone() };
        Preparation { task: &task, ..self }.carry_out().await
    }

    /// Fails if the node's disk is too full for new tasks, unless the task `is_exempt` or returns to an existing volume: it may
    /// be the program that can free the space.
    pub(super) fn check_disk_pressure(&self, is_exempt: bool) -> Result<(), PrepareError> {
        let is_there = |mount: &Mount| match &mount.kind {
            MountKind::Volume { name: Some(name), .. } => self.node.volumes.has(name),
            _ => false,
        };
        let has_to_run = is_exempt || self.task.spec.task.container.mounts.iter().any(is_there);
        let reason = self.node.disks.refusal().filter(|_| !has_to_run);
        reason.map_or(Ok(()), |reason| Err(PrepareError::Pressure(reason)))
    }

    /// Returns whether the node is under pressure, and its task store shows that the task is a restart.
    async fn restarts_under_pressure(&self) -> bool {
        if self.node.disks.refusal().is_none() {
            return false;
        }
        let ledger = self.node.ledger.clone();
        let tasks = blocking(move || ledger.tasks()).await;
        tasks.is_ok_and(|tasks| tasks.iter().any(|earlier| disk::is_restart_of(self.task, earlier)))
    }

    /// Whether a service's task is restarted in place, which must work without a manager.
    pub(super) fn is_restart(&self) -> bool {
        self.task.status.state.is_terminal()
    }

    /// Fails if a volume that holds the task's data would be recreated empty.
    async fn check_required_volumes(&self) -> Result<(), PrepareError> {
        for volume in self.task.required_volumes.iter().cloned() {
            let slot = format!("{}.{}", self.task.spec.name, self.task.slot);
            if self.node.volumes.has_vanished(&volume) {
                return Err(PrepareError::VolumeVanished {
                    volume,
                    node: self.node.description.hostname.clone(),
                    slot,
                });
            }
            let volumes = self.node.volumes.clone();
            let checked = self.unless_cancelled(blocking(move || volumes.check_directory(&volume))).await?;
            checked.map_err(|cause| PrepareError::Directory { cause, slot })?;
        }
        Ok(())
    }

    async fn carry_out(&self) -> Result<Prepared, PrepareError> {
        // The managers may not have known yet when they chose the node. A standalone container was checked at its creation,
        // and a proxy needs no image.
        let is_edge = self.task.spec.task.edge;
        let is_exempt = is_own(self.task) || is_edge || self.is_restart();
        self.check_disk_pressure(is_exempt || self.restarts_under_pressure().await)?;
        let users = self.users()?;
        let (standalone, shared) = self.standalone_inputs(users.is_some()).await?;
        let standalone = standalone.as_ref();
        let disk_weights = kernel_options::check(self.node, self.task).await?;
        let endpoints = stored_endpoints(self.node, self.task).await?;
        let ports =
            if is_disconnected(&endpoints) { Vec::new() } else { host_ports::host_ports(&self.task.spec) };
        host_ports::check_publishable(&self.node.network, &ports).await?;
        let image = self.image_source().await?;
        self.go_on()?;
        let replicated = ReplicatedMounts::find(&self.node.volumes, self.task).await?;
        self.unless_cancelled(replicated.wait(|message| (self.progress)(message, None))).await??;
        self.check_required_volumes().await?;
        (self.progress)("preparing volumes and network".into(), None);
        // The one mostly waits for the disk, the other for the kernel.
        let inputs = self.furnish(image, standalone.map(|it| &it.options));
        let (mut has, connection) = both(self.cancel, inputs, self.connect(users.clone(), &shared)).await?;
        self.go_on()?;
        if !self.task.spec.task.container.mounts.is_empty() {
            let (volumes, task) = (self.node.volumes.clone(), self.task.clone());
            blocking(move || volumes.mark_directories(&task, false)).await?;
        }
        let project_mounts = match self.is_restart() {
            // The first run has filled the volumes.
            true => Vec::new(),
            false => self.project_mounts((has.identity.uid, has.identity.gid)).await?,
        };
        let (id, attachment) = (self.task.id, connection.as_ref().and_then(|it| it.attachment.clone()));
        has.of_node.disk_weights.extend(disk_weights);
        shared.add_shared_memory(&self.node.runtime.dir(id), &mut has.mounts, &mut has.staged);
        let effective = match standalone {
            Some(standalone) => Some(standalone.complete(self.task, &shared, &mut has)),
            None => shared.network.as_ref().map(|network| {
                let own = self.task.spec.task.container.clone();
                ContainerSpec { hostname: own.hostname.or_else(|| network.hostname.clone()), ..own }
            }),
        };
        let container = effective.as_ref().unwrap_or(&self.task.spec.task.container);
        let cgroup_parent = container.confinement.cgroup_parent.as_deref();
        let (network, files) = match &shared.network {
            Some(shared) => (shared.namespace.clone(), self.node.files.paths(shared.owner)),
            None => (self.namespace(attachment.as_ref()), self.node.files.paths(id)),
        };
        let node_cgroups = self.node.runtime.node_cgroups();
        let mut spec = oci_spec::build(&SpecInput {
            task: id,
            container,
            limits: &self.task.spec.task.limits,
            image: &has.config,
            identity: &has.identity,
            mounts: &has.mounts,
            network: &network,
            cgroup_path: &self.node.runtime.cgroup_path_in(cgroup_parent, id),
            node_cgroups,
            files: &files,
            available_capabilities: &self.node.capabilities,
            architecture: Architecture::NATIVE,
            of_node: &has.of_node,
        })?;
        oci_spec::cdi::apply(&has.edits, &mut spec);
        oci_spec::standalone::join(&mut spec, &shared.paths());
        kernel_options::apply(&mut spec, &self.task.spec.task, node_cgroups.version);
        if let Some(standalone) = standalone {
            standalone.apply(&mut spec, self.task, node_cgroups.version);
        }
        // A container without one of its own has the node's.
        let hostname = spec.hostname().clone().unwrap_or(has.of_node.hostname);
        let holding = Holding { attachment, ports: ports.clone(), devices: has.held };
        let (ledger, has_probes) = (self.node.ledger.clone(), has.plan.is_some());
        let ((), written) = tokio::join!(
            blocking(move || ledger.hold(id, &holding)),
            self.write_files(hostname, connection, has.plan, standalone)
        );
        written?;
        let labels = has.config.labels_of(container);
        let log = log::plan(self.node, self.task, &spec, labels.clone(), has.image_id).await?;
        let stop_signal = has.config.stop_signal_of(container)?;
        let persistence = match standalone {
            Some(standalone) => standalone.persistence,
            None => self.persistence().await?,
        };
        let start = ContainerStart {
            task: id,
            spec,
            labels,
            lower_dirs: has.lower_dirs,
            log: log.config,
            log_attributes: log.attributes,
            stop_signal,
            shutdown: ShutdownPolicy {
                grace_period: container.stop_grace_period,
                is_plugin: is_plugin(self.task),
                order: StopOrder::of(self.task),
            },
            staged: has.staged,
            init: container.init,
            runtime: container.confinement.runtime.clone(),
            users,
            is_build: false,
            is_edge,
            persistence,
        };
        let stdin = match container.stdin_open {
            true if self.task.spec.is_one_off() => Stdin::Once,
            true => Stdin::Kept,
            false => Stdin::None,
        };
        Ok(Prepared { start, ports, has_probes, project_mounts, replicated, stdin })
    }

    /// Decides what becomes of the writable layer of a service's task.
    async fn persistence(&self) -> Result<Persistence, PrepareError> {
        let keeps_files = |task: &Task| task.spec.labels.contains_key(proto::model::stack::KEEP_FILES_LABEL);
        if !keeps_files(self.task) {
            return Ok(if self.is_restart() { Persistence::LogsOnly } else { Persistence::SingleRun });
        }
        let ledger = self.node.ledger.clone();
        let place = |task: &Task| (task.service, task.slot, task.task_version);
        let earlier = blocking(move || ledger.tasks()).await?.into_iter().filter(|it| {
            it.id != self.task.id
                && place(it) == place(self.task)
                && keeps_files(it)
                && self.node.runtime.dir(it.id).path().exists()
        });
        Ok(earlier
            .max_by_key(|it| it.created_at)
            .map_or(Persistence::Durable, |it| Persistence::Inherited(it.id)))
    }

    /// Whom the container's users are on the node, if they are others there.
    pub(super) fn users(&self) -> Result<Option<UserMap>, PrepareError> {
        let task = &self.task.spec.task;
        let users = self.node.users.clone().filter(|_| !task.container.confinement.host_users);
        match needs_users_of_node(task).filter(|_| users.is_some()) {
            Some(option) => Err(PrepareError::NeedsUsersOfNode(option)),
            None => Ok(users),
        }
    }

    /// How the container is probed; what the image says of that counts only if the service leaves it to the image.
    pub(super) fn probes(&self, image: Option<serde_json::Value>) -> Result<Option<Plan>, PrepareError> {
        let container = &self.task.spec.task.container;
        let image = image.filter(|_| container.health.kind == ProbeKind::Image).map(image_health).transpose();
        let failed = |source| PrepareError::Health { image: container.image.clone(), source };
        Ok(Plan::of(container, image.map_err(failed)?.as_ref()))
    }

    fn go_on(&self) -> Result<(), PrepareError> {
        if self.cancel.is_cancelled() { Err(PrepareError::Cancelled) } else { Ok(()) }
    }

    pub(super) async fn unless_cancelled<T>(&self, work: impl Future<Output = T>) -> Result<T, PrepareError> {
        tokio::select! {
            done = work => Ok(done),
            () = self.cancel.cancelled() => Err(PrepareError::Cancelled),
        }
    }

    /// Connects the container to its networks, once they are ready. With `users`, its network namespace belongs to its user
    /// namespace. Returns `None` if it joins another container's network.
    async fn connect(
        &self,
        users: Option<UserMap>,
        shared: &SharedNamespaces,
    ) -> Result<Option<Connection>, PrepareError> {
        if shared.network.is_some() {
            return Ok(None);
        }
        let networks = self.unless_cancelled(await_networks(self.node, self.task)).await??;
        if let Some(users) = users {
            let (node, id) = (self.node.clone(), self.task.id.to_string());
            let member = shared.user_namespace_member();
            blocking(move || -> Result<(), PrepareError> {
                let namespaces = match member {
                    Some(pid) => node.runtime.namespaces_with(pid)?,
                    None => node.runtime.namespaces(&users)?,
                };
                Ok(node.network.take_namespace(&id, namespaces.process()).map_err(ConnectError::Node)?)
            })
            .await?;
        }
        Ok(Some(connect(self.node, self.task, &networks).await?))
    }

    fn namespace(&self, attachment: Option<&Attachment>) -> NetworkNamespace {
        attachment
            .map_or(NetworkNamespace::Host, |attachment| NetworkNamespace::Path(attachment.netns.clone()))
    }

    /// Writes the generated files. A container without a `connection` mounts those of the container whose network it joins.
    async fn write_files(
        &self,
        hostname: String,
        connection: Option<Connection>,
        probes: Option<Plan>,
        standalone: Option<&StandaloneInputs>,
    ) -> Result<(), PrepareError> {
        let (node, id) = (self.node.clone(), self.task.id);
        let link_target = connection.as_ref().filter(|_| standalone.is_some()).and_then(|connection| {
            let in_bridge = connection.attachment.as_ref().filter(|attachment| attachment.access.siblings)?;
            Some(LinkTarget {
                name: self.task.spec.name.to_string(),
                hostname: hostname.clone(),
                addresses: in_bridge.addresses.iter().map(|held| held.address).collect(),
                ..LinkTarget::default()
            })
        });
        let content = match connection {
            Some(connection) => Some(self.content(hostname.clone(), connection, standalone).await),
            None => None,
        };
        let repeats_hooks = self.is_restart() && self.task.spec.task.container.has_hooks();
        let write = move || -> Result<(), TaskFilesError> {
            // Only a container that has run before can be linked to already.
            if let Some(target) = link_target.filter(|_| node.files.hostname(id).is_some()) {
                links::update_parents(&node, id, &target);
            }
            match content {
                Some(content) => node.files.write(id, &content)?,
                None => node.files.write_hostname(id, &hostname)?,
            }
            for phase in [HookPhase::PostStart, HookPhase::PreStop].into_iter().filter(|_| repeats_hooks) {
                node.files.set_hooks_done(id, phase, 0)?;
            }
            probes.map_or(Ok(()), |plan| node.files.write_probes(id, &plan))
        };
        Ok(blocking(write).await?)
    }

    async fn content(
        &self,
        hostname: String,
        connection: Connection,
        standalone: Option<&StandaloneInputs>,
    ) -> Content {
        let network = self.task.spec.task.network;
        let Connection { addresses, names, attachment } = connection;
        let mut gateway: Vec<std::net::IpAddr> = match network {
            TaskNetwork::Host => vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()],
            _ if self.task.spec.scope.restricts_host_gateway => {
                Vec::from_iter(lan_address(&node_addresses()))
            }
            TaskNetwork::Node | TaskNetwork::None => self.node.network.host_gateway().await,
        };
        if attachment.is_some_and(|it| it.external_addresses().iter().all(|held| held.address.is_ipv4())) {
            gateway.retain(|address| address.is_ipv4());
        }
        let mut extra_hosts = etc_files::extra_hosts(&self.task.spec.task.container.hosts, &gateway);
        extra_hosts.push_str(standalone.map_or("", |it| it.links.hosts.as_str()));
        let of_service = self.task.spec.task.container.kernel.as_ref().map(|it| &it.domainname);
        let domainname =
            standalone.map(|it| &it.options.domainname).or(of_service).cloned().unwrap_or_default();
        Content { hostname, domainname, network, names, addresses, extra_hosts }
    }
}

/// Returns the spec with which an edge proxy runs.
fn proxy_spec(assigned: &ServiceSpec) -> ServiceSpec {
    let mut spec = assigned.clone();
    spec.task.container = edge::container(&assigned.task.container);
    spec.task.network = TaskNetwork::Node;
    spec
}

/// Does two parts of a preparation, neither of which may be given up half-way. Once one has failed, the other waits for the
/// managers no longer.
async fn both<A, B>(
    cancel: &CancellationToken,
    one: impl Future<Output = Result<A, PrepareError>>,
    other: impl Future<Output = Result<B, PrepareError>>,
) -> Result<(A, B), PrepareError> {
    let done = tokio::join!(or_cancel(cancel, one), or_cancel(cancel, other));
    match done {
        (Err(PrepareError::Cancelled), Err(fault)) => Err(fault),
        (one, other) => Ok((one?, other?)),
    }
}

async fn or_cancel<T>(
    cancel: &CancellationToken,
    part: impl Future<Output = Result<T, PrepareError>>,
) -> Result<T, PrepareError> {
    part.await.inspect_err(|_| cancel.cancel())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::ready;

    #[tokio::test]
    async fn a_fault_is_told_although_another_part_waits_for_the_managers() {
        let waits = |cancel: CancellationToken| async move {
            cancel.cancelled().await;
            Err::<(), _>(PrepareError::Cancelled)
        };
        let fails = || ready(Err::<(), _>(PrepareError::Pressure("full".into())));
        let cancel = CancellationToken::new();
        let told = both(&cancel, waits(cancel.clone()), fails()).await;
        assert!(matches!(told, Err(PrepareError::Pressure(_))));
        let cancel = CancellationToken::new();
        let told = both(&cancel, fails(), waits(cancel.clone())).await;
        assert!(matches!(told, Err(PrepareError::Pressure(_))));
    }
}
