//! Standalone containers, which users run on this node outside of services. The managers know only of their
//! attachments to cluster networks.
//!
//! Each container has a lock that orders its lifecycle operations. An operation holds it until the agent has taken its command,
//! but not while it waits for a start or an exit, so a kill can overtake a slow stop.

mod addresses;
mod connecting;
mod create;
mod error;
mod local_networks;
mod place_error;
mod places;
pub(crate) mod plugins;
mod publishing;
mod remove;
mod settling;
pub(crate) mod signals;
mod start;
mod stop;
mod supervisor;
mod update;
pub(crate) mod uplink;
mod wait;

pub use create::NewContainer;
pub use error::StandaloneError;
pub use places::{Join, PlaceError};
pub use remove::Removal;
pub use stop::Stop;
pub use wait::WaitCondition;

use crate::{
    board::{Board, Observed},
    executor::Node,
    ledger::OwnTask,
};
use proto::{
    blocking,
    model::{NodeId, Task, TaskId},
};
use std::{
    collections::BTreeMap,
    future::Future,
    panic,
    sync::{Arc, PoisonError, Weak, atomic::AtomicBool},
};
use tokio::sync::{Mutex, OwnedMutexGuard, mpsc, oneshot, watch};
use uplink::Uplink;
use worker_core::{
    agent::LocalCommand,
    own_task::{self, FindError},
};

/// A command for the agent, and the channel that acknowledges it.
pub(crate) struct Wished {
    pub wish: LocalCommand,
    pub heard: oneshot::Sender<()>,
}

/// The standalone containers of a node. Clones share them.
#[derive(Clone)]
pub struct StandaloneContainers(Arc<Shared>);

struct Shared {
    id: NodeId,
    node: Arc<Node>,
    board: Board,
    wishes: mpsc::Sender<Wished>,
    uplink: Uplink,
    /// The locks of the containers that have an operation in progress. They are taken before any of the following.
    locks: std::sync::Mutex<BTreeMap<TaskId, Weak<Mutex<()>>>>,
    /// Held while a container joins or leaves cluster networks.
    joining: Mutex<()>,
    /// Held while a container gets a name.
    naming: Mutex<()>,
    /// Held while a container gets host ports.
    publishing: Mutex<()>,
    /// Set once the daemon stops the containers because it is shutting down.
    is_shutting_down: AtomicBool,
}

impl StandaloneContainers {
    /// Creates the interface to the containers that `board` shows.
    pub(crate) fn new(
        id: NodeId,
        node: Arc<Node>,
        board: Board,
        wishes: mpsc::Sender<Wished>,
        uplink: Uplink,
    ) -> Self {
        let (locks, joining, naming, publishing, is_shutting_down) = Default::default();
        Self(Arc::new(Shared {
            id,
            node,
            board,
            wishes,
            uplink,
            locks,
            joining,
            naming,
            publishing,
            is_shutting_down,
        }))
    }

    /// Finds a standalone container by its name, its ID or a unique prefix of its ID.
    pub async fn find(&self, wanted: &str) -> Result<Task, StandaloneError> {
        let wanted = wanted.strip_prefix('/').unwrap_or(wanted);
        Ok(self.0.board.with_own(|tasks| own_task::find(tasks.iter().copied(), wanted).cloned())?)
    }

    /// Like [`Self::find`], but also finds a service's task on this node, by its ID, a prefix of it, or its container name.
    pub async fn find_any(&self, wanted: &str) -> Result<Task, StandaloneError> {
        let missing = match self.find(wanted).await {
            Err(missing @ StandaloneError::Find(FindError::Missing(_))) => missing,
            found => return found,
        };
        let is_meant = |id: &TaskId| {
            let id = id.to_string();
            !wanted.is_empty() && (id.starts_with(wanted) || wanted.ends_with(&format!(".{id}")))
        };
        let ids: Vec<TaskId> = self.0.board.ids().into_iter().filter(is_meant).collect();
        let id = match ids[..] {
            [] => return Err(missing),
            [id] => id,
            _ => return Err(FindError::Several(wanted.to_owned()).into()),
        };
        let ledger = self.0.node.ledger.clone();
        blocking(move || ledger.task(id)).await?.ok_or(missing)
    }

    /// Runs an operation to completion even if its caller is dropped, as when a client disconnects during a restart. Only the
    /// end of the agent cancels it.
    pub async fn detached<T: Send + 'static>(
        &self,
        operation: impl Future<Output = Result<T, StandaloneError>> + Send + 'static,
    ) -> Result<T, StandaloneError> {
        let board = self.0.board.clone();
        spawned(async move {
            tokio::select! {
                biased;
                done = operation => done,
                () = board.closed() => Err(StandaloneError::Ended),
            }
        })
        .await
    }

    /// Subscribes to changes of any task on the node.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.0.board.changes()
    }

    /// Returns the tasks of all standalone containers.
    pub(crate) async fn tasks(&self) -> Result<Vec<Task>, StandaloneError> {
        Ok(self.0.board.with_own(|tasks| tasks.iter().copied().cloned().collect()))
    }

    /// Returns a container's current task.
    fn current(&self, id: TaskId) -> Result<Task, StandaloneError> {
        self.0.board.own_task(id).ok_or_else(|| missing(id))
    }

    fn observe(&self, id: TaskId) -> Result<Observed, StandaloneError> {
        self.0.board.observe(id).ok_or_else(|| missing(id))
    }

    /// Reads a container's row in the task store.
    async fn record(&self, id: TaskId) -> Result<OwnTask, StandaloneError> {
        let ledger = self.0.node.ledger.clone();
        blocking(move || ledger.own_task(id)).await?.ok_or_else(|| missing(id))
    }

    /// Takes a container's lock.
    async fn lock(&self, id: TaskId) -> OwnedMutexGuard<()> {
        let lock = {
            let mut locks = self.0.locks.lock().unwrap_or_else(PoisonError::into_inner);
            locks.retain(|_, lock| lock.strong_count() > 0);
            let lock = locks.get(&id).and_then(Weak::upgrade).unwrap_or_default();
            locks.insert(id, Arc::downgrade(&lock));
            lock
        };
        lock.lock_owned().await
    }

    /// Sends a command to the agent. Returns once its immediate effects are in the task store and on the board.
    async fn wish(&self, wish: LocalCommand) -> Result<(), StandaloneError> {
        let (heard, is_heard) = oneshot::channel();
        self.0.wishes.send(Wished { wish, heard }).await.map_err(|_| StandaloneError::Ended)?;
        is_heard.await.map_err(|_| StandaloneError::Ended)
    }
}

/// Runs an operation in its own task, and propagates its panic.
async fn spawned<T: Send + 'static>(
    operation: impl Future<Output = Result<T, StandaloneError>> + Send + 'static,
) -> Result<T, StandaloneError> {
    match tokio::spawn(operation).await {
        Ok(done) => done,
        Err(failed) if failed.is_panic() => panic::resume_unwind(failed.into_panic()),
        Err(_) => Err(StandaloneError::Ended),
    }
}

fn missing(id: TaskId) -> StandaloneError {
    FindError::Missing(id.to_string()).into()
}

/// Returns the name by which users know a task's container.
fn name_of(task: &Task) -> String {
    if own_task::is_own(task) { task.spec.name.to_string() } else { task.name() }
}
