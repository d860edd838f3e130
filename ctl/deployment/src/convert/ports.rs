//! The published ports of a stack's services. For a range with a single target, such as `8000-8002:80`, one free port is
//! chosen, as Docker does.

use super::{converter::Converter, spec::scoped};
use crate::parse::publish;
use compose::{
    At,
    model::{Port, Project, Service},
};
use docker_core::words;
use proto::{
    model::{
        HostIp,
        field_path::PUBLISH,
        port_access::{ALLOW_LABEL, EVERYONE, parse_list},
    },
    wire::{PublishedPort, ServiceSpec, StackSpec},
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    ops::RangeInclusive,
};

/// The port that is chosen from each range, by service key and index in the service's `ports`.
pub struct ChosenPorts<'a>(BTreeMap<(&'a str, usize), u32>);

impl<'a> ChosenPorts<'a> {
    /// Chooses the port that the deployed service already has, or else the lowest that no service publishes. A full range
    /// gets its first port, so that the conflict is reported.
    pub fn of(project: &'a Project, stack: &str, deployed: &[ServiceSpec]) -> Self {
        let all = || {
            project.services.values().flat_map(|service| {
                service
                    .ports
                    .iter()
                    .enumerate()
                    .map(move |(index, port)| ((service.key.as_str(), index), port))
            })
        };
        let ranges = || all().filter_map(|(id, port)| Some((id, port, range(port)?)));
        let fixed = |port: &Port| Some((protocol(port), port.published.as_ref()?.parse::<u32>().ok()?));
        let mut taken: BTreeSet<_> = all().filter_map(|(_, port)| fixed(port)).collect();
        let mut chosen = BTreeMap::new();
        for (id, port, range) in ranges() {
            let name = scoped(stack, id.0);
            let own = deployed.iter().filter(|spec| spec.name == name).flat_map(|spec| &spec.ports);
            let mut numbers = own.filter(|own| has_target(own, port)).map(|own| own.published);
            let kept =
                numbers.find(|number| range.contains(number) && taken.insert((protocol(port), *number)));
            chosen.extend(kept.map(|number| (id, number)));
        }
        let published = deployed.iter().flat_map(|spec| &spec.ports);
        taken.extend(published.map(|port| (words::protocol(port.protocol()).to_owned(), port.published)));
        for (id, port, range) in ranges() {
            chosen.entry(id).or_insert_with(|| {
                range.clone().find(|number| taken.insert((protocol(port), *number))).unwrap_or(*range.start())
            });
        }
        Self(chosen)
    }

    /// Returns the ports of a service. Entries that together cover all host addresses are merged.
    /// Their allow lists are added to the service's `labels`.
    pub(super) fn publish(
        &self,
        service: &Service,
        project: &Project,
        labels: &mut HashMap<String, String>,
        cx: &mut Converter,
    ) -> Vec<PublishedPort> {
        let mut public = Vec::new();
        let text = |value: &Option<At<String>>| value.as_deref().cloned().unwrap_or_default();
        let mut entries: Vec<Port> = Vec::new();
        let mut positions = BTreeMap::new();
        for (index, mut port) in service.ports.iter().cloned().enumerate() {
            if let Some(chosen) = self.0.get(&(service.key.as_str(), index)) {
                port.published = Some(port.at.with(chosen.to_string()));
            }
            port.published.take_if(|published| published.value == "0");
            port.host_ip =
                port.host_ip.filter(|it| !it.is_empty()).or_else(|| default_host_ip(service, project));
            if let Some(list) =
                port.allow.as_ref().filter(|list| cx.report.read(list, |text| parse_list(text)).is_some())
            {
                let earlier = labels.insert(allow_label(&port), list.value.clone());
                if earlier.is_some_and(|earlier| earlier != list.value) {
                    cx.reject(
                        PUBLISH,
                        list,
                        "the same target has another allow list: give all its entries one list",
                    );
                }
            }
            let key =
                [port.target.value.clone(), text(&port.published), text(&port.protocol), text(&port.mode)];
            let position = *positions.entry(key).or_insert(entries.len());
            let Some(first) = entries.get_mut(position) else {
                entries.push(port);
                continue;
            };
            match (text(&first.host_ip).as_str(), text(&port.host_ip).as_str()) {
                (first, address) if first == address => {}
                ("", _) | (_, "") => first.host_ip = None,
                // The list would open the target's other ports too.
                ("0.0.0.0", "::") | ("::", "0.0.0.0")
                    if service
                        .ports
                        .iter()
                        .filter(|it| it.target.value == port.target.value)
                        .all(|it| it.host_ip.is_some()) =>
                {
                    first.host_ip = None;
                    public.push(allow_label(first));
                }
                _ => entries.push(port),
            }
        }
        public.into_iter().for_each(|label| _ = labels.entry(label).or_insert_with(|| EVERYONE.to_owned()));
        let ports = entries.into_iter().filter_map(|port| convert(port, cx)).collect();
        cx.list(PUBLISH, ports)
    }
}

