//! Rules of placement of a Compose file: services of the same file go by their names there.

use super::{options::Options, spec::scoped};
use compose::{
    At,
    model::{Placement, Project, Service},
};
use proto::model::{Affinity, AffinityTo, TasksOf};
use std::collections::BTreeSet;

/// Gives the rules as options.
pub fn set(placement: &Placement, stack: &str, project: &Project, options: &mut Options) {
    for (option, affinities) in
        [("--affinity", &placement.affinities), ("--anti-affinity", &placement.anti_affinities)]
    {
        for affinity in affinities {
            options.set(option, in_stack(affinity, stack, project), affinity);
        }
    }
    for (label, count) in &placement.max_replicas_per {
        options.set("--max-replicas-per", format!("{label}={}", count.value), count);
    }
    options.set_each("--toleration", &placement.tolerations);
    options.set_text("--strategy", placement.strategy.as_ref());
}

/// Prefers the nodes of the services in `volumes_from`, because mounts are local to a node. The rule is soft, because a service
/// that only provides data has no running task. A service with its own affinities keeps just those.
pub fn follow_volumes(service: &Service, stack: &str, options: &mut Options) {
    let placement = &service.deploy.placement;
    if service.is_global() || !placement.affinities.is_empty() || !placement.anti_affinities.is_empty() {
        return;
    }
    let sources: BTreeSet<&str> = service.volumes_from.iter().map(|source| source.service.as_str()).collect();
    for source in sources {
        options.set_own("--affinity", format!("service=={},weight=100", scoped(stack, source)));
    }
}

fn in_stack(text: &At<String>, stack: &str, project: &Project) -> String {
    // What is wrong with it is said where all options are read.
    let Ok(mut affinity) = text.value.parse::<Affinity>() else { return text.value.clone() };
    if let AffinityTo::Tasks(TasksOf::Service(name)) = &mut affinity.to
        && project.services.contains_key(name.as_str())
        && let Ok(full) = scoped(stack, name.as_str()).parse()
    {
        *name = full;
    }
    affinity.to_string()
}
