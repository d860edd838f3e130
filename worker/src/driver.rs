//! Drives the agent: tells it what happens, and does what it wants, in the order it needs.

use crate::{
    board::Board,
    clock::Clock,
    events::OwnEvents,
    executor::Executor,
    ledger::{Ledger, LedgerError, Noted},
    load::Monitor,
    session::{Incoming, Line},
    standalone::Wished,
};
use proto::{blocking, model::TaskId};
use std::{future::Future, sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    time::{sleep, sleep_until},
};
use tracing::{info, warn};
use worker_core::{
    agent::{Action, Agent, Event, LedgerChange, Outcome},
    own_events::OwnLives,
};

/// Events taken together at most: what they change is written to the ledger at once.
const EVENTS_MAX: usize = 256;

/// How often it is looked whether a disk that was full has room for the ledger.
const ROOM_PERIOD: Duration = Duration::from_secs(1);

/// Why the loop ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ended {
    /// It was told to.
    Stopped,
    /// The node left its cluster, and all service tasks were removed.
    Cleared,
}

/// The agent with everything that carries out what it decides.
pub(crate) struct Driver {
    pub agent: Agent,
    pub executor: Executor,
    pub ledger: Ledger,
    pub own_events: OwnEvents,
    /// Derives the events of containers.
    pub lives: OwnLives,
    pub monitor: Arc<Monitor>,
    pub board: Board,
    pub clock: Clock,
    /// From the managers.
    pub incoming: mpsc::Receiver<Incoming>,
    /// From the executor.
    pub outcomes: mpsc::Receiver<(TaskId, Outcome)>,
    /// From people on the node, about its own containers.
    pub wishes: mpsc::Receiver<Wished>,
    /// From whoever lets the node leave.
    pub clear: mpsc::Receiver<()>,
    /// The way to the managers, while there is one.
    pub line: Option<Line>,
}

impl Driver {
    /// Runs until `stop` completes, or until all service tasks are removed after a request to clear the node.
    /// Begins with what is to be done at once. Ends with an error if the ledger can't be written.
    ///
    /// Steps may still be under way in the executor, however it ends.
    pub(crate) async fn run(
        mut self,
        first: Vec<Action>,
        stop: impl Future<Output = ()>,
    ) -> (Result<Ended, LedgerError>, Executor) {
        let ended = self.work(first, stop).await;
        self.board.close();
        (ended, self.executor)
    }

    async fn work(
        &mut self,
        first: Vec<Action>,
        stop: impl Future<Output = ()>,
    ) -> Result<Ended, LedgerError> {
        tokio::pin!(stop);
        self.perform(first).await?;
        loop {
            if self.agent.is_cleared() {
                return Ok(Ended::Cleared);
            }
            let mut heard = None;
            // Each arm takes at most one message and is done with that, so none loses anything.
            let mut actions = tokio::select! {
                Some(incoming) = self.incoming.recv() => self.take(incoming),
                Some((task, outcome)) = self.outcomes.recv() => self.tell(Event::Step { task, outcome }),
                Some(wished) = self.wishes.recv() => {
                    heard = Some(wished.heard);
                    self.tell(Event::Wished(wished.wish))
                }
                () = Self::wait(self.clock, self.agent.deadline()) => self.tell(Event::Tick),
                () = sleep(ROOM_PERIOD), if self.is_behind() => Vec::new(),
                Some(()) = self.clear.recv() => {
                    info!("removing all service tasks from the node");
                    self.tell(Event::Clear)
                }
                // Who makes room may stop the daemon in the same breath: what waited for that is written down.
                () = &mut stop => return self.perform(Vec::new()).await.map(|()| Ended::Stopped),
            };
            self.take_waiting(&mut actions);
            self.perform(actions).await?;
            // Whoever wished it may have gone.
            if let Some(heard) = heard {
                let _ = heard.send(());
            }
        }
    }

    async fn wait(clock: Clock, deadline: Option<Duration>) {
        match deadline {
            Some(elapsed) => sleep_until(clock.at(elapsed)).await,
            None => std::future::pending().await,
        }
    }

    /// Whether the ledger waits for room, or could not be written by somebody else.
    fn is_behind(&self) -> bool {
        self.ledger.check_durable().is_err()
    }

    /// Takes what else has happened by now.
    fn take_waiting(&mut self, actions: &mut Vec<Action>) {
        for _ in 0..EVENTS_MAX {
            if let Ok((task, outcome)) = self.outcomes.try_recv() {
                actions.extend(self.tell(Event::Step { task, outcome }));
            } else if let Ok(incoming) = self.incoming.try_recv() {
                actions.extend(self.take(incoming));
            } else {
                return;
            }
        }
    }

    fn take(&mut self, incoming: Incoming) -> Vec<Action> {
        let event = match incoming {
            Incoming::Up(line) => {
                self.line = Some(line);
                Event::SessionUp
            }
            Incoming::Told(event) => event,
        };
        if event == Event::SessionDown {
            self.line = None;
        }
        self.tell(event)
    }

    fn tell(&mut self, event: Event) -> Vec<Action> {
        self.agent.handle(event, self.clock.now())
    }

    async fn perform(&mut self, actions: Vec<Action>) -> Result<(), LedgerError> {
        let mut changes: Vec<LedgerChange> = Vec::new();
        let mut others = Vec::new();
        for action in actions {
            match action {
                Action::Persist(change) => changes.push(change),
                other => others.push(other),
            }
        }
        let mut noted = Noted::Little;
        if !changes.is_empty() || self.is_behind() {
            let ledger = self.ledger.clone();
            let apply = move || ledger.apply_or_note(&changes).map(|noted| (noted, changes));
            (noted, changes) = blocking(apply).await?;
            self.monitor.observe(&changes);
            for event in changes.iter().flat_map(|change| self.lives.change(change)) {
                let exit_code = event.exit_code.map(|code| ("exitCode", code.to_string()));
                self.own_events.emit_container(&event.task, event.action, exit_code.as_slice());
            }
        }
        self.board.show(&self.agent);
        others.into_iter().for_each(|action| self.perform_one(action));
        if noted == Noted::Removal {
            let ledger = self.ledger.clone();
            blocking(move || ledger.apply(&[])).await?;
        }
        Ok(())
    }

    fn perform_one(&mut self, action: Action) {
        match action {
            Action::Persist(_) => unreachable!("taken out before"),
            Action::Prepare(task) => self.executor.prepare(task),
            Action::Start(task) => self.executor.start(task),
            Action::AwaitListening(task) => self.executor.await_listening(task),
            Action::Probe(task) => self.executor.probe(task),
            Action::RunHooks(task, phase) => self.executor.run_hooks(task, phase),
            Action::Drain(task) => self.executor.drain(task),
            Action::Connect(task) => self.executor.connect(task),
            Action::Stop(task) => self.executor.stop(task),
            Action::Kill(task) => self.executor.kill(task),
            Action::Remove(task) => self.executor.remove(task),
            Action::Report(report) => self.line.iter().for_each(|line| line.report(&report)),
            Action::Held(tasks) => {
                let tasks: Vec<String> = tasks.iter().map(ToString::to_string).collect();
                warn!(?tasks, "tasks unknown to the re-created cluster; stopping them in a few minutes");
            }
            Action::Resync => {
                info!("starting a new session for a full resync");
                self.line.iter().for_each(Line::end);
            }
        }
    }
}
