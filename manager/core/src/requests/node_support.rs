//! Rejects names and options that need feature level 8 on every node, not only on the managers.
//!
//! An older worker cannot parse a task or a network table that has an extended name, a hostname with `_` or an escaped
//! template, fails a task that clears its entrypoint, and silently drops tmpfs options.
//!
//! Also rejects the container options that the managers cannot store below level 13, and the route options that older nodes do not
//! support.

use crate::state::State;
use proto::model::{
    Alias, MountKind, Name, Route, ServiceSpec, Template,
    affinity::{AffinityTo, TasksOf},
    cluster::{FOLLOWERS_LEVEL, ROUTE_OPTIONS_LEVEL, VOLUMES_LEVEL},
};

/// The feature level that added extended names, `_` in hostnames, cleared entrypoints and tmpfs options.
pub const COMPOSE_PARITY_LEVEL: u32 = 8;

/// A request uses a feature that part of the cluster does not support yet.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NeedsUpgrade {
    /// The cluster's feature level is too low.
    #[error("{0} needs feature level {COMPOSE_PARITY_LEVEL}: upgrade all managers first")]
    Managers(String),
    /// The cluster's feature level is too low to store a container option.
    #[error("{0} needs feature level {VOLUMES_LEVEL}: upgrade all managers first")]
    ContainerOption(&'static str),
    /// The cluster's feature level is too low to store a follower, a hook or a long name.
    #[error("{0} needs feature level {FOLLOWERS_LEVEL}: upgrade all managers first")]
    Level14(String),
    /// A node could not parse the tables of its networks.
    #[error(
        "name `{0}` is longer than 63 characters, which needs feature level {FOLLOWERS_LEVEL} on every node: shorten it, or upgrade or remove node {1} first"
    )]
    LongName(Name, String),
    /// A node may run a proxy or a task that does not support a route option.
    #[error("{0} needs feature level {ROUTE_OPTIONS_LEVEL} on every node: upgrade or remove node {1} first")]
    RouteOption(&'static str, String),
    /// A node runs an older version.
    #[error(
        "{feature} needs feature level {COMPOSE_PARITY_LEVEL} on every node: upgrade or remove node {node} first"
    )]
    Node {
        /// The name or option.
        feature: String,
        /// The node's hostname.
        node: String,
    },
}

/// Rejects a feature, if there is one, unless all nodes support it. Nodes that are down count, because they can return.
pub(super) fn require(state: &State, feature: Option<String>) -> Result<(), NeedsUpgrade> {
    let Some(feature) = feature else { return Ok(()) };
    if state.cluster().is_some_and(|cluster| cluster.feature_level < COMPOSE_PARITY_LEVEL) {
        return Err(NeedsUpgrade::Managers(feature));
    }
    let mut nodes = state.nodes().filter_map(|node| node.description.as_ref());
    match nodes.find(|node| node.feature_level < COMPOSE_PARITY_LEVEL) {
        Some(node) => Err(NeedsUpgrade::Node { feature, node: node.hostname.clone() }),
        None => Ok(()),
    }
}

/// Checks names and aliases.
pub(super) fn check_names<'a>(
    state: &State,
    names: impl IntoIterator<Item = &'a Name>,
    aliases: impl IntoIterator<Item = &'a Alias>,
) -> Result<(), NeedsUpgrade> {
    let names = Vec::from_iter(names);
    names.iter().try_for_each(|name| check_length(state, name))?;
    require(state, extended(names, aliases).next())
}

