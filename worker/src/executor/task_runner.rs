//! Runs one task: executes its steps in order and waits for its container to exit.

use super::{
    anonymous_volumes,
    connections::{until_drained, until_listening},
    container_writers, hooks,
    last_lines::last_lines,
    node::Node,
    oom,
    prepare::{Preparation, PrepareError, Prepared},
    probes, project_files,
    reconnect::{await_connections, reconnect},
    redirects, secret_mounts,
};
use crate::executor::pending_attach::PendingAttach;
use crate::network::host_ports;
use futures::{
    FutureExt,
    future::{BoxFuture, OptionFuture},
};
use proto::{
    blocking,
    error_chain::Chain,
    model::{ExitStatus, HookPhase, Signal, Task, TaskId},
};
use std::{error::Error, sync::Arc};
use tokio::sync::mpsc;
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};
use tracing::{debug, error, info, warn};
use worker_core::{agent::Outcome, health::Finding, oci_spec::exec::size_terminal, own_task};
use worker_runtime::{ExitRecord, Outcome as Ending, Running, RuntimeError, Stdin};

/// What the agent wants done for a task.
#[derive(Debug)]
pub(super) enum Order {
    Prepare(Box<Task>),
    Start,
    AwaitListening(Box<Task>),
    Probe(Box<Task>),
    RunHooks(Box<Task>, HookPhase),
    Drain(Box<Task>),
    Connect(Box<Task>),
    Stop,
    Kill,
    Remove,
}

/// Where things stand with the task's container.
pub(super) enum ContainerPhase {
    Empty,
    Prepared(Box<Prepared>),
    Running(Running),
}

/// Carries out one task's orders.
pub(super) struct TaskRunner {
    pub id: TaskId,
    pub node: Arc<Node>,
    pub place: ContainerPhase,
    /// Whether the end of the run was reported. A stop that arrives later must not be attributed to the next run.
    pub is_over: bool,
    /// Probes its container, while it is to run.
    pub probes: Option<AbortOnDropHandle<()>>,
    /// Takes back the network of a container of the node's own that has ended.
    pub unplugging: Option<AbortOnDropHandle<bool>>,
    /// What it was last prepared as.
    pub task: Option<Box<Task>>,
    /// Few: the agent gives a task its next order when the last one led to something.
    pub orders: mpsc::UnboundedReceiver<Order>,
    pub outcomes: mpsc::Sender<(TaskId, Outcome)>,
}

