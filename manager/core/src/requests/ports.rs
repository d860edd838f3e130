//! Ports that a service can't publish, because another one has them.

use super::service::ServiceError;
use crate::{
    networks::ports::{choose, user_of},
    state::{
        State,
        invariants::ports::{PortNumber, clash, gained},
    },
};
use proto::model::{PortMode, PublishedPort, Service, ServiceMode};
use std::{collections::BTreeSet, sync::Arc};

/// Gives a service the ports it asks for, as it would be written; `before` is what is known of it. Refuses a port that
/// another service publishes on every node, and one that would cut the cluster off from itself if every node answered for
/// it. Refuses a host port only where it is certain never to be free: whether two other services can share the nodes there
/// are depends on where their tasks are, and the scheduler sorts that out.
pub(super) fn claim(
    state: &State,
    before: Option<&Service>,
    mut service: Service,
) -> Result<Service, ServiceError> {
    choose(state, &mut service)?;
    let gained = gained(before, &service);
    if gained.is_empty() {
        return Ok(service);
    }
    for (port, _) in gained.iter().filter(|(_, mode)| *mode == PortMode::Ingress) {
        if let Some(user) = user_of(state, *port) {
            return Err(ServiceError::PortReserved { port: *port, user });
        }
    }
    if let Some(clash) = clash(state, before, &service) {
        return Err(clash.into());
    }
    let others = state.services().filter(|other| other.id != service.id && !other.removing);
    for holder in others.filter(|other| is_wherever(other, &service)) {
        let theirs: BTreeSet<_> = holder.spec.host_ports().filter_map(PortNumber::of).collect();
        let is_held = |port: &&PublishedPort| {
            let number = PortNumber::of(port).filter(|number| theirs.contains(number));
            number.is_some_and(|number| gained.contains(&(number, PortMode::Host)))
        };
        if let Some(&port) = service.spec.host_ports().find(is_held) {
            return Err(ServiceError::PortTaken { port, holder: holder.spec.name.to_string() });
        }
    }
    Ok(service)
}

/// Whether a service is global, and on every node that another one may have tasks on.
fn is_wherever(global: &Arc<Service>, service: &Service) -> bool {
    let constraints = &service.spec.task.constraints;
    global.spec.mode == ServiceMode::Global
        && global.spec.task.constraints.iter().all(|constraint| constraints.contains(constraint))
}

#[cfg(test)]
mod tests {
    use crate::{
        requests::service::{create, rollback},
        state::{Refusal, invariants::ports},
        testing::{BROKEN_IMAGE, TestHarness, node, service},
        updater::GoBack,
    };
    use proto::model::{CHOSEN_PORTS, FailureAction, PortMode, PortProtocol, ServiceId, ServiceSpec};

    const NEW: ServiceId = ServiceId::from_bits(99);

    fn refusal(harness: &TestHarness, spec: ServiceSpec) -> String {
        create(&harness.state, NEW, spec, harness.now).unwrap_err().to_string()
    }

    fn is_free(harness: &TestHarness, spec: ServiceSpec) -> bool {
        create(&harness.state, NEW, spec, harness.now).is_ok()
    }

    fn numbers(harness: &TestHarness, id: ServiceId) -> Vec<u16> {
        ports::published(&harness.service(id)).filter_map(|port| port.published).map(Into::into).collect()
    }

    #[test]
    fn a_port_that_a_global_service_has_on_every_node_is_refused() {
        let mut harness = TestHarness::new();
        harness.create(service("proxy").global().host_port(80));
        let refused = refusal(&harness, service("web").host_port(80).build());
        assert!(
            refused.starts_with(
                "port *:80->80/tcp is published by global service `proxy` on every eligible node"
            ),
            "{refused}"
        );
        assert!(is_free(&harness, service("web").host_port(81).build()));
    }

    #[test]
    fn a_port_that_a_global_service_has_wherever_the_other_could_run_is_refused() {
        let mut harness = TestHarness::new();
        let front = "node.labels.zone==front";
        harness.create(service("proxy").global().constraint(front).host_port(80));
        let inside = service("web").constraint(front).constraint("node.role==worker").host_port(80);
        assert!(refusal(&harness, inside.build()).contains("global service `proxy`"));
        assert!(is_free(&harness, service("web").host_port(80).build()));
    }

    #[test]
    fn a_port_that_the_cluster_itself_needs_is_not_published_on_every_node() {
        let mut harness = TestHarness::new();
        harness.add(node(1).manager());
        let refused = refusal(&harness, service("web").ingress_port(2377).build());
        assert!(
            refused.contains("port 2377/tcp") && refused.contains("a manager listens on it"),
            "{refused}"
        );
        let mut tunnel = service("web").ingress_port(4789).build();
        assert!(is_free(&harness, tunnel.clone()));
        tunnel.ports[0].protocol = PortProtocol::Udp;
        assert!(refusal(&harness, tunnel).contains("nodes use it for VXLAN traffic"));
        assert!(is_free(&harness, service("web").host_port(2377).build()));
    }

