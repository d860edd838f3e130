//! Decides which problems a lost node explains.

use crate::{
    Observed,
    checks::responses::WINDOW_MS,
    observed::{is_global, is_ready, service_name, stack_of, task_state},
};
use docker_core::node::hostname;
use proto::wire::{DesiredState, Node, Service, Task, TaskState, VolumeBackupStatus};
use std::collections::BTreeMap;

/// The nodes that are not ready, and the services that they affect.
#[derive(Default)]
pub(crate) struct LostNodes<'a> {
    by_id: BTreeMap<&'a str, &'a Node>,
    /// Those that were lost within the window of the response counts.
    recent: Vec<&'a Node>,
    /// The services whose missing tasks all were on a lost node, by ID.
    incomplete: BTreeMap<&'a str, &'a Node>,
    /// The stacks in which such a service has no task left.
    stacks: BTreeMap<&'a str, &'a Node>,
    /// The services that lost a task within the window of the response counts, by ID.
    interrupted: BTreeMap<&'a str, &'a Node>,
}

impl<'a> LostNodes<'a> {
    pub fn of(observed: &'a Observed, now_ms: i64) -> Self {
        let nodes = observed.nodes.iter().filter(|node| !is_ready(node));
        let mut lost =
            Self { by_id: nodes.map(|node| (node.id.as_str(), node)).collect(), ..Self::default() };
        if lost.by_id.is_empty() {
            return lost;
        }
        let is_recent = |node: &&Node| now_ms.saturating_sub(since(node)) < WINDOW_MS;
        lost.recent = lost.by_id.values().copied().filter(is_recent).collect();
        let by_service = observed.tasks_by_service();
        for service in observed.live_services() {
            let tasks = by_service.get(service.id.as_str()).map_or(&[][..], Vec::as_slice);
            let current = tasks.iter().filter(|task| {
                task.task_version == service.task_version
                    && matches!(task_state(task), TaskState::Running | TaskState::Orphaned)
            });
            let last_host = current.filter_map(|task| lost.get(&task.node_id)).max_by_key(|node| since(node));
            if let Some(node) = last_host.filter(is_recent) {
                lost.interrupted.insert(&service.id, node);
            }
            let is_down = service.running_tasks == 0 && service.job.is_none();
            let cause = lost.of_empty_slots(tasks).or_else(|| match service.desired_tasks {
                _ if !is_down => None,
                // The task of a global service is not replaced.
                0 => last_host.filter(|_| is_global(service)),
                _ => lost.of_data(observed, service),
            });
            let Some(node) = cause else { continue };
            lost.incomplete.insert(&service.id, node);
            if is_down && !stack_of(service).is_empty() {
                lost.stacks.insert(stack_of(service), node);
            }
        }
        lost
    }

    /// Returns the node that was lost last.
    pub fn latest(&self) -> Option<&'a Node> {
        self.by_id.values().copied().max_by_key(|node| since(node))
    }

    pub fn of_missing_tasks(&self, service: &Service) -> Option<&'a Node> {
        self.incomplete.get(service.id.as_str()).copied().or_else(|| self.of_crashes(service))
    }

    /// The services of a stack are assumed to depend on each other.
    pub fn of_crashes(&self, service: &Service) -> Option<&'a Node> {
        self.stacks.get(stack_of(service)).copied()
    }

    pub fn of_errors(&self, service: &Service) -> Option<&'a Node> {
        let cause = if service.running_tasks == 0 {
            self.of_missing_tasks(service)
        } else {
            self.of_crashes(service)
        };
        cause.or_else(|| self.interrupted.get(service.id.as_str()).copied())
    }

    /// Returns the volume's own node, or a holder that was just lost. Later snapshots go to other holders.
    pub fn of_backup(&self, volume: &VolumeBackupStatus) -> Option<&'a Node> {
        let has_copy = |node: &&Node| {
            volume.snapshots.iter().any(|it| it.holders.iter().any(|name| name == hostname(node)))
        };
        self.get(&volume.node_id).or_else(|| self.recent.iter().copied().find(has_copy))
    }

    pub fn get(&self, node_id: &str) -> Option<&'a Node> {
        self.by_id.get(node_id).copied()
    }

    /// Returns a lost node if every slot that waits for a task had its last one on a lost node.
    fn of_empty_slots(&self, tasks: &[&Task]) -> Option<&'a Node> {
        let mut ended = tasks.to_vec();
        ended.retain(|task| task_state(task) >= TaskState::Running || self.get(&task.node_id).is_some());
        ended.sort_by_key(|task| task.created_at);
        let mut last_nodes = BTreeMap::new();
        for task in ended {
            last_nodes.insert(&task.slot, &task.node_id);
        }
        let waiting = tasks
            .iter()
            .filter(|task| task.desired() <= DesiredState::Running && task_state(task) < TaskState::Running);
        let nodes: Option<Vec<&'a Node>> =
            waiting.map(|task| self.get(last_nodes.get(&task.slot)?)).collect();
        nodes?.into_iter().max_by_key(|node| since(node))
    }

    fn of_data(&self, observed: &Observed, service: &Service) -> Option<&'a Node> {
        let volumes = observed.backups.volumes.iter();
        volumes
            .filter(|it| it.services.iter().any(|name| name == service_name(service)))
            .find_map(|it| self.get(&it.node_id))
    }
}

fn since(node: &Node) -> i64 {
    node.status.as_ref().map_or(0, |status| status.since)
}
