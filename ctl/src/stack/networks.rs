//! The networks of a stack: those that its services use, and which network each key stands for.

use super::{
    aliases::{self, Aliases},
    spec::{NAMESPACE, name_of, scoped},
};
use crate::{
    args::{Cli, Command, network::NetworkCommand},
    parse::{
        csv,
        network::{OptionError, apply_option},
    },
    spec,
};
use clap::Parser;
use compose::{
    At, Report,
    model::{Network, NetworkMode, Project, Service},
};
use proto::{model::Alias, wire};
use std::collections::{BTreeMap, BTreeSet};

/// The key of the network of services that name none.
const DEFAULT: &str = "default";
/// Networks that every node has by itself.
const OWN: [&str; 3] = ["bridge", "host", "none"];

/// What the networks of a project are called in the cluster.
pub struct Networks {
    names: BTreeMap<String, String>,
    /// The aliases from `container_name` and `links`.
    implied: Aliases,
}

/// A network of a service, as the value of `--network`.
pub struct Connected {
    /// Where it stands.
    pub at: At<String>,
    /// The option's value.
    pub option: String,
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

    /// The networks of one service. It answers to its key in each.
    pub fn of(&self, service: &Service, report: &Report) -> Vec<Connected> {
        if let Some(mode) = &service.network_mode {
            let word = match mode.value {
                NetworkMode::Bridge => "bridge",
                NetworkMode::Host => "host",
                NetworkMode::None => "none",
            };
            return vec![Connected { at: mode.with(word.to_owned()), option: word.into() }];
        }
        if service.networks.is_empty() {
            return vec![self.connected(&service.key.with(DEFAULT.to_owned()), &service.key, &[], report)];
        }
        let connected = |attachment: &compose::model::Attachment| {
            self.connected(&attachment.network, &service.key, &attachment.aliases, report)
        };
        service.networks.iter().map(connected).collect()
    }

    fn connected(
        &self,
        key: &At<String>,
        service: &At<String>,
        aliases: &[At<String>],
        report: &Report,
    ) -> Connected {
        let name = self.name(key);
        if OWN.contains(&name.as_str()) {
            return Connected { at: key.clone(), option: name };
        }
        let usable = |alias: &&At<String>| !alias.is_empty() && is_usable(alias, report);
        let implied = self.implied.get(&(service.value.clone(), name.clone())).into_iter().flatten();
        let aliases: BTreeSet<&str> = aliases
            .iter()
            .chain(implied)
            .chain([service])
            .filter(usable)
            .map(|alias| alias.value.as_str())
            .collect();
        let mut fields = vec![format!("name={name}")];
        fields.extend(aliases.into_iter().map(|alias| format!("alias={alias}")));
        let option = fields.iter().map(|field| csv::field(field)).collect::<Vec<_>>().join(",");
        Connected { at: key.clone(), option }
    }
}

/// Whether an alias can resolve, with a warning if not. Docker stores any string as an alias.
fn is_usable(alias: &At<String>, report: &Report) -> bool {
    let is_reserved = match alias.split_once('.') {
        Some((first, rest)) => {
            first.eq_ignore_ascii_case("tasks") || first.parse::<u32>().is_ok() && !rest.contains('.')
        }
        None => false,
    };
    let reason = match alias.parse::<Alias>() {
        Ok(_) if !is_reserved => return true,
        Ok(_) => "the forms tasks.NAME and NUMBER.NAME are reserved for tasks",
        Err(_) => "it is not a valid DNS name",
    };
    report.warn(&alias.place, &alias.path, format!("ignored as a network alias: {reason}"));
    false
}

/// The networks that a stack makes: those that its services name, and the default one if a service names none.
pub fn network_specs(project: &Project, stack: &str, report: &Report) -> Vec<wire::NetworkSpec> {
    let uses_own = |service: &Service| service.network_mode.is_none();
    let mut used: BTreeSet<&str> = BTreeSet::new();
    for service in project.services.values().filter(|service| uses_own(service)) {
        used.extend(service.networks.iter().map(|attachment| attachment.network.as_str()));
        if service.networks.is_empty() {
            used.insert(DEFAULT);
        }
    }
    let spec = |key: &str| match project.networks.get(key) {
        Some(network) if network.external => None,
        Some(network) => network_spec(network, stack, report),
        None => Some(wire::NetworkSpec {
            name: scoped(stack, key),
            labels: [(NAMESPACE.to_owned(), stack.to_owned())].into(),
            ..Default::default()
        }),
    };
    used.into_iter().filter_map(spec).collect()
}

/// The network that `network create` would make with the same options.
fn network_spec(network: &Network, stack: &str, report: &Report) -> Option<wire::NetworkSpec> {
    let mut words = ["shoal", "network", "create"].map(String::from).to_vec();
    let mut made_of: Vec<(&str, At<String>)> = Vec::new();
    let mut set = |option: &'static str, value: String, at: At<String>| {
        words.push(format!("{option}={value}"));
        made_of.push((option, at));
    };
    if let Some(driver) = &network.driver {
        set("--driver", driver.value.clone(), driver.clone());
    }
    for (key, value) in &network.driver_opts {
        let option = format!("{key}={}", value.value);
        if let Err(OptionError::Unknown(_)) = apply_option(&option, &mut wire::NetworkSpec::default()) {
            let message = "ignored: the supported driver options are mtu, encrypted, parent and macvlan_mode";
            report.warn(&value.place, &value.path, message);
        } else {
            set("--opt", option, value.clone());
        }
    }
    for (key, value) in &network.labels {
        set("--label", format!("{key}={}", value.value), value.clone());
    }
    set("--label", format!("{NAMESPACE}={stack}"), network.key.clone());
    for pool in &network.ipam.pools {
        for (option, text) in
            [("--subnet", &pool.subnet), ("--gateway", &pool.gateway), ("--ip-range", &pool.ip_range)]
        {
            if let Some(text) = text {
                set(option, text.value.clone(), text.clone());
            }
        }
        for (_, address) in &pool.aux_addresses {
            report.warn(
                &address.place,
                &address.path,
                "ignored: use ip_range to keep addresses from being allocated",
            );
        }
    }
    for (option, flag) in [("--internal", &network.internal), ("--ipv6", &network.enable_ipv6)] {
        if flag.as_ref().is_some_and(|flag| flag.value) {
            words.push(option.into());
        }
    }
    // A stack's network may be used by hand unless the file says no, as with docker it may if it says so.
    if network.attachable.as_ref().is_some_and(|attachable| attachable.value) {
        words.push("--attachable".into());
    }
    words.push(name_of(stack, &network.key, network.name.as_ref(), false));
    let args = match Cli::try_parse_from(&words).map(|cli| cli.command) {
        Ok(Command::Network(NetworkCommand::Create(args))) => args,
        Ok(_) => return None,
        Err(error) => {
            let message = error.to_string();
            report.error(&network.key.place, &network.key.path, message.lines().next().unwrap_or_default());
            return None;
        }
    };
    let made = spec::create_network(&args)
        .and_then(|spec| proto::model::NetworkSpec::try_from(spec.clone()).map(|_| spec));
    match made {
        Ok(spec) => Some(spec),
        Err(problems) => {
            for problem in &problems.0 {
                let found = made_of.iter().find(|(option, _)| *option == problem.field);
                let at = found.map_or(&network.key, |(_, at)| at);
                report.error(&at.place, &at.path, &problem.message);
            }
            None
        }
    }
}
