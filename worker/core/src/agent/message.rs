//! What the agent is told, and what it wants done.

use crate::{health::Finding, own_task::is_own};
use proto::model::{
    DesiredState, ExitStatus, HookPhase, NetworkAddress, ServiceSpec, SparseBox, Task, TaskConnection,
    TaskId, TaskReason, TaskState, TaskStatus, Timestamp,
};
use std::{sync::Arc, time::Duration};

/// The time, as whoever calls the agent reads it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Now {
    /// For people and for statuses; it may be set back.
    pub wall: Timestamp,
    /// Since some fixed moment; it only grows, so waits are counted in it.
    pub elapsed: Duration,
}

/// What the managers want of this node: all of it, or what changed.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Assignments {
    /// Whether this is all of it: a task not named is not this node's any more.
    pub full: bool,
    /// One more than that of the message before, in a session.
    pub sequence: u64,
    /// Tasks that are new or changed.
    pub put: Vec<Task>,
    /// Tasks that are not this node's any more.
    pub remove: Vec<TaskId>,
    /// Whether the managers stop the running tasks whose health check fails.
    pub stops_unhealthy: bool,
}

/// A command for a standalone container. The managers leave these containers alone.
#[derive(Debug, Clone, PartialEq)]
pub enum LocalCommand {
    /// Adds a container. A created one is not prepared until it is started.
    Hold(Box<Task>),
    /// Replaces the task of a container that is not active with that of its next run.
    Run(Box<Task>),
    /// Replaces the spec, after a rename or an update.
    Change {
        /// The task.
        task: TaskId,
        /// The new spec.
        spec: Arc<ServiceSpec>,
    },
    /// Have its container be in these networks of the cluster, and in no others.
    Connect {
        /// The task.
        task: TaskId,
        /// Its addresses there.
        addresses: Vec<NetworkAddress>,
        /// The networks; their versions are those of this node.
        connections: SparseBox<Vec<TaskConnection>>,
    },
    /// Have it end and keep it.
    Stop {
        /// The task.
        task: TaskId,
        /// How long it has before it is killed; `None` leaves that to its spec.
        grace: Option<Duration>,
    },
    /// Have it end, and remove everything of it.
    Remove(TaskId),
}

/// Something the agent is told.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// A manager took the node's registration. The next assignments are full.
    SessionUp,
    /// The managers may not know all that they have given out, as their cluster was founded anew: for this time, tasks that they
    /// don't name run on. Then everything is asked for again, and what is still not named goes.
    Hold {
        /// For how long.
        span: Duration,
    },
    /// The session is over; nothing of it arrives any more.
    SessionDown,
    /// A manager is reachable, but denied this node a session, as after its removal.
    SessionDenied,
    /// The daemon did not run for this long before it started.
    Downtime(Duration),
    /// A manager says what it wants.
    Assigned(Assignments),
    /// A manager has recorded a report.
    Acked {
        /// The report's sequence.
        sequence: u64,
    },
    /// Something came of an action, or a container ended.
    Step {
        /// The task.
        task: TaskId,
        /// What came of it.
        outcome: Outcome,
    },
    /// People on the node want something.
    Wished(LocalCommand),
    /// The time given by [`Agent::deadline`](super::Agent::deadline) has come.
    Tick,
    /// The node leaves the cluster: all service tasks are stopped and removed.
    Clear,
}

/// What came of an action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// A preparation is at work at something.
    Progress {
        /// What it is doing, for people.
        message: String,
        /// Classifies the message.
        reason: Option<TaskReason>,
    },
    /// The task can be started.
    Prepared,
    /// Its container runs.
    Started {
        /// The container's main process.
        pid: u32,
        /// Whether it has probes.
        has_probes: bool,
    },
    /// The hooks of a phase have ended.
    HooksEnded {
        /// The phase.
        phase: HookPhase,
        /// Why one failed, with its last lines.
        error: Option<String>,
    },
    /// Its container's probes say something new.
    Probed(Finding),
    /// Its container listens on the ports that its service publishes, or on any if that was asked for.
    Listening,
    /// Its container has no connections any more that others have to wait for.
    Drained,
    /// The kernel has killed so many processes of its container because memory was used up; it runs on.
    OutOfMemory {
        /// All of them, since it was started.
        kills: u32,
    },
    /// The last lines that its container wrote; told before its end is.
    Wrote(Vec<String>),
    /// Its container has ended, and what it held on the node is given back.
    Exited(ExitStatus),
    /// A step failed for good; nothing of the task runs and what it held is given back.
    Failed {
        /// Why, for people.
        error: String,
    },
    /// Like [`Failed`](Self::Failed), because the image could not be pulled.
    PullFailed {
        /// The error message.
        error: String,
    },
    /// Its container's program could not be run; nothing of it runs and what it held is given back.
    NotStarted {
        /// Why, for people.
        error: String,
        /// What a shell would exit with: 127 if there is no such program, else 126.
        code: i32,
    },
    /// Its container's connections are as they are wanted in this version.
    Connected {
        /// The version.
        version: u64,
    },
    /// Its container could not be connected as wanted; it runs on.
    NotConnected {
        /// Why, for people.
        error: String,
    },
    /// The task was stopped before it was started, and what was prepared is given back.
    Stopped,
    /// Nothing of it is left on the node.
    Removed,
}

