//! The connection to the node's daemon: commands in, reports out. The proxy keeps its configuration while the daemon is away.

use crate::{configuration::Configuration, log::Throttle, shared::Shared};
use bytes::BytesMut;
use proto::{
    backoff::Backoff,
    error_chain::Chain,
    framing::{self, Decoder, FrameError},
    model::{ServiceId, TaskId},
    wire::{self, edge_command::Kind as Command, edge_report::Kind as Report},
};
use std::{io, mem, path::PathBuf, sync::Arc, time::Duration};
use tokio::{
    io::AsyncWriteExt,
    net::UnixStream,
    time::{MissedTickBehavior, interval, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

/// The first delay before reconnecting. It doubles up to [`PERIOD`].
const RETRY_MIN: Duration = Duration::from_millis(20);

/// The time between reports of metrics, and the time that the last one may take.
const PERIOD: Duration = Duration::from_secs(1);

/// The maximum number of series in one message.
const SERIES_MAX: usize = 500;

#[derive(Debug, thiserror::Error)]
enum ControlError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("it closed the connection")]
    Closed,
    #[error("it did not read the last report")]
    Unread,
}

/// The client of the control socket.
pub(crate) struct Control {
    task_id: TaskId,
    socket: PathBuf,
    shared: Arc<Shared>,
    configuration: Configuration,
    problems: Throttle,
}

/// The state of one connection.
#[derive(Default)]
struct Session {
    /// The parts of a change whose last part has not arrived.
    parts: Vec<wire::EdgeUpdate>,
    version: u64,
    sequence: u64,
    has_commands: bool,
    is_ack_due: bool,
    are_metrics_due: bool,
    has_sent_metrics: bool,
    /// The services in the last `EdgeWaiting`.
    waiting: Option<Vec<ServiceId>>,
    /// Frames that are not written yet. Reports are added only while it is empty, so a daemon that does not read cannot fill it.
    outbox: BytesMut,
}

impl Control {
    pub fn new(task_id: TaskId, socket: PathBuf, shared: Arc<Shared>, configuration: Configuration) -> Self {
        Self { task_id, socket, shared, configuration, problems: Throttle::default() }
    }

    /// Follows the daemon until `finished`, and then sends a last report.
    pub async fn run(mut self, finished: &CancellationToken) {
        let mut backoff = Backoff::new(RETRY_MIN, PERIOD);
        while !finished.is_cancelled() {
            let mut session = Session::default();
            if let Err(error) = self.follow(&mut session, finished).await {
                self.problems.log(format_args!(
                    "cannot reach the daemon, so routes and tasks may be outdated: {}",
                    Chain(&error)
                ));
            }
            if session.has_commands {
                backoff.reset();
            }
            self.configuration.sweep();
            tokio::select! {
                () = sleep(backoff.next_delay()) => {}
                () = finished.cancelled() => {}
            }
        }
    }

    async fn follow(
        &mut self,
        session: &mut Session,
        finished: &CancellationToken,
    ) -> Result<(), ControlError> {
        let (mut reader, mut writer) = UnixStream::connect(self.socket.clone()).await?.into_split();
        let mut decoder = Decoder::default();
        let mut ticks = interval(PERIOD);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        session.queue(Report::Hello(wire::EdgeHello { task_id: self.task_id.to_string() }))?;
        // The daemon takes the series that precede the first acknowledgement as history, not as new requests.
        session.are_metrics_due = true;
        self.queue_reports(session)?;
        loop {
            if session.outbox.is_empty() {
                self.queue_reports(session)?;
            }
            let has_output = !session.outbox.is_empty();
            // Every branch is cancel safe.
            tokio::select! {
                command = decoder.read::<wire::EdgeCommand>(&mut reader) => {
                    self.apply(session, command?.ok_or(ControlError::Closed)?);
                }
                written = writer.write_buf(&mut session.outbox), if has_output => {
                    written?;
                }
                () = self.shared.waiting_changed.notified() => {}
                _ = ticks.tick() => {
                    self.configuration.sweep();
                    session.are_metrics_due = true;
                }
                () = finished.cancelled() => break,
            }
        }
        session.are_metrics_due = true;
        self.queue_reports(session)?;
        timeout(PERIOD, writer.write_all(&session.outbox)).await.map_err(|_| ControlError::Unread)??;
        Ok(())
    }

    fn apply(&mut self, session: &mut Session, command: wire::EdgeCommand) {
        session.has_commands = true;
        session.is_ack_due = true;
        match command.kind {
            Some(Command::Update(update)) => {
                let (version, is_last) = (update.version, !update.more);
                if update.full {
                    session.parts.clear();
                }
                session.parts.push(update);
                if is_last {
                    self.configuration.apply_update(mem::take(&mut session.parts));
                    session.version = version;
                }
            }
            Some(Command::Backends(update)) => {
                session.sequence = update.sequence;
                self.configuration.apply_backends(update);
            }
            None => self.problems.log(format_args!("ignored an unknown command of a newer daemon")),
        }
    }

    fn queue_reports(&mut self, session: &mut Session) -> Result<(), FrameError> {
        if mem::take(&mut session.is_ack_due) {
            let applied = wire::EdgeApplied { version: session.version, sequence: session.sequence };
            session.queue(Report::Applied(applied))?;
        }
        let waiting = self.configuration.waiting();
        if session.waiting.as_ref() != Some(&waiting) {
            let service_ids = waiting.iter().map(ToString::to_string).collect();
            session.queue(Report::Waiting(wire::EdgeWaiting { service_ids }))?;
            session.waiting = Some(waiting);
        }
        if mem::take(&mut session.are_metrics_due) {
            let all = !mem::replace(&mut session.has_sent_metrics, true);
            for series in self.configuration.metrics(all).chunks(SERIES_MAX) {
                session.queue(Report::Metrics(wire::EdgeMetrics { series: series.to_vec() }))?;
            }
        }
        Ok(())
    }
}

impl Session {
    fn queue(&mut self, report: Report) -> Result<(), FrameError> {
        self.outbox.extend_from_slice(&framing::encode(&wire::EdgeReport { kind: Some(report) })?);
        Ok(())
    }
}
