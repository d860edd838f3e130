//! One node: the worker's own agent with a session of its own, and containers that are made up.

use crate::{
    crowd::Crowd,
    line::{self, Line},
};
use anyhow::{Context, Result, bail};
use pki::{Credentials, Peer};
use proto::{
    feature_level::FEATURE_LEVEL,
    model::{DiskCondition, ExitStatus, NodeDescription, TaskId, Timestamp},
    wire::{
        AgentMessage, Heartbeat, ManagerMessage, PluginNames, Register, agent_message,
        dispatcher_client::DispatcherClient, manager_message::Kind,
    },
};
use std::{
    collections::{BTreeSet, VecDeque},
    convert::Infallible,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::{
    sync::mpsc,
    time::{Instant, MissedTickBehavior, interval, sleep, sleep_until, timeout},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use worker_core::{
    agent::{Action, Agent, Event, Now, Outcome},
    backoff::Backoff,
};

/// How often nodes say that they are there: as whoever has thousands of them would have it.
pub const HEARTBEAT_PERIOD: Duration = Duration::from_secs(10);
/// How long a manager may take to answer. Real agents give it five seconds, and a processor of their own to hear it in time.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(30);
/// How long a container takes to be prepared, and to be started, as on a node that does not do much.
const STEP: Duration = Duration::from_millis(20);
/// Messages that may wait to be sent, as for real agents.
const OUTBOUND_MAX: usize = 16;

/// A node that runs whatever it is told to.
pub struct SimulatedNode {
    number: usize,
    credentials: Credentials,
    /// `HOST:PORT` of the manager that it calls.
    manager: String,
    crowd: Arc<Crowd>,
    agent: Agent,
    started: Instant,
    /// Up to when it has done what was due.
    reached: Instant,
    /// What comes of the containers that are under way, and when.
    steps: VecDeque<(Instant, TaskId, Outcome)>,
    /// The tasks that managers know to run.
    running: BTreeSet<TaskId>,
}

impl SimulatedNode {
    /// A node that has nothing to do yet.
    pub fn new(number: usize, credentials: Credentials, manager: String, crowd: Arc<Crowd>) -> Self {
        Self {
            number,
            credentials,
            manager,
            crowd,
            agent: Agent::new(),
            started: Instant::now(),
            reached: Instant::now(),
            steps: VecDeque::new(),
            running: BTreeSet::new(),
        }
    }

    /// Holds one session after another, for ever.
    pub async fn run(mut self) {
        let mut backoff = Backoff::default();
        loop {
            let Err(reason) = self.session().await;
            self.crowd.lost(&reason);
            let now = self.now();
            // Without a session there is nothing to do that could not wait for the next one.
            let _ = self.agent.handle(Event::SessionDown, now);
            // They spread over the time that they wait.
            let jitter = (self.number as u32).wrapping_mul(0x9e37_79b9);
            sleep(backoff.after_failure(jitter)).await;
        }
    }

    async fn session(&mut self) -> Result<Infallible> {
        let (mut inbound, mut line, period) = {
            let _turn = self.crowd.opening.acquire().await?;
            timeout(ANSWER_TIME_MAX, self.register())
                .await
                .context("the manager does not answer in time")??
        };
        self.crowd.sessions.fetch_add(1, Relaxed);
        let ended = self.converse(&mut inbound, &mut line, period).await;
        self.crowd.sessions.fetch_sub(1, Relaxed);
        ended
    }

    async fn register(&self) -> Result<(Streaming<ManagerMessage>, Line, Duration)> {
        let channel =
            pki::patient_channel(&self.manager, Peer::AnyManager, &self.credentials, HEARTBEAT_PERIOD)?;
        let (outbound, to_send) = mpsc::channel(OUTBOUND_MAX);
        let description = NodeDescription {
            hostname: format!("agent-{}", self.number),
            os: "linux".to_owned(),
            arch: "amd64".to_owned(),
            nano_cpus: 8_000_000_000,
            memory_bytes: 32 << 30,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            feature_level: FEATURE_LEVEL,
            certificate_issuer: self.credentials.issuer(),
            ..NodeDescription::default()
        };
        let register = Register { description: Some((&description).into()), ..Default::default() };
        outbound.send(AgentMessage { kind: Some(agent_message::Kind::Register(register)) }).await?;
        let mut client = DispatcherClient::new(channel);
        let mut inbound = client.session(ReceiverStream::new(to_send)).await?.into_inner();
        let Some(Kind::Registered(told)) = inbound.message().await?.and_then(|message| message.kind) else {
            bail!("the manager does not begin with an answer to the registration");
        };
        Ok((inbound, Line::new(outbound, client), Duration::from_millis(told.heartbeat_period_ms.max(1))))
    }

    async fn converse(
        &mut self,
        inbound: &mut Streaming<ManagerMessage>,
        line: &mut Line,
        period: Duration,
    ) -> Result<Infallible> {
        self.tell(Event::SessionUp, line)?;
        let mut heartbeat = interval(period);
        heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                // Cancel safe: tonic keeps a half-read message in the stream.
                message = inbound.message() => {
                    self.take(message?.context("the manager has ended the session")?, line)?;
                }
                _ = heartbeat.tick() => line.send(agent_message::Kind::Heartbeat(Heartbeat {
                    certificate_issuer: self.credentials.issuer(),
                    disk: Some((&DiskCondition::default()).into()),
                    volume_plugins: Some(PluginNames::default()),
                    ..Default::default()
                })),
                () = sleep_until(self.next_at()) => self.go_on(line)?,
            }
        }
    }

    fn take(&mut self, message: ManagerMessage, line: &mut Line) -> Result<()> {
        self.crowd.told.fetch_add(1, Relaxed);
        if !self.steps.is_empty() {
            self.go_on(line)?;
        }
        match message.kind {
            Some(Kind::Assignments(told)) => {
                line.carried_out(told.full, told.sequence);
                let assigned = line::tasks(told, &self.crowd)?;
                self.tell(Event::Assigned(assigned), line)
            }
            Some(Kind::Ack(ack)) => {
                let before = self.running.len();
                self.running.extend(line.acknowledged(ack.sequence));
                self.crowd.running.fetch_add(self.running.len() - before, Relaxed);
                self.tell(Event::Acked { sequence: ack.sequence }, line)
            }
            // Who the managers are, which do not change here; nobody asks for logs or loads.
            _ => Ok(()),
        }
    }

    /// When there is something to do, if nothing is heard before.
    fn next_at(&self) -> Instant {
        let step = self.steps.front().map(|(at, ..)| *at);
        if let Some(at) = step.filter(|at| *at <= self.reached) {
            return at;
        }
        let tick = self.agent.deadline().map(|elapsed| self.started + elapsed);
        step.into_iter().chain(tick).min().unwrap_or_else(|| Instant::now() + Duration::from_secs(3600))
    }

    /// Does what is due, each at its time. Nodes have processors of their own, while these may have waited long for one that ten thousand
    /// share: their containers have not taken any longer for that.
    fn go_on(&mut self, line: &mut Line) -> Result<()> {
        let until = Instant::now();
        loop {
            let at = self.next_at();
            if at > until {
                return Ok(());
            }
            self.reached = self.reached.max(at);
            let step = self.steps.pop_front_if(|(due, ..)| *due <= at);
            self.handle(step.map_or(Event::Tick, |(_, task, outcome)| Event::Step { task, outcome }), line)?;
        }
    }

    /// The time that the node has reached.
    fn now(&self) -> Now {
        let wall =
            (SystemTime::now() - self.reached.elapsed()).duration_since(UNIX_EPOCH).unwrap_or_default();
        let millis = i64::try_from(wall.as_millis()).unwrap_or(i64::MAX);
        Now { wall: Timestamp(millis), elapsed: self.reached - self.started }
    }

    /// Tells the agent what has happened just now.
    fn tell(&mut self, event: Event, line: &mut Line) -> Result<()> {
        self.reached = Instant::now();
        self.handle(event, line)
    }

    /// Tells the agent something, and does what it wants.
    fn handle(&mut self, event: Event, line: &mut Line) -> Result<()> {
        let now = self.now();
        for action in self.agent.handle(event, now) {
            let (task, outcome) = match action {
                Action::Report(report) => {
                    self.crowd.reports.fetch_add(1, Relaxed);
                    self.crowd.statuses.fetch_add(report.tasks.len(), Relaxed);
                    line.report(&report);
                    continue;
                }
                // Each node has a disk for that, and all of these would share one.
                Action::Persist(_) => continue,
                Action::Prepare(task) => (task.id, Outcome::Prepared),
                Action::Start(task) => (task, Outcome::Started { pid: 1, has_probes: false }),
                Action::Stop(task) | Action::Kill(task) => {
                    (task, Outcome::Exited(ExitStatus { code: 0, oom_killed: false }))
                }
                Action::Remove(task) => (task, Outcome::Removed),
                other => bail!("the tasks of this benchmark do not need that: {other:?}"),
            };
            self.steps.push_back((self.reached + STEP, task, outcome));
        }
        Ok(())
    }
}