impl TaskRunner {
    /// Works until the task is removed or the daemon stops. A container that runs goes on after that.
    pub(super) async fn run(mut self) {
        // Waits for something of a container that runs, and what came of it then.
        let mut waiting: Option<BoxFuture<'static, Outcome>> = None;
        let mut overtaking = None;
        let mut oom_kills = 0;
        let mut secrets_revision = 0;
        let mut is_abandoned = false;
        let mut redirecting = None;
        loop {
            let running = self.task.as_ref().filter(|_| matches!(self.place, ContainerPhase::Running(_)));
            redirecting =
                running.map(|task| redirecting.unwrap_or_else(|| redirects::spawn(&self.node, task)));
            let is_one_off = self.is_one_off();
            let order = match &self.place {
                _ if overtaking.is_some() => overtaking.take(),
                ContainerPhase::Running(running) => tokio::select! {
                    order = self.orders.recv() => order,
                    // Cancel-safe: it can be waited for again.
                    ended = running.wait() => {
                        (waiting, redirecting) = (None, None);
                        self.ended(ended).await;
                        continue;
                    }
                    // Cancel-safe: what it looks at is looked at anew.
                    outcome = OptionFuture::from(waiting.as_mut()), if waiting.is_some() => {
                        waiting = None;
                        if let Some(outcome) = outcome {
                            self.tell(outcome).await;
                        }
                        continue;
                    }
                    // Cancel-safe: it waits for a state. The agent stops an unhealthy task with its grace period.
                    () = self.node.one_off_clients.detached(self.id), if is_one_off && !is_abandoned => {
                        is_abandoned = true;
                        let unhealthy = Some("its client disconnected".to_owned());
                        self.tell(Outcome::Probed(Finding { unhealthy, ..Finding::default() })).await;
                        continue;
                    }
                    // Cancel-safe: they are counted anew.
                    kills = oom::more_kills(running, oom_kills) => {
                        oom_kills = kills;
                        self.tell(Outcome::OutOfMemory { kills }).await;
                        continue;
                    }
                    // Cancel-safe: it compares revisions.
                    Some((task, revision)) = secret_mounts::changed(&self.node, self.task.as_deref(), secrets_revision) => {
                        secrets_revision = revision;
                        secret_mounts::refresh(&self.node, task, running).await;
                        continue;
                    }
                },
                ContainerPhase::Empty | ContainerPhase::Prepared(_) => self.orders.recv().await,
            };
            if !matches!(order, Some(Order::Remove)) {
                OptionFuture::from(self.unplugging.take()).await;
            }
            match order {
                Some(Order::Prepare(task)) => {
                    (self.is_over, waiting, oom_kills) = (false, None, 0);
                    self.prepare(&task).await;
                    self.task = Some(task);
                }
                Some(Order::Start) => self.start().await,
                Some(Order::AwaitListening(task)) => {
                    let node = self.node.clone();
                    let wait = async move { until_listening(&node, &task).await };
                    waiting = Some(wait.map(|()| Outcome::Listening).boxed());
                }
                // The container may have exited before the order arrived.
                Some(Order::Probe(_)) if self.is_over => {}
                Some(Order::Probe(task)) => self.probe(task).await,
                Some(Order::RunHooks(..)) if self.is_over => {}
                Some(Order::RunHooks(task, phase)) => {
                    // A container that is shutting down may fail its probes.
                    self.probes.take_if(|_| phase == HookPhase::PreStop);
                    let node = self.node.clone();
                    let run = async move { hooks::run(&node, &task, phase).await };
                    waiting = Some(run.map(move |error| Outcome::HooksEnded { phase, error }).boxed());
                }
                Some(Order::Drain(task)) => {
                    let node = self.node.clone();
                    let wait = async move { until_drained(&node, &task).await };
                    waiting = Some(wait.map(|()| Outcome::Drained).boxed());
                }
                Some(Order::Connect(task)) => overtaking = self.connect(&task).await,
                Some(Order::Stop | Order::Kill) if self.is_over => {}
                Some(Order::Stop) => self.stop(self.node.runs.take_stop_signal(self.id)).await,
                Some(Order::Kill) => self.stop(Some(Signal::KILL)).await,
                Some(Order::Remove) => {
                    self.remove().await;
                    return;
                }
                None => return,
            }
        }
    }

    async fn tell(&self, outcome: Outcome) {
        debug!(task = %self.id, ?outcome, "step done");
        // Nobody listens only when the daemon is ending; what happened is found again.
        let _ = self.outcomes.send((self.id, outcome)).await;
    }

    async fn prepare(&mut self, task: &Task) {
        if own_task::is_own(task)
            && let Err(error) = self.reset().await
        {
            return self.fail("cannot reset container for its next run", &error).await;
        }
        if task.status.state.is_terminal() {
            info!(task = %self.id, "no manager is reachable; restarting task in place");
            self.node.log_senders.finish(self.id).await;
        }
        let cancel = CancellationToken::new();
        let (outcomes, id) = (self.outcomes.clone(), self.id);
        // Only for people: one that finds no room is made up for by the next.
        let progress =
            move |message, reason| drop(outcomes.try_send((id, Outcome::Progress { message, reason })));
        let node = self.node.clone();
        let preparation = Preparation { node: &node, task, cancel: &cancel, progress };
        let work = preparation.run();
        tokio::pin!(work);
        let mut unwanted = false;
        let done = loop {
            tokio::select! {
                done = &mut work => break done,
                // Stop, kill, or the end of the daemon: nothing else comes during a preparation. What is
                // under way on a thread is waited for.
                _ = self.orders.recv(), if !unwanted => {
                    unwanted = true;
                    cancel.cancel();
                }
            }
        };
        match done {
            Ok(prepared) if !unwanted => {
                self.place = ContainerPhase::Prepared(Box::new(prepared));
                self.tell(Outcome::Prepared).await;
            }
            Err(error @ PrepareError::Pull { .. }) if !unwanted => {
                self.fail_as("cannot prepare task", &error, |error| Outcome::PullFailed { error }).await;
            }
            Err(error) if !unwanted => self.fail("cannot prepare task", &error).await,
            Ok(_) | Err(PrepareError::Cancelled) => self.stopped().await,
            Err(error) => {
                debug!(task = %self.id, error = %Chain(&error), "preparation stopped");
                self.stopped().await;
            }
        }
    }

