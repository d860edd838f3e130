//! The rules of the Inventory service: which nodes are queried, and what a user sees of the results.

use manager_core::{
    authz,
    routes::edge_service,
    state::{ObjectId, State},
};
use proto::{
    model::{NodeId, Service, ServiceId, TaskState, User},
    wire::{ClusterVolume, NodeAllocation, NodeQuery, NodeQueryResult},
};
use std::collections::{BTreeMap, HashMap};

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

/// Merges the nodes' volumes. A user who is limited to stacks sees only their volumes and services; `None` is root.
pub(super) fn volumes(
    user: Option<&User>,
    state: &State,
    results: Vec<(NodeId, NodeQueryResult)>,
) -> Vec<ClusterVolume> {
    let limited = user.filter(|user| !user.stacks.is_empty());
    let visible_name = |id: &String| {
        let service = state.service(id.parse::<ServiceId>().ok()?)?;
        let is_visible = limited.is_none_or(|user| authz::is_own(user, state, ObjectId::Service(service.id)));
        is_visible.then(|| service.spec.name.to_string())
    };
    let mut volumes = Vec::new();
    for (node, result) in results {
        for mut volume in result.volumes {
            if limited.is_some_and(|user| !authz::is_own_volume(user, state, &volume.name)) {
                continue;
            }
            volume.service_ids.retain(|id| visible_name(id).is_some());
            volumes.push(ClusterVolume {
                node_id: node.to_string(),
                hostname: hostname(state, node),
                services: volume.service_ids.iter().filter_map(visible_name).collect(),
                volume: Some(volume),
            });
        }
    }
    volumes
        .sort_by_cached_key(|it| (it.volume.as_ref().map(|volume| volume.name.clone()), it.hostname.clone()));
    volumes
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, node, service};
    use proto::{
        model::{PersonId, Timestamp, TokenDigest, UserRole},
        wire::VolumeSummary,
    };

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
            token: TokenDigest([7; 32]),
            created_at: Timestamp(0),
        };
        let listed = |user: Option<&User>| -> Vec<String> {
            let summary = |name: &str| VolumeSummary {
                name: name.to_owned(),
                service_ids: vec![backup.to_string()],
                ..Default::default()
            };
            let result =
                NodeQueryResult { volumes: vec![summary("shop_db"), summary("bank_db")], counters: None };
            let all = volumes(user, &harness.state, vec![(node, result)]).into_iter();
            all.map(|it| format!("{}:{}", it.volume.unwrap().name, it.services.join(","))).collect()
        };
        assert_eq!(listed(None), ["bank_db:backup", "shop_db:backup"]);
        assert_eq!(listed(Some(&user)), ["shop_db:"]);
    }
}
