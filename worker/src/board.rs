//! The agent's view of its tasks, published for the other parts of the daemon.

use crate::log_archive::LogArchive;
use proto::{
    container_id::task_id,
    model::{ServiceSpec, SlotKey, Task, TaskId, TaskState, TaskStatus},
};
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError, RwLock},
    time::Duration,
};
use tokio::{sync::watch, time::timeout};
use tokio_util::sync::CancellationToken;
use worker_core::{
    agent::Agent,
    container_reference::may_refer_to,
    own_task::{is_active, run_number},
};
use worker_runtime::ContainerDir;

/// The state of each task on the node, and the whole task of each standalone container. Clones share it.
#[derive(Debug, Clone)]
pub struct Board {
    containers: Arc<PathBuf>,
    log_archive: Arc<LogArchive>,
    tasks: Arc<RwLock<Tasks>>,
    /// The number of [`Reader`]s of each task.
    readers: Arc<Mutex<BTreeMap<TaskId, usize>>>,
    changed: Arc<watch::Sender<()>>,
    closed: CancellationToken,
}

#[derive(Debug, Default)]
struct Tasks {
    states: BTreeMap<TaskId, TaskState>,
    /// The parts of each task's name.
    names: BTreeMap<TaskId, (SlotKey, Arc<ServiceSpec>)>,
    standalone: BTreeMap<TaskId, Standalone>,
}

#[derive(Debug)]
struct Standalone {
    task: Task,
    /// The status across all runs.
    status: watch::Sender<TaskStatus>,
    /// The status of the active run, or `None` until the next one begins. Each run has its own channel, so a slow receiver
    /// still sees how it ended.
    run: watch::Sender<Option<TaskStatus>>,
}

/// A standalone container at one instant, with subscriptions that begin at that instant.
#[derive(Debug)]
pub(crate) struct Observed {
    pub task: Task,
    /// The active run, or else the next one.
    pub run: Run,
    /// Closes when the container has been removed.
    pub status: watch::Receiver<TaskStatus>,
}

/// One run of a standalone container.
#[derive(Debug)]
pub(crate) struct Run(watch::Receiver<Option<TaskStatus>>);

impl Run {
    /// Waits until the process has started or the start has failed. `None` if the container is removed first.
    pub(crate) async fn started(&mut self) -> Option<TaskStatus> {
        self.until(|state| state >= TaskState::Running).await
    }

    /// Waits until the run has ended. `None` if the container is removed first.
    pub(crate) async fn ended(&mut self) -> Option<TaskStatus> {
        self.until(TaskState::is_terminal).await
    }

    /// Whether the run has ended.
    pub(crate) fn has_ended(&self) -> bool {
        self.0.borrow().as_ref().is_some_and(|status| status.state.is_terminal())
    }

    async fn until(&mut self, holds: fn(TaskState) -> bool) -> Option<TaskStatus> {
        let found = self.0.wait_for(|status| status.as_ref().is_some_and(|status| holds(status.state))).await;
        found.ok().and_then(|status| (*status).clone())
    }
}

impl Standalone {
    fn new(task: &Task) -> Self {
        let run = watch::Sender::new(is_active(task).then(|| task.status.clone()));
        Self { task: task.clone(), status: watch::Sender::new(task.status.clone()), run }
    }

    fn update(&mut self, task: &Task) {
        let old = &self.task;
        let is_same_run = run_number(old) == run_number(task);
        if is_same_run
            && Arc::ptr_eq(&old.spec, &task.spec)
            && (&old.status, old.desired) == (&task.status, task.desired)
            && (&old.addresses, &old.connections) == (&task.addresses, &task.connections)
        {
            return;
        }
        let had_ended = is_same_run && old.status.state.is_terminal();
        let has_just_ended = task.status.state.is_terminal() && !had_ended;
        self.task = task.clone();
        self.status.send_replace(task.status.clone());
        if is_active(task) || has_just_ended {
            self.run.send_replace(Some(task.status.clone()));
        }
        if has_just_ended {
            self.run = watch::Sender::new(None);
        }
    }
}

impl Board {
    /// Creates an empty board. `containers` is the parent of the containers' directories.
    pub(crate) fn new(containers: PathBuf, log_archive: Arc<LogArchive>) -> Self {
        let (tasks, readers, changed, closed) = Default::default();
        Self { containers: Arc::new(containers), log_archive, tasks, readers, changed, closed }
    }

    /// Returns a task's state, or `None` if it is not on this node.
    pub fn state(&self, task: TaskId) -> Option<TaskState> {
        self.read(|tasks| tasks.states.get(&task).copied())
    }

    /// Returns the number of running containers.
    pub fn running(&self) -> usize {
        self.read(|tasks| tasks.states.values().filter(|state| **state == TaskState::Running).count())
    }

    /// Returns the directory of a task's container, which may not exist.
    pub fn container(&self, task: TaskId) -> ContainerDir {
        ContainerDir::new(&self.containers, task)
    }

    /// Returns the logs of current and past service tasks.
    pub(crate) fn log_archive(&self) -> Arc<LogArchive> {
        self.log_archive.clone()
    }

    /// Returns the IDs of all tasks.
    pub(crate) fn ids(&self) -> Vec<TaskId> {
        self.read(|tasks| tasks.states.keys().copied().collect())
    }

