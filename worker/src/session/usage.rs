//! Tells managers what tasks use, and for how long nobody has been connected to them, where these are scaled by it.

use super::{idle_tasks::IdleTasks, message, new_connections};
use crate::{containers::Containers, session::network_checks::NetworkChecks};
use proto::wire::{AgentMessage, TaskUsage, UsageDemand, UsageReport, agent_message};
use std::{collections::BTreeMap, time::Duration};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep},
};
use tracing::debug;
use worker_core::growth::Growth;

/// To look more often would cost more than it tells.
pub(super) const PERIOD_MIN: Duration = Duration::from_millis(500);

/// Looks at what tasks use, and at connections to services, for as long as a session goes on.
pub(super) struct Meter(watch::Sender<UsageDemand>);

impl Meter {
    pub fn start(
        containers: Containers,
        networks: NetworkChecks,
        outbound: mpsc::Sender<AgentMessage>,
    ) -> Self {
        let (demands, demand) = watch::channel(UsageDemand::default());
        // Both end when the meter is dropped. Neither waits for the other: networks may be busy.
        tokio::spawn(new_connections::tell(networks, outbound.clone(), demand.clone()));
        tokio::spawn(tell(containers, outbound, demand));
        Self(demands)
    }

    /// Looks at these tasks and services from now on.
    pub fn ask(&self, demand: UsageDemand) {
        self.0.send_replace(demand);
    }
}

async fn tell(
    containers: Containers,
    outbound: mpsc::Sender<AgentMessage>,
    mut demand: watch::Receiver<UsageDemand>,
) {
    let begun = Instant::now();
    let mut cpu: BTreeMap<String, Growth> = BTreeMap::new();
    let mut idle_tasks = IdleTasks::default();
    loop {
        let UsageDemand { task_ids, idle_task_ids, period_ms, .. } = demand.borrow_and_update().clone();
        cpu.retain(|task, _| task_ids.contains(task));
        if task_ids.is_empty() && idle_task_ids.is_empty() {
            if demand.changed().await.is_err() {
                return;
            }
            continue;
        }
        let mut idle = idle_tasks.look(&containers, &idle_task_ids, begun.elapsed()).await;
        let mut tasks = Vec::with_capacity(task_ids.len());
        for task_id in task_ids {
            let idle_ms = idle.remove(&task_id);
            let used = containers.usage_now(&task_id).await;
            // One whose container does not run yet, or no more, uses nothing that says anything.
            let Some(used) = used.filter(|used| used.processes > 0) else { continue };
            let growth = cpu.entry(task_id.clone()).or_default();
            let nanos_per_second = growth.note(begun.elapsed(), used.cpu_ns);
            let millicpus = nanos_per_second.map(|nanos| (nanos / 1e6).round() as u64);
            let memory_bytes = Some(used.memory_bytes.saturating_sub(used.memory_inactive_file_bytes));
            tasks.push(TaskUsage { task_id, millicpus, memory_bytes, idle_ms });
        }
        // What the others use was not asked for.
        tasks.extend(idle.into_iter().map(|(task_id, idle_ms)| TaskUsage {
            task_id,
            idle_ms: Some(idle_ms),
            ..TaskUsage::default()
        }));
        let report = UsageReport { tasks, ..UsageReport::default() };
        if outbound.try_send(message(agent_message::Kind::Usage(report))).is_err() {
            debug!("cannot send task usage; deferring to the next report");
        }
        tokio::select! {
            // Both only lead to the next look.
            changed = demand.changed() => if changed.is_err() { return },
            () = sleep(Duration::from_millis(period_ms).max(PERIOD_MIN)) => {}
        }
    }
}
