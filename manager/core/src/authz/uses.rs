//! What a service or network has that whoever asks for it may not have themselves.

use super::images;
use crate::{
    queries::ownership::{filled, is_own, named_volume},
    state::{
        ObjectId, State,
        invariants::{
            route_ownership::{Owner, is_shared, wildcard_holders},
            route_secrets::secrets_of,
        },
    },
};
use proto::model::{
    Autoscale, HostPattern, Mount, MountKind, NetworkId, NetworkKind, NetworkSpec, ServiceSpec, Task,
    TaskNetwork, User,
    confinement::Seccomp,
    log::{LogAddress, LogConfig},
    mount::TIME_ZONE_FILES,
    mount_options::Propagation,
    stack::stack_of,
};
use std::collections::BTreeSet;

/// What it has, as people would ask for it.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Uses {
    /// Of its nodes.
    pub of_nodes: BTreeSet<String>,
    /// Of other stacks than the person's.
    pub of_others: BTreeSet<String>,
    /// The wildcards that it routes.
    pub wildcards: BTreeSet<HostPattern>,
}

impl Uses {
    /// What a service has. Whose something is goes by the given state.
    pub fn of(person: &User, state: &State, spec: &ServiceSpec) -> Self {
        let container = &spec.task.container;
        let mounts = container.mounts.iter().filter_map(reaching_mount);
        let mut of_nodes: BTreeSet<String> = mounts.map(|option| filled(&option, spec)).collect();
        // Tracked files are written into a moved host path, even for a service that only reads it.
        let written = spec
            .sent_paths()
            .into_iter()
            .filter(|(source, sent)| source.starts_with('/') && sent.tracked.is_some());
        of_nodes.extend(written.map(|(source, _)| format!("--mount type=bind,source={source}")));
        of_nodes.extend(links(state, spec.task.attachments.iter().map(|it| it.network)));
        let confinement = &container.confinement;
        of_nodes.extend(container.needs().map(|(_, option)| option.to_owned()));
        // Another device or profile is another thing to have.
        of_nodes.extend(confinement.devices.iter().map(|device| format!("--device {device:?}")));
        of_nodes.extend(confinement.device_rules.iter().map(|rule| format!("--device-cgroup-rule {rule:?}")));
        if confinement.security.seccomp != Seccomp::Usual {
            of_nodes.insert(format!("--security-opt seccomp={:?}", confinement.security.seccomp));
        }
        // A node may have a profile that keeps nothing in, whatever its name.
        let apparmor = &confinement.security.apparmor;
        of_nodes.extend(apparmor.iter().map(|name| format!("--security-opt apparmor={name}")));
        of_nodes.extend(container.cap_add.iter().map(|name| format!("--cap-add {name}")));
        if spec.task.network == TaskNetwork::Host {
            of_nodes.insert("--network host".to_owned());
        }
        // It is the node's own program, and need not keep a container in as the usual one does.
        of_nodes.extend(confinement.runtime.iter().map(|name| format!("--runtime {name}")));
        // A process in the owner's namespaces can use what the owner may.
        of_nodes.extend(
            state.owner_of(spec).into_iter().flat_map(|owner| Self::of(person, state, &owner.spec).of_nodes),
        );
        of_nodes.extend(reaching_log(&spec.task.log));
        of_nodes.extend(spec.autoscale.as_ref().and_then(reaching_query));
        let hosts = spec.routes.iter().map(|route| &route.host);
        let wildcards = hosts.filter(|host| host.is_wildcard()).cloned().collect();
        if person.stacks.is_empty() {
            return Self { of_nodes, of_others: BTreeSet::new(), wildcards };
        }
        let networks = spec.task.attachments.iter().map(|it| ObjectId::Network(it.network));
        let payloads = container.payloads().map(|(_, used)| ObjectId::Payload(used.payload));
        let of_routes = secrets_of(state, spec).map(|secret| ObjectId::Payload(secret.id));
        let others =
            networks.chain(payloads).chain(of_routes).filter(|&object| !is_own(person, state, object));
        // The label would make another stack the owner of a new volume.
        let volumes = container.mounts.iter().filter_map(named_volume).filter_map(|(name, options)| {
            let stack = stack_of(&options.labels).filter(|stack| !person.has_stack(stack))?;
            Some(format!("volume {name} (it has the label of stack {stack})"))
        });
        let image = images::foreign(person, &container.image);
        let others = others.filter_map(|object| state.words(object)).chain(volumes).chain(image);
        // Its responses go to the client, whatever restrictions its own routes have.
        let auth = spec.routes.iter().filter_map(|route| route.forward_auth.as_deref());
        let auth = auth.filter(|auth| auth.stack.as_deref().is_some_and(|stack| !person.has_stack(stack)));
        let auth = auth.map(|auth| format!("forward auth by {}", auth.address()));
        let of_others = others.chain(auth).chain(hosts_under_other_wildcards(person, state, spec)).collect();
        Self { of_nodes, of_others, wildcards }
    }
}

