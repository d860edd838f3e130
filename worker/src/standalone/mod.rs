//! Standalone containers, which users run on this node outside of services. The managers know only of their
//! attachments to cluster networks.

mod connecting;
mod events;
mod places;
pub(crate) mod plugins;
mod publishing;
mod settling;
mod started;
pub(crate) mod uplink;

use crate::{
    blocking::blocking,
    board::Board,
    executor::Node,
    ledger::{LedgerError, OwnTask},
    storage::volumes::KeepError,
};
pub use events::OwnEvents;
use places::place;
pub use places::{Join, PlaceError};
use proto::model::{
    DesiredState, GenericResources, NodeId, Problems, ServiceSpec, Task, TaskId, TaskState, TaskStatus,
    Timestamp,
};
use publishing::PublishingError;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::sync::{mpsc, oneshot, watch};
use tracing::warn;
use uplink::Uplink;
use worker_core::{
    agent::LocalCommand,
    cdi::UnknownDevice,
    own_task::{self, FindError, Joined},
    plugin::is_plugin,
};

/// Why something can't be done with a container of the node's own.
#[derive(Debug, thiserror::Error)]
pub enum StandaloneError {
    /// It asks for what only managers can give.
    #[error(transparent)]
    Options(#[from] Problems),
    /// The name leads nowhere, or to several.
    #[error(transparent)]
    Find(#[from] FindError),
    /// Another one is called so.
    #[error(
        "container {id} already has the name {name}: remove it with `shoal rm {name}`, or choose another name"
    )]
    NameTaken {
        /// The name.
        name: String,
        /// Who has it.
        id: TaskId,
    },
    /// It can't be in its networks.
    #[error(transparent)]
    Place(#[from] PlaceError),
    /// Its ports can't be published.
    #[error(transparent)]
    Publishing(#[from] PublishingError),
    /// It was started before.
    #[error("container {name} is {state}, and a container is started only once: run a new one")]
    Started {
        /// Its name.
        name: String,
        /// How far it has come.
        state: TaskState,
    },
    /// It runs.
    #[error("container {name} is running: stop it first with `shoal stop {name}`, or remove it with --force")]
    Running {
        /// Its name.
        name: String,
    },
    /// It has volumes that have to outlive it.
    #[error(transparent)]
    Volumes(#[from] KeepError),
    /// It asks for a device that is not there.
    #[error(transparent)]
    Device(#[from] UnknownDevice),
    /// The ledger.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// Nobody is there to do it.
    #[error("this node's agent has stopped or is leaving its cluster: try again shortly")]
    Ended,
}

/// What is done to a container, and with it, when it is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Removal {
    /// Whether it is killed if it runs.
    pub force: bool,
    /// Whether its volumes without a name go too.
    pub volumes: bool,
}

/// A wish, and who waits until it was heard.
pub(crate) struct Wished {
    pub wish: LocalCommand,
    pub heard: oneshot::Sender<()>,
}

/// The node's own containers. Clones share them.
#[derive(Clone)]
pub struct StandaloneContainers(Arc<Shared>);

struct Shared {
    id: NodeId,
    node: Arc<Node>,
    board: Board,
    wishes: mpsc::Sender<Wished>,
    uplink: Uplink,
    events: OwnEvents,
    /// Held while a container gets its name and its ports.
    creating: tokio::sync::Mutex<()>,
    /// Held while one comes into networks of the cluster or leaves them. It is taken first, as the managers may take their time.
    joining: tokio::sync::Mutex<()>,
    /// Those that were started and are removed once they have ended.
    passing: Mutex<BTreeSet<TaskId>>,
}

impl StandaloneContainers {
    /// Those of a node, some of which may have been there before.
    pub(crate) fn new(
        id: NodeId,
        node: Arc<Node>,
        board: Board,
        wishes: mpsc::Sender<Wished>,
        uplink: Uplink,
        events: OwnEvents,
        known: &BTreeMap<TaskId, OwnTask>,
    ) -> Self {
        known.iter().for_each(|(id, own)| node.beginnings.reads(*id, own.stdin));
        let passing = known.iter().filter(|(_, own)| own.remove_when_ended).map(|(id, _)| *id).collect();
        let (creating, joining, passing) = (Default::default(), Default::default(), Mutex::new(passing));
        Self(Arc::new(Shared { id, node, board, wishes, uplink, events, creating, joining, passing }))
    }

    /// Makes a container ready, with a place in each of these networks of the cluster; it is started by a call of its own.
    pub async fn create(
        &self,
        id: TaskId,
        spec: ServiceSpec,
        joins: Vec<Join>,
        own: OwnTask,
        now: Timestamp,
    ) -> Result<(), StandaloneError> {
        own_task::check(&spec)?;
        if joins.is_empty() {
            return self.make(id, spec, Vec::new(), own, now).await;
        }
        let _joining = self.0.joining.lock().await;
        // Before the managers are asked for anything.
        self.check_name(&spec).await?;
        let joined = self.join(id, &spec, joins).await?;
        let places: Vec<_> = joined.iter().map(|it| place(id, it.address.network)).collect();
        let made = self.make(id, spec, joined, own, now).await;
        if made.is_err() {
            self.give_back(places.into_iter()).await;
        }
        made
    }

    async fn make(
        &self,
        id: TaskId,
        mut spec: ServiceSpec,
        joined: Vec<Joined>,
        own: OwnTask,
        now: Timestamp,
    ) -> Result<(), StandaloneError> {
        let _creating = self.0.creating.lock().await;
        self.check_name(&spec).await?;
        self.check_way_for_ports(&spec, &joined)?;
        spec.ports = publishing::publish(&self.0.node, spec.ports).await?;
        let devices = self.devices(&spec).await?;
        self.0.node.ledger.make_own(id, own);
        self.0.node.beginnings.reads(id, own.stdin);
        let task = own_task::task((id, self.0.id), spec, joined, devices, now);
        self.wish(LocalCommand::Hold(Box::new(task))).await?;
        // An agent that leaves its cluster takes nothing.
        self.0.board.state(id).map(drop).ok_or(StandaloneError::Ended)
    }

    /// The devices that it names. Tasks of services may have them as well: who is on the node decides for himself.
    async fn devices(&self, spec: &ServiceSpec) -> Result<GenericResources, UnknownDevice> {
        let choices = spec.task.rules.devices.clone();
        if choices.is_empty() {
            return Ok(GenericResources::new());
        }
        let devices = self.0.node.devices.clone();
        blocking(move || devices.known().choose(&choices)).await
    }

    async fn check_name(&self, spec: &ServiceSpec) -> Result<(), StandaloneError> {
        let others = self.tasks().await?;
        match others.iter().find(|other| other.spec.name == spec.name) {
            Some(other) => Err(StandaloneError::NameTaken { name: spec.name.to_string(), id: other.id }),
            None => Ok(()),
        }
    }

    /// What happens to them.
    pub fn events(&self) -> &OwnEvents {
        &self.0.events
    }

    /// The names of those that run and that people have started: plugins are started again by themselves.
    pub async fn running(&self) -> Result<Vec<String>, StandaloneError> {
        let tasks = self.tasks().await?.into_iter();
        let tasks = tasks.filter(|task| runs(task.status.state) && !is_plugin(task));
        Ok(tasks.map(|task| task.spec.name.to_string()).collect())
    }

    /// The container that a person means.
    pub async fn find(&self, wanted: &str) -> Result<Task, StandaloneError> {
        Ok(own_task::find(self.tasks().await?.iter(), wanted)?.clone())
    }

    /// Has a container end, and waits for that. One that was not started, or has ended, stays as it is.
    pub async fn stop(&self, task: &Task, grace: Option<Duration>) -> Result<(), StandaloneError> {
        let is_to_run = task.desired >= DesiredState::Running && !task.status.state.is_terminal();
        if is_to_run || runs(task.status.state) {
            self.wish(LocalCommand::Stop { task: task.id, grace }).await?;
            self.0.board.until(task.id, has_ended).await;
        }
        Ok(())
    }

    /// Removes a container with its output.
    pub async fn remove(&self, task: &Task, removal: Removal) -> Result<(), StandaloneError> {
        let leaves_volumes = !removal.volumes && self.leaves_volumes(task).await?;
        if runs(task.status.state) {
            if !removal.force {
                return Err(StandaloneError::Running { name: task.spec.name.to_string() });
            }
            self.stop(task, Some(Duration::ZERO)).await?;
        }
        if leaves_volumes {
            let (node, id) = (self.0.node.clone(), task.id);
            blocking(move || node.volumes.keep_of_task(id)).await?;
        }
        self.wish(LocalCommand::Remove(task.id)).await?;
        self.until_gone(task.id).await;
        self.0.node.beginnings.forget(task.id);
        Ok(())
    }

    /// Whether a container's volumes without a name outlive it: not if it goes by itself, or nobody has ever started it.
    async fn leaves_volumes(&self, task: &Task) -> Result<bool, StandaloneError> {
        let (node, id) = (self.0.node.clone(), task.id);
        let own = blocking(move || node.ledger.own()).await?;
        Ok(own.get(&id).is_some_and(|own| !own.remove_when_ended) && !own_task::is_made_only(task))
    }

    /// Waits until a container is gone, and others can have its name and its ports.
    pub async fn until_gone(&self, task: TaskId) {
        self.0.board.until(task, |state| state.is_none()).await;
    }

    /// Waits until a container has ended, and says how; `None` for one that was not started, unless `is_start_awaited`.
    pub async fn wait(
        &self,
        task: &Task,
        is_start_awaited: bool,
    ) -> Result<Option<TaskStatus>, StandaloneError> {
        let _reader = self.0.board.reader(task.id);
        if !is_start_awaited && own_task::is_made_only(task) {
            return Ok(None);
        }
        self.0.board.until(task.id, has_ended).await;
        self.status(task.id).await.map(Some)
    }

    /// Removes what is to go by itself, once it has ended and nobody reads of it any more; for ever.
    pub(crate) async fn clean(&self) {
        let mut changes = self.0.board.changes();
        loop {
            changes.mark_unchanged();
            let is_over = |id: &TaskId| has_ended(self.0.board.state(*id)) && !self.0.board.is_read(*id);
            let over: Vec<TaskId> = self.passing().extract_if(.., is_over).collect();
            for id in over {
                if self.wish(LocalCommand::Remove(id)).await.is_err() {
                    warn!(task = %id, "cannot remove exited container; retrying at next daemon start");
                }
            }
            // Fails only when the sender is gone, which `self` holds.
            let _ = changes.changed().await;
        }
    }

    /// Told of each change of any task of the node.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.0.board.changes()
    }

    /// All of them, as the ledger has them.
    pub(crate) async fn tasks(&self) -> Result<Vec<Task>, StandaloneError> {
        let node = self.0.node.clone();
        let tasks = blocking(move || -> Result<_, LedgerError> {
            let ids = node.ledger.own()?.into_keys();
            ids.filter_map(|id| node.ledger.task(id).transpose()).collect::<Result<Vec<Task>, _>>()
        });
        Ok(tasks.await?)
    }

    async fn status(&self, id: TaskId) -> Result<TaskStatus, StandaloneError> {
        Ok(self.present(id).await?.status)
    }

    /// Tells the agent a wish; returns once what it led to at once is written down.
    async fn wish(&self, wish: LocalCommand) -> Result<(), StandaloneError> {
        let (heard, is_heard) = oneshot::channel();
        self.0.wishes.send(Wished { wish, heard }).await.map_err(|_| StandaloneError::Ended)?;
        is_heard.await.map_err(|_| StandaloneError::Ended)
    }

    fn passing(&self) -> std::sync::MutexGuard<'_, BTreeSet<TaskId>> {
        self.0.passing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether a container may run.
fn runs(state: TaskState) -> bool {
    matches!(state, TaskState::Starting | TaskState::Running)
}

/// Whether nothing more comes of a task; one that is gone has ended too.
fn has_ended(state: Option<TaskState>) -> bool {
    state.is_none_or(TaskState::is_terminal)
}
