//! Builders whose defaults are what most tests want.

use proto::{
    feature_level::FEATURE_LEVEL,
    model::{
        Autoscale, Availability, Cluster, ClusterId, ClusterSpec, Confinement, ContainerSpec, DesiredState,
        EndpointMode, Follows, ImageUpdates, JobConfig, JoinTokens, ManagerStatus, Mount, MountKind,
        NetworkAttachment, NetworkId, Node, NodeDescription, NodeId, NodeSpec, NodeState, NodeStatus,
        Payload, PayloadUse, PlacementStrategy, PortProtocol, Preemption, Priority, PublishedPort,
        RestartPolicy, Role, RolloutConfig, RolloutOrder, RootCa, Route, Schedule, ServiceId, ServiceMode,
        ServiceSpec, SlotKey, Task, TaskId, TaskNetwork, TaskSpec, TaskStatus, Timestamp,
        parse_device_choices, parse_generic_resources, payload::PAYLOAD_MODE, stack::STACK_LABEL,
    },
};
use std::{collections::BTreeMap, net::Ipv4Addr, num::NonZeroU16, sync::Arc, time::Duration};

/// A cluster with the default settings.
pub fn cluster() -> Cluster {
    Cluster {
        id: ClusterId::from_bits(1),
        version: 0,
        created_at: Timestamp(0),
        updated_at: Timestamp(0),
        spec: ClusterSpec::default(),
        root_ca: RootCa { cert_pem: String::new(), key_pem: String::new() },
        root_rotation: None,
        join_tokens: JoinTokens { worker: String::new(), manager: String::new() },
        feature_level: FEATURE_LEVEL,
        last_vni: 0,
        let_go: Default::default(),
        rebalancing_since: None,
        reboots: None,
        people: Default::default(),
        backups: Default::default(),
        generation: Default::default(),
        lock: Default::default(),
        grants: Default::default(),
        registry_logins: Default::default(),
        dns: Default::default(),
        basic_labels_until: None,
        encryption: None,
    }
}

/// A ready and active worker with 4 processors and 8 GiB, whose id is the number.
pub fn node(number: u32) -> NodeBuilder {
    NodeBuilder(Node {
        id: NodeId::from_bits(number.into()),
        version: 0,
        spec_version: 0,
        created_at: Timestamp(0),
        updated_at: Timestamp(0),
        spec: NodeSpec {
            labels: BTreeMap::new(),
            role: Role::Worker,
            availability: Availability::Active,
            drain_deadline: None,
            taints: Default::default(),
        },
        description: Some(NodeDescription {
            hostname: format!("node-{number}"),
            os: "linux".into(),
            arch: "amd64".into(),
            nano_cpus: 4_000_000_000,
            memory_bytes: 8 << 30,
            feature_level: FEATURE_LEVEL,
            data_path_addr: Some(Ipv4Addr::from_bits(0xc000_0200 | (number & 0xff)).into()),
            ..NodeDescription::default()
        }),
        status: NodeStatus {
            state: NodeState::Ready,
            message: String::new(),
            addr: None,
            since: Timestamp(0),
        },
        manager: None,
        drain_until: None,
        replaces: None,
        taint_ages: Default::default(),
        renewable_from: None,
        activated_at: None,
        tunnel: None,
    })
}

/// Makes a node.
#[derive(Debug, Clone)]
pub struct NodeBuilder(Node);

impl NodeBuilder {
    /// Sets a label.
    pub fn label(mut self, name: &str, value: &str) -> Self {
        self.0.spec.labels.insert(name.into(), value.into());
        self
    }

    /// Sets the address at which other nodes reach it.
    pub fn data_path(mut self, addr: &str) -> Self {
        if let Some(description) = &mut self.0.description {
            description.data_path_addr = Some(addr.parse().expect("tests use good addresses"));
        }
        self
    }

    /// Makes it a manager whose raft id is its number.
    pub fn manager(mut self) -> Self {
        let raft_id = u64::try_from(self.0.id.bits()).expect("a builder's number has 32 bits");
        self.0.spec.role = Role::Manager;
        self.0.manager = Some(ManagerStatus { raft_id, addr: format!("node-{raft_id}:2377") });
        self
    }

    /// Makes it one whose agent has never called.
    pub fn unregistered(mut self) -> Self {
        self.0.description = None;
        self.0.status.state = NodeState::Unknown;
        self
    }

    /// Sets what it has, in processors and bytes.
    pub fn resources(mut self, cpus: u64, memory_bytes: u64) -> Self {
        if let Some(description) = &mut self.0.description {
            description.nano_cpus = cpus * 1_000_000_000;
            description.memory_bytes = memory_bytes;
        }
        self
    }

