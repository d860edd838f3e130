//! What runs in a container, and what it uses.

use super::{Containers, refusal, say};
use proto::{
    blocking,
    error_chain::Chain,
    model::TaskId,
    wire::{
        self, ContainerOutput, ContainerRefusal, ContainerUsage, ProcessTable, UsageRequest,
        container_output::Kind,
    },
};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::{
    sync::mpsc,
    time::{MissedTickBehavior, interval},
};
use worker_runtime::{ContainerProcess, InterfaceUsage, processes::processors};

/// How often those who follow are told.
const PERIOD: Duration = Duration::from_secs(1);

impl Containers {
    /// Tells the processes of a container.
    pub(super) async fn processes(&self, task: TaskId) -> Result<Kind, ContainerRefusal> {
        let node = self.0.node.clone();
        let found = blocking(move || node.runtime.processes(task)).await;
        let found = found.map_err(|error| refusal(Chain(&error).to_string()))?;
        Ok(Kind::Processes(ProcessTable { processes: found.into_iter().map(process).collect() }))
    }

    /// Tells what a container uses: once, or until it has ended or nobody listens.
    pub(super) async fn usage(
        &self,
        task: TaskId,
        UsageRequest { follow }: UsageRequest,
        outputs: &mpsc::Sender<ContainerOutput>,
    ) -> Result<(), ContainerRefusal> {
        let mut clock = interval(PERIOD);
        clock.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            clock.tick().await;
            let usage = self.measure(task).await?;
            if usage.processes == 0 && follow {
                return Ok(());
            }
            if !say(outputs, Kind::Usage(usage)).await || !follow {
                return Ok(());
            }
        }
    }

    /// What a task's container uses now; `None` if there is none, or no more.
    pub async fn usage_now(&self, task: &str) -> Option<ContainerUsage> {
        self.measure(task.parse().ok()?).await.ok()
    }

    /// What each process of a task's container is doing, by the letters of proc_pid_stat(5). If there is none, nothing.
    pub async fn doings(&self, task: &str) -> Vec<char> {
        let Ok(task) = task.parse::<TaskId>() else { return Vec::new() };
        let node = self.0.node.clone();
        blocking(move || node.runtime.doings(task)).await.unwrap_or_default()
    }

    async fn measure(&self, task: TaskId) -> Result<ContainerUsage, ContainerRefusal> {
        let node = self.0.node.clone();
        let used = blocking(move || node.runtime.usage(task)).await;
        let (used, interfaces) = used.map_err(|error| refusal(Chain(&error).to_string()))?;
        let processors = processors();
        Ok(ContainerUsage {
            at: SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| millis(now).cast_signed()),
            cpu_ns: nanos(used.cpu),
            cpu_user_ns: nanos(used.cpu_user),
            cpu_system_ns: nanos(used.cpu_system),
            node_cpu_ns: nanos(processors.time),
            cpus: processors.count,
            memory_bytes: used.memory_bytes,
            memory_inactive_file_bytes: used.inactive_file_bytes,
            memory_limit_bytes: used.memory_limit_bytes.unwrap_or(self.0.node.description.memory_bytes),
            processes: u32::try_from(used.processes).unwrap_or(u32::MAX),
            processes_limit: used.processes_limit.unwrap_or(0),
            interfaces: interfaces.into_iter().map(interface).collect(),
            read_bytes: used.read_bytes,
            written_bytes: used.written_bytes,
            memory_anonymous_bytes: used.anonymous_bytes,
            memory_cached_bytes: used.cached_bytes,
            cpu_periods: used.cpu_periods,
            cpu_throttled_periods: used.throttled_periods,
            cpu_throttled_ns: nanos(used.throttled),
            oom_kills: used.oom_kills,
        })
    }
}

fn process(process: ContainerProcess) -> wire::ContainerProcess {
    wire::ContainerProcess {
        pid: process.pid,
        parent: process.parent,
        user: process.user,
        started_at: process.started_at.0,
        cpu_ms: millis(process.cpu),
        terminal: process.terminal.unwrap_or_default(),
        command: process.command,
    }
}

fn interface(InterfaceUsage { name, received, sent }: InterfaceUsage) -> wire::InterfaceUsage {
    wire::InterfaceUsage {
        name,
        received_bytes: received.bytes,
        received_packets: received.packets,
        received_errors: received.errors,
        received_dropped: received.dropped,
        sent_bytes: sent.bytes,
        sent_packets: sent.packets,
        sent_errors: sent.errors,
        sent_dropped: sent.dropped,
    }
}

fn nanos(span: Duration) -> u64 {
    u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}
