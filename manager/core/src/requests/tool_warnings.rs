//! Warnings about tools that expect Docker, or a single machine.

use crate::{
    queries::{followers::companions, placement},
    state::{State, records::volumes::Contents},
};
use proto::model::{
    MountKind, Role, ServiceMode, ServiceSpec, constraint::NodeKey, docker_data, host_path::normalize,
    stack::stack_of,
};
use std::collections::BTreeSet;

/// Returns the warnings about a service of the state.
pub fn tool_warnings(state: &State, spec: &ServiceSpec) -> Vec<String> {
    let has_data = |path: &str| state.volumes_named(&normalize(path)).any(|it| it.contents == Contents::Data);
    let empty = docker_data::paths(&spec.task.container).filter(|path| !has_data(path));
    let all = empty.map(docker_data::warning).chain(distant_siblings(state, spec));
    all.map(|warning| format!("service {}: {warning}", spec.name)).collect()
}

/// Warns if a service reads its node's containers while others of its stack can run elsewhere. A service that is constrained
/// to managers is assumed to use the cluster's API instead.
fn distant_siblings(state: &State, spec: &ServiceSpec) -> Option<String> {
    let is_socket =
        |kind: &MountKind| matches!(kind, MountKind::Bind { source, .. } if source.ends_with("/docker.sock"));
    let has_socket = spec.task.container.mounts.iter().any(|mount| is_socket(&mount.kind));
    let stack = stack_of(&spec.labels).filter(|_| has_socket)?;
    let nodes = |spec: &ServiceSpec| -> BTreeSet<_> {
        let spec = state.owner_of(spec).map_or(spec, |owner| &owner.spec);
        let eligible =
            state.nodes().filter(|node| placement::first_unmet(node, &spec.task.constraints).is_none());
        eligible.map(|node| node.id).collect()
    };
    let (own, companions) = (nodes(spec), companions(state, spec));
    let wants_manager = spec.task.constraints.iter().any(|it| it.key == NodeKey::Role)
        && own.iter().filter_map(|id| state.node(*id)).all(|node| node.spec.role == Role::Manager);
    if wants_manager || !matches!(spec.mode, ServiceMode::Replicated { .. }) {
        return None;
    }
    let siblings = state.services().filter(|it| {
        let is_sibling = stack_of(&it.spec.labels) == Some(stack) && it.spec.name != spec.name;
        let is_beside = companions.iter().any(|other| other.id == it.id);
        is_sibling && !is_beside && !it.spec.mode.is_job() && own.union(&nodes(&it.spec)).count() > 1
    });
    let names: BTreeSet<&str> = siblings.map(|it| it.spec.name.as_str()).collect();
    let more = if names.len() > 1 { format!(" and {} more", names.len() - 1) } else { String::new() };
    Some(format!(
        "the Docker socket lists only the containers of its own node, and {}{more} can run on other nodes: set `deploy.mode: \
         global`, constrain the services to one node, or use the tool's Swarm mode with `node.role == manager`",
        names.first()?
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};
    use proto::model::{Mount, stack::STACK_LABEL};

    fn in_stack(name: &str, source: &str) -> ServiceSpec {
        let mut spec = service(name).build();
        spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
        let kind = MountKind::Bind { source: source.into(), options: Default::default() };
        spec.task.container.mounts.push(Mount { target: "/mnt".into(), read_only: true, kind });
        spec
    }

    #[test]
    fn the_socket_gets_a_warning_only_if_siblings_can_run_elsewhere() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        harness.create(service("shop_web").of_stack("shop"));
        let mut proxy = in_stack("shop_proxy", "/var/run/docker.sock");
        assert!(tool_warnings(&harness.state, &proxy).is_empty());
        harness.add(node(2));
        assert!(tool_warnings(&harness.state, &proxy)[0].contains("shop_web can run on other nodes"));
        let global = ServiceSpec { mode: ServiceMode::Global, ..proxy.clone() };
        assert!(tool_warnings(&harness.state, &global).is_empty());
        proxy.task.constraints.push("node.role==manager".parse().unwrap());
        assert!(tool_warnings(&harness.state, &proxy).is_empty());
    }
}
