//! The number of addresses that a stack needs in each of its networks.

use crate::state::State;
use proto::{
    model::{EndpointMode, NetworkId, Problems, Service, ServiceMode, ServiceSpec, StackSpec},
    wire::ErrorObject,
};

/// Each node that runs a task leases a block of addresses.
const BLOCK_ADDRESSES: u64 = 16;

/// Returns the size for a new network: its tasks can double, as in a start-first update.
pub(super) fn wanted(state: &State, stack: &StackSpec, network: NetworkId) -> u64 {
    let nodes = state.nodes().count() as u64;
    let tasks = |spec: &ServiceSpec| match spec.mode {
        ServiceMode::Replicated { replicas } => spec.autoscale.as_ref().map_or(replicas, |it| it.max).into(),
        ServiceMode::Global => nodes,
        _ => 1,
    };
    let (services, tasks) =
        members(stack, network).fold((0, 0), |(count, sum), spec| (count + 1, sum + tasks(spec)));
    2 * (services + tasks) + BLOCK_ADDRESSES * nodes.min(tasks)
}

/// Rejects a stack that has outgrown one of its networks, instead of leaving its tasks pending.
pub(super) fn check(before: &State, after: &State, stack: &StackSpec, problems: &mut Problems) {
    let addresses = |it: &Service| {
        u64::from(it.replicas().unwrap_or(0)) + u64::from(it.spec.endpoint_mode == EndpointMode::Vip)
    };
    for network in stack.networks.iter().filter_map(|it| after.network_named(&it.name)) {
        let needed = |state: &State| -> u64 {
            members(stack, network.id)
                .filter_map(|it| state.service_named(&it.name))
                .map(|it| addresses(it))
                .sum()
        };
        let (size, needed, present) =
            (1 << (32 - network.ipv4.subnet.prefix_len()), needed(after), needed(before));
        if needed > size && needed > present {
            let message = format!(
                "its services and tasks need {needed} addresses, and its subnet has {size}: give it another name, or a larger subnet"
            );
            problems.add(&ErrorObject::new("network", &network.spec.name), message);
        }
    }
}

fn members(stack: &StackSpec, network: NetworkId) -> impl Iterator<Item = &ServiceSpec> {
    let specs = stack.services.iter().map(|one| &one.spec);
    specs.filter(move |spec| spec.task.attachments.iter().any(|it| it.network == network))
}

#[cfg(test)]
mod tests {
    use crate::{
        requests::stack::{self, NewIds},
        scheduler::TrialIds,
        testing::{TestHarness, service, stack as stack_of},
    };

    #[test]
    fn a_network_fits_its_first_stack_and_a_larger_one_is_rejected() {
        let mut harness = TestHarness::new();
        let shop = || stack_of("shop").network("shop_default");
        let ids = NewIds::draw(&shop().service(service("web")).build(), &mut TrialIds::default());
        let network = *ids.networks.values().next().unwrap();
        let apply = |harness: &TestHarness, replicas| {
            let spec = shop().service(service("web").replicas(replicas)).attached(network).build();
            stack::apply(&harness.state, spec, Vec::new(), false, &ids, harness.now)
        };
        harness.apply(&apply(&harness, 400).unwrap().transaction);
        assert_eq!(harness.state.network(network).unwrap().ipv4.subnet.prefix_len(), 22);
        assert!(apply(&harness, 1100).unwrap_err().to_string().contains("need 1101 addresses"));
    }
}
