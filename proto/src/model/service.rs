//! Services: what the user asked for, and what the managers keep beside it.

use super::{
    Autoscale, Autoscaling, Constraint, ContainerSpec, Cron, DesiredState, EndpointMode, Follows,
    ImageUpdates, ImageWatch, IoLimits, JobConfig, JobRun, Limits, MinAvailable, Name, NetworkAttachment,
    NetworkId, PlacementRules, Platform, PortMode, PortProtocol, Preference, Priority, PublishedPort,
    RegistryLogin, Reservations, RestartHistory, Revision, RevisionMark, Rollout, RolloutConfig, Route,
    Schedule, ServiceId, ServiceScope, SlotKey, Task, TaskState, Timestamp, log::LogConfig,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, net::Ipv4Addr, num::NonZeroU16, sync::Arc, time::Duration};

/// What the user asked for. Written by people only, never by a loop.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ServiceSpec {
    /// The service's name, unique in the cluster.
    pub name: Name,
    /// Labels of the service object.
    pub labels: BTreeMap<String, String>,
    /// How many tasks.
    pub mode: ServiceMode,
    /// How important it is beside other services.
    #[serde(default)]
    pub priority: Priority,
    /// What each task is.
    pub task: TaskSpec,
    /// Ports; no two publish the same one.
    pub ports: Vec<PublishedPort>,
    /// How updates go.
    pub update: RolloutConfig,
    /// How rollbacks go.
    pub rollback: RolloutConfig,
    /// How its name is answered in its networks.
    #[serde(default)]
    pub endpoint_mode: EndpointMode,
    /// What bounds it, if it is a job.
    #[serde(default)]
    pub job: JobConfig,
    /// When it runs by itself, if it is a job that does.
    #[serde(default)]
    pub schedule: Option<Schedule>,
    /// How many of its tasks stay up through updates, rollbacks and drains; `None` asks for nothing.
    #[serde(default)]
    pub min_available: Option<MinAvailable>,
    /// What its number of tasks follows; `None` leaves it at the one of its mode.
    #[serde(default)]
    pub autoscale: Option<Autoscale>,
    /// How it follows its image's tag; `None` leaves the image alone until a person names one.
    #[serde(default)]
    pub image_updates: Option<ImageUpdates>,
    /// Whether its tasks stay where they are, though they could be spread better.
    #[serde(default)]
    pub stays: bool,
    /// Its HTTP routes; no two have the same host and path.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route>,
    /// Opaque data of the API that submitted the spec. It has no effect on tasks.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub client_data: String,
    /// Restrictions of the options that a limited user has set.
    #[serde(default, skip_serializing_if = "ServiceScope::is_unrestricted")]
    pub scope: ServiceScope,
}

/// How many tasks a service has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ServiceMode {
    /// A given number, anywhere.
    Replicated {
        /// The number.
        replicas: u32,
    },
    /// One on every node that fits.
    Global,
    /// So many that complete, anywhere, in slots from 0.
    ReplicatedJob {
        /// How many are to complete.
        total: u32,
        /// How many may be under way at the same time, at least one.
        max_concurrent: u32,
    },
    /// One that completes on every node that fits.
    GlobalJob,
}

impl ServiceMode {
    /// Whether its tasks are to complete.
    pub fn is_job(self) -> bool {
        match self {
            ServiceMode::Replicated { .. } | ServiceMode::Global => false,
            ServiceMode::ReplicatedJob { .. } | ServiceMode::GlobalJob => true,
        }
    }
}

