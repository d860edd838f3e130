//! The published ports of a stack's services. For a range with a single target, such as `8000-8002:80`, one free port is
//! chosen, as Docker does.

use super::{options::Options, spec::scoped};
use crate::parse::csv;
use compose::{
    Report,
    model::{Port, Project, Service},
};
use docker_core::words;
use proto::wire::{PublishedPort, ServiceSpec, StackSpec};
use std::{
    collections::{BTreeMap, BTreeSet},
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

    /// Adds the `--publish` options of a service. A port has one host address, so entries that differ only in their
    /// address are merged.
    pub fn publish(&self, service: &Service, options: &mut Options, report: &Report) {
        let mut entries: Vec<(String, &Port, Option<&str>)> = Vec::new();
        let mut positions: BTreeMap<String, usize> = BTreeMap::new();
        for (index, port) in service.ports.iter().enumerate() {
            let chosen = self.0.get(&(service.key.as_str(), index)).map(u32::to_string);
            let mut fields = vec![format!("target={}", port.target.value)];
            for (key, value, unset) in [
                ("published", chosen.as_ref().or(port.published.as_deref()), &["", "0"][..]),
                ("protocol", port.protocol.as_deref(), &[""][..]),
                ("mode", port.mode.as_deref(), &[""][..]),
            ] {
                let value = value.filter(|value| !unset.contains(&value.as_str()));
                fields.extend(value.map(|value| csv::field(&format!("{key}={value}"))));
            }
            let text = fields.join(",");
            let address = port.host_ip.as_ref().map(|address| address.as_str()).filter(|it| !it.is_empty());
            let position = *positions.entry(text.clone()).or_insert_with(|| {
                entries.push((text, port, address));
                entries.len() - 1
            });
            let first = &mut entries[position].2;
            match (*first, address) {
                (first, address) if first == address => {}
                (None, _) | (_, None) | (Some("0.0.0.0"), Some("::")) | (Some("::"), Some("0.0.0.0")) => {
                    *first = None
                }
                _ => {
                    let message =
                        "ignored: a port can have only one host address; use a subnet, or omit the address";
                    report.warn(&port.at.place, &port.at.path, message);
                }
            }
        }
        for (text, port, address) in entries {
            let address = address.map(|address| format!(",{}", csv::field(&format!("host-ip={address}"))));
            options.set("--publish", text + &address.unwrap_or_default(), &port.at);
        }
    }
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
