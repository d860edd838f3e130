//! What each task of a service is.

use super::{
    bounds, container, follows, generic_resource, image_reference::check_image_reference, io_limits, log,
    placement_rules, resources, restart,
};
use crate::{
    model::{
        Alias, NetworkAttachment, Problems, TaskNetwork, TaskSpec, field_path as field, network::NETWORKS_MAX,
    },
    wire,
};
use std::net::Ipv4Addr;

impl From<&TaskSpec> for wire::TaskSpec {
    fn from(task: &TaskSpec) -> Self {
        wire::TaskSpec {
            container: Some((&task.container).into()),
            limits: Some((&task.limits).into()),
            reservations: Some((&task.reservations).into()),
            restart: Some((&task.restart).into()),
            constraints: task.constraints.iter().map(ToString::to_string).collect(),
            preferences: task.preferences.iter().map(ToString::to_string).collect(),
            max_replicas_per_node: task.max_replicas_per_node.unwrap_or(0),
            network: wire::TaskNetwork::from(task.network).into(),
            log: Some((&task.log).into()),
            force_update: task.force_update,
            attachments: task.attachments.iter().map(wire::NetworkAttachment::from).collect(),
            generic: task.generic.clone().into_iter().collect(),
            platforms: task.platforms.iter().map(ToString::to_string).collect(),
            io: io_limits::to_wire(&task.io),
            edge: task.edge,
            follows: task.follows.as_ref().map(Into::into),
            ..placement_rules::to_wire(&task.rules)
        }
    }
}

impl From<TaskNetwork> for wire::TaskNetwork {
    fn from(network: TaskNetwork) -> Self {
        match network {
            TaskNetwork::Node => wire::TaskNetwork::Node,
            TaskNetwork::Host => wire::TaskNetwork::Host,
            TaskNetwork::None => wire::TaskNetwork::None,
        }
    }
}

/// Reads what each task is, noting every problem.
pub(super) fn task_spec(wire: wire::TaskSpec, problems: &mut Problems) -> TaskSpec {
    bounds::count(field::CONSTRAINT, wire.constraints.len(), problems);
    bounds::count(field::PLATFORM, wire.platforms.len(), problems);
    bounds::count(field::PLACEMENT_PREF, wire.preferences.len(), problems);
    let rules = placement_rules::rules(&wire, problems);
    let container = wire.container.unwrap_or_default();
    if !wire.edge {
        problems.take(field::IMAGE, check_image_reference(&container.image));
    } else if !container.image.is_empty() {
        problems.add(field::IMAGE, "an edge proxy runs the node's own binary: remove the image");
    }
    let task = TaskSpec {
        container: container::container(container, problems),
        limits: resources::limits(&wire.limits.unwrap_or_default(), problems),
        reservations: resources::reservations(&wire.reservations.unwrap_or_default(), problems),
        restart: restart::restart(wire.restart, problems),
        constraints: problems.take_all(field::CONSTRAINT, wire.constraints.iter().map(|text| text.parse())),
        preferences: problems
            .take_all(field::PLACEMENT_PREF, wire.preferences.iter().map(|text| text.parse())),
        max_replicas_per_node: Some(wire.max_replicas_per_node).filter(|&most| most > 0),
        network: network(wire.network, problems),
        log: log::log(wire.log, problems),
        force_update: wire.force_update,
        attachments: attachments(wire.attachments, problems),
        generic: generic_resource::wanted(wire.generic, problems),
        platforms: problems.take_all(field::PLATFORM, wire.platforms.iter().map(|text| text.parse())),
        io: io_limits::io_limits(wire.io.unwrap_or_default(), problems),
        rules,
        edge: wire.edge,
        follows: wire.follows.and_then(|wire| follows::read(wire, problems)),
    };
    if let (Some(options), Some(_)) = (&task.container.kernel, task.limits.nano_cpus) {
        super::kernel_options::check_with_cpu_limit(options, problems);
    }
    let of_network = task.container.sysctls.iter().enumerate().find(|(_, setting)| setting.is_of_network());
    if let (TaskNetwork::Host, Some((nth, setting))) = (task.network, of_network) {
        let name = setting.name();
        problems.add_for_valid(
            field::SYSCTL,
            nth,
            format!("`{name}` would change the host with --network host: set it on the nodes instead"),
        );
    }
    task
}

