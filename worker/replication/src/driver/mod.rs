//! The loop of one group on this node: observes the device, runs the next step, and reports.

mod steps;
mod upkeep;
mod verification;

use crate::{
    OpenVolumes,
    control::Directory,
    drbd::Resource,
    files::{Files, Record, read_json, write_json},
    mount::Mount,
    observer::{Observation, Observer},
    relay::{Relay, Relays},
};
use proto::{backoff::Backoff, model::NodeId};
use replication_core::{
    group::{Disposal, GroupId},
    messages::{Assignment, GroupReport, NodeReport},
    pair::{Status, Uuids},
    replica::{Device, Disk, Link, Memory, Replica, Step},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::HashMap,
    fs, io,
    path::PathBuf,
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};
use tokio::sync::watch;
use tracing::{info_span, warn};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The interval while a step is in progress.
const BUSY_INTERVAL: Duration = Duration::from_millis(20);
/// The delays after failures. The longest is shorter than the time for which the peer waits for a connection.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(15));
const STALLED: &str = "its disk does not respond: check the kernel's log";

/// What all drivers share.
pub(crate) struct Context {
    pub data_dir: PathBuf,
    pub directory: Directory,
    pub boot_id: String,
    pub volumes: OpenVolumes,
    pub relays: Relays,
    pub report: watch::Sender<NodeReport>,
}

/// A reason for another pass.
pub(crate) enum Event {
    /// The leader has sent this node the group.
    Assigned(NodeId, Box<Assignment>),
    /// The leader's response lacks the group.
    Unassigned,
    /// The relay or the keeper has changed.
    Changed,
    /// The process is stopping.
    Close,
}

/// What outlives the process, but not the boot.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Volatile {
    boot_id: String,
    pub minor: u32,
    memory: Memory,
}

/// Work that is retried on its own schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Job {
    Step(Step),
    Store,
    Reserve,
    Keep,
    Unlink,
    Dispose,
    Verify,
}

struct Failure {
    message: String,
    backoff: Backoff,
    retry_at: Instant,
}

pub(crate) struct Driver {
    context: Arc<Context>,
    events: mpsc::Sender<Event>,
    resource: Resource,
    files: Files,
    mount: Mount,
    observer: Observer,
    volatile: Volatile,
    record: Record,
    peer_addr: Option<String>,
    epoch_since: Instant,
    is_confirmed: bool,
    is_closing: bool,
    /// The copy in the files. Like `uuids`, it is read again after a step that may change it.
    copy: Option<u64>,
    uuids: Option<Uuids>,
    link: steps::LinkState,
    upkeep: upkeep::Upkeep,
    verification: verification::Verification,
    failures: HashMap<Job, Failure>,
}

impl Volatile {
    pub fn new(context: &Context, minor: u32) -> Self {
        Self { boot_id: context.boot_id.clone(), minor, memory: Memory::default() }
    }

    pub fn read(context: &Context, group: GroupId) -> Option<Self> {
        read_json::<Self>(&Self::path(context, group)).ok()?.filter(|known| known.boot_id == context.boot_id)
    }

    fn path(context: &Context, group: GroupId) -> PathBuf {
        context.directory.join(&format!("{group}.json"))
    }
}

impl Driver {
    pub fn new(
        context: Arc<Context>,
        record: Record,
        volatile: Volatile,
        events: mpsc::Sender<Event>,
    ) -> Self {
        let resource = Resource { group: record.group.id, minor: volatile.minor };
        let driver = Self {
            events,
            resource,
            files: Files::new(&context.data_dir, resource.group),
            mount: Mount::new(resource, context.data_dir.clone()),
            observer: Observer::default(),
            volatile,
            record,
            peer_addr: None,
            epoch_since: Instant::now(),
            is_confirmed: false,
            is_closing: false,
            copy: None,
            uuids: None,
            link: steps::LinkState::default(),
            upkeep: upkeep::Upkeep::default(),
            verification: verification::Verification::default(),
            failures: HashMap::new(),
            context,
        };
        driver.publish(Status::default(), None, None);
        driver
    }

