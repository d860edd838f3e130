//! The rules of the Inventory service: which nodes are queried, and what a user sees of the results.

use crate::api::volume_access::has_access;
use manager_core::{
    queries::{
        host_directories::{is_volume, with_nested},
        ownership::is_own,
    },
    state::{
        ObjectId, State,
        derived::{claims::is_host_path, edge_service::edge_service},
        records::volumes::{Owner, Status, Storage},
    },
    volumes::{has_failed_over, is_defined_by_stack, per_node_copies, users},
};
use proto::{
    model::{
        NodeId, Service, ServiceId, TaskState, User, host_path::MOVED_FROM_LABEL, mount_options::LOCAL_DRIVER,
    },
    wire::{
        ClusterVolume, NodeAllocation, NodeQuery, NodeQueryResult, VolumeSummary,
        cluster_volume::Status as WireStatus,
    },
};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Returns a node's hostname, or its ID if it has never connected.
pub(super) fn hostname(state: &State, node: NodeId) -> String {
    let description = state.node(node).and_then(|node| node.description.as_ref());
    description.map_or_else(|| node.to_string(), |it| it.hostname.clone())
}

/// Sums the tasks that have not terminated, by node ID.
pub(super) fn allocations(state: &State) -> HashMap<String, NodeAllocation> {
    let mut nodes = BTreeMap::<NodeId, NodeAllocation>::new();
    for task in state.tasks().filter(|task| !task.status.state.is_terminal()) {
        let Some(node) = task.node else { continue };
        // A global service's task names its node before it fits there.
        if task.status.state < TaskState::Assigned {
            continue;
        }
        let (sum, reserved) = (nodes.entry(node).or_default(), task.spec.task.reservations);
        sum.tasks += 1;
        sum.running_tasks += u32::from(task.status.state == TaskState::Running);
        sum.reserved_nano_cpus = sum.reserved_nano_cpus.saturating_add(reserved.nano_cpus);
        sum.reserved_memory_bytes = sum.reserved_memory_bytes.saturating_add(reserved.memory_bytes);
    }
    nodes.into_iter().map(|(node, sum)| (node.to_string(), sum)).collect()
}

/// Returns a query for each node that runs a task of the service or, if the service has routes, an edge proxy.
pub(super) fn counter_queries(state: &State, service: &Service) -> BTreeMap<NodeId, NodeQuery> {
    let edge = edge_service(state).filter(|_| !service.spec.routes.is_empty());
    let proxies = edge.into_iter().flat_map(|edge| state.tasks_of(edge.id));
    let mut queries = BTreeMap::new();
    for task in state.tasks_of(service.id).chain(proxies) {
        let Some(node) = task.node.filter(|_| task.status.state == TaskState::Running) else { continue };
        let empty = || NodeQuery { service_id: service.id.to_string(), ..Default::default() };
        let query = queries.entry(node).or_insert_with(empty);
        if task.service == service.id {
            query.task_ids.push(task.id.to_string());
        }
    }
    queries
}

/// Merges the volumes that nodes listed with the records of the other `nodes`. A user who is limited to stacks sees only their
/// volumes and services; `None` is root.
pub(super) fn volumes(
    user: Option<&User>,
    state: &State,
    mut nodes: BTreeSet<NodeId>,
    results: Vec<(NodeId, NodeQueryResult)>,
) -> Vec<ClusterVolume> {
    let mut volumes = Vec::new();
    for (node, result) in results {
        // A node lists moved host paths only for their sizes. The records decide which paths are volumes.
        let (moved, mut summaries): (Vec<_>, Vec<_>) =
            result.volumes.into_iter().partition(|it| is_host_path(&it.name));
        let paths = state
            .volumes()
            .filter(|copy| copy.node == node && is_host_path(&copy.name) && is_volume(state, copy));
        summaries.extend(paths.map(|copy| VolumeSummary {
            name: copy.name.clone(),
            driver: LOCAL_DRIVER.to_owned(),
            size_bytes: moved.iter().find(|it| it.name == copy.name).and_then(|it| it.size_bytes),
            ..Default::default()
        }));
        nodes.remove(&node);
        volumes.extend(summaries.into_iter().map(|summary| volume(user, state, node, summary)));
    }
    // A lost host path is listed so that it can be forgotten.
    let records = state.volumes().filter(|copy| is_volume(state, copy) || copy.is_lost(state));
    for copy in records.filter(|copy| nodes.contains(&copy.node) && !has_failed_over(state, copy)) {
        let summary = VolumeSummary { name: copy.name.clone(), ..Default::default() };
        volumes.push(ClusterVolume { is_unreachable: true, ..volume(user, state, copy.node, summary) });
    }
    volumes.retain(|volume| has_access(user, state, volume.name()));
    let per_node = per_node_copies(state);
    for volume in &mut volumes {
        volume.is_per_node =
            volume.node_id.parse().is_ok_and(|node| per_node.contains(&(volume.name(), node)));
    }
    volumes.sort_by(|one, other| (one.name(), &one.hostname).cmp(&(other.name(), &other.hostname)));
    volumes
}