fn network(number: i32, problems: &mut Problems) -> TaskNetwork {
    match wire::TaskNetwork::try_from(number) {
        Ok(wire::TaskNetwork::Node) => TaskNetwork::Node,
        Ok(wire::TaskNetwork::Host) => TaskNetwork::Host,
        Ok(wire::TaskNetwork::None) => TaskNetwork::None,
        Err(_) => {
            problems.add(
                field::NETWORK_MODE,
                format!("unknown network mode {number}: use host or none, or remove the option"),
            );
            TaskNetwork::default()
        }
    }
}

impl From<&NetworkAttachment> for wire::NetworkAttachment {
    fn from(attachment: &NetworkAttachment) -> Self {
        wire::NetworkAttachment {
            network: attachment.network.to_string(),
            aliases: attachment.aliases.iter().map(Alias::to_string).collect(),
            ipv4_address: attachment.ipv4_address.map(|address| address.to_string()).unwrap_or_default(),
        }
    }
}

/// Reads the networks of a service, which the managers have found by name before.
fn attachments(wires: Vec<wire::NetworkAttachment>, problems: &mut Problems) -> Vec<NetworkAttachment> {
    if wires.len() > NETWORKS_MAX {
        problems.add(field::NETWORK, format!("specified {} times: the limit is {NETWORKS_MAX}", wires.len()));
    }
    let mut attachments: Vec<NetworkAttachment> = Vec::new();
    for (index, wire) in wires.into_iter().enumerate() {
        let entry = field::NETWORK.at(index);
        let aliases =
            problems.take_all(entry.child("aliases"), wire.aliases.into_iter().map(Alias::try_from));
        let ipv4_address =
            problems.take(entry.child("ipv4_address"), fixed_address(&wire.ipv4_address)).flatten();
        let Some(network) = problems.take(entry, wire.network.parse()) else { continue };
        if attachments.iter().any(|known| known.network == network) {
            problems.add(entry, format!("network {network} is specified twice"));
        }
        attachments.push(NetworkAttachment { network, aliases: aliases.into_iter().collect(), ipv4_address });
    }
    attachments
}

fn fixed_address(text: &str) -> Result<Option<Ipv4Addr>, &'static str> {
    if text.is_empty() {
        return Ok(None);
    }
    text.parse().map(Some).map_err(|_| "invalid ipv4_address: expected an address such as 10.0.9.5")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_placement_is_named_with_its_option() {
        let mut problems = Problems::default();
        let wire = wire::TaskSpec {
            constraints: vec!["node.role=manager".into(), "node.rol==x".into()],
            preferences: vec!["binpack".into()],
            network: 9,
            container: Some(wire::ContainerSpec { image: "nginx".into(), ..Default::default() }),
            ..Default::default()
        };
        task_spec(wire, &mut problems);
        let options: Vec<&str> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(options, ["--constraint", "--constraint", "--placement-pref", "--network"]);
    }

    #[test]
    fn a_fixed_address_is_validated_and_round_trips() {
        let network = crate::model::NetworkId::from_bits(1).to_string();
        for (address, is_valid) in [("", true), ("10.0.9.5", true), ("10.0.9", false), ("fd00::5", false)] {
            let sent = wire::NetworkAttachment {
                network: network.clone(),
                aliases: Vec::new(),
                ipv4_address: address.into(),
            };
            let mut problems = Problems::default();
            let read = attachments(vec![sent.clone()], &mut problems);
            assert_eq!(problems.0.is_empty(), is_valid, "{address}");
            assert_eq!(wire::NetworkAttachment::from(&read[0]) == sent, is_valid, "{address}");
        }
    }

    #[test]
    fn a_spec_has_no_more_networks_than_a_container_can_join() {
        let problems_of = |count: u128| {
            let id = |bits| crate::model::NetworkId::from_bits(bits).to_string();
            let wires =
                (1..=count).map(|bits| wire::NetworkAttachment { network: id(bits), ..Default::default() });
            let mut problems = Problems::default();
            attachments(wires.collect(), &mut problems);
            problems.to_string()
        };
        assert_eq!(problems_of(255), "");
        assert_eq!(problems_of(256), "--network: specified 256 times: the limit is 255");
    }
}