    /// Returns the tasks that a name, an ID or a prefix of one may refer to.
    pub(crate) fn candidates(&self, reference: &str) -> Vec<TaskId> {
        let reference = reference.strip_prefix('/').unwrap_or(reference);
        self.read(|tasks| {
            if let Some(id) = task_id(reference).parse().ok().filter(|id| tasks.names.contains_key(id)) {
                return vec![id];
            }
            let matching =
                tasks.names.iter().filter(|(id, (slot, spec))| may_refer_to(reference, **id, *slot, spec));
            matching.map(|(id, _)| *id).collect()
        })
    }

    /// Returns the task of a standalone container.
    pub(crate) fn own_task(&self, id: TaskId) -> Option<Task> {
        self.read(|tasks| tasks.standalone.get(&id).map(|entry| entry.task.clone()))
    }

    /// Calls `read` with the tasks of all standalone containers. It must not use the board.
    pub(crate) fn with_own<T>(&self, read: impl FnOnce(&[&Task]) -> T) -> T {
        self.read(|tasks| read(&tasks.standalone.values().map(|entry| &entry.task).collect::<Vec<_>>()))
    }

    /// Subscribes to a standalone container.
    pub(crate) fn observe(&self, id: TaskId) -> Option<Observed> {
        self.read(|tasks| {
            let Standalone { task, status, run } = tasks.standalone.get(&id)?;
            Some(Observed { task: task.clone(), run: Run(run.subscribe()), status: status.subscribe() })
        })
    }

    /// Publishes the agent's tasks.
    pub(crate) fn show(&self, agent: &Agent) {
        let mut tasks = self.tasks.write().unwrap_or_else(PoisonError::into_inner);
        tasks.states = agent.tasks().map(|(id, _, status)| (id, status.state)).collect();
        let all = agent.tasks().filter_map(|(id, ..)| agent.task(id));
        tasks.names = all.map(|task| (task.id, (task.slot, task.spec.clone()))).collect();
        tasks.standalone.retain(|id, _| agent.task(*id).is_some());
        for task in agent.own_tasks() {
            tasks.standalone.entry(task.id).or_insert_with(|| Standalone::new(task)).update(task);
        }
        drop(tasks);
        self.notify();
    }

    /// Subscribes to all changes, including those of readers.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// Wakes the subscribers.
    pub(crate) fn notify(&self) {
        self.changed.send_replace(());
    }

    /// Marks the board as final, because the agent has ended.
    pub(crate) fn close(&self) {
        self.closed.cancel();
    }

    /// Whether the agent has ended.
    pub(crate) fn is_closed(&self) -> bool {
        self.closed.is_cancelled()
    }

    /// Waits until the agent has ended.
    pub(crate) async fn closed(&self) {
        self.closed.cancelled().await;
    }

    /// Waits until a task's state satisfies `holds`, which gets `None` for a task that is not on this node. To wait for the
    /// exit of a standalone container, which may restart at once, use [`Board::observe`].
    pub(crate) async fn until(&self, task: TaskId, holds: impl Fn(Option<TaskState>) -> bool) {
        let mut changes = self.changes();
        while !holds(self.state(task)) {
            // Fails only when the sender is gone, which `self` holds.
            let _ = changes.changed().await;
        }
    }

    /// Waits until a task's state changes, or for `longest`.
    pub(crate) async fn pause(&self, task: TaskId, longest: Duration) {
        let before = self.state(task);
        let _ = timeout(longest, self.until(task, |now| now != before)).await;
    }

    /// Returns a guard that delays the automatic removal of a `--rm` container.
    pub(crate) fn reader(&self, task: TaskId) -> Reader {
        *self.readers.lock().unwrap_or_else(PoisonError::into_inner).entry(task).or_default() += 1;
        Reader { board: self.clone(), task }
    }

    /// Whether a task has a [`Reader`].
    pub(crate) fn is_read(&self, task: TaskId) -> bool {
        self.readers.lock().unwrap_or_else(PoisonError::into_inner).contains_key(&task)
    }

    fn read<T>(&self, look: impl FnOnce(&Tasks) -> T) -> T {
        look(&self.tasks.read().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Delays the automatic removal of a container until it is dropped.
#[derive(Debug)]
pub(crate) struct Reader {
    board: Board,
    task: TaskId,
}

impl Drop for Reader {
    fn drop(&mut self) {
        let mut readers = self.board.readers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = readers.get_mut(&self.task) {
            *count -= 1;
            if *count == 0 {
                readers.remove(&self.task);
            }
        }
        drop(readers);
        self.board.notify();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use proto::{model::DesiredState, testing};

    #[test]
    fn a_subscriber_sees_the_end_of_its_run_although_the_next_one_has_begun() {
        let mut task = Task { desired: DesiredState::Running, ..testing::sample(testing::task()) };
        (task.task_version, task.status.state) = (1, TaskState::Running);
        let mut entry = Standalone::new(&task);
        let mut first = Run(entry.run.subscribe());
        task.status.state = TaskState::Failed;
        entry.update(&task);
        let mut second = Run(entry.run.subscribe());
        task.desired = DesiredState::Shutdown;
        entry.update(&task);
        assert!(!second.has_ended(), "a change to the exited container is no exit");
        (task.task_version, task.desired, task.status.state) = (2, DesiredState::Running, TaskState::Running);
        entry.update(&task);
        let state = |status: Option<Option<TaskStatus>>| status.flatten().map(|status| status.state);
        assert_eq!(state(first.ended().now_or_never()), Some(TaskState::Failed));
        assert_eq!(state(second.started().now_or_never()), Some(TaskState::Running));
    }
}
