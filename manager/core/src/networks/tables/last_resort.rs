//! The backends that a service keeps when it has no other: withdrawing them would serve no client.

use crate::state::{State, derived::tasks::is_lost};
use proto::model::{EndpointState, Network, NetworkEndpoint, TaskId, TaskState};
use std::collections::BTreeMap;

/// Lets two kinds of running tasks serve if no other does, and returns them: those on a node that is down, where only the daemon may
/// have crashed, and those that are spared although their health check has failed.
pub(super) fn keep(
    state: &State,
    network: &Network,
    endpoints: &mut BTreeMap<TaskId, NetworkEndpoint>,
) -> Vec<TaskId> {
    let mut kept = Vec::new();
    if endpoints.values().any(NetworkEndpoint::serves) {
        return kept;
    }
    for (&id, endpoint) in endpoints {
        let Some(task) =
            state.task(id).filter(|it| it.is_runnable() && it.status.state == TaskState::Running)
        else {
            continue;
        };
        let is_node_down = is_lost(state, task);
        // Without routers, no probe could find that the node is really gone.
        let is_probed = task.status.is_ready() && network.spec.kind.has_routers();
        if is_node_down && is_probed || !is_node_down && task.status.is_unhealthy() {
            (endpoint.state, endpoint.is_node_down) = (EndpointState::Serving, is_node_down);
            kept.push(id);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use crate::testing::{TestHarness, network_spec, node, service};
    use proto::model::NodeId;
    use std::time::Duration;

    /// Returns the nodes of the backends of `db`, each with whether it is marked as down.
    fn backends(harness: &TestHarness, client: NodeId) -> Vec<(NodeId, bool)> {
        let tables = harness.tables();
        let services = tables.of_node(client).flat_map(|(_, table)| table.in_full(client).put_services);
        let endpoints =
            services.filter(|it| it.name.as_str() == "db").flat_map(|it| it.endpoints.into_values());
        endpoints.filter(|it| it.serves()).map(|it| (it.node, it.is_node_down)).collect()
    }

    #[test]
    fn a_backend_on_a_node_that_is_down_is_withdrawn_only_if_another_serves() {
        let mut harness = TestHarness::new();
        let [client, first, second] =
            [node(1), node(2).label("db", "1"), node(3).label("db", "1")].map(|it| harness.add(it));
        let back = harness.add_network(network_spec("back"));
        harness.create(service("web").global().network(back));
        harness.create(service("db").global().constraint("node.labels.db==1").network(back));
        harness.settle();
        let mut with_down = |nodes: &[NodeId]| {
            harness.offline = nodes.iter().copied().collect();
            harness.run_for(Duration::from_secs(30));
            let mut backends = backends(&harness, client);
            backends.sort();
            backends
        };
        assert_eq!(with_down(&[first]), [(second, false)]);
        assert_eq!(with_down(&[first, second]), [(first, true), (second, true)]);
        assert_eq!(with_down(&[second]), [(first, false)]);
    }
}