    /// Clears the state of a standalone container's previous run.
    async fn reset(&self) -> Result<(), RuntimeError> {
        // The sender ends when it finds the exit record.
        self.node.log_senders.finish(self.id).await;
        let (node, id) = (self.node.clone(), self.id);
        blocking(move || node.runtime.reset(id)).await
    }

    fn is_one_off(&self) -> bool {
        self.task.as_ref().is_some_and(|task| task.spec.is_one_off())
    }

    /// Returns the task if it is a standalone container.
    fn standalone(&self) -> Option<&Task> {
        self.task.as_deref().filter(|task| own_task::is_own(task))
    }

    /// Returns the task if it is a service's. Its `start` and `kill` events do not follow from its status.
    fn service_task(&self) -> Option<&Task> {
        self.task.as_deref().filter(|task| !own_task::is_own(task))
    }

    /// Publishes the ports, then starts the container: a fault in the former leaves nothing to undo.
    async fn start(&mut self) {
        let ContainerPhase::Prepared(prepared) = std::mem::replace(&mut self.place, ContainerPhase::Empty)
        else {
            // The agent does not ask for it; if it did, waiting for an answer would be worse.
            return self.tell(Outcome::Failed { error: "the task was not prepared".into() }).await;
        };
        let Prepared { mut start, ports, has_probes, project_mounts, replicated, stdin } = *prepared;
        // Both arms are cancel-safe.
        let mounted = tokio::select! {
            biased;
            mounted = replicated.wait_at_start() => mounted,
            // The daemon is stopping: the agent gives no order during a start.
            _ = self.orders.recv() => return self.stopped().await,
        };
        if let Err(error) = mounted {
            return self.fail("cannot start task", &error).await;
        }
        let client =
            if self.is_one_off() { self.node.one_off_clients.attached(self.id).await } else { Ok(()) };
        if let Err(error) = client {
            return self.fail("cannot start task", &error).await;
        }
        let PendingAttach { mut streams, terminal } = self.node.beginnings.take(self.id);
        if streams.stdin == Stdin::None {
            streams.stdin = stdin;
        }
        if let Some(size) = terminal {
            size_terminal(&mut start.spec, size);
        }
        // A daemon that is killed would forget that this container was to be started, and start it again.
        if let Err(error) = self.node.ledger.check_durable() {
            return self.fail("cannot start task", &error).await;
        }
        if let Some(task) = &self.task {
            let checked = container_writers::check(&self.node, task).await;
            if let Err(error) = checked {
                return self.fail("cannot start task", &error).await;
            }
        }
        let updated = anonymous_volumes::update(&self.node, self.task.as_deref()).await;
        if let Err(error) = updated {
            return self.fail("cannot start task", &error).await;
        }
        if !project_mounts.is_empty() {
            let node = self.node.clone();
            if let Err(error) = blocking(move || project_files::fill(&node, project_mounts)).await {
                return self.fail("cannot start task", &error).await;
            }
        }
        if let Err(error) = host_ports::check_publishable(&self.node.network, &ports).await {
            return self.fail("cannot start task", &error).await;
        }
        if !ports.is_empty()
            && let Err(error) = self.node.network.publish(&self.id.to_string(), &ports).await
        {
            return self.fail("cannot publish task's ports", &error).await;
        }
        let volume_locks = match replicated.lock(start.writable_paths()).await {
            Ok(locks) => locks,
            Err(error) => return self.fail("cannot start task", &error).await,
        };
        if start.is_edge {
            self.node.proxies.add(self.id);
        }
        let (node, standalone) = (self.node.clone(), self.standalone().cloned());
        let start_container = move || {
            node.runs.writers().add(start.task, start.writable_paths());
            let started = node.runtime.start_with(&start, streams);
            drop(volume_locks);
            started.inspect(|_| standalone.iter().for_each(|task| node.volumes.emit_mounted(task)))
        };
        match blocking(start_container).await {
            Ok(running) => {
                let pid = running.pid();
                info!(task = %self.id, pid, "container started");
                self.place = ContainerPhase::Running(running.clone());
                self.node.runs.begin(self.id, &running, false);
                self.node.send_log(self.id);
                if let Some(task) = self.service_task() {
                    self.node.events.emit_container(task, "start", &[]);
                }
                self.tell(Outcome::Started { pid, has_probes }).await;
                self.node.name_servers.entrust(self.id, running).await;
            }
            Err(error) => {
                let outcome = |text| match error.exit_code() {
                    Some(code) => Outcome::NotStarted { error: text, code },
                    None => Outcome::Failed { error: text },
                };
                self.fail_as("cannot start container", &error, outcome).await;
            }
        }
    }