/// What each task of a service is.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TaskSpec {
    /// What runs.
    pub container: ContainerSpec,
    /// What it may use at most.
    pub limits: Limits,
    /// What is set aside for it.
    pub reservations: Reservations,
    /// What happens when it ends.
    pub restart: RestartPolicy,
    /// All of these must hold on its node.
    pub constraints: Vec<Constraint>,
    /// The properties to spread over, the first one most important.
    pub preferences: Vec<Preference>,
    /// At most so many tasks of the service on one node; `None` is no limit.
    pub max_replicas_per_node: Option<u32>,
    /// What its container is connected to.
    pub network: TaskNetwork,
    /// How its output is kept.
    pub log: LogConfig,
    /// Raised by `--force` to replace every task though nothing else changed.
    pub force_update: u64,
    /// The networks its container is connected to besides; no two are the same.
    #[serde(default)]
    pub attachments: Vec<NetworkAttachment>,
    /// How many of each kind of generic resource are set aside for it on its node.
    #[serde(default)]
    pub generic: BTreeMap<String, u64>,
    /// Its node must be one of these; with none any node will do.
    #[serde(default)]
    pub platforms: Vec<Platform>,
    /// What it may do with its node's disks.
    #[serde(default)]
    pub io: IoLimits,
    /// What else is asked of its node, and how one is chosen.
    #[serde(default, skip_serializing_if = "PlacementRules::is_empty")]
    pub rules: PlacementRules,
    /// Whether it is an edge proxy, which runs the node's own binary instead of an image. Only managers set it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub edge: bool,
    /// Set for a follower.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<Follows>,
}

impl TaskSpec {
    /// Whether tasks that run would be the same. Older services and docker's clients do not say whether the usual log driver, its
    /// usual limits or the driver of a volume were chosen, and it matters only on nodes with others: tasks that are made later go by it,
    /// or all with `--force`.
    pub fn runs_as(&self, other: &TaskSpec) -> bool {
        self == other || self.without_usual_drivers() == other.without_usual_drivers()
    }

    /// Returns the task's fixed address in a network, if it has one.
    pub fn fixed_address(&self, network: NetworkId) -> Option<Ipv4Addr> {
        self.attachments.iter().find(|attachment| attachment.network == network)?.ipv4_address
    }

    /// Returns whether the task has a fixed address in any network.
    pub fn has_fixed_address(&self) -> bool {
        self.attachments.iter().any(|attachment| attachment.ipv4_address.is_some())
    }

    fn without_usual_drivers(&self) -> TaskSpec {
        let mut spec = self.clone();
        spec.log.forget_choices();
        spec.container.volumes_mut().for_each(|volume| volume.is_local = false);
        spec
    }
}

/// What a container is connected to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum TaskNetwork {
    /// A network of the node's own, with a way out.
    #[default]
    Node,
    /// The node's own interfaces.
    Host,
    /// Nothing but loopback.
    None,
}

/// What happens when a task ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestartPolicy {
    /// When a replacement is made.
    pub condition: RestartCondition,
    /// How long to wait before the first replacement starts; doubled with each further failure in
    /// a row, up to [`RESTART_DELAY_MAX`].
    pub delay: Duration,
    /// How many replacements are made in the window; zero is no limit.
    pub max_attempts: u32,
    /// The window in which attempts are counted; zero counts for ever.
    pub window: Duration,
}

/// The longest wait before a replacement, however often a task has failed.
pub const RESTART_DELAY_MAX: Duration = Duration::from_secs(300);

impl Default for RestartPolicy {
    /// Always, after five seconds, without limit, as docker has it.
    fn default() -> Self {
        Self {
            condition: RestartCondition::Any,
            delay: Duration::from_secs(5),
            max_attempts: 0,
            window: Duration::ZERO,
        }
    }
}

/// When a task that ended is replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestartCondition {
    /// Never.
    None,
    /// When it failed.
    OnFailure,
    /// Always.
    Any,
}

