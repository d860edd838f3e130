//! Rejects a request that would split a volume, give it a second owner, or start a service without its data.
//!
//! Only the conflicts that a request adds count, so a service that has one can still be updated.

use super::{
    Nodes, Sharing,
    location::{Missing, hostnames, is_eligible, locate},
    sharing::{exclude_each_other, must_spread},
    writers,
};
use crate::state::{
    State,
    derived::{
        claims::{
            Claim, claims, describe, first_slot, has_data, is_host_path, mounted_name, named_sources,
            replicas,
        },
        tasks::is_live,
    },
    records::volumes::{Contents, Status, Storage},
};
use proto::model::{MountKind, Name, NodeId, ServiceSpec, SlotKey, StackSpec, Template, stack::stack_of};
use std::{collections::BTreeSet, fmt};

/// A rule that a service would break. `data` is a volume or host path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Conflict {
    /// Its own tasks cannot share a node.
    Spread(String),
    /// It cannot run on one node with another service.
    Apart { data: String, other: Name },
    /// Other data holds the tasks that mount it on several nodes.
    Scattered { data: String, nodes: String },
    /// It cannot run where its data is.
    Elsewhere { data: String, nodes: String },
    /// No node has all of its data.
    Unplaceable(Missing),
    /// It is a known store with several replicas.
    Replicas(String),
    /// A service with another owner writes to the volume.
    Writer { data: String, other: Name },
    /// A service that has left the stack's files writes to it.
    LeftOver { data: String, other: Name },
    /// Another known store has its files there.
    Stores { data: String, other: Name },
    /// The volume exists with other driver options, which the nodes cannot change.
    Options(String),
}

/// Why a service is rejected, with the remedies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeConflict {
    conflict: Box<Conflict>,
    /// Selects the syntax of the remedies.
    is_in_stack: bool,
}

/// Checks a service that a request creates or changes, given the states before and after it.
pub fn check_service(before: &State, after: &State, spec: &ServiceSpec) -> Result<(), VolumeConflict> {
    let mut found = check(before, after, &[spec], None, &[]);
    found.pop().map_or(Ok(()), |(_, conflict)| Err(conflict))
}

/// Returns the first conflict of each service of a deployment. `external` has the volumes that the stack does not define.
pub fn check_stack(
    before: &State,
    after: &State,
    files: &StackSpec,
    external: &[String],
) -> Vec<(Name, VolumeConflict)> {
    let specs = files.services.iter().filter_map(|it| after.service_named(&it.spec.name));
    check(before, after, &Vec::from_iter(specs.map(|it| &*it.spec)), Some(files), external)
}

/// Returns the plain named volumes that some specs mount for the first time, and that no node is known to have.
pub fn created_volumes(state: &State, specs: &[&ServiceSpec]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for spec in specs {
        let known = state.service_named(&spec.name).map(|service| &*service.spec);
        for (source, mount) in named_sources(spec) {
            let is_plain =
                matches!(&mount.kind, MountKind::Volume { options, .. } if !options.is_elsewhere());
            if is_plain
                && !Template::is_in(source)
                && known.into_iter().flat_map(named_sources).all(|(it, _)| it != source)
                && state.volumes_named(source).next().is_none()
            {
                names.insert(source.to_owned());
            }
        }
    }
    names
}

fn check(
    before: &State,
    after: &State,
    specs: &[&ServiceSpec],
    files: Option<&StackSpec>,
    external: &[String],
) -> Vec<(Name, VolumeConflict)> {
    let (mut old, mut new, mut found) = (None, None, Vec::new());
    for &spec in specs.iter().filter(|spec| has_data(spec) && !spec.is_one_off()) {
        let mut added = conflicts(new.get_or_insert_with(|| Sharing::of(after)), spec, files);
        if let Some(known) = before.service_named(&spec.name).filter(|it| !it.removing && !added.is_empty()) {
            let known = conflicts(old.get_or_insert_with(|| Sharing::of(before)), &known.spec, files);
            added.retain(|conflict| !known.contains(conflict));
        }
        added.extend(changed_options(before, spec, external).map(Conflict::Options));
        let is_in_stack = stack_of(&spec.labels).is_some();
        let first = added.into_iter().next().map(|it| VolumeConflict { conflict: Box::new(it), is_in_stack });
        found.extend(first.map(|conflict| (spec.name.clone(), conflict)));
    }
    found
}