/// Combines a node's summary of a volume with its record, if it has one.
fn volume(user: Option<&User>, state: &State, node: NodeId, mut summary: VolumeSummary) -> ClusterVolume {
    let visible_name = |service: &Service| {
        let is_visible = user.is_none_or(|user| is_own(user, state, ObjectId::Service(service.id)));
        is_visible.then(|| service.spec.name.to_string())
    };
    let by_id = |id: &String| visible_name(state.service(id.parse::<ServiceId>().ok()?)?);
    summary.service_ids.retain(|id| by_id(id).is_some());
    let record = state.volume(&summary.name, node);
    if is_host_path(&summary.name) && record.is_some_and(|it| it.storage == Storage::Moved) {
        summary.labels.insert(MOVED_FROM_LABEL.to_owned(), summary.name.clone());
    }
    let listed = ClusterVolume {
        node_id: node.to_string(),
        hostname: hostname(state, node),
        services: summary.service_ids.iter().filter_map(by_id).collect(),
        volume: Some(summary),
        ..Default::default()
    };
    let Some(record) = record else { return listed };
    let status = match record.status {
        _ if record.is_lost(state) => WireStatus::Lost,
        Status::Unused => WireStatus::Unused,
        Status::Imported => WireStatus::Imported,
        Status::Used => WireStatus::Used,
        Status::Abandoned => WireStatus::Abandoned,
    };
    let users: BTreeSet<_> =
        with_nested(state, &record.name, node).into_iter().flat_map(|part| users(state, part)).collect();
    // Records do not track the users of a name with a node or task template.
    let is_untracked = users.is_empty() && status == WireStatus::Unused;
    let services = users.iter().filter_map(|name| visible_name(state.service_named(name)?));
    ClusterVolume {
        hostname: record.hostname.clone(),
        services: if is_untracked { listed.services } else { services.collect() },
        status: status.into(),
        stack: if let Owner::Stack(stack) = &record.owner { stack.clone() } else { String::new() },
        is_owner_ambiguous: record.owner == Owner::Ambiguous,
        is_defined_by_stack: is_defined_by_stack(state, record),
        ..listed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, node, service};
    use proto::model::{PersonId, Timestamp, TokenDigest, UserRole};

    #[test]
    fn only_placed_tasks_count_towards_an_allocation() {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1).resources(4, 1 << 30));
        harness.create(service("web").replicas(2).memory(100));
        harness.create(service("nowhere").memory(100).constraint("node.hostname==nowhere"));
        harness.settle();
        let sum =
            NodeAllocation { tasks: 2, running_tasks: 2, reserved_nano_cpus: 0, reserved_memory_bytes: 200 };
        assert_eq!(allocations(&harness.state), HashMap::from([(node.to_string(), sum)]));
    }

    #[test]
    fn a_user_of_a_stack_sees_neither_other_volumes_nor_other_services() {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        let backup = harness.create(service("backup"));
        let user = User {
            id: PersonId::from_bits(1),
            name: "eve".parse().unwrap(),
            level: UserRole::Viewer,
            stacks: ["shop"].iter().map(|stack| stack.parse().unwrap()).collect(),
            stack_prefixes: Default::default(),
            token: TokenDigest([7; 32]),
            expiry: None,
            created_at: Timestamp(0),
        };
        let listed = |user: Option<&User>| -> Vec<String> {
            let summary = |name: &str| VolumeSummary {
                name: name.to_owned(),
                service_ids: vec![backup.to_string()],
                ..Default::default()
            };
            let result = NodeQueryResult {
                volumes: vec![summary("shop_db"), summary("bank_db")],
                ..Default::default()
            };
            let all = volumes(user, &harness.state, [node].into(), vec![(node, result)]).into_iter();
            all.map(|it| format!("{}:{}", it.volume.unwrap().name, it.services.join(","))).collect()
        };
        assert_eq!(listed(None), ["bank_db:backup", "shop_db:backup"]);
        assert_eq!(listed(Some(&user)), ["shop_db:"]);
    }
}
