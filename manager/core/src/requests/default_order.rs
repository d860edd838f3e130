//! The update and rollback order of a service whose request specifies none.
//!
//! It is resolved in the wire spec, because the model does not distinguish an unspecified order from stop-first.

use proto::{
    model::{RolloutConfig, RolloutOrder, ServiceSpec, anonymous_volumes::FROM_IMAGE},
    wire::{self, mount::Kind, published_port, rollout_config::Order, service_spec::Mode},
};

/// Makes a stateless routed service update start-first, and a service that updates start-first roll back so too. An existing
/// service, whose spec is `present`, keeps a stop-first order.
pub fn resolve(present: Option<&ServiceSpec>, spec: &mut wire::ServiceSpec) {
    let applies = matches!(spec.mode, None | Some(Mode::Replicated(_)));
    let starts_first = |config: &RolloutConfig| config.order == RolloutOrder::StartFirst;

    let is_routed = spec.routes.iter().flat_map(|routes| &routes.list).any(|route| route.port > 0);
    let update = is_routed && can_overlap(spec) && present.is_none_or(|it| starts_first(&it.update));
    set_default(&mut spec.update, applies && update);

    let rollback = spec.update.is_some_and(|update| update.order() == Order::StartFirst)
        && present.is_none_or(|it| starts_first(&it.rollback) || !starts_first(&it.update));
    set_default(&mut spec.rollback, applies && rollback);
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
    let is_unset = config.is_none_or(|it| {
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
    use crate::testing::{ServiceBuilder, service};
    use RolloutOrder::{StartFirst, StopFirst};

    fn routed() -> ServiceBuilder {
        service("web").route("shop.test", 80)
    }

    fn without_order(service: ServiceBuilder) -> wire::ServiceSpec {
        wire::ServiceSpec { update: None, rollback: None, ..wire::ServiceSpec::from(&service.build()) }
    }

    fn resolved(present: Option<&ServiceSpec>, mut spec: wire::ServiceSpec) -> ServiceSpec {
        resolve(present, &mut spec);
        spec.try_into().unwrap()
    }

    fn orders(spec: &ServiceSpec) -> [RolloutOrder; 2] {
        [spec.update.order, spec.rollback.order]
    }

    #[test]
    fn a_new_routed_service_starts_first_until_it_gets_a_volume() {
        let new = resolved(None, without_order(routed()));
        assert_eq!(orders(&new), [StartFirst; 2]);
        assert_eq!(resolved(Some(&new), without_order(routed())), new);
        assert_eq!(resolved(Some(&new), (&new).into()), new);
        let stateful = ServiceSpec { task: routed().volume("data").build().task, ..new.clone() };
        assert_eq!(orders(&resolved(Some(&new), (&stateful).into())), [StopFirst; 2]);
    }

    #[test]
    fn other_services_and_explicit_orders_stay_stop_first() {
        for other in [service("web"), routed().volume("data"), routed().host_port(81), routed().global()] {
            assert_eq!(orders(&resolved(None, without_order(other))), [StopFirst; 2]);
        }
        let existing = routed().build();
        assert_eq!(orders(&resolved(Some(&existing), without_order(routed()))), [StopFirst; 2]);
        assert_eq!(orders(&resolved(None, (&existing).into())), [StopFirst; 2]);
    }

    #[test]
    fn a_rollback_follows_an_explicit_update_order_unless_that_changes_an_unchanged_service() {
        let existing = service("web").update(|config| config.order = StartFirst).build();
        let request = wire::ServiceSpec { rollback: None, ..wire::ServiceSpec::from(&existing) };
        assert_eq!(orders(&resolved(None, request.clone())), [StartFirst; 2]);
        assert_eq!(orders(&resolved(Some(&existing), request)), [StartFirst, StopFirst]);
    }
}