    async fn probe(&mut self, task: Box<Task>) {
        let (files, id) = (self.node.files.clone(), self.id);
        match blocking(move || files.probes(id)).await {
            Ok(Some(plan)) => {
                let probing = probes::run(self.node.clone(), task, plan, self.outcomes.clone());
                self.probes = Some(AbortOnDropHandle::new(tokio::spawn(probing)));
            }
            Ok(None) => {}
            // Without them nobody would ever know whether it works: it is replaced by one of which that is known.
            Err(error) => {
                let why = Some(Chain(&error).to_string());
                self.tell(Outcome::Probed(Finding { unhealthy: why, ..Finding::default() })).await;
            }
        }
    }

    /// Connects the container as it is wanted. An order that comes while its networks can't be used yet
    /// overtakes that and is returned.
    async fn connect(&mut self, task: &Task) -> Option<Order> {
        let ContainerPhase::Running(running) = &self.place else { return None };
        let running = running.clone();
        let ready = tokio::select! {
            ready = await_connections(&self.node, task) => ready,
            order = self.orders.recv() => return order,
            ended = running.wait() => {
                self.ended(ended).await;
                return None;
            }
        };
        let connected = match ready {
            Ok(()) => {
                let connected = reconnect(&self.node, task).await;
                // It may have got its first name server.
                self.node.name_servers.entrust(self.id, running).await;
                connected.map_err(|error| Chain(&error).to_string())
            }
            Err(error) => Err(Chain(&error).to_string()),
        };
        let outcome = match connected {
            Ok(()) => Outcome::Connected { version: task.connections_version() },
            Err(error) => {
                warn!(task = %self.id, error, "cannot update container's network connections");
                Outcome::NotConnected { error }
            }
        };
        self.tell(outcome).await;
        None
    }

    /// Sends `signal`, or else the container's stop signal, and resumes a paused container.
    async fn stop(&mut self, signal: Option<Signal>) {
        // It may refuse to answer from now on.
        self.probes = None;
        let ContainerPhase::Running(running) = &self.place else { return self.stopped().await };
        let (running, node, id) = (running.clone(), self.node.clone(), self.id);
        if let Some(task) = self.service_task() {
            let number = signal.or(task.spec.task.container.stop_signal).unwrap_or(Signal::TERM).number();
            node.events.emit_container(task, "kill", &[("signal", number.to_string())]);
        }
        let send = move || {
            let sent = signal.map_or_else(|| running.stop(), |signal| running.stop_with(signal));
            node.runs.sync_paused(id);
            sent
        };
        // It may just have ended; if not, the agent's next order is a kill.
        if let Err(error) = blocking(send).await {
            warn!(task = %self.id, error = %Chain(&error), "cannot signal container to stop");
        }
    }

    /// Gives back what was prepared.
    async fn stopped(&mut self) {
        self.end_run();
        self.node.give_back(self.id).await;
        self.tell(Outcome::Stopped).await;
    }

    fn end_run(&mut self) {
        (self.place, self.probes, self.is_over) = (ContainerPhase::Empty, None, true);
        self.node.runs.end(self.id);
        self.node.proxies.remove(self.id);
    }