fn check_length(state: &State, name: &Name) -> Result<(), NeedsUpgrade> {
    if !name.is_long() {
        return Ok(());
    }
    if !state.has_level(FOLLOWERS_LEVEL) {
        return Err(NeedsUpgrade::Level14(format!("name `{name}` is longer than 63 characters, which")));
    }
    let mut nodes = state.nodes().filter_map(|node| node.description.as_ref());
    let old = nodes.find(|node| node.feature_level < FOLLOWERS_LEVEL);
    old.map_or(Ok(()), |node| Err(NeedsUpgrade::LongName(name.clone(), node.hostname.clone())))
}
/// Checks the features that a service's spec adds to its previous spec.
pub(super) fn check_service(
    state: &State,
    previous: Option<&ServiceSpec>,
    spec: &ServiceSpec,
) -> Result<(), NeedsUpgrade> {
    if state.cluster().is_some_and(|cluster| cluster.feature_level < VOLUMES_LEVEL)
        && let Some(option) = level_13_option(spec)
    {
        return Err(NeedsUpgrade::ContainerOption(option));
    }
    if let Some(option) = level_14_option(spec).filter(|_| !state.has_level(FOLLOWERS_LEVEL)) {
        return Err(NeedsUpgrade::Level14(option.to_owned()));
    }
    peers(spec)
        .chain(previous.is_none().then_some(&spec.name))
        .try_for_each(|name| check_length(state, name))?;
    let mut nodes = state.nodes().filter_map(|node| node.description.as_ref());
    let is_new = |route: &&Route| previous.is_none_or(|previous| !previous.routes.contains(route));
    if let Some(option) = spec.routes.iter().filter(is_new).find_map(Route::level_13_option)
        && let Some(node) = nodes.find(|node| node.feature_level < ROUTE_OPTIONS_LEVEL)
    {
        return Err(NeedsUpgrade::RouteOption(option, node.hostname.clone()));
    }
    let used = previous.map(features).unwrap_or_default();
    require(state, features(spec).into_iter().find(|feature| !used.contains(feature)))
}

fn level_14_option(spec: &ServiceSpec) -> Option<&'static str> {
    let options = [
        (spec.task.follows.is_some(), "joining another service's namespaces"),
        (spec.task.container.has_hooks(), "a lifecycle hook"),
        (!spec.task.rules.shared_devices.is_empty(), "a shared device"),
    ];
    options.into_iter().find_map(|(is_set, option)| is_set.then_some(option))
}

fn level_13_option(spec: &ServiceSpec) -> Option<&'static str> {
    let container = &spec.task.container;
    let mut kinds = container.mounts.iter().map(|mount| &mount.kind);
    if kinds.any(|kind| matches!(kind, MountKind::Bind { options, .. } if options.anywhere)) {
        return Some("mount option `bind-anywhere`");
    }
    if spec.routes.iter().any(|route| route.no_access_log) {
        return Some("route option `access-log`");
    }
    let of_routes = spec.routes.iter().find_map(Route::level_13_option);
    of_routes.or(container.kernel.is_some().then_some("a domain name or cgroup option"))
}

fn extended<'a>(
    names: impl IntoIterator<Item = &'a Name>,
    aliases: impl IntoIterator<Item = &'a Alias>,
) -> impl Iterator<Item = String> {
    let names = names.into_iter().filter(|name| name.is_extended()).map(|name| format!("name `{name}`"));
    names.chain(
        aliases.into_iter().filter(|alias| alias.is_extended()).map(|alias| format!("alias `{alias}`")),
    )
}

/// Returns the services that the placement rules name.
fn peers(spec: &ServiceSpec) -> impl Iterator<Item = &Name> {
    let rules = &spec.task.rules;
    rules.affinities.iter().chain(&rules.anti_affinities).filter_map(|affinity| match &affinity.to {
        AffinityTo::Tasks(TasksOf::Service(name)) => Some(name),
        AffinityTo::Tasks(TasksOf::Label(..)) | AffinityTo::Nodes(_) => None,
    })
}

