//! Subnets, addresses and DNS names of local networks.

use std::collections::BTreeSet;
use std::sync::Arc;

use proto::model::{NetworkId, TaskId, Timestamp};
use proto::wire;

use super::{LocalNetwork, LocalNetworkError, LocalNetworks, Member, Surroundings, create};
use crate::dns::{DnsResponse, Kind, Names, Question, Record};
use crate::network::{EndpointConfig, EndpointLink, EndpointNetwork};

const ID: NetworkId = NetworkId::from_bits(1);

fn spec(subnets: &[&str]) -> wire::NetworkSpec {
    let pool = |subnet: &&str| wire::IpamPool { subnet: (*subnet).to_owned(), ..Default::default() };
    wire::NetworkSpec { name: "back".into(), pools: subnets.iter().map(pool).collect(), ..Default::default() }
}

fn created(spec: wire::NetworkSpec, existing: &LocalNetworks) -> Result<LocalNetwork, LocalNetworkError> {
    let around = Surroundings {
        bridge: vec!["172.30.0.0/16".parse().unwrap()],
        // The last two are those of a full-tunnel VPN.
        routes: ["172.18.4.0/24", "0.0.0.0/1", "128.0.0.0/1"].map(|route| route.parse().unwrap()).into(),
        pools: Vec::new(),
        interfaces: vec!["eth0".into()],
        cluster: vec!["172.19.0.0/16".parse().unwrap()],
    };
    let request = wire::CreateLocalNetworkRequest { spec: Some(spec), ..Default::default() };
    create(request, (ID, Timestamp(5)), existing, &around)
}

fn with(subnets: &[&str]) -> LocalNetworks {
    let mut networks = LocalNetworks::default();
    networks.insert(created(spec(subnets), &LocalNetworks::default()).unwrap());
    networks
}

/// Adds the container `cN`, with the alias `app` and an optional fixed address, and returns its host index.
fn join(networks: &mut LocalNetworks, n: u128, fixed: &str) -> Result<u32, LocalNetworkError> {
    let default = EndpointConfig::new(EndpointNetwork::Local(ID), "back", false);
    let endpoint = EndpointConfig { ipv4: fixed.parse().ok(), ipv6: fixed.parse().ok(), ..default };
    let number = networks.allocate(ID, TaskId::from_bits(n), &endpoint, None)?;
    let (name, aliases) = (format!("c{n}").parse().unwrap(), BTreeSet::from(["app".parse().unwrap()]));
    networks.put_member(ID, TaskId::from_bits(n), Member { number, ipv6: endpoint.ipv6, name, aliases });
    Ok(number)
}

fn ask(networks: &LocalNetworks, name: &str, kind: Kind) -> DnsResponse {
    let link = EndpointLink { container: "c2".parse().unwrap(), alias: "db".parse().unwrap() };
    let names = Names::partial(vec![Arc::clone(networks.zone(ID).unwrap())]).with_links(vec![link]);
    names.answer(&Question::new(name.split('.').map(str::as_bytes), kind).unwrap(), 0)
}

fn addresses(of: &[&str]) -> DnsResponse {
    DnsResponse::Records(of.iter().map(|address| Record::Address(address.parse().unwrap())).collect())
}

#[test]
fn a_default_subnet_avoids_routes_the_cluster_and_other_networks() {
    let options = [("bridge.name".to_owned(), "front".to_owned())].into();
    let other = wire::NetworkSpec { name: "front".into(), ipv6: true, options, ..spec(&[]) };
    let network = created(other, &with(&["172.20.5.0/24"])).unwrap();
    let subnets: Vec<String> = network.subnets().iter().map(ToString::to_string).collect();
    assert_eq!(subnets, ["172.21.0.0/16", "fd00:0:0:1::/64"]);
    assert_eq!(network.bridge().unwrap().ipv4.to_string(), "172.21.0.1/16");
}

#[test]
fn a_requested_subnet_may_overlap_a_host_route_but_no_network() {
    let none = LocalNetworks::default();
    let hidden = created(spec(&["172.18.0.0/16"]), &none).unwrap();
    assert!(!hidden.is_routed && hidden.bridge().is_none());
    assert!(matches!(created(spec(&["172.30.1.0/24"]), &none), Err(LocalNetworkError::Overlap { .. })));
    assert!(matches!(created(spec(&[]), &with(&[])), Err(LocalNetworkError::NameTaken(_))));
}

