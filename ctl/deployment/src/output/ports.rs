//! Describes who reaches the ports that a deployment publishes.

use proto::{
    model::{
        HostIp,
        port_access::{ALLOW_LABEL, EVERYONE, NODES},
    },
    wire::{PublishedPort, Service, ServiceSpec},
};

/// Returns a line for each new or changed port of these specs, each with its predecessor. `services` have the assigned numbers.
pub fn notes<'a>(
    specs: impl Iterator<Item = (Option<&'a ServiceSpec>, &'a ServiceSpec)>,
    services: &[Service],
) -> Vec<String> {
    let mut lines = Vec::new();
    for (before, after) in specs {
        let is_known = |port| {
            before.is_some_and(|it| it.ports.contains(port) && audience(it, port) == audience(after, port))
        };
        for port in after.ports.iter().filter(|port| !is_known(port)) {
            let own =
                services.iter().filter(|it| it.spec.as_ref().is_some_and(|spec| spec.name == after.name));
            let mut assigned = own
                .flat_map(|it| &it.ports)
                .filter(|it| (it.target, it.protocol) == (port.target, port.protocol));
            let number = match port.published {
                0 => assigned.next().map(|it| format!("{}:", it.published)).unwrap_or_default(),
                number => format!("{number}:"),
            };
            let protocol = docker_core::words::protocol(port.protocol());
            lines.push(format!(
                "port {number}{}/{protocol} of service {} {}",
                port.target,
                after.name,
                audience(after, port)
            ));
        }
    }
    lines
}

fn audience(spec: &ServiceSpec, port: &PublishedPort) -> String {
    let is_local = HostIp::parse_with_loopback(&port.host_ip).is_ok_and(|it| it.net().addr().is_loopback());
    match spec.labels.get(&format!("{ALLOW_LABEL}{}", port.target)).map(String::as_str) {
        _ if is_local => "is private to each node".to_owned(),
        _ if !port.is_filtered => "is public".to_owned(),
        Some(EVERYONE) => "is public".to_owned(),
        Some(NODES) => "is private to the cluster's nodes".to_owned(),
        Some(list) => format!("admits the cluster's nodes and {}", health::quote::one_line(list)),
        None => "is private to the cluster's nodes; the host address 0.0.0.0 opens it".to_owned(),
    }
}