fn conflicts(sharing: &Sharing<'_>, spec: &ServiceSpec, files: Option<&StackSpec>) -> Vec<Conflict> {
    let mut conflicts = writers::conflicts(sharing.state, spec, files);
    let required = match locate(sharing, spec, first_slot(spec)) {
        Ok(location) => location.required.map(|(_, nodes)| nodes),
        // The task waits for a restore, which may follow the deployment.
        Err(Missing::Lost { .. } | Missing::Replaced { .. }) => return conflicts,
        Err(missing) => {
            conflicts.push(Conflict::Unplaceable(missing));
            return conflicts;
        }
    };
    for claim in claims(spec) {
        if let Some(name) = mounted_name(claim.source, &spec.name, first_slot(spec)) {
            conflicts.extend(split(sharing, spec, claim, &name));
            conflicts.extend(unreachable(sharing, spec, claim, &name, required.as_ref()));
        }
    }
    conflicts
}

/// Finds the settings that keep the tasks which mount one copy from running on one node.
fn split(sharing: &Sharing<'_>, spec: &ServiceSpec, claim: Claim<'_>, name: &str) -> Option<Conflict> {
    if !sharing.has_one_copy(spec, claim, name) {
        return None;
    }
    if must_spread(spec) {
        return Some(Conflict::Spread(name.to_owned()));
    }
    let (state, partners) = (sharing.state, sharing.partners(spec, name));
    let homes: Nodes = partners.iter().copied().chain([spec]).flat_map(|it| bound_nodes(state, it)).collect();
    if homes.len() > 1 {
        return Some(Conflict::Scattered { data: name.to_owned(), nodes: hostnames(state, name, &homes) });
    }
    let eligible =
        |spec| state.nodes().map(|node| node.id).filter(|&id| is_eligible(state, spec, id)).collect();
    let mut common: Nodes = eligible(spec);
    let other = partners.into_iter().find(|&other| {
        let (theirs, was_possible): (Nodes, bool) = (eligible(other), !common.is_empty());
        // A service that no node suits waits for one, whatever it mounts.
        if !theirs.is_empty() {
            common = &common & &theirs;
        }
        exclude_each_other(spec, other) || was_possible && common.is_empty()
    })?;
    Some(Conflict::Apart { data: name.to_owned(), other: other.name.clone() })
}

/// Returns the nodes to which the slots that a service has, or is about to get, are bound.
fn bound_nodes(state: &State, spec: &ServiceSpec) -> Nodes {
    let tasks = state.service_named(&spec.name).into_iter().flat_map(|it| state.tasks_of(it.id));
    let filled: BTreeSet<SlotKey> = tasks.filter(|task| is_live(task)).map(|task| task.slot).collect();
    let count = replicas(spec).unwrap_or_default();
    let is_wanted =
        |slot: &SlotKey| filled.contains(slot) || matches!(slot, SlotKey::Replica(it) if *it <= count);
    let slots = state.slots_with_data(&spec.name).into_iter().filter(is_wanted);
    slots.flat_map(|slot| state.homes_of(spec, slot)).map(|(_, node)| node).collect()
}

/// Finds data that constraints or other data keep a service from. `required` has the nodes on which it would run.
fn unreachable(
    sharing: &Sharing<'_>,
    spec: &ServiceSpec,
    claim: Claim<'_>,
    name: &str,
    required: Option<&Nodes>,
) -> Option<Conflict> {
    let state = sharing.state;
    if !claim.binds && sharing.sharers(spec, name).is_empty()
        || sharing.is_external(name)
        || sharing.is_per_node(spec, name)
        || state.dispensable_home(spec, first_slot(spec), claim.source).is_some()
    {
        return None;
    }
    let is_possible = |node: NodeId| {
        // A replicated volume switches to the standby that the constraints allow.
        let standby = state.backups().replication.group_of(name, node).and_then(|group| group.pair.standby);
        required.is_none_or(|nodes| nodes.contains(&node))
            && [node].into_iter().chain(standby.map(|it| it.node)).any(|it| is_eligible(state, spec, it))
    };
    let mut nodes = sharing.nodes_in_use(spec, name);
    // Other services' directories merely have the same path.
    if nodes.is_empty() && !claim.is_on_host() {
        let copies =
            || state.volumes_named(name).filter(|it| it.status != Status::Abandoned && !it.is_lost(state));
        // A user who has created an empty copy asks for it.
        if !copies().any(|copy| is_possible(copy.node)) {
            nodes = copies().filter(|copy| copy.contents == Contents::Data).map(|copy| copy.node).collect();
        }
    }
    nodes.retain(|&node| state.node(node).is_some());
    (!nodes.is_empty() && !nodes.iter().any(|&node| is_possible(node)))
        .then(|| Conflict::Elsewhere { data: name.to_owned(), nodes: hostnames(state, name, &nodes) })
}