/// A service as the managers hold it: the spec, and beside it what they observed and decided.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Service {
    /// Its id.
    pub id: ServiceId,
    /// Version of the state at its last change of any kind.
    pub version: u64,
    /// Version of the state when a person, or a rollback, last changed it. Restarts and the progress
    /// of a rollout leave it alone, so that a user's update is stale only if somebody else's came first.
    pub spec_version: u64,
    /// When it was created.
    pub created_at: Timestamp,
    /// When its spec last changed.
    pub updated_at: Timestamp,
    /// What the user asked for.
    pub spec: Arc<ServiceSpec>,
    /// Grows with each spec that needs different tasks: tasks with another number are out of date.
    pub task_version: u64,
    /// The spec to go back to: the last one before the present one that was rolled out.
    pub previous: Option<PreviousSpec>,
    /// The update or rollback in progress, or the last one.
    pub rollout: Option<Rollout>,
    /// Restarts so far, by slot; begun anew when the task version changes.
    pub restarts: BTreeMap<SlotKey, RestartHistory>,
    /// Set when the user removed it: its tasks are being stopped, and it goes when they are gone.
    pub removing: bool,
    /// Its virtual addresses, one in each of its networks.
    #[serde(default)]
    pub vips: BTreeMap<NetworkId, u32>,
    /// The ports that the managers chose for it, by what they lead to.
    #[serde(default)]
    pub chosen_ports: BTreeMap<(PortProtocol, NonZeroU16), NonZeroU16>,
    /// Which of its specs the present one is.
    #[serde(default)]
    pub revision: RevisionMark,
    /// The specs before, oldest first; the last [`REVISIONS_MAX`](super::REVISIONS_MAX) of them.
    #[serde(default)]
    pub revisions: Vec<Revision>,
    /// Its present run, if it is a job. Tasks of another task version belong to an earlier one.
    #[serde(default)]
    pub job: Option<JobRun>,
    /// For its image, told to the nodes of its tasks only.
    #[serde(default)]
    pub registry_login: Option<RegistryLogin>,
    /// How many tasks its load was last found to take, if it follows that. Read by way of [`Service::replicas`].
    #[serde(default)]
    pub autoscaling: Option<Autoscaling>,
    /// What became of its schedule, if it has one.
    #[serde(default)]
    pub cron: Option<Cron>,
    /// What has come of following its image.
    #[serde(default)]
    pub image_watch: Option<Box<ImageWatch>>,
}

impl Service {
    /// Returns whether a task has completed its replica: it exited with 0, and the restart policy starts no other.
    pub fn is_completed_by(&self, task: &Task) -> bool {
        let is_last = || match self.restarts.get(&task.slot).and_then(|history| history.given_up.as_ref()) {
            Some(given_up) => given_up.task == task.id,
            None => task.desired == DesiredState::Running && task.task_version == self.task_version,
        };
        task.status.state == TaskState::Complete
            && matches!(self.spec.mode, ServiceMode::Replicated { .. })
            && self.spec.task.restart.condition != RestartCondition::Any
            && is_last()
    }
}

/// The spec before the last update.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PreviousSpec {
    /// What was asked for.
    pub spec: Arc<ServiceSpec>,
    /// Its task version: tasks that still have it need no replacement on rollback.
    pub task_version: u64,
    /// For its image.
    #[serde(default)]
    pub registry_login: Option<RegistryLogin>,
}

impl ServiceSpec {
    /// Returns whether tasks created for `other` would differ from tasks created for this spec. Ingress ports and routes matter
    /// only in whether there are any, which attaches the tasks to the ingress network.
    pub fn needs_new_tasks(&self, other: &ServiceSpec) -> bool {
        !self.task.runs_as(&other.task)
            || !self.host_ports().eq(other.host_ports())
            || self.uses_ingress_network() != other.uses_ingress_network()
    }

    /// The ports of the tasks' own nodes.
    pub fn host_ports(&self) -> impl Iterator<Item = &PublishedPort> {
        self.ports.iter().filter(|port| port.mode == PortMode::Host)
    }

    /// Whether a port is published on every node.
    pub fn publishes_ingress(&self) -> bool {
        self.ports.iter().any(|port| port.mode == PortMode::Ingress)
    }
}
