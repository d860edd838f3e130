//! What a service needs of the cluster: networks, secrets and configs that are there, and there to stay.

use super::service::ServiceError;
use crate::state::{
    Expect, ObjectId, State,
    invariants::{payloads, route_secrets::secrets_of},
};
use proto::model::{NetworkId, Payload, ServiceSpec, Stack, TaskNetwork, stack::stack_of};
use std::collections::BTreeSet;

/// Says what is on its way out. It goes once nothing uses it, and a stack that is being removed goes after it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{kind} `{name}` is being removed with or from stack `{stack}`: use another {kind}, or wait until it \
     is gone and create it again"
)]
pub struct Leaving {
    /// What it is.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// The stack that it belongs to.
    pub stack: String,
}

/// Refuses a spec that needs what is not there, or what is about to go and was not needed `before`.
pub(super) fn check(
    state: &State,
    before: Option<&ServiceSpec>,
    spec: &ServiceSpec,
) -> Result<(), ServiceError> {
    check_networks(state, spec)?;
    if let Some((kind, used)) = payloads::gone(state, spec) {
        let (name, edition) = (used.name.to_string(), used.edition);
        return Err(ServiceError::PayloadGone { kind, name, edition });
    }
    check_staying(state, before, spec)
}

/// What a spec that was checked rests on: that nothing has become of the stacks whose networks, secrets and configs it comes to
/// use. One that is removed at the same moment would be held up by it for ever.
pub(super) fn rests_on(state: &State, before: Option<&ServiceSpec>, spec: &ServiceSpec) -> Vec<Expect> {
    let new_networks = spec.task.attachments.iter().filter(|it| !was_in(before, it.network));
    let networks = new_networks.filter_map(|it| state.network(it.network)).map(|it| &it.spec.labels);
    let payloads = gained_payloads(state, before, spec).into_iter().map(|it| &it.spec.labels);
    let names: BTreeSet<&str> = networks.chain(payloads).filter_map(|labels| stack_of(labels)).collect();
    let stacks = state.stacks().filter(|stack| names.contains(stack.spec.name.as_str()));
    stacks.map(|stack| Expect { object: ObjectId::Stack(stack.id), version: stack.version }).collect()
}

fn was_in(before: Option<&ServiceSpec>, network: NetworkId) -> bool {
    before.is_some_and(|before| before.task.attachments.iter().any(|it| it.network == network))
}

/// Returns the secrets and configs that the tasks or routes of `spec` use, and those of `before` did not.
fn gained_payloads<'a>(
    state: &'a State,
    before: Option<&ServiceSpec>,
    spec: &'a ServiceSpec,
) -> Vec<&'a Payload> {
    let of_tasks = payloads::of(spec).filter_map(|id| state.payload(id));
    let all = of_tasks.chain(secrets_of(state, spec)).map(|payload| &**payload);
    all.filter(|payload| !before.is_some_and(|before| payloads::is_used_by(before, payload))).collect()
}

/// Refuses networks that are gone, and the one that services use without naming it.
fn check_networks(state: &State, spec: &ServiceSpec) -> Result<(), ServiceError> {
    for attachment in &spec.task.attachments {
        match state.network(attachment.network) {
            None => return Err(ServiceError::NetworkGone(attachment.network)),
            Some(network) if network.spec.ingress => {
                return Err(ServiceError::IngressAttached(network.spec.name.to_string()));
            }
            Some(_) => {}
        }
    }
    let mut networks = spec.task.attachments.iter().filter_map(|it| state.network(it.network));
    let leads_out = match spec.task.network {
        TaskNetwork::Host => true,
        TaskNetwork::None => false,
        TaskNetwork::Node => {
            spec.task.attachments.is_empty() || networks.any(|network| network.spec.leads_out_by_node())
        }
    };
    if spec.task.container.wants_host() && !leads_out {
        return Err(ServiceError::NoWayToHost);
    }
    if spec.host_ports().next().is_some() && !leads_out {
        return Err(ServiceError::NoWayForPorts);
    }
    Ok(())
}

