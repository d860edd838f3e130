//! Tasks: one container's life on one node.

use super::{
    GenericResources, Moved, NetworkAddress, NodeId, Preemptor, ServiceId, ServiceSpec, SparseBox,
    StatusMessage, TaskConnection, TaskId, TaskState, Timestamp, sparse::Empty,
};
use serde::{Deserialize, Serialize};
use std::{fmt, ops::Deref, sync::Arc};

/// The place of a task in its service. Several tasks may have the same slot: the one that runs, and
/// those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum SlotKey {
    /// Of a replicated service: 1 and up.
    Replica(Slot),
    /// Of a global service.
    Node(NodeId),
}

/// The number of a replica, from 1.
pub type Slot = u32;

/// One container's life on one node. It is never started twice; a replacement is a new task in the
/// same slot. Once it is assigned only its desired state, its connections and its status change.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Task {
    /// Its id.
    pub id: TaskId,
    /// Version of the state at its last change.
    pub version: u64,
    /// When it was created.
    pub created_at: Timestamp,
    /// The service it belongs to.
    pub service: ServiceId,
    /// Its place there.
    pub slot: SlotKey,
    /// The spec it was made for, shared with the other tasks of the same version.
    pub spec: Arc<ServiceSpec>,
    /// The service's task version at that time.
    pub task_version: u64,
    /// Its node, once it is assigned.
    pub node: Option<NodeId>,
    /// What the managers want of it.
    pub desired: DesiredState,
    /// What was observed of it.
    pub status: TaskStatus,
    /// Its addresses, once it is assigned: one in each of its networks.
    #[serde(default)]
    pub addresses: Vec<NetworkAddress>,
    /// What most tasks lack. It is read as if it were among these fields.
    #[serde(flatten)]
    pub unusual: SparseBox<TaskExtras>,
}

/// What few tasks have. Without room for it a task and its counts of holders are 256 bytes, which is one of the allocator's sizes; the
/// next one is 320.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct TaskExtras {
    /// Not to be started before then, because a task before it failed.
    pub start_after: Option<Timestamp>,
    /// For whom it was stopped, if it had to make room.
    #[serde(default)]
    pub preempted_by: Option<Box<Preemptor>>,
    /// The networks that it was connected to by hand; those come last among its addresses.
    #[serde(default)]
    pub connections: SparseBox<Vec<TaskConnection>>,
    /// The generic resources of its node that are its own, once it is assigned.
    #[serde(default)]
    pub generic: SparseBox<GenericResources>,
    /// Why it took the place of the one before it, if that was moved to spread tasks better.
    #[serde(default)]
    pub moved: Option<Box<Moved>>,
    /// Whether it only checks that its slot's replacement could start. Such a task never runs, and is not marked in the API.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub preflight: bool,
    /// Whether its health check cannot fail it before the first success. Set at its assignment.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub health_grace: bool,
    /// The volumes that earlier tasks have used on its node. If one has vanished, the node rejects the task.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub required_volumes: SparseBox<Vec<String>>,
    /// For a follower, the task whose namespaces it joins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<TaskId>,
}

impl Empty for TaskExtras {
    const EMPTY: &'static Self = &Self {
        start_after: None,
        preempted_by: None,
        connections: SparseBox::none(),
        generic: SparseBox::none(),
        moved: None,
        preflight: false,
        health_grace: false,
        required_volumes: SparseBox::none(),
        owner: None,
    };
}

impl Deref for Task {
    type Target = TaskExtras;

    fn deref(&self) -> &TaskExtras {
        &self.unusual
    }
}

impl Task {
    /// Whether it is meant to run and has not ended.
    pub fn is_runnable(&self) -> bool {
        self.desired <= DesiredState::Running && !self.status.state.is_terminal()
    }

    /// Whether it is a preflight task that has neither ended nor been removed.
    pub fn is_active_preflight(&self) -> bool {
        self.preflight && self.desired == DesiredState::Shutdown && !self.status.state.is_terminal()
    }

    /// Returns the desired state that its node is sent.
    pub fn desired_on_node(&self) -> DesiredState {
        if self.is_active_preflight() { DesiredState::Ready } else { self.desired }
    }

    /// Returns the task whose network namespace its container is in: its owner's, or its own.
    pub fn network_holder(&self) -> TaskId {
        let joins_network = self.spec.task.follows.as_ref().is_some_and(|follows| follows.network);
        self.owner.filter(|_| joins_network).unwrap_or(self.id)
    }

    /// Returns the labels by which Docker's tools recognize the container of a service's task.
    pub fn swarm_labels(&self) -> [(&'static str, String); 5] {
        [
            ("com.docker.swarm.node.id", self.node.map(|node| node.to_string()).unwrap_or_default()),
            ("com.docker.swarm.service.id", self.service.to_string()),
            ("com.docker.swarm.service.name", self.spec.name.to_string()),
            ("com.docker.swarm.task.id", self.id.to_string()),
            ("com.docker.swarm.task.name", self.name()),
        ]
    }

    /// The container's name: `SERVICE.SLOT.TASK`.
    pub fn name(&self) -> String {
        format!("{}.{}.{}", self.spec.name, self.slot, self.id)
    }
}

/// What the managers want of a task. It only ever grows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum DesiredState {
    /// Be prepared, but do not start yet.
    Ready,
    /// Run.
    Running,
    /// Stop, and be kept for the record.
    Shutdown,
    /// Stop, and be forgotten: the service shrank or was removed.
    Remove,
}

