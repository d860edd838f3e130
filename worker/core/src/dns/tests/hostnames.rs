//! Host names of tasks and standalone containers.

use proto::model::{EndpointState, NetworkService, TaskId};

use super::world::{addresses, ask, names, network, service, with};
use crate::dns::{DnsResponse, Kind};
use crate::oci_spec::standalone::default_hostname;

/// Gives the tasks of a service these host names, in the order of their IDs.
fn named(mut service: NetworkService, hostnames: &[&str]) -> NetworkService {
    for (endpoint, name) in service.endpoints.values_mut().zip(hostnames) {
        endpoint.hostname = Some((*name).to_owned());
    }
    service
}

#[test]
fn a_host_name_resolves_to_its_task_in_its_own_networks_only() {
    let mq = named(service(1, "mq", Some(100), &[20, 21, 22]), &["Rabbit_1", "mq2.example.com", "7.mq"]);
    let front = names(&[with(network(1, "front", false), vec![mq])]);
    for (name, address) in [
        ("rabbit_1", "10.0.1.20"),
        ("RABBIT_1.front", "10.0.1.20"),
        ("mq2.example.com", "10.0.1.21"),
        ("mq2.example.com.front", "10.0.1.21"),
        ("7.mq", "10.0.1.22"),
    ] {
        assert_eq!(ask(&front, name, Kind::Ipv4), addresses(&[address]), "{name}");
    }
    for name in ["example.com", "www.mq2.example.com", "tasks.rabbit_1", "rabbit_1.back"] {
        assert_eq!(ask(&front, name, Kind::Ipv4), DnsResponse::Forward, "{name}");
    }
}

#[test]
fn the_default_host_name_of_a_task_or_standalone_container_resolves() {
    let id = TaskId::from_bits(u128::MAX / 7);
    for service_id in [1, id.bits()] {
        let mut web = service(service_id, "web", None, &[20]);
        web.endpoints = web.endpoints.into_values().map(|endpoint| (id, endpoint)).collect();
        let names = names(&[with(network(1, "front", false), vec![web])]);
        assert_eq!(ask(&names, &default_hostname(id), Kind::Ipv4), addresses(&["10.0.1.20"]));
        assert_eq!(
            ask(&names, &id.to_string()[1..13], Kind::Ipv4),
            addresses(&["10.0.1.20"]),
            "as before 0.4"
        );
    }
}

#[test]
fn a_shared_host_name_resolves_to_the_serving_tasks_or_else_to_all() {
    let resolve = |states: [EndpointState; 2]| {
        let mut db = named(service(1, "pg", Some(100), &[20, 21]), &["db", "db"]);
        db.endpoints.values_mut().zip(states).for_each(|(endpoint, state)| endpoint.state = state);
        ask(&names(&[with(network(1, "front", false), vec![db])]), "db", Kind::Ipv4)
    };
    let both = addresses(&["10.0.1.20", "10.0.1.21"]);
    assert_eq!(resolve([EndpointState::Serving; 2]), both);
    assert_eq!(resolve([EndpointState::Draining, EndpointState::Serving]), addresses(&["10.0.1.21"]));
    assert_eq!(resolve([EndpointState::Idle; 2]), both);
}

#[test]
fn a_host_name_yields_to_a_service_and_wins_over_a_standalone_container() {
    let app = named(service(1, "app", Some(100), &[20, 21]), &["db", "cache"]);
    let front = with(network(1, "front", false), vec![app, service(40, "cache", None, &[40])]);
    let back = with(network(2, "back", false), vec![service(2, "db", Some(101), &[30])]);
    let names = names(&[front, back]);
    assert_eq!(ask(&names, "db", Kind::Ipv4), addresses(&["10.0.2.101"]));
    assert_eq!(ask(&names, "db.front", Kind::Ipv4), addresses(&["10.0.1.20"]));
    assert_eq!(ask(&names, "cache", Kind::Ipv4), addresses(&["10.0.1.21"]));
}
