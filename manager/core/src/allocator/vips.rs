//! Virtual addresses: one for each service in each of its networks, unless its name is answered with
//! the addresses of its tasks.

use super::no_free_address;
use crate::{
    Decision,
    decision::unchanged,
    ipam::Numbers,
    networks::wants_vips,
    scope::Scope,
    state::{Change, State, derived::tasks::holds_node},
};
use proto::model::{EndpointMode, Network, NetworkId, Service, ServiceId};
use std::collections::BTreeMap;

/// Gives services the addresses they want and takes those back that they do not. Answers with what the
/// tasks of those services say for which there is none, where they are in that network.
pub(super) fn decide(
    state: &State,
    scope: &Scope,
    decision: &mut Decision,
) -> BTreeMap<(ServiceId, NetworkId), String> {
    let mut numbers: BTreeMap<NetworkId, Numbers<'_>> = BTreeMap::new();
    let mut wanting = BTreeMap::new();
    // One that is being removed keeps its addresses until its tasks have ended.
    for service in scope.services(state).filter(|service| !service.removing) {
        let wanted: Vec<&Network> = wants_vips(state, service).collect();
        if wanted.is_empty() && service.vips.is_empty() {
            continue;
        }
        let mut vips = service.vips.clone();
        vips.retain(|id, _| wanted.iter().any(|it| it.id == *id) || is_left_slowly(state, service, *id));
        for network in wanted {
            if vips.contains_key(&network.id) {
                continue;
            }
            let numbers = numbers.entry(network.id).or_insert_with(|| Numbers::of(state, network));
            match numbers.take_vip() {
                Some(vip) => drop(vips.insert(network.id, vip)),
                None => drop(wanting.insert((service.id, network.id), no_free_address(network))),
            }
        }
        if vips != service.vips {
            decision.propose(unchanged(service), [Change::SetVips { service: service.id, vips }]);
        }
    }
    decision.lacking.extend(wanting.keys().map(|(service, _)| *service));
    wanting
}

/// Whether tasks behind a VIP that the service no longer needs are still in the network. Clients keep reaching them
/// until the rollout has replaced them.
fn is_left_slowly(state: &State, service: &Service, network: NetworkId) -> bool {
    service.spec.endpoint_mode == EndpointMode::Vip
        && state
            .tasks_of(service.id)
            .filter(|task| task.spec.task.fixed_address(network).is_none())
            .any(|task| holds_node(task) && task.addresses.iter().any(|address| address.network == network))
}

#[cfg(test)]
mod tests {
    use crate::{
        requests::service::Control,
        testing::{TestHarness, network_in, network_spec, node, service},
    };
    use proto::model::{Availability, EndpointMode, TaskState};

    #[test]
    fn a_service_has_a_virtual_address_in_each_of_its_networks_before_its_tasks_run() {
        let mut harness = TestHarness::new();
        let [front, back] = ["front", "back"].map(|name| harness.add_network(network_spec(name)));
        let web = harness.create(service("web").network(front).network(back));
        harness.pass();
        let vips = harness.service(web).vips.clone();
        assert_eq!((vips[&front], vips[&back], vips.len()), (254, 254, 2));
        let db = harness.create(service("db").network(back));
        harness.pass();
        assert_eq!(harness.service(db).vips[&back], 253);
    }

    #[test]
    fn another_endpoint_mode_gives_the_address_back_without_new_tasks() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let front = harness.add_network(network_spec("front"));
        let web = harness.create(service("web").network(front));
        harness.settle();
        let task = harness.live(web)[0].id;
        harness.update(web, |spec| spec.endpoint_mode = EndpointMode::Dnsrr);
        harness.settle();
        assert!(harness.service(web).vips.is_empty());
        harness.update(web, |spec| spec.endpoint_mode = EndpointMode::Vip);
        harness.settle();
        assert_eq!(harness.service(web).vips.len(), 1);
        assert_eq!(harness.live(web)[0].id, task);
    }

    #[test]
    fn a_network_that_a_service_leaves_keeps_its_address_until_the_last_task_there_has_ended() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let front = harness.add_network(network_spec("front"));
        let web = harness.create(service("web").replicas(2).network(front));
        harness.settle();
        harness.update(web, |spec| spec.task.attachments.clear());
        harness.pass();
        assert!(harness.service(web).vips.contains_key(&front));
        harness.settle();
        assert!(harness.service(web).vips.is_empty());
        assert_eq!(harness.state.held_in(front).count(), 0);
    }

    #[test]
    fn a_service_that_publishes_on_every_node_has_no_virtual_address_in_the_ingress_network() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let web = harness.create(service("web").ingress_port(80));
        harness.settle();
        assert!(harness.service(web).vips.is_empty());
        let ingress = crate::networks::ingress(&harness.state).unwrap().id;
        assert_eq!(harness.live(web)[0].addresses.iter().map(|it| it.network).collect::<Vec<_>>(), [ingress]);
    }

    #[test]
    fn a_task_that_is_not_in_a_full_network_does_not_wait_for_the_virtual_address_there() {
        let mut harness = TestHarness::new();
        let only = harness.add(node(1));
        let tiny = harness.add_network(network_in("tiny", "10.2.0.0/29"));
        harness.create(service("others").replicas(3).network(tiny));
        harness.settle();
        let set = |harness: &mut TestHarness, availability| {
            harness.edit_node(only, |it| it.spec.availability = availability)
        };
        set(&mut harness, Availability::Pause);
        let web = harness.create(service("web"));
        harness.settle();
        let attached = service("web").network(tiny).build();
        harness.update(web, |spec| *spec = attached);
        harness.control(web, Control::Pause).expect("it has begun");
        set(&mut harness, Availability::Active);
        harness.settle();
        assert_eq!(harness.states(web), [TaskState::Running]);
    }
}
