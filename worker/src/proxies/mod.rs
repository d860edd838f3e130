//! The daemon's side of this node's edge proxies.
//!
//! ```text
//! session --configuration--.                .--> proxy
//!                          feed --control.sock
//! networks --ingress table-'                '<-- roster (acks, waiting requests), metrics --> session, Prometheus
//! ```
//!
//! The sockets are bound when the first proxy starts, so a node without one pays nothing for them.

mod control;
mod sockets;
#[cfg(test)]
mod tests;

pub(crate) use sockets::remove_directory;

use crate::network::networks::Networks;
use proto::{
    model::{NetworkTable, TaskId},
    wire::{RouteResponses, ServiceRequests},
};
use std::{
    collections::{BTreeMap, VecDeque},
    mem,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};
use tracing::warn;
use worker_core::{
    acknowledgement::Progress,
    edge::{
        configuration::Configuration,
        roster::Roster,
        traffic::{RequestSeries, Traffic},
        usage::RequestMeter,
    },
    load::{record, responses::Responses},
};

/// How long a proxy may delay the acknowledgement of a change of the ingress network.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// The proxies of this node. There are two while one replaces the other.
pub(crate) struct Proxies {
    run_dir: PathBuf,
    roster: watch::Sender<Roster>,
    feed: watch::Sender<Feed>,
    carried_out: watch::Sender<Progress>,
    requests: Mutex<Requests>,
    /// The origin of the meter's clock.
    since: Instant,
}

/// The state that every proxy should have.
#[derive(Clone, Default)]
struct Feed {
    /// `None` until the leader has sent one. A proxy then keeps the one that it has.
    configuration: Option<Arc<Configuration>>,
    ingress: Option<Arc<NetworkTable>>,
    /// The number of `ingress`, from 1.
    sequence: u64,
}

#[derive(Default)]
struct Requests {
    traffic: Traffic,
    meter: RequestMeter,
    responses: Responses,
}

/// Progress of the kernel that waits for the proxies to apply its backends.
struct Unconfirmed {
    progress: Progress,
    sequence: u64,
    deadline: Instant,
}

impl Proxies {
    pub(crate) fn new(run_dir: &Path) -> Self {
        Self {
            run_dir: run_dir.to_owned(),
            roster: watch::Sender::default(),
            feed: watch::Sender::default(),
            carried_out: watch::Sender::default(),
            requests: Mutex::default(),
            since: Instant::now(),
        }
    }

    /// Admits the connections of a proxy that is about to start, or that has outlived the previous daemon.
    pub(crate) fn add(&self, task: TaskId) {
        self.roster.send_modify(|roster| roster.add(task));
    }

    /// Forgets a task whose container has exited. It need not be a proxy.
    pub(crate) fn remove(&self, task: TaskId) {
        if self.roster.send_if_modified(|roster| roster.remove(task)) {
            self.requests().traffic.remove(task);
        }
    }

    /// Returns whether a task is a running proxy.
    pub(crate) fn contains(&self, task: TaskId) -> bool {
        self.roster.borrow().contains(task)
    }

    /// Subscribes to the proxies' acknowledgements and waiting requests.
    pub(crate) fn roster(&self) -> watch::Receiver<Roster> {
        self.roster.subscribe()
    }

    /// Sets the configuration, or drops it with its private keys.
    pub(crate) fn configure(&self, configuration: Option<Arc<Configuration>>) {
        self.feed.send_modify(|feed| feed.configuration = configuration);
    }

    /// Subscribes to the progress of networks that both the kernel and the proxies have applied.
    pub(crate) fn carried_out(&self) -> watch::Receiver<Progress> {
        self.carried_out.subscribe()
    }

    /// Returns the request metrics.
    pub(crate) fn series(&self) -> Vec<RequestSeries> {
        self.requests().traffic.series()
    }

    /// Returns each route's responses of the last five minutes.
    pub(crate) fn recent_responses(&self) -> Vec<RouteResponses> {
        self.requests().responses.recent(self.since.elapsed())
    }

    /// Takes each route's responses since the previous call.
    pub(crate) fn sample_responses(&self) -> BTreeMap<record::RouteKey, record::Requests> {
        self.requests().responses.sample(self.since.elapsed())
    }

    /// Sets the services whose requests [`Self::usage`] returns.
    pub(crate) fn measure(&self, service_ids: &[String]) {
        self.requests().meter.measure(service_ids, self.since.elapsed());
    }

    /// Returns the next usage report; it is empty while no proxy is connected.
    pub(crate) fn usage(&self) -> Vec<ServiceRequests> {
        let (is_connected, now) = (self.roster.borrow().is_any_connected(), self.since.elapsed());
        let mut requests = self.requests();
        if is_connected {
            return requests.meter.report(now);
        }
        requests.meter.restart(now);
        Vec::new()
    }

    /// Passes each ingress table to the proxies after the kernel, and then publishes the progress. Never returns.
    pub(crate) async fn follow(&self, networks: &Networks) {
        let (mut applied, mut roster) = (networks.carried_out(), self.roster());
        applied.mark_changed();
        let (mut unconfirmed, mut deadline) = (VecDeque::<Unconfirmed>::new(), Instant::now());
        loop {
            let next_deadline = unconfirmed.front().map(|first| first.deadline);
            // All arms are cancel safe, and the senders outlive this function.
            tokio::select! {
                _ = applied.changed() => {
                    // In this order, so that the table is at least as new as the progress.
                    let progress = applied.borrow_and_update().clone();
                    if self.set_ingress(networks.applied_ingress()) {
                        deadline = Instant::now() + APPLY_TIMEOUT;
                    }
                    let sequence = self.feed.borrow().sequence;
                    unconfirmed.push_back(Unconfirmed { progress, sequence, deadline });
                }
                _ = roster.changed(), if next_deadline.is_some() => {}
                () = sleep_until(next_deadline.unwrap_or(deadline)), if next_deadline.is_some() => {
                    warn!("a proxy has not applied its backends; see `shoal service logs shoal-edge`");
                }
            }
            self.confirm(&mut unconfirmed, &roster.borrow_and_update());
        }
    }

    /// Returns whether the proxies get new backends.
    fn set_ingress(&self, table: Option<Arc<NetworkTable>>) -> bool {
        self.feed.send_if_modified(|feed| {
            let before = mem::replace(&mut feed.ingress, table);
            let is_new = feed.ingress.is_some()
                && feed.ingress.as_ref().map(Arc::as_ptr) != before.as_ref().map(Arc::as_ptr);
            feed.sequence += u64::from(is_new);
            is_new
        })
    }

    fn confirm(&self, unconfirmed: &mut VecDeque<Unconfirmed>, roster: &Roster) {
        let now = Instant::now();
        let done = unconfirmed.partition_point(|it| roster.has_backends(it.sequence) || it.deadline <= now);
        if let Some(last) = unconfirmed.drain(..done).next_back() {
            self.carried_out.send_if_modified(|before| mem::replace(before, last.progress) != *before);
        }
    }

    fn requests(&self) -> MutexGuard<'_, Requests> {
        // A panic can at worst lose one report.
        self.requests.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