    /// Gives it generic resources, such as `gpu=UUID1` or `ssd=3`.
    pub fn generic(mut self, resources: &[&str]) -> Self {
        if let Some(description) = &mut self.0.description {
            let read = parse_generic_resources(resources.iter().copied());
            description.generic = read.expect("tests use good resources");
        }
        self
    }

    /// The node.
    pub fn build(self) -> Node {
        self.0
    }
}

impl From<ServiceSpec> for ServiceBuilder {
    fn from(spec: ServiceSpec) -> Self {
        Self(spec)
    }
}

/// A service of one replica.
pub fn service(name: &str) -> ServiceBuilder {
    let image = "app:1".to_owned();
    ServiceBuilder(ServiceSpec {
        name: name.parse().expect("tests use good names"),
        labels: BTreeMap::new(),
        mode: ServiceMode::Replicated { replicas: 1 },
        priority: Priority::default(),
        task: TaskSpec {
            container: ContainerSpec { image, ..ContainerSpec::default() },
            ..TaskSpec::default()
        },
        ports: Vec::new(),
        update: RolloutConfig::default(),
        rollback: RolloutConfig::default(),
        endpoint_mode: EndpointMode::default(),
        job: JobConfig::default(),
        schedule: None,
        min_available: None,
        autoscale: None,
        image_updates: None,
        stays: false,
        client_data: String::new(),
        scope: Default::default(),
        routes: Vec::new(),
    })
}

/// Returns a route of `HOST[/PATH]` to a port, with default options.
pub fn route(address: &str, port: u16) -> Route {
    let (host, path) = address.split_once('/').unwrap_or((address, ""));
    let port = NonZeroU16::new(port).expect("tests use valid ports");
    Route { path: format!("/{path}"), ..Route::new(host.parse().expect("tests use valid hosts"), port) }
}

/// Makes a service spec.
#[derive(Debug, Clone)]
pub struct ServiceBuilder(ServiceSpec);

impl ServiceBuilder {
    /// Pins its containers to CPUs.
    pub fn cpuset(mut self, cpus: &str) -> Self {
        self.0.task.container.kernel.get_or_insert_default().cgroup.cpuset_cpus = cpus.into();
        self
    }

    /// Belongs to a stack.
    pub fn of_stack(mut self, stack: &str) -> Self {
        self.0.labels.insert(STACK_LABEL.to_owned(), stack.to_owned());
        self
    }

    /// Mounts something at `/data`.
    pub fn mount(mut self, kind: MountKind) -> Self {
        self.0.task.container.mounts.push(Mount { target: "/data".to_owned(), read_only: false, kind });
        self
    }

    /// Mounts a volume of the node at `/data`.
    pub fn volume(self, name: &str) -> Self {
        self.mount(MountKind::Volume { name: Some(name.to_owned()), options: Default::default() })
    }

    /// Confines its containers so.
    pub fn confined(mut self, confinement: Confinement) -> Self {
        self.0.task.container.confinement = confinement;
        self
    }

    /// Joins the network namespaces of another service.
    pub fn joins(mut self, owner: &str) -> Self {
        let owner = owner.parse().expect("a valid name");
        self.0.task.follows =
            Some(Follows { owner, network: true, pid: false, ipc: false, awaits_health: false });
        self.0.task.network = TaskNetwork::None;
        self
    }

    /// Lets other tasks use its devices of a kind.
    pub fn shares(mut self, kind: &str) -> Self {
        self.0.task.rules.shared_devices.insert(kind.to_owned());
        self
    }

    /// Sets the number of replicas.
    pub fn replicas(mut self, replicas: u32) -> Self {
        self.0.mode = ServiceMode::Replicated { replicas };
        self
    }

    /// Makes it a job of so many tasks, some of them at a time.
    pub fn job(mut self, total: u32, max_concurrent: u32) -> Self {
        self.0.mode = ServiceMode::ReplicatedJob { total, max_concurrent };
        self
    }

    /// Runs it as a job at the times of a cron expression, in UTC.
    pub fn at(mut self, expression: &str) -> Self {
        self.0.schedule = Some(Schedule::at(expression.parse().expect("tests use good expressions")));
        self
    }

    /// Changes how its schedule goes.
    pub fn scheduled(mut self, change: impl FnOnce(&mut Schedule)) -> Self {
        change(self.0.schedule.as_mut().expect("tests give it times first"));
        self
    }

    /// Makes it a job with a task on every node.
    pub fn global_job(mut self) -> Self {
        self.0.mode = ServiceMode::GlobalJob;
        self
    }

