//! What managers know of the cluster, under docker's names.

use super::registry::{Labels, Metrics, labels};
use crate::identity::Membership;
use manager_core::state::State;
use proto::model::{NodeState, PayloadKind, Role, TaskState};
use std::collections::BTreeMap;

/// Adds this node's identity and role.
pub fn collect_node(metrics: &mut Metrics, membership: &Membership) {
    let (cluster, node) = (membership.cluster.to_string(), membership.node.to_string());
    let who = labels([("swarm_id", &cluster), ("node_id", &node)]);
    metrics.gauge("swarm_node_info", "Node ID and cluster ID of this node", &who, 1.0);
    let is_manager = f64::from(u8::from(membership.role == Role::Manager));
    metrics.gauge("swarm_node_manager", "Whether this node is a manager", &Labels::new(), is_manager);
}

/// Adds the object counts of this manager's state.
pub fn collect(metrics: &mut Metrics, state: &State, leads: bool) {
    let leads = f64::from(u8::from(leads));
    metrics.gauge("swarm_manager_leader", "Whether this manager is the Raft leader", &Labels::new(), leads);
    for (word, node_state) in
        [("unknown", NodeState::Unknown), ("down", NodeState::Down), ("ready", NodeState::Ready)]
    {
        let count = state.nodes().filter(|node| node.status.state == node_state).count();
        metrics.gauge("swarm_manager_nodes", "Nodes by state", &labels([("state", word)]), count as f64);
    }
    // There may be a million.
    let mut tasks = BTreeMap::<TaskState, usize>::new();
    state.tasks().for_each(|task| *tasks.entry(task.status.state).or_default() += 1);
    for task_state in TaskState::ALL {
        let count = tasks.get(&task_state).copied().unwrap_or(0);
        let labels = labels([("state", task_state.as_str())]);
        metrics.gauge("swarm_manager_tasks_total", "Tasks by state", &labels, count as f64);
    }
    let payloads = |kind: PayloadKind| state.payloads().filter(|payload| payload.spec.kind == kind).count();
    for (name, help, count) in [
        ("swarm_manager_services_total", "Services", state.services().count()),
        ("swarm_manager_networks_total", "Networks", state.networks().count()),
        ("swarm_manager_stacks_total", "Stacks", state.stacks().count()),
        ("swarm_manager_secrets_total", "Secrets", payloads(PayloadKind::Secret)),
        ("swarm_manager_configs_total", "Configs", payloads(PayloadKind::Config)),
    ] {
        metrics.gauge(name, help, &Labels::new(), count as f64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, node, service};

    #[test]
    fn what_there_is_is_counted_by_state() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        harness.create(service("web").replicas(3));
        harness.pass();
        let mut metrics = Metrics::default();
        collect(&mut metrics, &harness.state, true);
        let text = metrics.text();
        for line in [
            "swarm_manager_leader 1.0",
            "swarm_manager_services_total 1.0",
            "swarm_manager_tasks_total{state=\"assigned\"} 3.0",
            "swarm_manager_tasks_total{state=\"running\"} 0.0",
            "swarm_manager_nodes{state=\"ready\"} 1.0",
            "swarm_manager_nodes{state=\"down\"} 0.0",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} in {text}");
        }
    }
}