    /// Runs until the device is closed, or the leader has forgotten a disposed copy.
    pub fn run(mut self, events: &mpsc::Receiver<Event>) {
        let _span = info_span!("replica", group = %self.resource.group).entered();
        let mut delay = Some(Duration::ZERO);
        while let Some(timeout) = delay {
            for event in events.recv_timeout(timeout).into_iter().chain(events.try_iter()) {
                match event {
                    Event::Assigned(node, assignment) => self.accept(node, *assignment),
                    Event::Unassigned if self.upkeep.is_disposed => return self.forget(),
                    Event::Unassigned | Event::Changed => {}
                    Event::Close => self.is_closing = true,
                }
            }
            delay = self.pass().unwrap_or_else(|error| {
                self.publish(Status::default(), None, Some(error.to_string()));
                Some(POLL_INTERVAL)
            });
        }
    }

    fn accept(&mut self, node: NodeId, Assignment { group, peer_addr }: Assignment) {
        if node != self.record.node && !self.upkeep.is_disposed {
            // The node was removed, and has joined again. Its old copy may have writes that no other one has.
            self.record.group.former.insert(self.record.node, Disposal::Keep);
            self.is_confirmed = true;
            return;
        }
        if group.revision() < self.record.group.revision() {
            return;
        }
        if group.pair.epoch != self.record.group.pair.epoch {
            self.epoch_since = Instant::now();
        }
        self.upkeep.is_disposed &= group.former.contains_key(&node);
        (self.record, self.peer_addr, self.is_confirmed) = (Record { node, group }, peer_addr, true);
    }

    /// Returns the delay until the next pass; `None` once the device is closed.
    fn pass(&mut self) -> io::Result<Option<Duration>> {
        let status = self.resource.status()?;
        let has_relay = self.link.relay.as_ref().is_some_and(Relay::is_open);
        let observation = self.observer.observe(&status, has_relay, Instant::now());
        if observation.is_stalled && status.is_primary && status.disk != Disk::Failed {
            // Its disk cannot be detached. Without a link and a claim, it is replaced like a partitioned primary.
            self.link.relay.iter().for_each(Relay::close);
            self.mount.kill_users()?;
            return Err(io::Error::other(STALLED));
        }
        if (observation.is_stalled || status.skips_flushes)
            && !status.is_primary
            && status.disk != Disk::Failed
        {
            warn!("the disk does not respond, or cannot flush; detaching it");
            return self.resource.detach().map(|()| Some(Duration::ZERO));
        }
        let replica = self.replica(&observation)?;
        self.link.observe(replica.device.link, status.synced_percent.is_some());
        let step = replica.next_step();
        if step.is_none() {
            if self.is_closing {
                return Ok(None);
            }
            self.failures.retain(|job, _| !matches!(job, Job::Step(_)));
        }
        self.keep_up(&replica, step);
        self.verify(&replica, &status);
        if replica.needs_uuids() && self.uuids.is_none() {
            self.uuids = Some(self.resource.uuids()?);
        }
        let stall = observation.is_stalled.then(|| STALLED.to_owned());
        self.publish(
            replica.status(self.uuids),
            status.synced_percent,
            stall.or_else(|| self.problem(&replica)),
        );
        if step == Some(Step::Disconnect) && status.is_busy && !status.is_primary {
            // The command would wait for the disk, with a lock that the commands of all devices need.
            self.link.relay.iter().for_each(Relay::close);
            return Ok(Some(POLL_INTERVAL));
        }
        Ok(Some(step.map_or(POLL_INTERVAL, |step| self.advance(step, &replica))))
    }

