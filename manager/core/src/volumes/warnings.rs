//! Warnings about the data of a request that was admitted.

use super::{
    Location, Nodes, Sharing,
    anonymous::{adoption_source, missed_adoption},
    locate,
    location::hostnames,
};
use crate::state::{
    State,
    derived::claims::{claims, describe, first_slot, mounted_name},
    records::volumes::Status,
};
use proto::model::{Name, NodeId, ServiceSpec, Template};
use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
};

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
            if let Some(warning) = unused_import(state, spec, &location, &name) {
                by_name.entry(name).or_insert(warning);
            }
        }
    }
    waiting.extend(by_name.into_iter().map(|(name, warning)| format!("{} {warning}", describe(&name))));
    waiting
}

/// Describes each of some services that would start without the data of its last task.
pub fn missed_adoptions(state: &State, services: &[Name]) -> Vec<String> {
    let specs = services.iter().filter_map(|name| state.service_named(name)).map(|service| &*service.spec);
    let sharing = LazyCell::new(|| Sharing::of(state));
    let adopting = specs.filter(|spec| adoption_source(state, spec, first_slot(spec)).is_some());
    adopting
        .filter_map(|spec| missed_adoption(state, spec, &locate(&sharing, spec, first_slot(spec)).ok()?))
        .collect()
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

/// Warns if a service runs on another copy than an import.
fn unused_import(state: &State, spec: &ServiceSpec, location: &Location<'_>, name: &str) -> Option<String> {
    let (_, required) = location.required.as_ref()?;
    let imports = state.volumes_named(name).filter(|copy| copy.status == Status::Imported);
    let nodes: Nodes = imports.map(|copy| copy.node).filter(|node| !required.contains(node)).collect();
    (!nodes.is_empty()).then(|| {
        format!(
            "on node {} is not used by {}, which has its data on another node: stop the service and run `shoal volume adopt` to \
             use the import",
            hostnames(state, name, &nodes),
            spec.name
        )
    })
}