fn features(spec: &ServiceSpec) -> Vec<String> {
    let container = &spec.task.container;
    let aliases = spec.task.attachments.iter().flat_map(|attachment| &attachment.aliases);
    let mut features: Vec<String> = extended(peers(spec).chain([&spec.name]), aliases).collect();
    let has_underscore = |hostname: &str| Template::sample(hostname).is_ok_and(|sample| sample.contains('_'));
    if container.hostname.as_deref().is_some_and(has_underscore) {
        features.push("a hostname with `_`".to_owned());
    }
    if container.entrypoint == [""] {
        features.push("an empty entrypoint".to_owned());
    }
    if container.env.iter().any(|variable| Template::has_escape(variable)) {
        features.push("a literal `{{` in the environment".to_owned());
    }
    for mount in &container.mounts {
        if let MountKind::Tmpfs { options, .. } = &mount.kind {
            features.extend(options.as_slice().iter().map(|option| format!("tmpfs option `{option}`")));
        }
    }
    features
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        requests::{network, service::create},
        testing::{TestHarness, network_spec, node, service, stack},
    };
    use proto::model::{BindOptions, Id, Mount, Timestamp, TmpfsMountOptions};

    fn cluster(managers: u32, worker: u32) -> TestHarness {
        let mut harness = TestHarness::new();
        let id = harness.add(node(1));
        harness.edit_node(id, |node| node.description.as_mut().unwrap().feature_level = worker);
        harness.edit_cluster(|cluster| cluster.feature_level = managers);
        harness
    }

    fn specs() -> Vec<ServiceSpec> {
        let edits: [fn(&mut ServiceSpec); 6] = [
            |spec| spec.task.container.env.push(Template::escape("A={{a}}")),
            |spec| spec.name = "shop.api".parse().unwrap(),
            |spec| spec.task.rules.affinities.push("service==db_".parse().unwrap()),
            |spec| spec.task.container.hostname = Some("my_host".into()),
            |spec| spec.task.container.entrypoint = vec![String::new()],
            |spec| {
                let options = TmpfsMountOptions::parse(["exec"]).unwrap();
                let kind = MountKind::Tmpfs { size_bytes: None, mode: None, options };
                spec.task.container.mounts.push(Mount { target: "/run".into(), read_only: false, kind });
            },
        ];
        let edited = |edit: fn(&mut ServiceSpec)| {
            let mut spec = service("web").build();
            edit(&mut spec);
            spec
        };
        edits.map(edited).into()
    }

    #[test]
    fn new_names_and_options_wait_for_every_node() {
        for (managers, worker, expected) in
            [(7, 8, Some("upgrade all managers first")), (8, 7, Some("upgrade or remove node")), (8, 8, None)]
        {
            let mut harness = cluster(managers, worker);
            let (state, now) = (&harness.state, Timestamp(1));
            let service_error =
                |spec| create(state, Id::from_bits(9), spec, now).err().map(|it| it.to_string());
            let mut errors: Vec<_> = specs().into_iter().map(service_error).collect();
            assert_eq!(service_error(service("web").build()), None);
            let created = network::create(state, Id::from_bits(9), network_spec("a.b"), now);
            errors.push(created.err().map(|error| error.to_string()));
            errors.push(harness.deploy(stack("a.b"), false).err().map(|error| error.to_string()));
            for error in errors {
                assert_eq!(error.is_some(), expected.is_some(), "{error:?}");
                assert!(error.unwrap_or_default().contains(expected.unwrap_or_default()));
            }
        }
    }

    #[test]
    fn a_service_keeps_its_features_when_an_older_node_joins() {
        for spec in specs() {
            assert_eq!(check_service(&cluster(8, 7).state, Some(&spec), &spec), Ok(()));
        }
    }

    #[test]
    fn newer_route_options_wait_for_every_node() {
        let mut spec = service("web").route("shop.test", 80).build();
        spec.routes[0].compress = true;
        let accepts =
            |(managers, worker)| check_service(&cluster(managers, worker).state, None, &spec).is_ok();
        assert_eq!([(12, 13), (13, 12), (13, 13)].map(accepts), [false, false, true]);
    }

    #[test]
    fn container_options_of_level_13_wait_for_the_managers() {
        let options = BindOptions { anywhere: true, ..Default::default() };
        let bind = MountKind::Bind { source: "/logs".into(), options };
        for spec in [service("web").mount(bind).build(), service("web").cpuset("0").build()] {
            assert_eq!(
                [12, 13].map(|level| check_service(&cluster(level, 13).state, None, &spec).is_ok()),
                [false, true]
            );
        }
    }
}
