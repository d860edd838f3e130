//! Serves the leader's queries for volumes and counters.

use super::{Containers, refusal};
use crate::{blocking::blocking, executor::Node, storage::volumes::NamedVolume};
use proto::{
    error_chain::full_chain,
    model::mount_options::LOCAL_DRIVER,
    wire::{
        ContainerRefusal, NodeQuery, NodeQueryResult, ResponseCounters, ServiceCounters, TaskCounters,
        VolumeSummary,
    },
};
use std::{
    collections::BTreeSet,
    time::{SystemTime, UNIX_EPOCH},
};
use worker_core::{own_task::is_own, volumes::uses_volume};

impl Containers {
    /// Collects the data that a query selects.
    pub(super) async fn query(&self, query: NodeQuery) -> Result<NodeQueryResult, ContainerRefusal> {
        let mut result = NodeQueryResult::default();
        if query.volumes {
            let node = self.0.node.clone();
            result.volumes = blocking(move || volumes(&node)).await.map_err(refusal)?;
        }
        if !query.service_id.is_empty() {
            result.counters = Some(self.counters(&query.service_id, query.task_ids).await);
        }
        Ok(result)
    }

    async fn counters(&self, service_id: &str, task_ids: Vec<String>) -> ServiceCounters {
        let mut counters = ServiceCounters { at: unix_ms(SystemTime::now()), ..Default::default() };
        for series in self.0.node.proxies.series().into_iter().filter(|it| it.key.service_id == service_id) {
            let name = format!("{} {} {}", series.key.task_version, series.key.host, series.key.path);
            counters.series.insert(name, ResponseCounters { responses: series.counts.responses.to_vec() });
        }
        for id in task_ids {
            // The task may have exited since the leader selected it.
            if let Some(usage) = self.usage_now(&id).await {
                let memory_bytes = usage.memory_bytes.saturating_sub(usage.memory_inactive_file_bytes);
                counters.tasks.insert(id, TaskCounters { cpu_ns: usage.cpu_ns, memory_bytes });
            }
        }
        counters
    }
}

/// Lists the node's volumes. Blocking.
fn volumes(node: &Node) -> Result<Vec<VolumeSummary>, String> {
    let tasks = node.ledger.tasks().map_err(|error| full_chain(&error))?;
    let summary = |volume: NamedVolume| {
        let users: Vec<_> = tasks.iter().filter(|task| uses_volume(task, &volume.name)).collect();
        let services: BTreeSet<_> =
            users.iter().filter(|task| !is_own(task)).map(|task| task.service).collect();
        VolumeSummary {
            name: volume.name,
            driver: volume.plugin.map_or_else(|| LOCAL_DRIVER.to_owned(), |plugin| plugin.name),
            created_at: unix_ms(volume.created),
            containers: u32::try_from(users.len()).unwrap_or(u32::MAX),
            service_ids: services.iter().map(ToString::to_string).collect(),
        }
    };
    Ok(node.volumes.list_named().map_err(|error| full_chain(&error))?.into_iter().map(summary).collect())
}

fn unix_ms(time: SystemTime) -> i64 {
    i64::try_from(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis()).unwrap_or(i64::MAX)
}
