//! Allocator: gives services what the cluster hands out, before nodes are looked for.
//!
//! - Every node takes part in the ingress network, if there is one, while a port is published there.
//! - A service has a virtual address in each of its networks (`vips`). Its tasks pass on to the
//!   scheduler then; until that they say what is missing.
//! - What nodes hold of networks is given back once they do not need it ([`leases`]).
//!
//! Host ports, processors, memory and the addresses of tasks are held on a node, and are leased by the
//! scheduler when it assigns one.

pub mod leases;
mod vips;

use crate::{
    Decision, ipam,
    moment::Moment,
    queries::dependencies,
    scope::Scope,
    state::{Change, State},
};
use proto::model::{DesiredState, Network, Task, TaskState};

/// Hands out what there is, and lets new tasks pass on to the scheduler.
pub(crate) fn decide(state: &State, scope: &Scope, moment: Moment) -> Decision {
    let mut decision = Decision::default();
    leases::join_ingress(state, moment, &mut decision);
    let wanting = vips::decide(state, scope, &mut decision);
    let waiting = dependencies::waiting(state);
    for task in state.tasks_unplaced().filter(|task| waits(task)) {
        let mut networks = task.spec.task.attachments.iter().map(|attachment| attachment.network);
        let lacking = || networks.find_map(|network| wanting.get(&(task.service, network)));
        let message = match waiting.get(&task.service).filter(|_| task.owner.is_none()).or_else(lacking) {
            Some(message) if task.status.message != *message => message.clone(),
            None if task.status.state == TaskState::New => "waiting to be scheduled".to_owned(),
            _ => continue,
        };
        decision.propose(None, [Change::SetPending { task: task.id, message, at: moment.now }]);
    }
    decision
}

/// What is said where a network has no number left.
pub(crate) fn no_free_address(network: &Network) -> String {
    let (name, total) = (&network.spec.name, ipam::total(network));
    format!(
        "network {name} has no free address ({total} of {total} used): create a larger one and update the service to it, or remove tasks from this one"
    )
}

fn waits(task: &Task) -> bool {
    task.desired <= DesiredState::Running
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, network_in, node, service};

    #[test]
    fn a_new_task_becomes_pending_once() {
        let mut harness = TestHarness::new();
        let web = harness.create(service("web").replicas(1));
        let all = Scope::default();
        harness.decide(|state, now, ids| {
            crate::orchestrator::replicated::decide(state, &all, usize::MAX, now, ids)
        });
        harness.decide(|state, now, _| decide(state, &all, Moment { now, leader_since: now }));
        assert_eq!(harness.states(web), [TaskState::Pending]);
        assert!(
            harness.decide(|state, now, _| decide(state, &all, Moment { now, leader_since: now })).is_empty()
        );
    }

    #[test]
    fn tasks_that_publish_a_port_wait_for_a_network_that_carries_it() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let made = crate::networks::ingress(&harness.state).unwrap().id;
        let web = harness.create(service("web").ingress_port(80));
        // Both were asked for at the same time.
        let mut before = harness.state.clone();
        harness.change(Change::DeleteService(web));
        harness.change(Change::DeleteNetwork(made));
        std::mem::swap(&mut before, &mut harness.state);
        let refused = harness.state.apply(&crate::state::Transaction::of(vec![Change::DeleteNetwork(made)]));
        assert!(refused.is_err(), "a service publishes through it");
        let service = harness.service(web);
        harness.state = before;
        harness.change(Change::PutService(Box::new(proto::model::Service::clone(&service))));
        harness.settle();
        let waiting = harness.live(web)[0].status.message.clone();
        assert!(waiting.starts_with("no ingress network for its published ports: "), "{waiting}");
        harness
            .add_network(proto::model::NetworkSpec { ingress: true, ..crate::testing::network_spec("mesh") });
        harness.settle();
        assert_eq!(harness.states(web), [TaskState::Running]);
    }

    #[test]
    fn a_service_without_a_virtual_address_has_its_tasks_wait_and_say_why() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        // Five numbers: a router's, three tasks' and a virtual address.
        let tiny = harness.add_network(network_in("tiny", "10.9.0.0/29"));
        let first = harness.create(service("first").replicas(3).network(tiny));
        harness.settle();
        let second = harness.create(service("second").network(tiny));
        harness.settle();
        let waiting = harness.live(second)[0].clone();
        assert_eq!(waiting.status.state, TaskState::Pending);
        assert!(
            waiting.status.message.starts_with("network tiny has no free address (5 of 5 used): "),
            "{}",
            waiting.status.message
        );
        harness.scale(first, 1);
        harness.settle();
        assert_eq!(harness.states(second), [TaskState::Running]);
    }
}