/// Finds a volume whose driver or options change. A node applies that only from one share to another, which moves no data.
fn changed_options(before: &State, spec: &ServiceSpec, external: &[String]) -> Option<String> {
    let known = before.service_named(&spec.name).map(|service| &*service.spec);
    named_sources(spec).find_map(|(source, mount)| {
        let MountKind::Volume { options: new, .. } = &mount.kind else { return None };
        let name = mounted_name(source, &spec.name, first_slot(spec))?;
        let mut copies =
            before.volumes_named(&name).filter(|it| it.status != Status::Abandoned && !it.is_lost(before));
        let copy = copies.find(|copy| copy.storage != Storage::Moved)?;
        let old = known.into_iter().flat_map(named_sources).find_map(|(it, mount)| match &mount.kind {
            MountKind::Volume { options, .. } if it == source => Some(options),
            _ => None,
        });
        let is_changed = match old {
            Some(old) if old.is_elsewhere() => {
                (&old.device, &old.plugin) != (&new.device, &new.plugin)
                    && !(old.is_share() && new.is_share())
                    && !external.contains(&name)
            }
            _ => new.is_elsewhere() && copy.storage == Storage::Named && copy.contents != Contents::External,
        };
        is_changed.then_some(name)
    })
}

impl VolumeConflict {
    fn anywhere(&self, data: &str) -> &'static str {
        match self.is_in_stack {
            true => "x-anywhere: true",
            false if is_host_path(data) => "bind-anywhere",
            false => "volume-label=shoal.anywhere=true",
        }
    }
}

impl fmt::Display for VolumeConflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHARE: &str = "if both may write, give this service the label shoal.shared=true";
        match &*self.conflict {
            Conflict::Spread(data) => write!(
                f,
                "{} is on one node, but a replica limit, host port or anti-affinity spreads the replicas: remove that, or use a \
                 network file system; for separate files, put {{{{.Task.Slot}}}} in the name, or set `{}` on the mount",
                describe(data),
                self.anywhere(data)
            ),
            Conflict::Apart { data, other } => write!(
                f,
                "{} is on one node, but constraints, a host port or an anti-affinity keep this service apart from {other}, which \
                 also mounts it: let them run together, or use a network file system; for separate files, use another name, or set \
                 `{}` on the mount",
                describe(data),
                self.anywhere(data)
            ),
            Conflict::Scattered { data, nodes } => write!(
                f,
                "{} is on one node, but other volumes hold the tasks that mount it on the nodes {nodes}: first move those to one \
                 node with `shoal volume move`, or use a network file system; for separate files, set `{}` on the mount",
                describe(data),
                self.anywhere(data)
            ),
            Conflict::Elsewhere { data, nodes } => write!(
                f,
                "{} is on node {nodes}, where constraints or other data keep this service from running: first move it with `shoal \
                 volume move {data} NODE`, while the constraints allow both nodes; for separate files, use another name, or set `{}` \
                 on the mount",
                describe(data),
                self.anywhere(data)
            ),
            Conflict::Unplaceable(missing @ Missing::Apart { other, .. }) => {
                write!(f, "the service {missing}; move one, as with `shoal volume move {other} NODE`")
            }
            Conflict::Unplaceable(missing) => write!(f, "the service {missing}"),
            Conflict::Replicas(data) => write!(
                f,
                "several replicas of this database would corrupt {}: run one replica, or put {{{{.Task.Slot}}}} in the name; if it \
                 has no database files, mount it read-only, or give the service the label shoal.shared=true",
                describe(data)
            ),
            Conflict::Writer { data, other } => {
                write!(
                    f,
                    "service {other} writes to {}: use another name, or mount it read-only; {SHARE}",
                    describe(data)
                )
            }
            Conflict::LeftOver { data, other } => write!(
                f,
                "service {other} has left the Compose files, but still writes to {}: deploy with --prune to remove it; {SHARE}",
                describe(data)
            ),
            Conflict::Stores { data, other } => {
                write!(
                    f,
                    "database {other} writes to {}, which a second one would corrupt: use another one, or remove that service; {SHARE}",
                    describe(data)
                )
            }
            Conflict::Options(data) => write!(
                f,
                "volume {data} exists with another driver or other options: give the new one another name, or remove the service \
                 and run `shoal volume rm {data}` first"
            ),
        }
    }
}

impl std::error::Error for VolumeConflict {}
