//! One owner: which services may write to the same data.

use super::{admission::Conflict, location::is_eligible};
use crate::state::{
    State,
    derived::{
        claims::{describe, first_slot, is_host_path, mounted_name, replicas},
        nodes::hostname,
        tasks::{holds_node, is_live, is_lost},
        volume_binding::{is_of_one_slot, is_of_one_task, single_writer_sources},
    },
    records::volumes::Contents,
};
use proto::model::{
    DesiredState, Mount, MountKind, Name, ServiceSpec, StackSpec, Task,
    mount_options::ANYWHERE_LABEL,
    stack::stack_of,
    writers::{exclusive_source, exclusive_sources, overlap, single_writer_source},
};
use std::{collections::BTreeSet, path::Path};

/// Returns the conflicts of a service with the other writers of its data. `files` is the stack that is being deployed.
pub(super) fn conflicts(state: &State, spec: &ServiceSpec, files: Option<&StackSpec>) -> Vec<Conflict> {
    let own = written(spec);
    if own.is_empty() {
        return Vec::new();
    }
    let mut conflicts = Vec::from_iter(replicas_of_a_store(spec).map(Conflict::Replicas));
    let stack = stack_of(&spec.labels);
    for other in state.services().filter(|it| !it.removing && it.spec.name != spec.name).map(|it| &*it.spec) {
        let is_sibling = stack.is_some() && stack_of(&other.labels) == stack;
        if is_sibling && files.is_none_or(|files| is_named(files, &other.name)) {
            let twins = common_database(spec, other)
                .filter(|data| may_meet(state, spec, other, data))
                .map(|data| Conflict::Stores { data, other: other.name.clone() });
            conflicts.extend(twins);
            continue;
        }
        for data in contested(&own, other) {
            let (data, name) = (data.clone(), other.name.clone());
            if is_sibling {
                conflicts.push(Conflict::LeftOver { data, other: name });
            } else if !is_host_path(&data) {
                conflicts.push(Conflict::Writer { data, other: name });
            } else if spec.is_known_store() && other.is_known_store() && may_meet(state, spec, other, &data) {
                conflicts.push(Conflict::Stores { data, other: name });
            }
        }
    }
    conflicts
}

/// Returns the services that have left a stack's files, and write to the data of one of `selected`. They must stop before it starts.
pub(crate) fn displaced(state: &State, files: &StackSpec, selected: &BTreeSet<Name>) -> BTreeSet<Name> {
    let specs = files.services.iter().map(|it| &it.spec).filter(|spec| selected.contains(&spec.name));
    let data: Vec<String> = specs.flat_map(written).collect();
    let members = state.services().filter(|it| stack_of(&it.spec.labels) == Some(files.name.as_str()));
    let left = members.map(|it| &*it.spec).filter(|spec| !is_named(files, &spec.name));
    left.filter(|spec| contested(&data, spec).next().is_some()).map(|spec| spec.name.clone()).collect()
}

/// Returns why a known store on a network mount cannot start: its predecessor may still write, from a node that is only partitioned.
pub(crate) fn unfenced_writer(state: &State, task: &Task) -> Option<String> {
    single_writer_sources(&task.spec).next().filter(|_| !task.preflight && task.spec.is_known_store())?;
    let may_write = |old: &&Task| {
        old.id != task.id
            && holds_node(old)
            && (is_lost(state, old) || !is_live(old) && task.desired == DesiredState::Running)
    };
    let old = state.tasks_in(task.service, task.slot).map(AsRef::as_ref).find(may_write)?;
    let node = old.node?;
    let name = old.spec.task.container.mounts.iter().find_map(|mount| {
        let name =
            mounted_name(single_writer_source(mount, old.spec.shares_data())?, &old.spec.name, old.slot)?;
        let is_remote = state.volume(&name, node).is_some_and(|copy| copy.contents == Contents::External);
        is_remote.then_some(name)
    })?;
    let node = hostname(state, node);
    Some(format!(
        "the previous task may still write to {} from node {node}: if that node is powered off, run `shoal node rm {node}`",
        describe(&name)
    ))
}

/// Returns the sources that a service writes to and does not share. `service run` may write to any data of its service.
fn written(spec: &ServiceSpec) -> Vec<String> {
    let sources = exclusive_sources(spec).into_iter().filter(|_| !spec.is_one_off());
    sources.filter_map(|source| mounted_name(&source, &spec.name, first_slot(spec))).collect()
}

fn contested<'a>(sources: &'a [String], other: &ServiceSpec) -> impl Iterator<Item = &'a String> + use<'a> {
    let theirs = written(other);
    sources.iter().filter(move |own| theirs.iter().any(|it| overlap(Path::new(own), Path::new(it))))
}

fn is_named(files: &StackSpec, service: &Name) -> bool {
    files.services.iter().any(|it| it.spec.name == *service)
}

/// Returns a source to which several replicas of a known store would write. One per node is safe with a copy on each node.
fn replicas_of_a_store(spec: &ServiceSpec) -> Option<String> {
    let is_separate = |mount: &Mount| spec.task.max_replicas_per_node == Some(1) && is_anywhere(mount);
    let mounts = spec.task.container.mounts.iter().filter(|mount| !is_separate(mount));
    let mut common =
        mounts.filter_map(exclusive_source).filter(|it| !is_of_one_slot(it) && !is_of_one_task(it));
    common.next().filter(|_| replicas(spec) > Some(1) && spec.is_known_store())
}

/// Returns the source in which two services run the same database. Those of one stack may share any other, as for dumps.
fn common_database(one: &ServiceSpec, other: &ServiceSpec) -> Option<String> {
    let (own, theirs) = (&one.task.container, &other.task.container);
    let is_data_directory = |target: &Path| {
        target.ends_with("data") || ["/data", "/var/lib", "/bitnami"].iter().any(|it| target.starts_with(it))
    };
    let is_common = |mount: &&Mount| {
        is_data_directory(Path::new(&mount.target))
            && theirs
                .mounts
                .iter()
                .any(|it| it.target == mount.target && exclusive_source(it) == exclusive_source(mount))
    };
    let are_twins = one.is_known_store()
        && other.is_known_store()
        && (&own.entrypoint, &own.args) == (&theirs.entrypoint, &theirs.args);
    let mut sources = own
        .mounts
        .iter()
        .filter(|_| are_twins)
        .filter(is_common)
        .filter(|it| !is_anywhere(it))
        .filter_map(exclusive_source);
    sources.find(|source| written(one).contains(source) && written(other).contains(source))
}

/// Returns whether a mount asks for a copy on each node.
fn is_anywhere(mount: &Mount) -> bool {
    match &mount.kind {
        MountKind::Bind { options, .. } => options.anywhere,
        MountKind::Volume { options, .. } => options.says(ANYWHERE_LABEL),
        MountKind::Tmpfs { .. } => true,
    }
}

/// Returns whether two services could reach the same directory under a host path.
fn may_meet(state: &State, one: &ServiceSpec, other: &ServiceSpec, path: &str) -> bool {
    state.volumes_named(path).any(|copy| copy.contents == Contents::External)
        || state.nodes().any(|node| is_eligible(state, one, node.id) && is_eligible(state, other, node.id))
}
