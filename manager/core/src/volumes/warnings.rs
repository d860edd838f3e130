//! Warnings for a deployment whose services will not see their data as they would on one machine.

use super::{
    Location, Nodes, Sharing,
    anonymous::missed_adoption,
    locate,
    location::{hostnames, is_eligible},
    sharing::must_spread,
    stand_ins,
};
use crate::state::{
    State,
    derived::claims::{Claim, claims, describe, first_slot, is_host_path, mounted_name, replicas},
    records::volumes::{Contents, Status},
};
use proto::model::{Name, NodeId, ServiceSpec, Template, stack::stack_of};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the warnings for some services: one for each that must wait or cannot adopt its data, and at most one for each volume or host path.
pub fn warnings(state: &State, services: &[Name]) -> Vec<String> {
    let specs = services.iter().filter_map(|name| state.service_named(name)).map(|service| &*service.spec);
    let specs: Vec<&ServiceSpec> = specs.filter(|spec| claims(spec).next().is_some()).collect();
    if specs.is_empty() {
        return Vec::new();
    }
    let sharing = Sharing::of(state);
    let (mut waiting, mut by_name) = (Vec::new(), BTreeMap::new());
    for spec in specs {
        let location = match locate(&sharing, spec, first_slot(spec)) {
            Ok(location) => location,
            Err(missing) => {
                waiting.push(format!("service {} {missing}", spec.name));
                continue;
            }
        };
        waiting.extend(missed_adoption(state, spec, &location));
        for claim in
            claims(spec).filter(|claim| !Template::is_in(claim.source) && !spec.has_copy_of(claim.source))
        {
            let name = mounted_name(claim.source, &spec.name, first_slot(spec));
            let Some(name) = name.filter(|name| !sharing.is_external(name)) else { continue };
            let warning = split(&sharing, spec, claim, &name)
                .or_else(|| passed_over(state, spec, &location, &name))
                .or_else(|| failover(state, spec, claim, &location, &name));
            if let Some(warning) = warning {
                by_name.entry(name).or_insert(warning);
            }
        }
    }
    waiting.extend(by_name.into_iter().map(|(name, warning)| format!("{} {warning}", describe(&name))));
    waiting
}

/// Returns a warning for each host path that no node is known to have, if some nodes did not respond to the probe.
pub fn unprobed_warnings(state: &State, paths: &BTreeSet<String>, silent: &BTreeSet<NodeId>) -> Vec<String> {
    let unknown =
        paths.iter().filter(|path| !silent.is_empty() && state.volumes_named(path).next().is_none());
    let warning = |path: &String| {
        format!(
            "host path {path} was not found, but node {} did not respond: if the data is there, constrain the service to that node",
            hostnames(state, path, silent)
        )
    };
    unknown.map(warning).collect()
}

/// Warns if tasks that expect the same files have, or will get, one copy per node.
fn split(sharing: &Sharing<'_>, spec: &ServiceSpec, claim: Claim<'_>, name: &str) -> Option<String> {
    let (state, sharers) = (sharing.state, sharing.sharers(spec, name));
    if sharers.is_empty() && (!claim.binds || replicas(spec) <= Some(1)) || state.nodes().nth(1).is_none() {
        return None;
    }
    let opt_out = opt_out(spec, name);
    let all = || sharers.iter().copied().chain([spec]);
    let mut services: Vec<&str> = all().map(|spec| spec.name.as_str()).collect();
    services.sort_unstable();
    let effect = format!("so the tasks of {} do not see the same files", services.join(", "));
    let nodes: Nodes = all().flat_map(|spec| sharing.nodes_of(spec, name)).collect();
    let common = state.nodes().filter(|node| all().all(|spec| is_eligible(state, spec, node.id))).count();
    let cause = if let Some(spread) = all().find(|spec| must_spread(spec)) {
        format!("{} must run on several nodes", spread.name)
    } else if sharers.is_empty() && common > 1 {
        format!("{} has several replicas", spec.name)
    } else if nodes.len() > 1 {
        return Some(format!(
            "has a separate copy on each of the nodes {}, {effect}: stop them, merge the copies, and run `shoal volume adopt --node \
             NODE {name}`; {opt_out}",
            hostnames(state, name, &nodes)
        ));
    } else if !sharers.is_empty() && (common == 0 || sharing.partners(spec, name).len() < sharers.len()) {
        "placement rules keep its services apart".to_owned()
    } else {
        return None;
    };
    Some(format!(
        "is separate on each node because {cause}, {effect}: constrain them to one node, or use a network file system; {opt_out}"
    ))
}

/// Warns if constraints or other data keep a service from the nodes that have its data, or from an import.
fn passed_over(state: &State, spec: &ServiceSpec, location: &Location<'_>, name: &str) -> Option<String> {
    let is_possible = |node| match &location.required {
        Some((_, nodes)) => nodes.contains(&node),
        None => is_eligible(state, spec, node),
    };
    let copies = state.volumes_named(name).filter(|copy| copy.status != Status::Abandoned);
    let copies = copies.filter(|copy| copy.contents == Contents::Data || copy.status != Status::Unused);
    let (possible, others): (Vec<_>, Vec<_>) = copies.partition(|copy| is_possible(copy.node));
    let others = others.iter().filter(|copy| possible.is_empty() || copy.status == Status::Imported);
    let nodes: Nodes = others.map(|copy| copy.node).collect();
    let remedy = match (possible.is_empty(), is_host_path(name)) {
        (false, _) => "stop the service and run `shoal volume adopt` to use the import",
        (true, true) => "change the constraints, or copy it there",
        (true, false) => "change the constraints, or move it with `shoal volume export` and `import`",
    };
    (!nodes.is_empty()).then(|| {
        let nodes = hostnames(state, name, &nodes);
        format!(
            "on node {nodes} is not used by {}, which its constraints or data keep on another node: {remedy}",
            spec.name
        )
    })
}

/// Warns that a task may move between host paths that the user provided.
fn failover(
    state: &State,
    spec: &ServiceSpec,
    claim: Claim<'_>,
    location: &Location<'_>,
    name: &str,
) -> Option<String> {
    let opt_out = opt_out(spec, name);
    let home = *location.required.as_ref()?.1.first()?;
    (claim.binds && !stand_ins(state, spec, name, home).is_empty()).then(|| {
        format!(
            "exists on several nodes, so {} moves to another copy when its node is down or drained, without what it has written: \
             constrain it to one node; {opt_out}",
            spec.name
        )
    })
}

/// Returns how to silence a warning, in the syntax of a Compose file or of `--mount`.
fn opt_out(spec: &ServiceSpec, name: &str) -> String {
    let option = match stack_of(&spec.labels) {
        Some(_) => "x-anywhere: true",
        None if is_host_path(name) => "bind-anywhere",
        None => "volume-label=shoal.anywhere=true",
    };
    format!("if that is intended, set `{option}` on the mount")
}