/// The option of a network that gives the ports of its services a host address.
pub(super) const HOST_BINDING: &str = "com.docker.network.bridge.host_binding_ipv4";

fn default_host_ip(service: &Service, project: &Project) -> Option<At<String>> {
    let implied =
        (service.networks.is_empty() && service.network_mode.is_none()).then_some(super::networks::DEFAULT);
    let networks = service
        .networks
        .iter()
        .map(|it| it.network.as_str())
        .chain(implied)
        .filter_map(|key| project.networks.get(key));
    networks
        .flat_map(|it| &it.driver_opts)
        .find(|(key, _)| key == HOST_BINDING)
        .map(|(_, address)| address.clone())
}

fn allow_label(port: &Port) -> String {
    format!("{ALLOW_LABEL}{}", port.target.value)
}

fn convert(port: Port, cx: &mut Converter) -> Option<At<PublishedPort>> {
    let Port { at, target, published, protocol, mode, host_ip, .. } = port;
    // The short syntax has no keys for its parts.
    let part = |text: At<String>| if text.place == at.place { at.with(text.value) } else { text };
    let [published, protocol, mode, host_ip] =
        [published, protocol, mode, host_ip].map(|text| text.filter(|text| !text.is_empty()).map(part));
    let mut port = publish::defaults();
    port.target = cx.entry(PUBLISH, &part(target), publish::port)?.value;
    if let Some(published) = published {
        port.published = cx.entry(PUBLISH, &published, publish::port)?.value;
    }
    if let Some(protocol) = protocol {
        port.set_protocol(cx.entry(PUBLISH, &protocol, publish::protocol)?.value);
    }
    if let Some(mode) = mode {
        port.set_mode(cx.entry(PUBLISH, &mode, publish::mode)?.value);
    }
    if let Some(host_ip) = host_ip {
        port.host_ip = cx.entry(PUBLISH, &host_ip, HostIp::parse_with_loopback)?.to_string();
    }
    Some(at.with(port))
}

/// Chooses the ports of a spec again, now that the cluster's services are known.
pub fn choose_free(spec: &mut StackSpec, project: &Project, deployed: &[ServiceSpec]) {
    let (before, after) =
        (ChosenPorts::of(project, &spec.name, &[]), ChosenPorts::of(project, &spec.name, deployed));
    for service in project.services.values() {
        let name = scoped(&spec.name, &service.key);
        let specs = spec.services.iter_mut().filter_map(|one| one.spec.as_mut());
        for published in specs.filter(|spec| spec.name == name).flat_map(|spec| &mut spec.ports) {
            let ids = (0..).map(|index| (service.key.as_str(), index));
            let source = ids.zip(&service.ports).find(|(id, port)| {
                before.0.get(id) == Some(&published.published) && has_target(published, port)
            });
            if let Some(number) = source.and_then(|(id, _)| after.0.get(&id)) {
                published.published = *number;
            }
        }
    }
}

fn range(port: &Port) -> Option<RangeInclusive<u32>> {
    let (first, last) = port.published.as_ref()?.split_once('-')?;
    let number = |text: &str| text.parse::<u16>().ok().filter(|number| *number > 0).map(u32::from);
    Some(number(first)?..=number(last)?).filter(|range| !range.is_empty())
}

fn protocol(port: &Port) -> String {
    let protocol = port.protocol.as_ref().filter(|protocol| !protocol.is_empty());
    protocol.map_or_else(|| "tcp".to_owned(), |protocol| protocol.to_ascii_lowercase())
}

fn has_target(published: &PublishedPort, port: &Port) -> bool {
    published.target.to_string() == port.target.value
        && words::protocol(published.protocol()) == protocol(port)
}