impl fmt::Display for DesiredState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            DesiredState::Ready => "ready",
            DesiredState::Running => "running",
            DesiredState::Shutdown => "shutdown",
            DesiredState::Remove => "remove",
        })
    }
}

/// What was observed of a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskStatus {
    /// How far it has come.
    pub state: TaskState,
    /// When it came there, by the clock of whoever saw it.
    pub at: Timestamp,
    /// What it is doing, or why it waits.
    pub message: StatusMessage,
    /// Why it failed, if it did.
    pub error: Option<Box<str>>,
    /// How its container ended, if it did.
    pub exit: Option<ExitStatus>,
    /// The main process on its node, if it was started.
    pub pid: Option<u32>,
    /// The version of its connections that its container has; it only grows.
    #[serde(default)]
    pub connections_version: u64,
    /// What its probes say; `None` if it has none, or they have not said anything.
    #[serde(default)]
    pub health: Option<Box<HealthStatus>>,
    /// When it began to run, if it ever did, by the same clock as `at`.
    #[serde(default)]
    pub running_at: Option<Timestamp>,
    /// The last lines that it wrote, if it failed: at most [`LAST_LINES_MAX`].
    #[serde(default)]
    pub last_lines: SparseBox<Vec<String>>,
    /// How many processes of its container the kernel has killed because memory was used up.
    #[serde(default)]
    pub oom_kills: u32,
    /// Classifies `message` or `error`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<TaskReason>,
}

/// Why a task is waiting or has failed. It is stored, so a new variant needs a new feature level and task store format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskReason {
    /// The node is pulling the image.
    PullingImage,
    /// The image is not on the node, and the pull failed.
    PullFailed,
    /// Another task on the node must first release a port or a volume.
    WaitingForTask,
    /// The node failed to change the container's network connections, and is retrying.
    ConnectFailed,
    /// The container does not listen on a port of its routes yet, or failed before it did.
    NotListening,
}

/// How many lines of a task that failed are kept.
pub const LAST_LINES_MAX: usize = 5;

/// What the probes of a task say.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthStatus {
    /// Grows with each change, so that the newest is known.
    pub serial: u64,
    /// Whether it may get connections.
    pub ready: bool,
    /// Why not, for people; empty if it may.
    pub message: String,
    /// Whether the health check has failed too often, and the node waits for the managers to stop the task. Needs feature level 15.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_failed: bool,
}

impl TaskStatus {
    /// Whether it may get connections while it runs.
    pub fn is_ready(&self) -> bool {
        self.health.as_ref().is_none_or(|health| health.ready)
    }

    /// Returns whether it still runs although its health check has failed.
    pub fn is_unhealthy(&self) -> bool {
        self.state == TaskState::Running && self.health.as_ref().is_some_and(|health| health.has_failed)
    }

    /// How many processes of its container the kernel has killed because memory was used up. Where it ended while no daemon
    /// ran it is only known that there were some.
    pub fn killed_for_memory(&self) -> u32 {
        self.oom_kills.max(self.exit.is_some_and(|exit| exit.oom_killed).into())
    }

    /// Why it failed, or else what it was doing.
    pub fn reason(&self) -> String {
        self.error.as_deref().unwrap_or(&self.message).to_owned()
    }

    /// The status of a task that was just created.
    pub fn new(at: Timestamp) -> Self {
        Self {
            state: TaskState::New,
            at,
            message: "created".into(),
            error: None,
            exit: None,
            pid: None,
            connections_version: 0,
            health: None,
            running_at: None,
            last_lines: SparseBox::default(),
            oom_kills: 0,
            reason: None,
        }
    }
}

/// How a container ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExitStatus {
    /// The exit code; 128 plus the signal's number if a signal ended it.
    pub code: i32,
    /// Whether the kernel killed it because its memory was used up.
    pub oom_killed: bool,
}

/// How often the task of a slot was replaced because it ended.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RestartHistory {
    /// Restarts in a row, for the back-off; begins anew after a task that ran long enough.
    pub streak: u32,
    /// When the counted restarts were made, oldest first; only as many as the policy looks at.
    pub attempts: Vec<Timestamp>,
    /// Set when the restart policy allows no further task: the slot stays as it is until an update.
    pub given_up: Option<GivenUp>,
}

/// Why a slot gets no further task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GivenUp {
    /// The task that ended and is not replaced.
    pub task: TaskId,
    /// Its task version: an update to another one replaces it after all.
    pub task_version: u64,
    /// What the policy says, for people.
    pub reason: String,
}

impl fmt::Display for SlotKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SlotKey::Replica(slot) => write!(f, "{slot}"),
            SlotKey::Node(node) => write!(f, "{node}"),
        }
    }
}

impl From<SlotKey> for String {
    fn from(slot: SlotKey) -> String {
        slot.to_string()
    }
}

/// Says that a text names no slot.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid slot `{0}`: expected a replica number or a node ID")]
pub struct SlotError(String);

impl TryFrom<String> for SlotKey {
    type Error = SlotError;

    fn try_from(text: String) -> Result<Self, SlotError> {
        // A node's id has 25 characters, a number at most 10.
        match (text.parse(), text.parse()) {
            (Ok(slot), _) => Ok(SlotKey::Replica(slot)),
            (_, Ok(node)) => Ok(SlotKey::Node(node)),
            _ => Err(SlotError(text)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_that_is_shared_takes_256_bytes() {
        assert!(size_of::<Task>() + 2 * size_of::<usize>() <= 256, "{}", size_of::<Task>());
    }
}
