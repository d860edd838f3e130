//! Stacks that share a network and a name.

use std::num::NonZeroU16;

use proto::model::{
    ContainerSpec, EndpointState, NetworkService, NetworkTable, PortProtocol, PublishedPort,
    stack::STACK_LABEL,
};

use super::world::{addresses, ask, names, network, service, task, with};
use crate::dns::{DnsResponse, Kind, Names, Record, Requester};

fn db(id: u128, stack: &str, vip: Option<u32>, numbers: &[u32]) -> NetworkService {
    let port = NonZeroU16::new(5432).unwrap();
    NetworkService {
        aliases: ["db", "sql.example.com"].map(|alias| alias.parse().unwrap()).into(),
        ports: vec![PublishedPort::ingress(PortProtocol::Tcp, port, port)],
        ..service(id, &format!("{stack}_db"), vip, numbers)
    }
}

/// Returns a network with `services` and the `db` of the stack `shop_staging`.
fn shared(mut services: Vec<NetworkService>) -> NetworkTable {
    services.push(db(9, "shop_staging", Some(109), &[90, 91]));
    with(network(1, "proxy", false), services)
}

fn seen_by(stack: &str, tables: &[NetworkTable]) -> Names {
    let labels = [(STACK_LABEL.to_owned(), stack.to_owned())].into();
    let container = ContainerSpec { labels, ..ContainerSpec::default() };
    names(tables).with_requester(Some(Requester::new(task(20), &container)))
}

#[test]
fn every_form_of_a_shared_name_resolves_within_the_own_stack() {
    let names = seen_by("Shop", &[shared(vec![db(1, "Shop", Some(100), &[30])])]);
    for (name, expected) in [
        ("db", addresses(&["10.0.1.100"])),
        ("db.proxy", addresses(&["10.0.1.100"])),
        ("sql.example.com", addresses(&["10.0.1.100"])),
        ("tasks.db", addresses(&["10.0.1.30"])),
        ("1.db", addresses(&["10.0.1.30"])),
        ("2.db", DnsResponse::NoSuchName),
        ("shop_staging_db", addresses(&["10.0.1.109"])),
    ] {
        assert_eq!(ask(&names, name, Kind::Ipv4), expected, "{name}");
    }
    let own = Record::Service { port: 5432, target: "1.shop_db.proxy".into() };
    assert_eq!(ask(&names, "_5432._tcp.db", Kind::Service), DnsResponse::Records(vec![own]));
}

#[test]
fn a_service_without_tasks_does_not_yield_its_name_to_another_stack() {
    let names = seen_by("shop", &[shared(vec![db(1, "shop", None, &[])])]);
    for name in ["db", "tasks.db"] {
        assert_eq!(ask(&names, name, Kind::Ipv4), DnsResponse::NoData, "{name}");
    }
}

#[test]
fn an_unready_task_gets_its_own_address_although_another_stack_is_ready() {
    let mut own = db(1, "shop", Some(100), &[20]);
    own.endpoints.get_mut(&task(20)).unwrap().state = EndpointState::Idle;
    assert_eq!(ask(&seen_by("shop", &[shared(vec![own])]), "db", Kind::Ipv4), addresses(&["10.0.1.20"]));
}

#[test]
fn the_own_stack_wins_in_a_later_network() {
    let back = with(network(2, "back", false), vec![db(1, "shop", Some(100), &[30])]);
    let names = seen_by("shop", &[shared(Vec::new()), back]);
    assert_eq!(ask(&names, "db", Kind::Ipv4), addresses(&["10.0.2.100"]));
}

#[test]
fn a_client_from_neither_stack_gets_both_services() {
    let tables = [shared(vec![db(1, "shop", Some(100), &[30])])];
    for names in [names(&tables), seen_by("blog", &tables)] {
        assert_eq!(ask(&names, "db", Kind::Ipv4), addresses(&["10.0.1.100", "10.0.1.109"]));
    }
}
