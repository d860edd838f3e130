//! The update and rollback order of a service whose request specifies none.
//!
//! It is resolved in the wire spec, because the model does not distinguish an unspecified order from stop-first.

use crate::state::State;
use proto::{
    model::{RolloutConfig, anonymous_volumes::FROM_IMAGE, known_stores::is_known_store},
    wire::{self, mount::Kind, probe, published_port, rollout_config::Order, service_spec::Mode},
};

/// Makes a stateless service update start-first if its readiness is known and its traffic can be shifted, and a service that updates
/// start-first roll back so too. Also drops the mark of an explicit pause, if the cluster cannot store it yet.
pub fn resolve(state: &State, spec: &mut wire::ServiceSpec) {
    let applies = matches!(spec.mode, None | Some(Mode::Replicated(_)));

    let is_routed = spec.routes.iter().flat_map(|routes| &routes.list).any(|route| route.port > 0);
    let update = (is_routed || is_probed_server(spec)) && can_overlap(spec);
    set_default(&mut spec.update, applies && update);

    let rollback = spec.update.as_ref().is_some_and(|update| update.order() == Order::StartFirst);
    set_default(&mut spec.rollback, applies && rollback);

    if let Some(update) = &mut spec.update {
        update.pause_is_explicit &= state.has_default_rollbacks();
    }
}

/// Returns whether a service has a health check and a TCP ingress port, uses no device, and is no known store.
fn is_probed_server(spec: &wire::ServiceSpec) -> bool {
    let Some(task) = &spec.task else { return false };
    let Some(container) = &task.container else { return false };
    let check = container.health.as_ref().and_then(|probe| probe.kind.as_ref());
    let is_tcp = |port: &wire::PublishedPort| {
        matches!(port.protocol(), published_port::Protocol::Unspecified | published_port::Protocol::Tcp)
    };
    let targets = spec.ports.iter().filter_map(|port| u16::try_from(port.target).ok());
    check.is_some_and(|kind| !matches!(kind, probe::Kind::Disabled(_)))
        && spec.ports.iter().any(is_tcp)
        && task.generic.is_empty()
        && task.devices.is_empty()
        && container.confinement.as_ref().is_none_or(|it| it.devices.is_empty())
        && !is_known_store(&container.image, targets)
}

/// Returns whether two tasks of a slot would share no writable mount, host port or address.
fn can_overlap(spec: &wire::ServiceSpec) -> bool {
    let Some(task) = &spec.task else { return false };
    let Some(container) = &task.container else { return false };
    // An image's volume makes its slot fall back to stop-first once it is written.
    let mut mounts = container.mounts.iter().filter(|mount| mount.anonymous_origin() != Some(FROM_IMAGE));
    mounts.all(|mount| mount.read_only || mount.kind() == Kind::Tmpfs)
        && container.confinement.as_ref().is_none_or(|it| it.mac_address.is_empty())
        && task.attachments.iter().all(|attachment| attachment.ipv4_address.is_empty())
        && spec.ports.iter().all(|port| port.mode() != published_port::Mode::Host)
}

/// Sets the order, unless the user has chosen one.
fn set_default(config: &mut Option<wire::RolloutConfig>, starts_first: bool) {
    let is_unset = config.as_ref().is_none_or(|it| {
        it.order == i32::from(Order::Unspecified) || (it.order_is_default && it.order() == Order::StartFirst)
    });
    if starts_first && config.is_none() {
        *config = Some((&RolloutConfig::default()).into());
    }
    let Some(config) = config else { return };
    config.order_is_default = is_unset && starts_first;
    if is_unset {
        config.set_order(if starts_first { Order::StartFirst } else { Order::StopFirst });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{ServiceBuilder, TestHarness, service};
    use proto::model::{
        RolloutOrder::{self, StartFirst, StopFirst},
        ServiceSpec,
    };

    fn routed() -> ServiceBuilder {
        service("web").route("shop.test", 80)
    }

    fn without_order(service: ServiceBuilder) -> wire::ServiceSpec {
        wire::ServiceSpec { update: None, rollback: None, ..wire::ServiceSpec::from(&service.build()) }
    }

    fn resolved(mut spec: wire::ServiceSpec) -> ServiceSpec {
        resolve(&TestHarness::new().state, &mut spec);
        spec.try_into().unwrap()
    }

    fn orders(spec: &ServiceSpec) -> [RolloutOrder; 2] {
        [spec.update.order, spec.rollback.order]
    }

    #[test]
    fn a_new_routed_service_starts_first_until_it_gets_a_volume() {
        let new = resolved(without_order(routed()));
        assert_eq!(orders(&new), [StartFirst; 2]);
        assert_eq!(resolved((&new).into()), new);
        let stateful = ServiceSpec { task: routed().volume("data").build().task, ..new.clone() };
        assert_eq!(orders(&resolved((&stateful).into())), [StopFirst; 2]);
    }

    #[test]
    fn other_services_and_explicit_orders_stay_stop_first() {
        for other in [service("web"), routed().volume("data"), routed().host_port(81), routed().global()] {
            assert_eq!(orders(&resolved(without_order(other))), [StopFirst; 2]);
        }
        let existing = routed().build();
        assert_eq!(orders(&resolved((&existing).into())), [StopFirst; 2]);
    }

    #[test]
    fn a_rollback_follows_an_explicit_update_order() {
        let explicit = service("web").update(|config| config.order = StartFirst).build();
        let request = wire::ServiceSpec { rollback: None, ..wire::ServiceSpec::from(&explicit) };
        assert_eq!(orders(&resolved(request)), [StartFirst; 2]);
    }

    #[test]
    fn a_health_check_and_an_ingress_port_start_first_without_data_devices_or_a_database() {
        let web = || service("web").ingress_port(8080);
        let probed = |service| {
            let mut spec = without_order(service);
            let health = wire::Probe { kind: Some(probe::Kind::Shell("true".into())), ..Default::default() };
            spec.task.as_mut().unwrap().container.as_mut().unwrap().health = Some(health);
            orders(&resolved(spec))
        };
        assert_eq!(probed(web()), [StartFirst; 2]);
        assert_eq!(orders(&resolved(without_order(web()))), [StopFirst; 2]);
        for other in [service("web"), web().volume("data"), web().generic("gpu", 1), web().image("redis:7")] {
            assert_eq!(probed(other), [StopFirst; 2]);
        }
    }
}