fn check_staying(
    state: &State,
    before: Option<&ServiceSpec>,
    spec: &ServiceSpec,
) -> Result<(), ServiceError> {
    // What a stack's own services need again stays, as the deployment that says so will tell.
    let is_own = |stack: &Stack| !stack.removing && stack_of(&spec.labels) == Some(stack.spec.name.as_str());
    for attachment in spec.task.attachments.iter().filter(|it| !was_in(before, it.network)) {
        leaving_network(state, attachment.network, is_own)?;
    }
    for payload in gained_payloads(state, before, spec) {
        leaving_payload(state, payload, is_own)?;
    }
    Ok(())
}

/// Rejects a secret or config that is being removed with or from a stack.
pub(super) fn leaving_payload(
    state: &State,
    payload: &Payload,
    is_own: impl Fn(&Stack) -> bool,
) -> Result<(), Leaving> {
    let goes = |stack: &&Stack| !is_own(stack) && stack.leaving_payloads.contains(&payload.id);
    let Some(stack) = state.stacks().map(AsRef::as_ref).find(goes) else { return Ok(()) };
    let (kind, name) = (payload.spec.kind.to_string(), payload.spec.name.to_string());
    Err(Leaving { kind, name, stack: stack.spec.name.to_string() })
}

/// Refuses a network that goes with a stack, or with a part of one.
pub(super) fn leaving_network(
    state: &State,
    id: NetworkId,
    is_own: impl Fn(&Stack) -> bool,
) -> Result<(), Leaving> {
    let goes = |stack: &&Stack| !is_own(stack) && stack.leaving.contains(&id);
    let Some(stack) = state.stacks().map(AsRef::as_ref).find(goes) else { return Ok(()) };
    let name = state.network(id).map(|network| network.spec.name.to_string()).unwrap_or_default();
    Err(Leaving { kind: "network".to_owned(), name, stack: stack.spec.name.to_string() })
}

#[cfg(test)]
mod tests {
    use crate::{
        requests::{
            connection, service,
            stack::{self, NewIds},
        },
        state::State,
        testing::{TestHarness, network_spec, node, service, stack},
    };
    use proto::model::{NetworkSpec, ServiceId, ServiceSpec};

    /// A stack with an attachable network and a secret, and a service outside of it.
    fn harness() -> (TestHarness, NewIds) {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let network = NetworkSpec { attachable: true, ..network_spec("shop_front") };
        let shop = stack("shop").network_of(network).service(service("shop_web"));
        let ids = harness.stack_ids(&shop);
        let front = ids.networks[&"shop_front".parse().unwrap()];
        harness.deploy_as(shop.attached(front), false, &ids).unwrap();
        harness.create(service("guest"));
        harness.settle();
        (harness, ids)
    }

    fn created(state: &State, harness: &TestHarness, spec: ServiceSpec) -> String {
        let made = service::create(state, ServiceId::from_bits(99), spec, harness.now);
        made.err().map(|error| error.to_string()).unwrap_or_default()
    }

    #[test]
    fn nobody_joins_a_network_of_a_stack_that_is_being_removed() {
        let (mut harness, ids) = harness();
        let front = ids.networks[&"shop_front".parse().unwrap()];
        let joining = service("late").network(front).build();
        assert_eq!(created(&harness.state, &harness, joining.clone()), "");
        let known = harness.state.stack_named(&"shop".parse().unwrap()).unwrap().clone();
        let late =
            service::create(&harness.state, ServiceId::from_bits(98), joining.clone(), harness.now).unwrap();
        let removal = stack::remove(&harness.state, &known, harness.now).unwrap();
        harness.apply(&removal.transaction);
        assert!(harness.state.clone().apply(&late).is_err(), "it was asked for at the same moment");

        let refused = created(&harness.state, &harness, joining);
        let says = "network `shop_front` is being removed with or from stack `shop`: use another network";
        assert!(refused.starts_with(&format!("--network: {says}")), "{refused}");
        let guest = harness.state.service_named(&"guest".parse().unwrap()).unwrap().clone();
        let with_front = service("guest").network(front).build();
        let refused = service::update(&harness.state, &guest, guest.version, with_front, harness.now);
        assert!(refused.unwrap_err().to_string().contains(says));
        let task = harness.live(guest.id)[0].clone();
        let network = harness.state.network(front).unwrap();
        let refused = connection::connect(&harness.state, &task, network, Default::default());
        assert!(refused.unwrap_err().to_string().contains(says));

        harness.settle();
        assert!(harness.state.stacks().next().is_none(), "nothing holds the stack");
    }
}
