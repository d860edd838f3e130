//! Converts the top-level `networks`.

use super::{
    converter::Converter,
    networks::DEFAULT,
    origins::StackOrigins,
    ports::HOST_BINDING,
    spec::{NAMESPACE, name_of, scoped},
};
use crate::{
    parse::network::{self, OptionError},
    spec::network::Pools,
};
use compose::{
    At, Report,
    model::{Network, Pool, Project},
};
use proto::{
    model::{self, field_path as field},
    wire::{ErrorObject, IpamPool, NetworkSpec},
};
use std::collections::BTreeSet;

/// Returns the networks that a stack creates: those that its services name, and the default one if a service names none.
pub fn network_specs(
    project: &Project,
    stack: &str,
    origins: &mut StackOrigins,
    report: &Report,
) -> Vec<NetworkSpec> {
    let mut used: BTreeSet<&str> = BTreeSet::new();
    for service in project.services.values().filter(|service| service.network_mode.is_none()) {
        used.extend(service.networks.iter().map(|attachment| attachment.network.as_str()));
        if service.networks.is_empty() {
            used.insert(DEFAULT);
        }
    }
    let spec = |key: &str| match project.networks.get(key) {
        Some(network) if network.external => None,
        Some(network) => {
            let mut cx = Converter::new(&network.key, report);
            let spec = convert(network, stack, &mut cx);
            origins.insert(ErrorObject::new("network", &spec.name), cx.origins);
            Some(spec)
        }
        None => Some(NetworkSpec {
            name: scoped(stack, key),
            labels: [(NAMESPACE.to_owned(), stack.to_owned())].into(),
            ..Default::default()
        }),
    };
    used.into_iter().filter_map(spec).collect()
}

fn convert(keys: &Network, stack: &str, cx: &mut Converter) -> NetworkSpec {
    cx.record(field::NAME, keys.name.as_ref().unwrap_or(&keys.key));
    let mut spec = NetworkSpec {
        name: name_of(stack, &keys.key, keys.name.as_ref(), false),
        labels: cx.labels(field::LABEL, &keys.labels),
        ipv6: cx.copy(field::IPV6, &keys.enable_ipv6).unwrap_or_default(),
        internal: cx.copy(field::INTERNAL, &keys.internal).unwrap_or_default(),
        attachable: cx.copy(field::ATTACHABLE, &keys.attachable).unwrap_or_default(),
        pools: pools(&keys.ipam.pools, cx),
        driver: cx.copy(field::DRIVER, &keys.driver).filter(|driver| driver != "overlay").unwrap_or_default(),
        ..Default::default()
    };
    if let Some(driver) = keys.driver.as_ref().filter(|it| matches!(it.as_str(), "host" | "none")) {
        let message = "this network is predefined on every node: set network_mode in the service instead";
        cx.reject(field::DRIVER, driver, message);
    }
    spec.labels.insert(NAMESPACE.to_owned(), stack.to_owned());
    for (key, value) in &keys.driver_opts {
        match network::set_option(key, value, &mut spec) {
            Ok(()) if spec.options.contains_key(key) => cx.record_key(field::OPT, key, value),
            Ok(()) if key == "encrypted" => cx.record(field::OPT_ENCRYPTED, value),
            Ok(()) => cx.record(field::OPT_MTU, value),
            Err(error @ OptionError::Mtu(_)) => cx.reject(field::OPT_MTU, value, error),
            Err(OptionError::Unknown(_)) => match (key.trim_start_matches("com.docker.network.bridge."), value.as_str()) {
                _ if key == HOST_BINDING => {}
                ("enable_icc" | "enable_ip_masquerade", "true" | "1") => {}
                ("name", _) => cx.warn(value, "ignored: the network has no interface on the host"),
                _ => cx.reject(field::OPT, value, "remove this option: those supported are mtu, encrypted, parent, macvlan_mode and host_binding_ipv4"),
            },
        }
    }
    cx.report_problems(model::NetworkSpec::try_from(spec.clone()).err());
    spec
}

/// A value can be a comma-separated list. A gateway or range belongs to the subnet that contains it, in any entry.
fn pools(entries: &[Pool], cx: &mut Converter) -> Vec<IpamPool> {
    let values = |key: fn(&Pool) -> &Option<At<String>>| -> Vec<At<String>> {
        let lists = entries.iter().flat_map(key);
        lists.flat_map(|list| list.split(',').map(|text| list.with(text.to_owned()))).collect()
    };
    let texts = values(|pool| &pool.subnet);
    let subnets = cx.entries(field::SUBNET, &texts, network::subnet);
    let are_all_valid = subnets.len() == texts.len();
    let mut pools = Pools::new(cx.list(field::SUBNET, subnets), are_all_valid);
    for gateway in cx.entries(field::GATEWAY, &values(|pool| &pool.gateway), network::address) {
        cx.record_key(field::GATEWAY, &gateway.to_string(), &gateway);
        cx.take(field::GATEWAY, &gateway, pools.set_gateway(gateway.value));
    }
    let ranges = cx.entries(field::IP_RANGE, &values(|pool| &pool.ip_range), network::subnet);
    for range in &ranges {
        cx.record_key(field::IP_RANGE, &range.to_string(), range);
        cx.take(field::IP_RANGE, range, pools.set_range(range.value));
    }
    for (_, address) in entries.iter().flat_map(|pool| &pool.aux_addresses) {
        let Some(parsed) = cx.report.read(address, |text| network::address(text)) else { continue };
        if ranges.is_empty() || ranges.iter().any(|range| range.contains(&parsed)) {
            cx.reject(
                field::IP_RANGE,
                address,
                "a task could get this address: set an ip_range that excludes it",
            );
        }
    }
    pools.finish()
}
