//! What all agents have in common, and what is counted of them.

use anyhow::{Result, ensure};
use proto::model::{ServiceId, ServiceSpec, Task};
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use tokio::{sync::Semaphore, time::sleep};

/// Handshakes at the same moment. Managers end the oldest ones of an address that has many more.
const OPENING_MAX: usize = 64;
/// How often it is looked how far the agents are.
const LOOK: Duration = Duration::from_millis(10);
/// How long nothing may change before it counts as stuck.
const STUCK: Duration = Duration::from_secs(120);

/// The agents together.
pub struct Crowd {
    /// Taken by whoever opens a session.
    pub opening: Semaphore,
    /// How many have a session.
    pub sessions: AtomicUsize,
    /// How many sessions have ended that should not have.
    pub lost: AtomicUsize,
    /// How many messages they have had.
    pub told: AtomicUsize,
    /// How many reports they have made, and how many statuses were in these.
    pub reports: AtomicUsize,
    pub statuses: AtomicUsize,
    /// The tasks that run, as far as managers have written it down.
    pub running: AtomicUsize,
    /// Why a session ended last.
    reason: Mutex<String>,
    specs: Mutex<BTreeMap<(ServiceId, u64), Arc<ServiceSpec>>>,
}

impl Crowd {
    /// Agents that have done nothing yet.
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            opening: Semaphore::new(OPENING_MAX),
            sessions: AtomicUsize::new(0),
            lost: AtomicUsize::new(0),
            told: AtomicUsize::new(0),
            reports: AtomicUsize::new(0),
            statuses: AtomicUsize::new(0),
            running: AtomicUsize::new(0),
            reason: Mutex::default(),
            specs: Mutex::default(),
        })
    }

    /// Notes that an agent has lost its session, or got none.
    pub fn lost(&self, reason: &anyhow::Error) {
        self.lost.fetch_add(1, Relaxed);
        *self.reason.lock().unwrap_or_else(PoisonError::into_inner) = format!("{reason:#}");
    }

    /// The task with the spec that others of its kind have here already: each node has memory of its own, and these share one.
    pub fn shared(&self, task: Task) -> Task {
        let mut specs = self.specs.lock().unwrap_or_else(PoisonError::into_inner);
        let spec = specs.entry((task.service, task.task_version)).or_insert(task.spec).clone();
        Task { spec, ..task }
    }

    /// Waits until a count has come so far; gives the times after which it had each tenth of that.
    pub async fn reach(&self, count: &AtomicUsize, wanted: usize) -> Result<Vec<Duration>> {
        let begun = Instant::now();
        let (mut tenths, mut last, mut moved) = (Vec::new(), 0, begun);
        while tenths.len() < 10 {
            let now = count.load(Relaxed);
            if now != last {
                (last, moved) = (now, Instant::now());
            }
            let reason = || self.reason.lock().unwrap_or_else(PoisonError::into_inner).clone();
            ensure!(moved.elapsed() < STUCK, "stuck at {now} of {wanted}; last: {}", reason());
            while tenths.len() < 10 && now * 10 >= wanted * (tenths.len() + 1) {
                tenths.push(begun.elapsed());
            }
            sleep(LOOK).await;
        }
        Ok(tenths)
    }
}
