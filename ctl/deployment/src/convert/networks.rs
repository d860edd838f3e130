//! The networks of a stack: those that its services use, and which network each key stands for.

use super::{
    aliases::{self, Aliases},
    converter::Converter,
    spec::{name_of, scoped},
};
use crate::{
    parse::attachment::{self, Connection},
    spec::attachments::MODE_CONFLICT,
};
use compose::{
    At, Report,
    model::{Network, NetworkMode, Project, Service},
};
use proto::{
    model::{
        Alias,
        field_path::{NETWORK, NETWORK_MODE},
        network::NETWORKS_MAX,
    },
    wire::{NetworkAttachment, TaskNetwork, TaskSpec},
};
use std::collections::{BTreeMap, BTreeSet};

/// The key of the network of services that name none.
pub const DEFAULT: &str = "default";
/// Networks that every node has by itself.
const OWN: [&str; 3] = ["bridge", "host", "none"];

/// What the networks of a project are called in the cluster.
pub struct Networks {
    names: BTreeMap<String, String>,
    /// The aliases from `container_name` and `links`.
    implied: Aliases,
}

impl Networks {
    /// Names the networks of a project.
    pub fn of_project(project: &Project, stack: &str, report: &Report) -> Self {
        let name = |network: &Network| name_of(stack, &network.key, network.name.as_ref(), network.external);
        let mut names: BTreeMap<String, String> =
            project.networks.iter().map(|(key, network)| (key.clone(), name(network))).collect();
        names.entry(DEFAULT.into()).or_insert_with(|| scoped(stack, DEFAULT));
        let networks = Self { names, implied: Aliases::new() };
        Self { implied: aliases::implied(project, stack, &networks, report), ..networks }
    }

    /// Returns the name in the cluster for a network's key.
    pub fn name(&self, key: &str) -> String {
        self.names.get(key).cloned().unwrap_or_else(|| key.to_owned())
    }

    /// Returns the names of a service's networks that have DNS, each with the aliases that the file lists there.
    pub fn with_dns<'a>(&self, service: &'a Service) -> BTreeMap<String, &'a [At<String>]> {
        let mut joined: BTreeMap<String, &'a [At<String>]> =
            service.networks.iter().map(|it| (self.name(&it.network), it.aliases.as_slice())).collect();
        if joined.is_empty() && service.network_mode.is_none() {
            joined.insert(self.name(DEFAULT), &[]);
        }
        joined.retain(|name, _| !OWN.contains(&name.as_str()));
        joined
    }

    /// Sets the network mode or the attachments of a service.
    pub fn connect(&self, service: &Service, task: &mut TaskSpec, cx: &mut Converter) {
        if let Some(mode) = cx.copy(NETWORK_MODE, &service.network_mode) {
            return task.set_network(match mode {
                NetworkMode::Bridge => TaskNetwork::Node,
                NetworkMode::Host => TaskNetwork::Host,
                NetworkMode::None => TaskNetwork::None,
            });
        }
        if let Some(extra) = service.networks.get(NETWORKS_MAX) {
            let message = format!("a service can have at most {NETWORKS_MAX} networks: remove some");
            return cx.reject(NETWORK, &extra.network, message);
        }
        if service.networks.is_empty() {
            self.attach(service, &service.key.with(DEFAULT.to_owned()), &[], task, cx);
        }
        for entry in &service.networks {
            self.attach(service, &entry.network, &entry.aliases, task, cx);
        }
    }

    /// Adds one network, in which the service's key is an alias.
    fn attach(
        &self,
        service: &Service,
        key: &At<String>,
        aliases: &[At<String>],
        task: &mut TaskSpec,
        cx: &mut Converter,
    ) {
        let name = self.name(key);
        match attachment::parse_name(&name) {
            Err(error) => cx.reject(NETWORK, key, error),
            Ok(Connection::Own(_)) if service.networks.len() > 1 => cx.reject(NETWORK, key, MODE_CONFLICT),
            Ok(Connection::Own(mode)) => {
                cx.record(NETWORK_MODE, key);
                task.set_network(mode);
            }
            Ok(Connection::Cluster(new)) if task.attachments.iter().any(|it| it.network == new.network) => {
                cx.reject(NETWORK, key, format!("network `{name}` is specified twice: merge the entries"));
            }
            Ok(Connection::Cluster(new)) => {
                let implied = self.implied.get(&(service.key.value.clone(), name)).into_iter().flatten();
                let all = aliases.iter().chain(implied).chain([&service.key]).filter(|it| !it.is_empty());
                let aliases: BTreeSet<String> = all.filter_map(|alias| usable(alias, cx.report)).collect();
                cx.record(NETWORK.at(task.attachments.len()), key);
                task.attachments.push(NetworkAttachment { aliases: aliases.into_iter().collect(), ..new });
            }
        }
    }
}

/// Returns an alias in normal form, or warns that it cannot resolve. Docker stores any string as an alias.
fn usable(alias: &At<String>, report: &Report) -> Option<String> {
    let is_reserved = match alias.split_once('.') {
        Some((first, rest)) => {
            first.eq_ignore_ascii_case("tasks") || first.parse::<u32>().is_ok() && !rest.contains('.')
        }
        None => false,
    };
    let reason = match alias.parse::<Alias>() {
        Ok(valid) if !is_reserved => return Some(valid.to_string()),
        Ok(_) => "the forms tasks.NAME and NUMBER.NAME are reserved for tasks",
        Err(_) => "it is not a valid DNS name",
    };
    report.warn(&alias.place, &alias.path, format!("ignored as a network alias: {reason}"));
    None
}