#[test]
fn driver_options_are_applied_or_rejected() {
    let with_option = |key: &str, value: &str| {
        let options = [(format!("com.docker.network.{key}"), value.to_owned())].into();
        created(wire::NetworkSpec { options, ..spec(&[]) }, &LocalNetworks::default())
    };
    assert_eq!(with_option("driver.mtu", "1400").unwrap().spec.mtu, Some(1400));
    assert!(with_option("enable_ipv6", "1").unwrap().ipv6.is_some());
    for (value, expected) in [("True", true), ("0", false)] {
        let bridge = |key| with_option(key, value).unwrap().bridge().unwrap();
        assert_eq!(
            [bridge("bridge.enable_icc").icc, bridge("bridge.enable_ip_masquerade").masquerade],
            [expected; 2]
        );
    }
    assert_eq!(with_option("bridge.name", "br0").unwrap().bridge().unwrap().name, "br0");
    for (key, value) in [
        ("bridge.enable_icc", "no"),
        ("bridge.inhibit_ipv4", "true"),
        ("bridge.name", "eth0"),
        ("bridge.name", "a\" drop"),
        ("bridge.name", "all"),
        ("driver.mtu", "x"),
        ("other", ""),
    ] {
        let error = with_option(key, value).unwrap_err().to_string();
        assert!(error.contains(key), "{error}");
    }
}

#[test]
fn no_address_is_assigned_twice_and_a_released_one_is_reused() {
    let mut networks = with(&["10.1.0.0/29", "fd00:1::/112"]);
    assert_eq!(join(&mut networks, 1, "10.1.0.3"), Ok(3));
    assert_eq!(join(&mut networks, 2, "fd00:1::4"), Ok(2));
    assert_eq!(join(&mut networks, 3, ""), Ok(5), "the IPv6 address of index 4 is taken");
    for taken in ["10.1.0.1", "10.1.0.3", "fd00:1::1", "fd00:1::5"] {
        assert!(
            matches!(join(&mut networks, 4, taken), Err(LocalNetworkError::AddressInUse { .. })),
            "{taken}"
        );
    }
    assert!(matches!(join(&mut networks, 4, "10.1.0.7"), Err(LocalNetworkError::Outside { .. })));
    assert_eq!(join(&mut networks, 4, ""), Ok(6));
    assert!(matches!(join(&mut networks, 5, ""), Err(LocalNetworkError::Exhausted(_))));
    assert!(matches!(networks.remove(ID), Err(LocalNetworkError::InUse { .. })));
    assert!(networks.release(TaskId::from_bits(1), None));
    assert_eq!(join(&mut networks, 5, ""), Ok(3));
}

#[test]
fn names_resolve_without_managers_and_follow_renames_and_exits() {
    let mut networks = with(&["10.1.0.0/24", "fd00:1::/64"]);
    join(&mut networks, 1, "").unwrap();
    join(&mut networks, 2, "fd00:1::f00d").unwrap();
    assert_eq!(ask(&networks, "app", Kind::Ipv4), addresses(&["10.1.0.2", "10.1.0.3"]));
    assert_eq!(ask(&networks, "db", Kind::Ipv6), addresses(&["fd00:1::f00d"]));
    let pointer = DnsResponse::Records(vec![Record::Pointer("c1.back".into())]);
    assert_eq!(ask(&networks, "2.0.1.10.in-addr.arpa", Kind::Pointer), pointer);
    networks.rename(TaskId::from_bits(1), &"web".parse().unwrap());
    networks.release(TaskId::from_bits(2), Some(ID));
    assert_eq!(ask(&networks, "web.back", Kind::Ipv4), addresses(&["10.1.0.2"]));
    assert_eq!(ask(&networks, "app", Kind::Ipv4), addresses(&["10.1.0.2"]));
    assert_eq!(ask(&networks, "c1", Kind::Ipv4), DnsResponse::NotYet);
}

#[test]
fn dynamic_ipv6_addresses_come_from_the_range() {
    let with_range = |range: &str| {
        let mut spec = spec(&["10.1.0.0/24", "fd00:1::/64"]);
        spec.pools[1].range = range.to_owned();
        created(spec, &LocalNetworks::default())
    };
    assert!(with_range("fd00:2::/112").unwrap_err().to_string().contains("not a range within fd00:1::/64"));
    let mut networks = LocalNetworks::default();
    networks.insert(with_range("fd00:1::1:0/112").unwrap());
    join(&mut networks, 1, "fd00:1::1:3").unwrap();
    join(&mut networks, 2, "").unwrap();
    assert_eq!(ask(&networks, "c2", Kind::Ipv6), addresses(&["fd00:1::1:4"]));
}