/// Returns the routed hosts that would take requests from a wildcard outside the user's stacks. An admin can allow one by sharing
/// it, or the wildcard.
fn hosts_under_other_wildcards(person: &User, state: &State, spec: &ServiceSpec) -> Vec<String> {
    if spec.routes.is_empty() {
        return Vec::new();
    }
    let mut others = wildcard_holders(state);
    others.retain(|(_, owner)| !matches!(owner, Owner::Stack(stack) if person.has_stack(stack)));
    let hosts = spec.routes.iter().map(|route| &route.host).filter(|host| !is_shared(state, host));
    let described = hosts.filter_map(|host| {
        let wildcard = host.wildcard().filter(|wildcard| others.iter().any(|(held, _)| *held == wildcard))?;
        Some(format!("host {host} (it is under another owner's wildcard {wildcard})"))
    });
    described.collect()
}

/// What a network has.
pub(super) fn of_network(person: &User, spec: &NetworkSpec) -> Uses {
    let mut uses = Uses::default();
    if let NetworkKind::Macvlan(_) = spec.kind {
        uses.of_nodes.insert("--driver macvlan".to_owned());
    }
    if spec.ingress && !person.stacks.is_empty() {
        uses.of_others.insert("the ingress network".to_owned());
    }
    uses
}

/// Returns the option for a mount that grants host access: to files of the node, or to a device or plugin.
pub(super) fn reaching_mount(mount: &Mount) -> Option<String> {
    let access = if mount.read_only { ",readonly" } else { "" };
    match &mount.kind {
        MountKind::Bind { source, options }
            if mount.read_only
                && options.propagation == Propagation::RPrivate
                && TIME_ZONE_FILES.contains(&source.as_str()) =>
        {
            None
        }
        MountKind::Bind { source, .. } => Some(format!("--mount type=bind,source={source}{access}")),
        MountKind::Volume { options, .. } => match (&options.device, &options.plugin) {
            (_, Some(plugin)) => {
                let told: Vec<String> = plugin
                    .options
                    .iter()
                    .map(|(name, value)| format!(",volume-opt={name}={value}"))
                    .collect();
                Some(format!("--mount type=volume,volume-driver={}{}", plugin.name, told.concat()))
            }
            (Some(device), None) => {
                let (kind, source, options) = (&device.kind, &device.source, &device.options);
                Some(format!(
                    "--mount type=volume,volume-opt=type={kind},volume-opt=device={source},volume-opt=o={options}"
                ))
            }
            // What it is on the nodes only they know.
            (None, None) => {
                named_volume(mount).filter(|(_, options)| !options.folder_only).map(|(name, _)| {
                    format!("--mount type=volume,source={name}, which may be backed by a host path")
                })
            }
        },
        // `exec`, `suid` and `dev` allow nothing that the container's root file system does not: the device cgroup and
        // the capability bounding set still apply.
        MountKind::Tmpfs { .. } => None,
    }
}

/// The options of a log driver by which the node's daemon reads files, or speaks to programs that only the node reaches.
fn reaching_log(log: &LogConfig) -> impl Iterator<Item = String> {
    let reaches = |(name, value): &(&String, &String)| match name.as_str() {
        "syslog-tls-ca-cert" | "syslog-tls-cert" | "syslog-tls-key" => true,
        name => name.ends_with("-address") && LogAddress::is_of_node(value),
    };
    log.options.iter().filter(reaches).map(|(name, value)| format!("--log-opt {name}={value}"))
}

/// The query of a service that follows its load, if the managers ask one of their own machine's programs by it.
fn reaching_query(autoscale: &Autoscale) -> Option<String> {
    let url = &autoscale.query.as_ref()?.url;
    LogAddress::is_of_node(url).then(|| format!("--autoscale url={url}"))
}

/// Those of the networks that are links of the nodes.
fn links(state: &State, networks: impl Iterator<Item = NetworkId>) -> impl Iterator<Item = String> {
    let networks = networks.filter_map(|id| state.network(id));
    let links = networks.filter(|network| matches!(network.spec.kind, NetworkKind::Macvlan(_)));
    links.map(|network| format!("--network {}", network.spec.name))
}

/// What a task has that was connected by hand.
pub(super) fn of_connections(state: &State, task: &Task) -> Uses {
    let of_nodes = links(state, task.connections.iter().map(|it| it.network)).collect();
    Uses { of_nodes, ..Uses::default() }
}
