//! Validation of the requests for standalone containers.

use super::*;
use proptest::prelude::*;
use wire::container_restart_policy::Condition;

fn spec(network: wire::TaskNetwork, ports: &[(&str, u32, u32)]) -> wire::ServiceSpec {
    let container =
        wire::ContainerSpec { image: "busybox".into(), env: vec!["A={{x}}".into()], ..Default::default() };
    let task = wire::TaskSpec { container: Some(container), network: network.into(), ..Default::default() };
    let port = |&(host_ip, published, target): &(&str, u32, u32)| wire::PublishedPort {
        host_ip: host_ip.to_owned(),
        published,
        target,
        ..Default::default()
    };
    let ports = ports.iter().map(port).collect();
    wire::ServiceSpec { name: "web".into(), task: Some(task), ports, ..Default::default() }
}

fn fields(problems: Problems) -> Vec<String> {
    problems.0.into_iter().map(|problem| problem.field).collect()
}

fn always() -> Option<wire::ContainerRestartPolicy> {
    Some(wire::ContainerRestartPolicy { condition: Condition::Always.into(), max_retries: 0 })
}

#[test]
fn ports_may_be_ephemeral_and_both_wildcard_addresses_merge() {
    let ports = [("", 0, 80), ("", 0, 80), ("0.0.0.0", 81, 80), ("::", 81, 80)];
    let request =
        container_request(spec(wire::TaskNetwork::Node, &ports), Default::default(), false).unwrap();
    let ports: Vec<String> = request.spec.host_ports().map(ToString::to_string).collect();
    assert_eq!(ports, ["*->80/tcp", "*->80/tcp", "*:81->80/tcp"]);
    assert_eq!(request.spec.task.container.env, ["A={{x}}"]);
    let twice = spec(wire::TaskNetwork::Node, &[("", 81, 80), ("", 81, 82)]);
    assert_eq!(fields(container_request(twice, Default::default(), false).unwrap_err()), ["--publish"]);
}

#[test]
fn ports_in_the_host_network_are_discarded_with_a_warning() {
    let host = spec(wire::TaskNetwork::Host, &[("", 80, 80)]);
    let request = container_request(host, Default::default(), false).unwrap();
    assert_eq!((request.spec.ports.len(), request.warnings.len()), (0, 1));
}

#[test]
fn all_conflicts_are_reported_at_once() {
    let options = wire::ContainerOptions {
        restart: always(),
        network_container: "db".into(),
        links: vec!["db".into()],
        exposed_ports: vec!["80/icmp".into()],
        ..Default::default()
    };
    let problems =
        container_request(spec(wire::TaskNetwork::Node, &[("", 0, 80)]), options, true).unwrap_err();
    assert_eq!(fields(problems), ["--expose", "--restart", "--publish", "--link"]);
}

#[test]
fn an_update_changes_only_the_given_values() {
    let created = container_request(spec(wire::TaskNetwork::Node, &[]), Default::default(), false).unwrap();
    let limits = Some(wire::Resources { memory_bytes: 64 << 20, ..Default::default() });
    let first =
        wire::UpdateContainerRequest { limits, pids_limit: Some(9), restart: always(), ..Default::default() };
    assert_eq!(fields(updated(&created.spec, &created.options, true, &first).unwrap_err()), ["--restart"]);
    let (spec, options) = updated(&created.spec, &created.options, false, &first).unwrap();
    let second = wire::UpdateContainerRequest { pids_limit: Some(0), ..Default::default() };
    let (spec, options) = updated(&spec, &options, false, &second).unwrap();
    assert_eq!((spec.task.limits.memory_bytes, spec.task.limits.pids), (Some(64 << 20), None));
    assert_eq!(options.restart, ContainerRestartPolicy::Always);
}

proptest! {
    #[test]
    fn references_and_exposed_ports_are_read_back(name in "[a-z]{1,9}", alias in "[a-z]{1,9}", port in 1..=u16::MAX) {
        let expected = Ok(LinkRequest { container: name.clone(), alias: alias.clone() });
        prop_assert_eq!(&options::link(&format!("{name}:{alias}")), &expected);
        prop_assert_eq!(&options::link(&format!("/{name}:/self/{alias}")), &expected);
        let from = options::volumes_from(&format!("{name}:ro,z"));
        prop_assert_eq!(from, Ok(VolumesFrom { container: name, read_only: true }));
        prop_assert_eq!(ports::exposed(&port.to_string()), Ok(format!("{port}/tcp")));
    }

    #[test]
    fn what_is_accepted_names_a_container(text in "[a-z/:,é]{0,8}") {
        prop_assert!(!options::link(&text).is_ok_and(|link| link.container.is_empty() || link.alias.is_empty()));
        prop_assert!(!options::volumes_from(&text).is_ok_and(|from| from.container.is_empty()));
    }
}

#[test]
fn a_port_can_repeat_on_host_addresses_that_do_not_overlap() {
    let count = |other: &str| {
        let spec = spec(wire::TaskNetwork::Node, &[("192.0.2.1", 81, 80), (other, 81, 82)]);
        container_request(spec, Default::default(), false).ok().map(|request| request.spec.ports.len())
    };
    assert_eq!(["127.0.0.1", "::", "192.0.2.0/24", ""].map(count), [Some(2), Some(2), None, None]);
}

#[test]
fn a_container_can_have_a_longer_name_than_a_service() {
    let named = |length| wire::ServiceSpec { name: "a".repeat(length), ..spec(wire::TaskNetwork::Node, &[]) };
    let name = container_request(named(253), Default::default(), false).unwrap().spec.name;
    assert_eq!(serde_json::from_value::<Name>("a".repeat(253).into()).unwrap(), name);
    assert!(Name::of_service(name.as_str()).is_err());
    let error = container_request(named(254), Default::default(), false).unwrap_err().to_string();
    assert!(error.contains("at most 253 characters"), "{error}");
}
