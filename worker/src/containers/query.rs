//! Serves the leader's queries for volumes, host paths, counters, health signals, probes and load history.

use super::{Containers, refusal, volume};
use crate::{
    executor::{Node, container_writers},
    load::{path_check, probe_signals},
    storage::{
        host_paths,
        probe_threads::ProbeThreads,
        volumes::{NamedVolume, link},
    },
};
use futures::future::join_all;
use proto::{
    blocking,
    error_chain::full_chain,
    model::mount_options::LOCAL_DRIVER,
    wire::{
        ContainerRefusal, DataContents, DataQuery, DataReport, NodeQuery, NodeQueryResult, ResponseCounters,
        ServiceCounters, TaskCounters, VolumeReport, VolumeSummary,
    },
};
use std::{
    collections::BTreeSet,
    path::PathBuf,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use worker_core::{own_task::is_own, volumes::uses_volume};

/// Shorter than the leader's timeout, so that one hung path does not fail the whole report.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Shorter than the leader's timeout for a query with sizes.
const SIZE_TIMEOUT: Duration = Duration::from_secs(8);

/// Separate threads for each kind of probe, so that a hung kind does not starve the others.
#[derive(Default)]
pub(super) struct Probes {
    listings: ProbeThreads,
    host_paths: ProbeThreads,
    sizes: ProbeThreads,
}

impl Containers {
    /// Collects the data that a query selects.
    pub(super) async fn query(&self, query: NodeQuery) -> Result<NodeQueryResult, ContainerRefusal> {
        let mut result = NodeQueryResult::default();
        if !query.remove_volume.is_empty() {
            let (node, name) = (self.0.node.clone(), query.remove_volume);
            blocking(move || volume::remove(&node, &name)).await.map_err(refusal)?;
            result.is_removed = true;
        }
        if query.volumes {
            result.volumes = self.summarize_volumes(query.sizes).await.map_err(refusal)?;
        }
        if let Some(data) = query.data {
            result.data = Some(self.report_data(data).await.map_err(refusal)?);
        }
        if let Some(project) = query.project {
            let node = self.0.node.clone();
            result.project = Some(blocking(move || super::project_query::run(&node, project)).await);
        }
        if let Some(writers) = query.writers {
            let found = container_writers::find(&self.0.node, writers).await;
            result.writers = found.map_err(|error| refusal(full_chain(&error)))?;
        }
        if !query.service_id.is_empty() {
            result.counters = Some(self.counters(&query.service_id, query.task_ids).await);
        }
        if query.signals {
            result.signals = Some(self.0.monitor.signals().await);
        }
        if query.task_memory {
            result.task_memory = self.0.monitor.task_memory().collect();
        }
        if let Some(path) = &query.path {
            let check =
                path_check(path).ok_or_else(|| refusal("the data path query is malformed".to_owned()))?;
            let outcomes = self.0.node.network.overlays().check_path(&check).await;
            result.path = Some(probe_signals(&outcomes.map_err(|error| refusal(full_chain(&error)))?));
        }
        if let Some(request) = query.load {
            let history = self.0.monitor.clone().history(request).await;
            result.load = Some(history.map_err(|error| refusal(full_chain(&error)))?);
        }
        Ok(result)
    }

    async fn summarize_volumes(&self, with_sizes: bool) -> Result<Vec<VolumeSummary>, String> {
        let node = self.0.node.clone();
        let listed = self.0.probes.listings.run("summaries", SIZE_TIMEOUT, move || volumes(&node)).await;
        let listed = listed.ok_or("listing its volumes timed out")??;
        let measured = listed.into_iter().map(|(mut summary, directory)| async move {
            if let Some(directory) = directory.filter(|_| with_sizes) {
                let measure = move || link::size(&directory);
                summary.size_bytes =
                    self.0.probes.sizes.run(&summary.name, SIZE_TIMEOUT, measure).await.flatten();
            }
            summary
        });
        Ok(join_all(measured).await)
    }

    async fn report_data(&self, query: DataQuery) -> Result<DataReport, String> {
        let paths = query.host_paths.into_iter().map(|name| async move {
            let contents = self.probe_directory(&name, None).await;
            (name, contents)
        });
        let (volumes, paths) = tokio::join!(self.report_volumes(), join_all(paths));
        let volumes = volumes?;
        let size_bytes = self.volume_sizes().into_iter().collect();
        let node = self.0.node.clone();
        let former_node_ids = blocking(move || node.volumes.former_node_ids()).await;
        Ok(DataReport { volumes, host_paths: paths.into_iter().collect(), size_bytes, former_node_ids })
    }

    async fn report_volumes(&self) -> Result<Vec<VolumeReport>, String> {
        let volumes = self.0.node.volumes.clone();
        let list = move || {
            let with_directory = |report: VolumeReport| (volumes.bound_directory(&report.name), report);
            volumes.report().map(|reports| Vec::from_iter(reports.into_iter().map(with_directory)))
        };
        let listed = self.0.probes.listings.run("report", PROBE_TIMEOUT, list).await;
        let listed = listed.ok_or("listing its volumes timed out")?;
        let listed = listed.map_err(|error| format!("cannot list its volumes: {error}"))?;
        let probed = listed.into_iter().map(|(directory, mut report)| async move {
            if directory.is_some() {
                report.host_contents = Some(self.probe_directory(&report.name, directory).await);
            }
            report
        });
        Ok(join_all(probed).await)
    }

    /// Returns the `DataContents` of a host path, or of the directory that a volume binds.
    async fn probe_directory(&self, name: &str, bound: Option<PathBuf>) -> i32 {
        let (volumes, path) = (self.0.node.volumes.clone(), name.to_owned());
        let probe = move || match volumes.link_of(&path) {
            Some(_) => DataContents::Data,
            None => host_paths::probe(&bound.unwrap_or_else(|| volumes.effective_path(&path))),
        };
        self.0.probes.host_paths.run(name, PROBE_TIMEOUT, probe).await.unwrap_or_default().into()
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

/// Lists the node's volumes and moved host paths, with the directories of the plain local ones. Blocking.
fn volumes(node: &Node) -> Result<Vec<(VolumeSummary, Option<PathBuf>)>, String> {
    let tasks = node.ledger.tasks().map_err(|error| full_chain(&error))?;
    let summary = |volume: NamedVolume| {
        let users: Vec<_> = tasks.iter().filter(|task| uses_volume(task, &volume.name)).collect();
        let services: BTreeSet<_> =
            users.iter().filter(|task| !is_own(task)).map(|task| task.service).collect();
        let is_plain = volume.plugin.is_none() && volume.device.is_none();
        let summary = VolumeSummary {
            expires_at: node.volumes.expiry(&volume.name).map(unix_ms),
            name: volume.name,
            driver: volume.plugin.map_or_else(|| LOCAL_DRIVER.to_owned(), |plugin| plugin.name),
            created_at: unix_ms(volume.created),
            containers: u32::try_from(users.len()).unwrap_or(u32::MAX),
            service_ids: services.iter().map(ToString::to_string).collect(),
            labels: volume.labels.into_iter().collect(),
            size_bytes: None,
        };
        (summary, is_plain.then_some(volume.data))
    };
    let named = node.volumes.list_named().map_err(|error| full_chain(&error))?.into_iter().map(summary);
    let moved = node.volumes.moved_paths().into_iter();
    let moved = moved.map(|(name, data)| (VolumeSummary { name, ..Default::default() }, Some(data)));
    Ok(named.chain(moved).collect())
}

fn unix_ms(time: SystemTime) -> i64 {
    i64::try_from(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis()).unwrap_or(i64::MAX)
}