    /// Changes what bounds it as a job.
    pub fn bounded(mut self, change: impl FnOnce(&mut JobConfig)) -> Self {
        change(&mut self.0.job);
        self
    }

    /// Makes it a global one.
    pub fn global(mut self) -> Self {
        self.0.mode = ServiceMode::Global;
        self
    }

    /// Sets the image.
    pub fn image(mut self, image: &str) -> Self {
        self.0.task.container.image = image.into();
        self
    }

    /// Adds an environment variable.
    pub fn env(mut self, variable: &str) -> Self {
        self.0.task.container.env.push(variable.to_owned());
        self
    }

    /// Sets how important it is.
    pub fn priority(mut self, value: i32) -> Self {
        self.0.priority.value = value;
        self
    }

    /// Has its tasks wait rather than take the place of others.
    pub fn never_preempts(mut self) -> Self {
        self.0.priority.preemption = Preemption::Never;
        self
    }

    /// Sets how many tasks stay up.
    pub fn min_available(mut self, min: &str) -> Self {
        self.0.min_available = Some(min.parse().expect("tests use good amounts"));
        self
    }

    /// Has the number of its tasks follow its load.
    pub fn autoscale(mut self, autoscale: Autoscale) -> Self {
        self.0.autoscale = Some(autoscale);
        self
    }

    /// Has it have all its tasks, or none after so many seconds without connections.
    pub fn idle(self, seconds: u64) -> Self {
        let ServiceMode::Replicated { replicas } = self.0.mode else {
            panic!("only replicated services may be idle")
        };
        let idle = Some(Duration::from_secs(seconds));
        self.autoscale(Autoscale { idle, ..Autoscale::between(replicas, replicas) })
    }

    /// Has it follow its image's tag, which is asked for after so many seconds each.
    pub fn follow(mut self, seconds: u64) -> Self {
        self.0.image_updates = Some(ImageUpdates { interval: Duration::from_secs(seconds), tags: None });
        self
    }

    /// Has it go on to newer tags of that range, too.
    pub fn follow_tags(mut self, range: &str) -> Self {
        let updates = self.0.image_updates.as_mut().expect("tests have it follow its image first");
        updates.tags = Some(range.parse().expect("tests use good ranges"));
        self
    }

    /// Has its tasks stay where they are.
    pub fn stays(mut self) -> Self {
        self.0.stays = true;
        self
    }

    /// Sets aside so many of a kind of generic resource.
    pub fn generic(mut self, kind: &str, wanted: u64) -> Self {
        self.0.task.generic.insert(kind.into(), wanted);
        self
    }

    /// Has its tasks have a device by its name, `KIND=NAME`.
    pub fn device(mut self, device: &str) -> Self {
        self.0.task.rules.devices.extend(parse_device_choices([device]).expect("tests use good devices"));
        self
    }

    /// Has its tasks run on nodes of that platform.
    pub fn platform(mut self, platform: &str) -> Self {
        self.0.task.platforms.push(platform.parse().expect("tests use good platforms"));
        self
    }

    /// Sets how many slots are updated at a time; zero is all.
    pub fn parallelism(self, parallelism: u32) -> Self {
        self.update(|config| config.parallelism = parallelism)
    }

    /// Sets which task acts first in updates and rollbacks.
    pub fn order(mut self, order: RolloutOrder) -> Self {
        self.0.rollback.order = order;
        self.update(|config| config.order = order)
    }

    /// Changes how updates go.
    pub fn update(mut self, change: impl FnOnce(&mut RolloutConfig)) -> Self {
        change(&mut self.0.update);
        self
    }

    /// Changes the restart policy.
    pub fn restart(mut self, change: impl FnOnce(&mut RestartPolicy)) -> Self {
        change(&mut self.0.task.restart);
        self
    }

    /// Adds a constraint.
    pub fn constraint(mut self, constraint: &str) -> Self {
        self.0.task.constraints.push(constraint.parse().expect("tests use good constraints"));
        self
    }

    /// Adds a spread preference over a node label.
    pub fn spread(self, label: &str) -> Self {
        self.spread_over(&format!("node.labels.{label}"))
    }

    /// Adds a spread preference over any property of nodes.
    pub fn spread_over(mut self, key: &str) -> Self {
        let preference = format!("spread={key}");
        self.0.task.preferences.push(preference.parse().expect("tests use good keys"));
        self
    }

    /// Has its tasks near something, or so if it has a weight.
    pub fn affinity(mut self, affinity: &str) -> Self {
        self.0.task.rules.affinities.push(affinity.parse().expect("tests use good affinities"));
        self
    }

