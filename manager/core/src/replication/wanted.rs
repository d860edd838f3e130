//! Which copies the policies select, and which of them must share a group.

use crate::{
    backups::{
        BackupError,
        mounts::{keeps_data, mounters},
        policy::is_copyable,
        relocation,
    },
    queries::{
        backups::is_per_node,
        host_directories::{is_outside_project, root_of},
    },
    state::{
        State,
        invariants::{holds::Mounter, replication::needs_directory},
        records::volumes::{Contents, Owner, Status, VolumeRecord},
    },
};
use proto::model::{NodeId, Template, stack::stack_of};
use replication_core::group::{Group, GroupId, Stage};
use std::collections::BTreeSet;

/// Copies on one node that are mounted together, and are to be replicated.
pub(super) struct VolumeSet {
    pub node: NodeId,
    pub names: BTreeSet<String>,
    /// The group that has or gets them all.
    pub group: Option<GroupId>,
    /// Why none of them may enter it.
    pub obstacle: Option<BackupError>,
}

impl VolumeSet {
    pub fn contains(&self, name: &str, node: NodeId) -> bool {
        self.node == node && self.names.contains(name)
    }

    pub fn names(&self) -> Vec<&str> {
        self.names.iter().map(String::as_str).collect()
    }
}

/// Returns the disjoint sets that the policies select.
pub(super) fn sets(state: &State) -> Vec<VolumeSet> {
    let replication = &state.backups().replication;
    let may_select_any = replication.default_enabled == Some(true)
        || replication.policies.iter().any(|(name, policy)| policy.enabled && Template::is_in(name));
    let mut sets = Vec::<VolumeSet>::new();
    for copy in state.volumes().filter(|it| may_select_any || replication.policies.contains_key(&it.name)) {
        let node = copy.node;
        if sets.iter().any(|set| set.contains(&copy.name, node)) || !is_selected(state, copy) {
            continue;
        }
        let mut names = BTreeSet::from_iter(relocation::group(state, &copy.name, node));
        names.retain(|name| state.volume(name, node).is_some_and(|it| is_eligible(state, it)));
        // Volumes follow a host directory that does not follow them.
        while let Some(index) = sets.iter().position(|it| it.node == node && !it.names.is_disjoint(&names)) {
            names.extend(sets.remove(index).names);
        }
        let group = names.iter().filter_map(|name| replication.group_of(name, node)).map(|it| it.id).min();
        sets.push(VolumeSet { node, names, group, obstacle: None });
    }
    sets.into_iter().filter_map(|set| with_obstacle(state, set)).collect()
}

fn is_eligible(state: &State, copy: &VolumeRecord) -> bool {
    match state.backups().replication.group_of(&copy.name, copy.node) {
        Some(_) => copy.status != Status::Abandoned,
        None => copy.status == Status::Used && !copy.is_lost(state) && is_copyable(state, copy),
    }
}

fn is_selected(state: &State, copy: &VolumeRecord) -> bool {
    let name = copy.name.as_str();
    if !is_eligible(state, copy) || is_per_node(state, name, copy.node) {
        return false;
    }
    let slots = mounters(state, name, copy.node);
    // A leftover beside the copy in use is not the volume's data.
    if slots.is_empty() && state.volumes_named(name).any(|it| !mounters(state, name, it.node).is_empty()) {
        return false;
    }
    own_policy(state, copy).map_or_else(|| is_default_on(state, copy, slots), |(_, enabled)| enabled)
}

fn is_default_on(state: &State, copy: &VolumeRecord, mut slots: Vec<Mounter<'_>>) -> bool {
    slots.retain(|it| !it.spec.is_one_off());
    // Many images declare a volume that they never write to.
    let is_anonymous =
        slots.iter().any(|it| it.mounts_of(&copy.name).any(|(_, mount)| mount.kept_anonymous().is_some()));
    state.backups().replication.default_enabled == Some(true)
        && keeps_data(&slots, &copy.name)
        && !is_outside_project(state, copy)
        && (!is_anonymous || copy.is_observed && copy.contents == Contents::Data)
}

/// Returns the key and the value of the policy of a copy's name, or else of the template that it is mounted by.
pub(super) fn own_policy<'a>(state: &'a State, copy: &VolumeRecord) -> Option<(&'a str, bool)> {
    let policies = &state.backups().replication.policies;
    if policies.is_empty() {
        return None;
    }
    let slots = mounters(state, &copy.name, copy.node);
    let named = |key: &str| {
        let (key, policy) = policies.get_key_value(key)?;
        let applies = policy.stack.as_deref().is_none_or(|stack| {
            matches!(&copy.owner, Owner::Stack(owner) if owner == stack)
                || slots.iter().any(|it| stack_of(&it.spec.labels) == Some(stack))
        });
        applies.then_some((key.as_str(), policy.enabled))
    };
    let is_part = |source: &str| root_of(state, source, copy.node).is_none_or(|root| root.name == copy.name);
    named(&copy.name).or_else(|| {
        slots.iter().find_map(|it| {
            it.mounts_of(&copy.name)
                .find_map(|(source, _)| named(source).filter(|_| is_part(&it.expand(source))))
        })
    })
}

/// Returns `None` if a volume's own policy excludes a set from the default.
fn with_obstacle(state: &State, set: VolumeSet) -> Option<VolumeSet> {
    let copies = set.names.iter().filter_map(|name| state.volume(name, set.node));
    let copies = Vec::from_iter(copies.map(|it| (it, own_policy(state, it).map(|(_, enabled)| enabled))));
    let first = |enabled: bool| copies.iter().find(|it| it.1 == Some(enabled)).map(|it| it.0.name.clone());
    let outside = Vec::from_iter(
        copies.iter().filter(|it| it.0.is_host_directory() && is_outside_project(state, it.0)),
    );
    let obstacle = match first(false) {
        Some(off) => Some(BackupError::MixedReplication { on: first(true)?, off }),
        None if outside.iter().any(|it| it.1.is_some()) => None,
        None => outside.first().map(|it| BackupError::UnreplicatedDirectory(it.0.name.clone())),
    };
    Some(VolumeSet { obstacle, ..set })
}

/// Returns whether a move or a restore needs a copy outside its group.
pub(super) fn is_displaced(state: &State, name: &str, node: NodeId) -> bool {
    state.backups().active().any(|it| needs_directory(it, name, node))
}

/// Returns whether one of a group's volumes belongs on its device.
pub(super) fn belongs(state: &State, sets: &[VolumeSet], group: &Group, name: &str) -> bool {
    let node = group.pair.primary.node;
    if is_displaced(state, name, node) {
        return false;
    }
    if let Some(set) = sets.iter().find(|set| set.contains(name, node)) {
        return set.group == Some(group.id) || set.obstacle.is_some();
    }
    // An unmounted volume stays, so that removing and deploying its stack copies nothing.
    let is_idle = |copy: &VolumeRecord| {
        let policy = own_policy(state, copy).map(|(_, enabled)| enabled);
        copy.status != Status::Abandoned
            && policy.or(state.backups().replication.default_enabled) != Some(false)
            && mounters(state, name, node).iter().all(|it| it.spec.is_one_off())
            && !is_per_node(state, name, node)
    };
    group.volumes.get(name) == Some(&Stage::Inside) && state.volume(name, node).is_none_or(is_idle)
}