/// Something the agent wants done.
///
/// Of the actions that one call returns, every [`Persist`](Action::Persist) is to be durable before
/// any other is begun, unless all of them [may wait](LedgerChange::may_wait). The steps of one task are to be done one after the other; a
/// [`Stop`](Action::Stop) or [`Kill`](Action::Kill) cuts a preparation short.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Keep this over a restart.
    Persist(LedgerChange),
    /// Make the task's image, volumes and network ready, removing what an earlier try left behind.
    /// Leads to `Prepared` or `Failed`. A task with a terminal status is prepared for a restart in place.
    Prepare(Box<Task>),
    /// Start its container. Leads to `Started`, then `Exited`; or to `Failed`.
    Start(TaskId),
    /// Wait until its container listens on the ports that its service publishes, or on any if it publishes none, which leads
    /// to `Listening`; another order may come before that.
    AwaitListening(Box<Task>),
    /// Begin to make its container's probes and go on until it ends; it ran before if the task's state says so. Leads to
    /// `Probed`, again and again.
    Probe(Box<Task>),
    /// Run the hooks of a phase that have not ended yet. Leads to `HooksEnded`; another order may come before that.
    RunHooks(Box<Task>, HookPhase),
    /// Wait until its container has answered all its connections, if other tasks get the new ones. Leads
    /// to `Drained`; another order may come before that.
    Drain(Box<Task>),
    /// Connect its container, which runs, to the networks it is wanted in by now, and disconnect it from
    /// others. Leads to `Connected` or `NotConnected`; a [`Stop`](Action::Stop) may overtake that.
    Connect(Box<Task>),
    /// Ask its container to end with its stop signal, which leads to `Exited`; if it was not started,
    /// give back what was prepared, which leads to `Stopped`.
    Stop(TaskId),
    /// End its container without asking. Leads to `Exited`.
    Kill(TaskId),
    /// Remove everything of the task. Leads to `Removed`.
    Remove(TaskId),
    /// Say that these tasks, which the managers don't know, run on for now.
    Held(Vec<TaskId>),
    /// Tell the managers what was observed.
    Report(Report),
    /// End the session and open another, because an assignment was missed or all are wanted again.
    Resync,
}

/// A change to what survives a restart.
#[derive(Debug, Clone, PartialEq)]
pub enum LedgerChange {
    /// Adds or replaces a task; its status is what was observed here.
    Put(Box<Task>),
    /// Forgets a task.
    Remove(TaskId),
}

impl LedgerChange {
    /// The task that it is about.
    pub fn task(&self) -> TaskId {
        match self {
            Self::Put(task) => task.id,
            Self::Remove(task) => *task,
        }
    }

    /// Whether a restarted daemon would come to the same by itself, so that this need be durable only with the next change.
    /// `passing` is the state that the ledger has of the task, if that is the node's own and is removed once it has ended.
    pub fn may_wait(&self, passing: Option<TaskState>) -> bool {
        match self {
            // It is durable by now that the task is to go, or that it goes by itself.
            Self::Remove(_) => true,
            // Nothing has been started yet, and the client has no response: the start can be forgotten.
            Self::Put(task) if is_own(task) && task.status.state == TaskState::Preparing => {
                task.desired == DesiredState::Running
            }
            // How its container ended is in that one's folder, and what has lost its folder has ended too.
            Self::Put(task) => task.status.state.is_terminal() && passing >= Some(TaskState::Starting),
        }
    }
}

/// Statuses to tell the managers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// Echoed in the acknowledgement.
    pub sequence: u64,
    /// The newest status of each task.
    pub tasks: Vec<(TaskId, TaskStatus)>,
}

/// The error of a task that did not survive a reboot.
pub const NODE_RESTARTED: &str = "its node restarted or lost power";

/// What a restarted agent finds of a task's container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecoveredContainer {
    /// It runs.
    Running {
        /// Its main process.
        pid: u32,
        /// Whether it has probes.
        has_probes: bool,
    },
    /// It ran and ended, and what it held on the node is given back.
    Exited(ExitStatus),
    /// Like [`Exited`](Self::Exited), and the node has rebooted since.
    ExitedBeforeBoot(ExitStatus),
    /// It is gone and nobody knows how it ended; what it held on the node is given back.
    Lost {
        /// What is known, for people.
        reason: String,
    },
    /// There is no container that ever ran.
    Absent,
}
