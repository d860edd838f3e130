//! Executes the agent's decisions, with one lightweight async task per cluster task.

mod anonymous_volumes;
pub(crate) mod apparmor;
mod bind_sources;
pub(crate) mod connection;
mod connections;
mod container_inputs;
pub(crate) mod container_writers;
pub(crate) mod credentials;
pub(crate) mod devices;
pub(crate) mod disk_limits;
mod endpoint_settings;
pub(crate) mod freeze;
mod hooks;
pub(crate) mod image_cache;
mod kernel_options;
mod last_lines;
pub(crate) mod limits;
mod links;
mod log;
pub(crate) mod mounts;
pub(crate) mod name_lookup;
mod node;
pub(crate) mod of_node;
mod one_off;
mod oom;
pub(crate) mod pending_attach;
pub(crate) mod pinned_image;
mod prepare;
mod probes;
mod project_files;
pub(crate) mod provision;
mod reconnect;
mod redirects;
mod replicated_mounts;
mod runs;
pub(crate) mod secret_files;
mod secret_mounts;
pub(crate) mod secrets;
mod shared_namespaces;
mod standalone_inputs;
pub(crate) mod task_files;
mod task_image;
mod task_runner;
pub(crate) mod userns;
mod writers;

pub(crate) use connection::{containers_of, networks_of, reopen_name_server};
pub(crate) use node::Node;
pub(crate) use task_runner::remove;

use proto::model::{HookPhase, Task, TaskId};
use std::{collections::HashMap, sync::Arc, time::Duration};
use task_runner::{ContainerPhase, Order, TaskRunner};
use tokio::{sync::mpsc, task::JoinSet, time::timeout};
use tracing::warn;
use worker_core::agent::Outcome;
use worker_runtime::Running;

/// How long steps that are under way may take to come to an end when the daemon stops.
const WIND_DOWN: Duration = Duration::from_secs(10);

/// Hands orders to the lives of tasks. Dropping it ends those, but no container.
pub(crate) struct Executor {
    node: Arc<Node>,
    outcomes: mpsc::Sender<(TaskId, Outcome)>,
    orders: HashMap<TaskId, mpsc::UnboundedSender<Order>>,
    lives: JoinSet<()>,
}

impl Executor {
    /// Makes an executor that tells what came of each order.
    pub(crate) fn new(node: Arc<Node>, outcomes: mpsc::Sender<(TaskId, Outcome)>) -> Self {
        Self { node, outcomes, orders: HashMap::new(), lives: JoinSet::new() }
    }

    /// Takes over all containers that ran before the daemon started.
    pub(crate) fn adopt(&mut self, containers: Vec<(Task, Running)>) {
        for (task, running) in containers {
            freeze::adopt(&self.node, &task);
            self.node.runs.begin(task.id, &running, running.is_paused());
            if task.spec.task.edge {
                self.node.proxies.add(task.id);
            }
            self.begin(task.id, ContainerPhase::Running(running), Some(Box::new(task)));
        }
        self.node.runs.writers().is_complete = true;
    }

    /// Prepares a task.
    pub(crate) fn prepare(&mut self, task: Box<Task>) {
        self.order(task.id, Order::Prepare(task));
    }

    /// Starts a prepared task.
    pub(crate) fn start(&mut self, task: TaskId) {
        self.order(task, Order::Start);
    }

    /// Waits for a task to listen on its ports.
    pub(crate) fn await_listening(&mut self, task: Box<Task>) {
        self.order(task.id, Order::AwaitListening(task));
    }

    /// Begins to probe a task's container, which runs.
    pub(crate) fn probe(&mut self, task: Box<Task>) {
        self.order(task.id, Order::Probe(task));
    }

    /// Runs a task's hooks.
    pub(crate) fn run_hooks(&mut self, task: Box<Task>, phase: HookPhase) {
        self.order(task.id, Order::RunHooks(task, phase));
    }

    /// Waits for a task's connections to end.
    pub(crate) fn drain(&mut self, task: Box<Task>) {
        self.order(task.id, Order::Drain(task));
    }

    /// Connects a task's container, which runs, as it is wanted by now.
    pub(crate) fn connect(&mut self, task: Box<Task>) {
        self.order(task.id, Order::Connect(task));
    }

    /// Asks a task to end.
    pub(crate) fn stop(&mut self, task: TaskId) {
        self.order(task, Order::Stop);
    }

    /// Ends a task.
    pub(crate) fn kill(&mut self, task: TaskId) {
        self.order(task, Order::Kill);
    }

    /// Removes everything of a task.
    pub(crate) fn remove(&mut self, task: TaskId) {
        self.order(task, Order::Remove);
        // Its last order.
        self.orders.remove(&task);
    }

    /// Gives no orders any more and waits for steps that are under way.
    pub(crate) async fn wind_down(mut self) {
        self.orders.clear();
        let finished = async { while self.lives.join_next().await.is_some() {} };
        if timeout(WIND_DOWN, finished).await.is_err() {
            warn!("task operations still running after {WIND_DOWN:?}; retrying them at next start");
        }
    }

    fn order(&mut self, task: TaskId, order: Order) {
        while self.lives.try_join_next().is_some() {}
        let refused = match self.orders.get(&task) {
            Some(orders) => orders.send(order).err().map(|refused| refused.0),
            None => Some(order),
        };
        // A task that was found ended after a restart has no life yet.
        if let Some(order) = refused {
            // It takes the order: its receiver was just made.
            let _ = self.begin(task, ContainerPhase::Empty, None).send(order);
        }
    }

    fn begin(
        &mut self,
        id: TaskId,
        place: ContainerPhase,
        task: Option<Box<Task>>,
    ) -> &mpsc::UnboundedSender<Order> {
        let (sender, orders) = mpsc::unbounded_channel();
        let (node, outcomes) = (self.node.clone(), self.outcomes.clone());
        let life = TaskRunner {
            id,
            node,
            place,
            task,
            is_over: false,
            probes: None,
            unplugging: None,
            orders,
            outcomes,
        };
        self.lives.spawn(life.run());
        self.orders.entry(id).insert_entry(sender).into_mut()
    }
}
