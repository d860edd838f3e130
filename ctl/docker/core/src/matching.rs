//! Which objects of a list its filters let through, by docker's rules for each kind.

use crate::{
    filters::{Filters, is_pruned},
    network::{driver, local::as_network, scope},
    node::hostname,
    predefined::is_predefined,
    task::{desired, full_name},
    words,
};
use proto::wire::{LocalNetwork, Network, NetworkSpec, Node, Payload, Service, Task};
use std::collections::{BTreeMap, HashMap};

/// A node: `id name role membership label node.label`.
pub fn node(node: &Node, filters: &Filters) -> bool {
    let role = words::role(node.spec.as_ref().map(|spec| spec.role()).unwrap_or_default());
    filters.any("id", |id| node.id.starts_with(id))
        && filters.any("name", |wanted| hostname(node).starts_with(wanted))
        && filters.any("role", |wanted| role == wanted)
        // A token lets a node in at once, so none is ever waiting to be accepted.
        && filters.any("membership", |wanted| wanted == "accepted")
        && labels("label", node.description.as_ref().map(|description| &description.engine_labels), filters)
        && labels("node.label", node.spec.as_ref().map(|spec| &spec.labels), filters)
}

/// A service: `id name mode label`.
pub fn service(service: &Service, filters: &Filters) -> bool {
    let spec = service.spec.as_ref();
    filters.any("id", |id| service.id.starts_with(id))
        && filters.any("name", |wanted| spec.is_some_and(|spec| spec.name.starts_with(wanted)))
        && filters.any("mode", |wanted| spec.map(|spec| words::mode(spec.mode)) == Some(wanted))
        && labels("label", spec.map(|spec| &spec.labels), filters)
}

/// A task: `id name desired-state node runtime label`. The labels are those of its service.
pub fn task(task: &Task, hostnames: &BTreeMap<&str, &str>, filters: &Filters) -> bool {
    let on_node = |wanted: &str| {
        task.node_id.starts_with(wanted) && !wanted.is_empty()
            || hostnames.get(task.node_id.as_str()).is_some_and(|name| *name == wanted)
    };
    filters.any("id", |id| task.id.starts_with(id))
        && filters.any("name", |wanted| full_name(task).starts_with(wanted))
        && filters.any("desired-state", |wanted| desired(task) == wanted)
        && filters.any("node", on_node)
        // There are no plugins, and nobody runs what is attached to networks only.
        && filters.any("runtime", |wanted| wanted == "container")
        && labels("label", task.spec.as_ref().map(|spec| &spec.labels), filters)
}

/// A predefined or a cluster network: `id name driver scope type dangling label`. The ID and the name are matched in part, or
/// as regular expressions.
pub fn network(network: &Network, filters: &Filters) -> bool {
    network_in_scope(network, network.spec.as_ref().map_or("swarm", scope), filters)
}

/// A local network, with the same filters.
pub fn local_network(network: &LocalNetwork, filters: &Filters) -> bool {
    network_in_scope(&as_network(network), "local", filters)
}

fn network_in_scope(network: &Network, scope: &str, filters: &Filters) -> bool {
    let spec = network.spec.clone().unwrap_or_default();
    filters.any_pattern("id", &network.id)
        && filters.any_pattern("name", &spec.name)
        && filters.any("driver", |word| word == driver(&spec))
        && filters.any("scope", |word| word == scope)
        && filters.any("type", |word| word == if is_predefined(&network.id) { "builtin" } else { "custom" })
        && filters.any("dangling", |word| matches!(word, "true" | "1") == dangles(network))
        && labels("label", Some(&spec.labels), filters)
}

/// Whether a network is unused and not predefined.
pub fn dangles(network: &Network) -> bool {
    let is_used =
        !(network.service_ids.is_empty() && network.task_ids.is_empty() && network.containers.is_empty());
    !is_used && !is_predefined(&network.id)
}

/// Whether a prune selects a network if it is unused: `label label!`, and a creation time up to `until_ms`. The ingress network
/// and the predefined ones stay.
pub fn is_pruned_network(
    spec: &NetworkSpec,
    created_at: i64,
    filters: &Filters,
    until_ms: Option<i64>,
) -> bool {
    !spec.ingress
        && !is_predefined(&spec.name)
        && until_ms.is_none_or(|until| created_at <= until)
        && is_pruned(filters.values("label"), filters.values("label!"), |key| {
            spec.labels.get(key).map(String::as_str)
        })
}

/// The unused networks that a prune selects, regardless of their age.
pub fn unused(mut networks: Vec<Network>, filters: &Filters) -> Vec<Network> {
    let is_selected = |spec: &NetworkSpec| is_pruned_network(spec, 0, filters, None);
    networks.retain(|network| dangles(network) && network.spec.as_ref().is_some_and(is_selected));
    networks
}

/// A secret or config: `id name label`.
pub fn payload(payload: &Payload, filters: &Filters) -> bool {
    let spec = payload.spec.as_ref();
    filters.any("id", |part| payload.id.starts_with(part))
        && filters.any("names", |name| spec.is_some_and(|spec| spec.name == name))
        && filters.any("name", |part| spec.is_some_and(|spec| spec.name.starts_with(part)))
        && labels("label", spec.map(|spec| &spec.labels), filters)
}

fn labels(key: &str, labels: Option<&HashMap<String, String>>, filters: &Filters) -> bool {
    filters.labels(key, |name| labels.and_then(|labels| labels.get(name)).map(String::as_str))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{ServiceSpec, service_spec::Mode};

    #[test]
    fn jobs_are_found_by_their_mode() {
        let spec = ServiceSpec { mode: Some(Mode::ReplicatedJob(Default::default())), ..Default::default() };
        let job = Service { spec: Some(spec), ..Default::default() };
        let by_mode = |mode: &str| service(&job, &Filters::new([("mode".to_owned(), mode.to_owned())]));
        assert!(by_mode("replicated-job"));
        assert!(!by_mode("replicated"));
    }
}