    async fn ended(&mut self, ended: Result<ExitRecord, RuntimeError>) {
        self.end_run();
        self.node.withdraw(self.id).await;
        if let Some(task) = self.standalone().cloned() {
            let node = self.node.clone();
            blocking(move || node.volumes.emit_unmounted(&task)).await;
        }
        let outcome = match ended {
            Ok(record) => {
                record
                    .problems
                    .iter()
                    .for_each(|problem| warn!(task = %self.id, problem, "container cleanup incomplete"));
                if record.oom_kills > 0 {
                    // Also those that nobody has counted while it ran.
                    self.tell(Outcome::OutOfMemory { kills: record.oom_kills }).await;
                }
                outcome_of(&record)
            }
            Err(error) => {
                error!(task = %self.id, error = %Chain(&error), "cannot read the container's exit status");
                Outcome::Failed {
                    error: format!("cannot read the container's exit status: {}", Chain(&error)),
                }
            }
        };
        info!(task = %self.id, ?outcome, "container exited");
        if !matches!(outcome, Outcome::Exited(ExitStatus { code: 0, .. })) {
            self.tell(Outcome::Wrote(last_lines(&self.node, self.id).await)).await;
        }
        self.tell(outcome).await;
        if self.standalone().is_none() {
            // The task's next order waits for it.
            return self.node.detach(self.id).await;
        }
        let (node, id) = (self.node.clone(), self.id);
        self.unplugging = Some(AbortOnDropHandle::new(tokio::spawn(async move { node.unplug(id).await })));
        self.node.strike_out(id).await;
    }

    async fn fail(&mut self, what: &'static str, error: &(dyn Error + Send + Sync + 'static)) {
        self.fail_as(what, error, |error| Outcome::Failed { error }).await;
    }

    async fn fail_as(
        &mut self,
        what: &'static str,
        error: &(dyn Error + Send + Sync + 'static),
        outcome: impl FnOnce(String) -> Outcome,
    ) {
        let error = Chain(error).to_string();
        warn!(task = %self.id, error, "{what}");
        self.end_run();
        self.node.give_back(self.id).await;
        self.tell(outcome(error)).await;
    }

    /// Somebody waits for the removal of a container of the node's own, and need not wait for the kernel to remove its link: its id
    /// never comes again, and its address stays taken until then. Where that is still under way, as after `run --rm`, nobody waits for its
    /// folder either.
    async fn remove(&mut self) {
        let Some(unplugging) = self.unplugging.take_if(|unplugging| !unplugging.is_finished()) else {
            self.node.give_back(self.id).await;
            remove(&self.node, self.id).await;
            return self.tell(Outcome::Removed).await;
        };
        let_go(&self.node, self.id).await;
        self.tell(Outcome::Removed).await;
        remove_folder(&self.node, self.id).await;
        let _ = unplugging.await;
        self.node.give_back(self.id).await;
    }
}

/// What the agent is told of how a container ended.
pub(super) fn outcome_of(record: &ExitRecord) -> Outcome {
    match record.outcome {
        Ending::Exited { code, oom_killed } => Outcome::Exited(ExitStatus { code, oom_killed }),
        Ending::NotStarted { .. } | Ending::SupervisorDied { .. } => {
            Outcome::Failed { error: record.error().unwrap_or_default() }
        }
    }
}

/// Removes everything of a task that is on disk, its folder last: what a crash interrupts is found by
/// that folder. Faults are logged; what is left then is removed when the daemon starts again.
pub(crate) async fn remove(node: &Arc<Node>, id: TaskId) {
    let_go(node, id).await;
    remove_folder(node, id).await;
}

/// Gives up what others may want, or may want to remove.
async fn let_go(node: &Arc<Node>, id: TaskId) {
    node.log_senders.finish(id).await;
    let archive = node.log_archive.clone();
    blocking(move || archive.reap(id)).await;
    let (this, owner) = (node.clone(), id.to_string());
    let (image, volumes) =
        tokio::join!(node.images.release(&owner), blocking(move || this.volumes.remove_of_task(id)));
    node.runs.remove(id);
    node.image_cache.remove(id);
    node.beginnings.forget(id);
    image.unwrap_or_else(|error| not_removed(id, &error));
    volumes.unwrap_or_else(|error| not_removed(id, &error));
}

async fn remove_folder(node: &Arc<Node>, id: TaskId) {
    let this = node.clone();
    let (files, container) = blocking(move || (this.files.remove(id), this.runtime.remove(id))).await;
    files.unwrap_or_else(|error| not_removed(id, &error));
    container.unwrap_or_else(|error| not_removed(id, &error));
}

fn not_removed(id: TaskId, error: &(dyn Error + 'static)) {
    warn!(task = %id, error = %Chain(error), "task cleanup incomplete");
}