    #[test]
    fn a_port_of_every_node_is_published_by_one_service_however_the_other_would_publish_it() {
        let mut harness = TestHarness::new();
        harness.create(service("proxy").ingress_port(80));
        let web = harness.create(service("web").host_port(81));
        for other in [service("other").ingress_port(80), service("other").host_port(80)] {
            let refused = refusal(&harness, other.build());
            assert!(refused.starts_with("port 80/tcp conflicts with a port of service `proxy`"), "{refused}");
        }
        let over_host_port = refusal(&harness, service("other").ingress_port(81).build());
        assert!(over_host_port.contains("of service `web`"), "{over_host_port}");
        harness.remove(web);
        assert!(is_free(&harness, service("other").ingress_port(81).build()));
    }

    #[test]
    fn of_two_services_made_at_the_same_moment_one_gets_the_port() {
        for (one, other) in [
            (service("one").ingress_port(80), service("other").ingress_port(80)),
            (service("one").host_port(80), service("other").ingress_port(80)),
            (service("one").chosen_port(80), service("other").chosen_port(80)),
        ] {
            let mut harness = TestHarness::new();
            let made = |harness: &TestHarness, id, spec| {
                create(&harness.state, ServiceId::from_bits(id), spec, harness.now)
            };
            let [first, second] =
                [(5, one.build()), (6, other.build())].map(|(id, spec)| made(&harness, id, spec).unwrap());
            harness.apply(&first);
            assert!(matches!(harness.state.apply(&second), Err(Refusal::PortTaken { .. })));
        }
    }

    #[test]
    fn a_port_without_a_number_gets_one_that_it_keeps_over_updates() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        harness.create(service("named").ingress_port(30_001));
        let web = harness.create(service("web").chosen_port(80).chosen_port(81));
        assert_eq!(numbers(&harness, web), [30_000, 30_002]);
        harness.settle();
        harness.update(web, |spec| {
            spec.task.container.image = "app:2".into();
            spec.ports.remove(0);
        });
        assert_eq!(numbers(&harness, web), [30_002]);
        let other = harness.create(service("other").chosen_port(80));
        // The one before may still come back.
        assert_eq!(numbers(&harness, other), [30_003]);
        harness.settle();
        let third = harness.create(service("third").chosen_port(80));
        assert_eq!(numbers(&harness, third), [30_000]);
        harness.remove(web);
        let fourth = harness.create(service("fourth").chosen_port(80));
        assert_eq!(numbers(&harness, fourth), [30_002]);
    }

    #[test]
    fn when_no_port_is_left_it_is_said_which_ones_were_looked_at() {
        let mut harness = TestHarness::new();
        let mut all = service("all");
        for port in CHOSEN_PORTS {
            all = all.ingress_port(port);
        }
        harness.create(all);
        let refused = refusal(&harness, service("web").chosen_port(80).build());
        assert!(
            refused.starts_with("no free port for target 80/tcp, 30000 to 32767 are all in use: specify one"),
            "{refused}"
        );
        let mut other = service("web").chosen_port(80).build();
        other.ports[0].protocol = PortProtocol::Udp;
        assert!(is_free(&harness, other));
    }

    #[test]
    fn an_update_that_may_be_rolled_back_by_itself_finds_its_ports_again() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let rolled_back =
            |config: &mut proto::model::RolloutConfig| config.failure_action = FailureAction::Rollback;
        let web = harness.create(service("web").ingress_port(80).update(rolled_back));
        harness.settle();
        harness.update(web, |spec| {
            spec.task.container.image = BROKEN_IMAGE.into();
            spec.ports[0].published = 81.try_into().ok();
        });
        harness.pass();
        for port in [80, 81] {
            assert!(refusal(&harness, service("other").ingress_port(port).build()).contains("service `web`"));
        }
        harness.settle();
        assert_eq!(numbers(&harness, web), [80]);
        assert!(is_free(&harness, service("other").ingress_port(81).build()));
    }

    #[test]
    fn another_port_of_every_node_needs_no_new_tasks_and_one_of_the_tasks_own_does() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let web = harness.create(service("web").ingress_port(80));
        harness.settle();
        let task = harness.live(web)[0].id;
        harness.update(web, |spec| spec.ports[0].published = 81.try_into().ok());
        harness.settle();
        assert_eq!((harness.live(web)[0].id, numbers(&harness, web)), (task, vec![81]));
        harness.update(web, |spec| spec.ports[0].mode = PortMode::Host);
        harness.settle();
        assert_ne!(harness.live(web)[0].id, task);
    }

    #[test]
    fn going_back_to_a_port_that_another_service_has_by_now_is_refused() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let web = harness.create(service("web").ingress_port(80));
        harness.settle();
        harness.update(web, |spec| spec.ports[0].published = 81.try_into().ok());
        harness.settle();
        harness.create(service("other").ingress_port(80));
        let refused = rollback(&harness.state, &harness.service(web), GoBack::default(), harness.now)
            .unwrap_err()
            .to_string();
        assert!(refused.contains("conflicts with a port of service `other`"), "{refused}");
    }
}