    fn replica(&mut self, observation: &Observation) -> io::Result<Replica> {
        let Observation { device, frozen_for, disconnected_for, .. } = *observation;
        if self.copy.is_none() || device.disk == Disk::Absent {
            self.copy = match self.files.copy() {
                // An unreadable copy must not be replaced, but its device must still stop.
                Err(_) if device.is_primary || device.link != Link::Off || self.is_closing => None,
                copy => copy?,
            };
        }
        let device = Device { copy: self.copy, ..device };
        // Losing what was only observed costs a proof, and never gives a false one.
        let _ = self.remember(|memory| memory.observe(&device));
        let Record { node, group } = &self.record;
        Ok(Replica {
            node: *node,
            pair: group.pair,
            is_confirmed: self.is_confirmed,
            is_blank: !group.is_formatted,
            is_closing: self.is_closing || group.former.contains_key(node),
            device,
            memory: self.volatile.memory,
            frozen_for,
            disconnected_for,
            epoch_age: self.epoch_since.elapsed(),
        })
    }

    fn remember(&mut self, change: impl FnOnce(&mut Memory)) -> io::Result<()> {
        let known = self.volatile.memory;
        change(&mut self.volatile.memory);
        if self.volatile.memory == known {
            return Ok(());
        }
        write_json(&Volatile::path(&self.context, self.resource.group), &self.volatile)
    }

    fn is_due(&self, job: Job) -> bool {
        self.failures.get(&job).is_none_or(|failure| failure.retry_at <= Instant::now())
    }

    /// Runs a job unless it has failed recently. Returns its result if it succeeded.
    fn attempt<T>(&mut self, job: Job, run: impl FnOnce(&mut Self) -> io::Result<T>) -> Option<T> {
        if !self.is_due(job) {
            return None;
        }
        let (result, known) = (run(self), self.failures.remove(&job));
        if let Err(error) = &result {
            let message = error.to_string();
            if known.as_ref().is_none_or(|known| known.message != message) {
                warn!(?job, error = message, "replication step failed; retrying");
            }
            let mut backoff = known.map_or(BACKOFF, |known| known.backoff);
            self.failures
                .insert(job, Failure { message, retry_at: Instant::now() + backoff.next_delay(), backoff });
        }
        result.ok()
    }

    fn problem(&self, replica: &Replica) -> Option<String> {
        let is_lost = replica.device.disk == Disk::Absent && replica.next_step().is_none();
        if is_lost && !replica.is_closing && replica.is_confirmed && replica.pair.primary.node == replica.node
        {
            let image = self.files.image();
            return Some(format!(
                "{} or its metadata is missing: mount its disk, or adopt the other copy",
                image.display()
            ));
        }
        let failure = self.failures.values().map(|failure| failure.message.clone()).min();
        failure.or_else(|| self.link.error.clone().filter(|_| replica.pair.standby.is_some()))
    }

    fn publish(&self, status: Status, synced_percent: Option<u8>, error: Option<String>) {
        let keeper = self.mount.report();
        let round_trip = self.link.relay.as_ref().and_then(|relay| relay.outcome().round_trip);
        let report = GroupReport {
            group: self.record.group.clone(),
            status,
            image_bytes: self.upkeep.image_bytes,
            synced_percent,
            round_trip_us: round_trip.and_then(|time| time.as_micros().try_into().ok()),
            files: keeper.files,
            is_disposed: self.upkeep.is_disposed,
            error: error.or(keeper.error),
        };
        self.context
            .report
            .send_if_modified(|node| node.groups.insert(self.resource.group, report.clone()) != Some(report));
    }

    /// Returns a function that prompts another pass.
    fn waker(&self) -> impl Fn() + Send + use<> {
        let events = self.events.clone();
        move || drop(events.send(Event::Changed))
    }

    fn forget(self) {
        let _ = fs::remove_file(Volatile::path(&self.context, self.resource.group));
        self.context.report.send_modify(|node| drop(node.groups.remove(&self.resource.group)));
    }
}