    /// Has its tasks far from something, or so if it has a weight.
    pub fn anti_affinity(mut self, affinity: &str) -> Self {
        self.0.task.rules.anti_affinities.push(affinity.parse().expect("tests use good affinities"));
        self
    }

    /// Bounds the tasks on nodes that have a label in common.
    pub fn max_per(mut self, bound: &str) -> Self {
        self.0.task.rules.max_replicas_per.push(bound.parse().expect("tests use good bounds"));
        self
    }

    /// Tolerates a taint.
    pub fn toleration(mut self, toleration: &str) -> Self {
        self.0.task.rules.tolerations.push(toleration.parse().expect("tests use good tolerations"));
        self
    }

    /// Has nodes chosen so, whatever the cluster's way is.
    pub fn strategy(mut self, strategy: PlacementStrategy) -> Self {
        self.0.task.rules.strategy = Some(strategy);
        self
    }

    /// Sets a label.
    pub fn label(mut self, name: &str, value: &str) -> Self {
        self.0.labels.insert(name.into(), value.into());
        self
    }

    /// Reserves memory.
    pub fn memory(mut self, bytes: u64) -> Self {
        self.0.task.reservations.memory_bytes = bytes;
        self
    }

    /// Reserves processors, in thousandths.
    pub fn cpus(mut self, thousandths: u64) -> Self {
        self.0.task.reservations.nano_cpus = thousandths * 1_000_000;
        self
    }

    /// Publishes a port of the node, which is the container's as well.
    pub fn host_port(mut self, port: u16) -> Self {
        let port = NonZeroU16::new(port).expect("tests use good ports");
        self.0.ports.push(PublishedPort::host(PortProtocol::Tcp, port, port));
        self
    }

    /// Publishes a port on every node, which is the container's as well.
    pub fn ingress_port(mut self, port: u16) -> Self {
        let port = NonZeroU16::new(port).expect("tests use good ports");
        self.0.ports.push(PublishedPort::ingress(PortProtocol::Tcp, port, port));
        self
    }

    /// Publishes a port of the container on every node, at one that the managers choose.
    pub fn chosen_port(mut self, target: u16) -> Self {
        self = self.ingress_port(target);
        self.0.ports.last_mut().expect("one was just added").published = None;
        self
    }

    /// Adds a route of `HOST[/PATH]` to a port.
    pub fn route(self, address: &str, port: u16) -> Self {
        self.routed(route(address, port))
    }

    /// Adds a route.
    pub fn routed(mut self, route: Route) -> Self {
        self.0.routes.push(route);
        self
    }

    /// Attaches it to a network.
    pub fn network(mut self, network: NetworkId) -> Self {
        self.0.task.attachments.push(NetworkAttachment::new(network));
        self
    }

    /// Attaches it to a network with a fixed IPv4 address.
    pub fn fixed_address(mut self, network: NetworkId, address: &str) -> Self {
        let ipv4_address = Some(address.parse().expect("tests use valid addresses"));
        self.0.task.attachments.push(NetworkAttachment { ipv4_address, ..NetworkAttachment::new(network) });
        self
    }

    /// Has its tasks find a secret, as it is at first.
    pub fn secret(mut self, payload: &Payload) -> Self {
        let name = payload.spec.name.clone();
        let (target, edition) = (name.to_string(), payload.newest());
        let payload = payload.id;
        let used = PayloadUse { payload, name, edition, target, uid: 0, gid: 0, mode: PAYLOAD_MODE };
        self.0.task.container.secrets.push(used);
        self
    }

    /// Has its name answered with its tasks' addresses.
    pub fn dnsrr(mut self) -> Self {
        self.0.endpoint_mode = EndpointMode::Dnsrr;
        self
    }

    /// Bounds the tasks per node.
    pub fn max_per_node(mut self, max: u32) -> Self {
        self.0.task.max_replicas_per_node = Some(max);
        self
    }

    /// The spec.
    pub fn build(self) -> ServiceSpec {
        self.0
    }
}

/// A new task in slot 1 of a service, whose id is the number.
pub fn task(number: u32, service_name: &str) -> Task {
    Task {
        id: TaskId::from_bits(number.into()),
        version: 0,
        created_at: Timestamp(0),
        service: ServiceId::from_bits(1),
        slot: SlotKey::Replica(1),
        spec: Arc::new(service(service_name).build()),
        task_version: 1,
        node: None,
        desired: DesiredState::Running,
        status: TaskStatus::new(Timestamp(0)),
        addresses: Vec::new(),
        unusual: Default::default(),
    }
}
