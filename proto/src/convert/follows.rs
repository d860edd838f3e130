//! Followers, and the options that they leave to their owners.

use crate::{
    model::{
        Follows, Name, Problems, ServiceSpec, TaskNetwork, confinement::IpcNamespace, field_path as field,
    },
    wire,
};

impl From<&Follows> for wire::Follows {
    fn from(follows: &Follows) -> Self {
        let Follows { network, pid, ipc, awaits_health, .. } = *follows;
        Self { owner: follows.owner.to_string(), network, pid, ipc, awaits_health }
    }
}

pub(super) fn read(wire: wire::Follows, problems: &mut Problems) -> Option<Follows> {
    let wire::Follows { owner, network, pid, ipc, awaits_health } = wire;
    if !(network || pid || ipc) {
        problems.add(field::FOLLOWS, "no namespace is shared: set network, pid or ipc");
    }
    let owner = problems.take(field::FOLLOWS, Name::of_service(&owner))?;
    Some(Follows { owner, network, pid, ipc, awaits_health })
}

/// Adds a problem for each option of a follower that only its owner can have.
pub(super) fn check(spec: &ServiceSpec, problems: &mut Problems) {
    let Some(Follows { owner, network, pid, ipc, .. }) = &spec.task.follows else { return };
    let (task, container, rules) = (&spec.task, &spec.task.container, &spec.task.rules);
    if *owner == spec.name {
        problems.add(field::FOLLOWS, "a service cannot join its own namespaces: name another service");
    }
    if spec.mode.is_job() {
        problems.add(field::FOLLOWS, format!("a job cannot join the namespaces of service `{owner}`: use `shoal exec` in a running task instead"));
    }
    let of_placement = [
        (field::AUTOSCALE, spec.autoscale.is_some()),
        (field::MIN_AVAILABLE, spec.min_available.is_some()),
        (field::UPDATE_CANARY, spec.update.canary > 0),
        (field::UPDATE_CANARY_STEPS, !spec.update.canary_steps.is_empty()),
        (field::PLACEMENT_PREF, !task.preferences.is_empty()),
        (field::REPLICAS_MAX_PER_NODE, task.max_replicas_per_node.is_some()),
        (field::AFFINITY, !rules.affinities.is_empty()),
        (field::ANTI_AFFINITY, !rules.anti_affinities.is_empty()),
        (field::MAX_REPLICAS_PER, !rules.max_replicas_per.is_empty()),
        (field::TOLERATION, !rules.tolerations.is_empty()),
        (field::STRATEGY, rules.strategy.is_some()),
    ];
    for (field, _) in of_placement.into_iter().filter(|(_, is_set)| *is_set) {
        problems.add(
            field,
            format!("the service runs one task beside each task of `{owner}`: set the option there"),
        );
    }
    let of_network = [
        (field::PUBLISH, !spec.ports.is_empty()),
        (field::ROUTE, !spec.routes.is_empty()),
        (field::NETWORK, !task.attachments.is_empty()),
        (field::NETWORK_MODE, task.network != TaskNetwork::None),
        (field::HOST, !container.hosts.is_empty()),
        (field::DNS, !container.dns.servers.is_empty()),
        (field::DNS_SEARCH, !container.dns.searches.is_empty()),
        (field::DNS_OPTION, !container.dns.options.is_empty()),
        (field::MAC_ADDRESS, container.confinement.mac_address.is_some()),
    ];
    for (field, _) in of_network.into_iter().filter(|(_, is_set)| *is_set && *network) {
        problems.add(field, format!("the service uses the network of `{owner}`: set the option there"));
    }
    let conflicts = [
        (field::PID, *pid && container.confinement.host_pid),
        (field::IPC, *ipc && container.confinement.ipc != IpcNamespace::Private),
    ];
    for (field, _) in conflicts.into_iter().filter(|(_, is_set)| *is_set) {
        problems.add(field, format!("the service uses that namespace of `{owner}`: remove the option"));
    }
}
