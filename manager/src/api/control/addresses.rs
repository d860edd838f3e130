//! Networks by their names, and addresses in words: what people write and read, between the ids and
//! numbers that the managers keep.

use crate::clock::Clock;
use manager_core::{
    networks::ports,
    orchestrator::start_order,
    queries::{
        failover::is_lost_replica,
        find::{self, FindError},
    },
    state::State,
};
use proto::{
    convert::{address_in_words, task_in_brief},
    model::{NetworkAddress, NetworkId, Problems, Service, Task, field_path as field},
    wire,
};

/// Puts the ids of the networks that a spec attaches to in place of what the user called them.
pub(super) fn find_networks(state: &State, spec: &mut wire::ServiceSpec, problems: &mut Problems) {
    find_networks_or(state, &|_| None, spec, problems);
}

/// The same where some networks are still to be made, and have their ids already.
pub(super) fn find_networks_or(
    state: &State,
    to_be_made: &dyn Fn(&str) -> Option<NetworkId>,
    spec: &mut wire::ServiceSpec,
    problems: &mut Problems,
) {
    let Some(task) = &mut spec.task else { return };
    let mut index = 0;
    task.attachments.retain_mut(|attachment| {
        let entry = field::NETWORK.at(index);
        index += 1;
        match find::network(state, &attachment.network) {
            _ if let Some(id) = to_be_made(&attachment.network) => {
                attachment.network = id.to_string();
                true
            }
            Ok(network) => {
                attachment.network = network.id.to_string();
                true
            }
            Err(FindError::NotFound { name, .. }) => {
                problems.add(entry, format!("network {name} not found"));
                false
            }
            Err(FindError::OfEachNode(name)) => {
                problems.add(
                    entry,
                    format!("{name} is a node-local network and cannot be combined with other networks"),
                );
                false
            }
            Err(error @ FindError::Ambiguous { .. }) => {
                problems.add(entry, error);
                false
            }
        }
    });
}

/// A task with its addresses in words, and the ports that lead to it: those of its node, which it has for good, and those
/// of every node, which its service has now.
pub(super) fn task_view(state: &State, task: &Task) -> wire::Task {
    wire::Task { spec: Some(task.spec.as_ref().into()), ..brief_task_view(state, task) }
}

/// The same with no more of its spec than the name.
pub(super) fn brief_task_view(state: &State, task: &Task) -> wire::Task {
    let addresses = task.addresses.iter().map(|&address| in_words(state, address)).collect();
    let service = state.service(task.service).filter(|_| task.spec.publishes_ingress());
    let of_every_node = service.into_iter().flat_map(|service| ports::of_every_node(service));
    let ports = task.spec.host_ports().copied().chain(of_every_node).map(|port| (&port).into()).collect();
    let run =
        state.service(task.service).filter(|_| is_up_to_date(state, task)).and_then(|it| it.job.as_ref());
    let job_iteration = run.map_or(0, |run| run.iteration);
    let mut view = wire::Task { addresses, ports, job_iteration, ..task_in_brief(task) };
    // Clients take a task whose desired and observed states are both `running` for one that serves.
    if is_lost_replica(state, task) {
        view.set_desired(wire::DesiredState::Shutdown);
    }
    if let Some(message) = start_order::waiting_message(state, task, Clock::wall())
        && let Some(status) = &mut view.status
    {
        status.message = message;
        status.set_reason(wire::TaskReason::WaitingForTask);
    }
    view
}

/// Whether a task is made as its service is now, and of a job for its present run.
pub(super) fn is_up_to_date(state: &State, task: &Task) -> bool {
    state.service(task.service).is_some_and(|service| service.task_version == task.task_version)
}

/// A service's virtual addresses in words.
pub(super) fn of_service(state: &State, service: &Service) -> Vec<wire::NetworkAddress> {
    let vips = service.vips.iter().map(|(&network, &number)| NetworkAddress { network, number });
    vips.map(|vip| in_words(state, vip)).collect()
}

/// An address with both families written out. A network that is gone leaves only the number.
fn in_words(state: &State, address: NetworkAddress) -> wire::NetworkAddress {
    match state.network(address.network) {
        Some(network) => address_in_words(&address, &network.ipv4, network.ipv6.as_ref()),
        None => (&address).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, network_in, node, service};

    #[test]
    fn a_network_is_found_by_its_name_and_one_that_is_not_there_is_named() {
        let mut harness = TestHarness::new();
        let front = harness.add_network(network_in("front", "10.7.0.0/24"));
        let mut spec = wire::ServiceSpec::from(&service("web").build());
        let named = |name: &str| wire::NetworkAttachment { network: name.into(), ..Default::default() };
        spec.task.as_mut().unwrap().attachments = vec![named("front"), named("back")];
        let mut problems = Problems::default();
        find_networks(&harness.state, &mut spec, &mut problems);
        assert_eq!(problems.to_string(), "--network: network back not found");
        let found: Vec<String> = spec.task.unwrap().attachments.into_iter().map(|it| it.network).collect();
        assert_eq!(found, [front.to_string()]);
    }

    #[test]
    fn addresses_are_written_with_the_prefix_of_their_network() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let front = harness.add_network(network_in("front", "10.7.0.0/24"));
        let web = harness.create(service("web").network(front));
        harness.settle();
        let task = task_view(&harness.state, &harness.live(web)[0]);
        assert_eq!(task.addresses[0].ipv4, "10.7.0.3/24");
        let vips = of_service(&harness.state, &harness.service(web));
        assert_eq!((vips[0].ipv4.as_str(), vips[0].ipv6.as_str()), ("10.7.0.254/24", ""));
    }
}
