//! Samples the node's load, probes its peers, and serves the history and the health signals.

mod files;
mod probes;

pub use files::load_history_dir;
pub(crate) use probes::{path_check, probe_signals};

use crate::{clock::Clock, executor::Node, storage::disks::read_disk};
use files::HistoryFiles;
use procfs::{Current, Meminfo};
use proto::{
    aligned_timer::ticks,
    blocking,
    model::{NodeId, ServiceId},
    wire::{LoadHistory, LoadHistoryRequest, NodeSignals},
};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::warn;
use worker_core::{
    agent::{Agent, LedgerChange},
    load::{
        failures::TaskHistory,
        meter::{Machine, Meter, Sample, Utilization, until_next_sample},
        percent,
        query::{Query, TooManyPoints},
        record::{Record, Usage},
    },
    overlay::probes::{Outcome, Reachability},
};

const PROBE_PERIOD: Duration = Duration::from_secs(5);
/// A query takes a new sample if the last one is older than this.
const SAMPLE_AGE_MAX: Duration = Duration::from_secs(2);
/// How long a query waits for earlier ones. Shorter than the leader's timeout, so that abandoned queries cannot pile up.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

/// Why the history cannot be returned.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HistoryError {
    #[error("cannot read the load history")]
    Read(#[source] io::Error),
    #[error("too many concurrent queries of the load history: try again later")]
    Busy,
    #[error(transparent)]
    TooLarge(#[from] TooManyPoints),
}

/// The node's load history and health signals.
pub(crate) struct Monitor {
    node: Arc<Node>,
    data_dir: PathBuf,
    clock: Clock,
    /// Never locked during I/O, so that a slow query delays neither the agent nor health checks.
    recent: Mutex<Recent>,
    /// Locked for a whole query, which therefore finds each record either in memory or in a file.
    history: Arc<tokio::sync::Mutex<History>>,
}

#[derive(Default)]
struct Recent {
    tasks: TaskHistory,
    sustained: Option<Utilization>,
    /// The memory of each service's largest task in the last sample.
    task_memory: BTreeMap<ServiceId, u64>,
    path_faults: BTreeMap<NodeId, Outcome>,
}

struct History {
    meter: Meter,
    files: HistoryFiles,
    is_failing: bool,
}

/// Returns how long the node did not run in its cluster, from the history that it writes every minute. Zero if unknown.
pub(crate) async fn downtime(data_dir: &Path) -> Duration {
    let files = HistoryFiles::new(data_dir);
    blocking(move || files.modified()?.elapsed().ok()).await.unwrap_or_default()
}

impl Monitor {
    /// Starts from the tasks that the agent has recovered.
    pub(crate) fn new(node: Arc<Node>, data_dir: &Path, clock: Clock, agent: &Agent) -> Self {
        let mut recent = Recent::default();
        for task in agent.tasks().filter_map(|(id, ..)| agent.task(id)) {
            recent.tasks.observe(task, clock.now().elapsed);
        }
        let history =
            History { meter: Meter::default(), files: HistoryFiles::new(data_dir), is_failing: false };
        let history = Arc::new(tokio::sync::Mutex::new(history));
        Self { node, data_dir: data_dir.to_owned(), clock, recent: Mutex::new(recent), history }
    }

    /// Follows the changes of the task store.
    pub(crate) fn observe(&self, changes: &[LedgerChange]) {
        let (mut recent, now) = (self.recent(), self.clock.now().elapsed);
        changes.iter().for_each(|change| recent.tasks.change(change, now));
    }

    /// Takes samples until it is stopped, and then stores the partial minute.
    pub(crate) async fn record(self: Arc<Self>, stop: CancellationToken) {
        loop {
            let mut history = self.history.clone().lock_owned().await;
            let (this, is_last) = (self.clone(), stop.is_cancelled());
            blocking(move || {
                this.sample(&mut history);
                if is_last && let Some(record) = history.meter.finish() {
                    history.store(record);
                }
            })
            .await;
            if is_last {
                return;
            }
            stop.run_until_cancelled(sleep(until_next_sample(self.clock.now().wall.0))).await;
        }
    }

    /// Probes the data path. Never returns.
    pub(crate) async fn probe(&self) {
        let (mut reachability, mut rounds) = (Reachability::default(), ticks(PROBE_PERIOD));
        loop {
            rounds.tick().await;
            self.node.network.probe_peers(&mut reachability).await;
            self.recent().path_faults = reachability.faults();
        }
    }

    /// Returns the health signals. The disk's size is zero if it cannot be read.
    pub(crate) async fn signals(&self) -> NodeSignals {
        let data_dir = self.data_dir.clone();
        let disk = blocking(move || read_disk(&data_dir)).await;
        let (bytes, inodes) = disk.map(|disk| (disk.bytes, disk.files)).unwrap_or_default();
        let routes = self.node.proxies.recent_responses();
        let mut recent = self.recent();
        NodeSignals {
            disk_used_bytes: bytes.used,
            disk_total_bytes: bytes.used.saturating_add(bytes.available),
            inodes_percent: percent(inodes.used, inodes.used.saturating_add(inodes.available)),
            memory_percent: recent.sustained.map(|it| it.memory_percent),
            cpu_percent: recent.sustained.map(|it| it.cpu_percent),
            routes,
            failures: recent.tasks.failures(self.clock.now().elapsed),
            port_faults: self.node.network.port_faults().report(),
            ..probe_signals(&recent.path_faults)
        }
    }

    /// Returns the memory of each service's largest task, by service ID.
    pub(crate) fn task_memory(&self) -> impl Iterator<Item = (String, u64)> {
        self.recent().task_memory.clone().into_iter().map(|(service, bytes)| (service.to_string(), bytes))
    }

    /// Returns this node's share of the history, with the current minute.
    pub(crate) async fn history(
        self: Arc<Self>,
        request: LoadHistoryRequest,
    ) -> Result<LoadHistory, HistoryError> {
        let locked = timeout(QUEUE_TIMEOUT, self.history.clone().lock_owned()).await;
        let mut history = locked.map_err(|_| HistoryError::Busy)?;
        blocking(move || -> Result<_, HistoryError> {
            if history.meter.sampled_at().is_some_and(|at| at + SAMPLE_AGE_MAX < self.clock.now().elapsed) {
                self.sample(&mut history);
            }
            let mut query = Query::new(request);
            history
                .files
                .read(query.range(), &mut |record| query.include(record))
                .map_err(HistoryError::Read)?;
            if let Some(record) = history.meter.current() {
                query.include(record);
            }
            Ok(query.finish()?)
        })
        .await
    }

    /// Reads the counters, and stores the previous minute if it is complete. Blocking.
    fn sample(&self, history: &mut History) {
        let now = self.clock.now();
        let mut sample = Sample {
            machine: read_machine().unwrap_or_default(),
            disk_bytes: read_disk(&self.data_dir).map_or(0, |disk| disk.bytes.used),
            tasks: Vec::new(),
            routes: self.node.proxies.sample_responses(),
        };
        let running = self.recent().tasks.running();
        let mut task_memory = BTreeMap::<ServiceId, u64>::new();
        for (task, service) in running {
            let used = self.node.runtime.cgroup_usage(task);
            let cpu_ms = u64::try_from(used.cpu.as_millis()).unwrap_or(0);
            let memory_bytes = used.memory_bytes.saturating_sub(used.inactive_file_bytes);
            sample.tasks.push((task, service, Usage { cpu_ms, memory_bytes }));
            let largest = task_memory.entry(service).or_default();
            *largest = memory_bytes.max(*largest);
        }
        if let Some(record) = history.meter.observe(now, sample) {
            history.store(record);
        }
        let mut recent = self.recent();
        (recent.sustained, recent.task_memory) = (history.meter.sustained(), task_memory);
    }

    fn recent(&self) -> MutexGuard<'_, Recent> {
        // A panic can at worst lose one failure.
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl History {
    /// Appends a record, or drops it if the disk is full. Blocking.
    fn store(&mut self, record: Record) {
        let result = self.files.append(record);
        if let Err(error) = &result
            && !self.is_failing
        {
            warn!(%error, "cannot write the load history; it will have a gap");
        }
        self.is_failing = result.is_err();
    }
}

fn read_machine() -> Option<Machine> {
    let (processors, memory) = (worker_runtime::processes::processors(), Meminfo::current().ok()?);
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    Some(Machine {
        cpus: processors.count.into(),
        busy_ticks: millis(processors.time.saturating_sub(processors.idle)),
        total_ticks: millis(processors.time),
        memory_bytes: memory.mem_total.saturating_sub(memory.mem_available?),
        memory_total_bytes: memory.mem_total,
    })
}
