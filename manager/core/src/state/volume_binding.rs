//! Volume bindings: the node that holds each slot's volume data, which is where its task last ran. The slot's
//! next task is scheduled there.
//!
//! A home outlives the service, as the volume does: who removes a service and creates it again finds its data again.

use super::{
    Event, ObjectId, State,
    apply::put,
    derived::{
        anonymous_volumes::{fails_over, is_dispensable},
        claims::{is_host_path, mounted_name},
        nodes::is_available,
        tasks::is_live,
        volume_binding::kept_volumes,
    },
    invariants::holds::is_fenced,
    levels::SINGLE_COPY_LEVEL,
    records::{
        backups::Retirement,
        volumes::{Contents, Status, VolumeRecord},
    },
};
use proto::model::{
    Name, NodeId, REVISIONS_MAX, ServiceId, ServiceSpec, SlotKey, Task, TaskId, retired::Reason,
    stack::stack_of,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc};

/// How many homes are kept whose services are gone. The oldest are forgotten first.
const LEFT_MAX: usize = 1000;

/// How many homes one slot keeps, for who names a new volume with each deployment: those of ten volumes in each revision that a
/// service can go back to. The slot's present volumes are kept in any case.
const SLOT_MAX: usize = 10 * REVISIONS_MAX;

/// Which data is meant.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct VolumeBindingKey {
    service: Name,
    slot: SlotKey,
    /// The volume's name as the spec has it, with its expressions.
    volume: String,
}

impl VolumeBindingKey {
    /// Returns the name of the volume's records.
    fn name(&self) -> Option<String> {
        mounted_name(&self.volume, &self.service, self.slot)
    }
}

/// Where it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct VolumeBinding {
    node: NodeId,
    /// The version of the state in which a task was last seen to begin there.
    since: u64,
}

impl State {
    /// Returns the volumes and host paths that a slot is bound to, with their nodes, which may have been removed.
    pub fn homes_of<'a>(
        &self,
        spec: &'a ServiceSpec,
        slot: SlotKey,
    ) -> impl Iterator<Item = (&'a str, NodeId)> {
        self.claims(spec).filter(|claim| claim.binds).filter_map(move |claim| {
            let key = VolumeBindingKey { service: spec.name.clone(), slot, volume: claim.source.to_owned() };
            let node = self.homes.get(&key)?.node;
            if claim.is_system() && self.has_level(SINGLE_COPY_LEVEL)
                || is_dispensable(self, spec, slot, claim.source, node)
            {
                return None;
            }
            let is_local = || {
                let copy = key.name().and_then(|name| self.volume(&name, node));
                self.probes_paths(node) && copy.is_none_or(|copy| copy.contents != Contents::External)
            };
            (!claim.is_on_host() || is_local()).then_some((claim.source, node))
        })
    }

    /// Returns the node of a binding that [`State::homes_of`] omits, because the slot may run without that anonymous volume.
    pub(crate) fn dispensable_home(&self, spec: &ServiceSpec, slot: SlotKey, source: &str) -> Option<NodeId> {
        let key = VolumeBindingKey { service: spec.name.clone(), slot, volume: source.to_owned() };
        self.homes
            .get(&key)
            .map(|home| home.node)
            .filter(|&node| is_dispensable(self, spec, slot, source, node))
    }

    /// Returns the slots that are bound to a copy, including those of removed services.
    pub(crate) fn bound_to(&self, name: &str, node: NodeId) -> impl Iterator<Item = (&Name, SlotKey)> {
        self.bindings_to(name, node).map(|key| (&key.service, key.slot))
    }

    /// Returns the current specs of the slots that must return to a copy.
    pub(crate) fn bound_specs<'a>(&'a self, copy: &'a VolumeRecord) -> impl Iterator<Item = &'a ServiceSpec> {
        self.bound_to(&copy.name, copy.node).filter_map(move |(service, slot)| {
            let spec = &*self.service_named(service)?.spec;
            let is_it = |(source, _)| mounted_name(source, service, slot).as_ref() == Some(&copy.name);
            self.homes_of(spec, slot).any(is_it).then_some(spec)
        })
    }

    fn bindings_to(&self, name: &str, node: NodeId) -> impl Iterator<Item = &VolumeBindingKey> {
        let on_node = self.homes.iter().filter(move |(_, home)| home.node == node);
        on_node.map(|(key, _)| key).filter(move |key| key.name().as_deref() == Some(name))
    }

    /// Returns the name and node of every copy that a slot is bound to.
    pub(super) fn bound_copies(&self) -> BTreeSet<(String, NodeId)> {
        self.homes.iter().filter_map(|(key, home)| Some((key.name()?, home.node))).collect()
    }

    /// Moves the bindings of a copy to another node, or removes them.
    pub(super) fn rebind(&mut self, name: &str, from: NodeId, to: Option<NodeId>) {
        for key in self.bindings_to(name, from).cloned().collect::<Vec<_>>() {
            if let Some(&service) = self.service_names.get(&key.service) {
                self.touch_service(service);
            }
            match to {
                Some(node) => self.homes.insert_mut(key, VolumeBinding { node, since: self.version }),
                None => _ = self.homes.remove_mut(&key),
            }
        }
    }

    /// The slots of a service that have data on a node, also of volumes that the service does not use now.
    pub fn slots_with_data(&self, service: &Name) -> BTreeSet<SlotKey> {
        self.homes_from(service).map(|(key, _)| key.slot).collect()
    }

    /// Notes where a slot has its data once its task runs. One that is not wanted any more tells nothing: another may run
    /// elsewhere by now.
    pub(super) fn note_home(&mut self, task: TaskId) {
        if let Some(task) = self.task(task).filter(|task| is_live(task) && !is_fenced(self, task)).cloned()
            && (self.records_volumes() || kept_volumes(&task.spec.task).next().is_some())
        {
            self.bind_volumes(&task);
        }
    }

    fn bind_volumes(&mut self, task: &Task) {
        for claim in self.claims(&task.spec).filter(|claim| claim.binds) {
            if self.records_volumes() || !is_host_path(claim.source) {
                self.bind(task, claim.source);
            }
        }
        self.record_copies(task);
        if task.node.is_some_and(|node| self.node(node).is_some()) {
            self.trim_slot(task);
        }
    }

    /// Binds a task's slot to its node's copy of a source.
    pub(super) fn bind(&mut self, task: &Task, source: &str) {
        let (Some(node), SlotKey::Replica(_)) = (task.node, task.slot) else { return };
        // A one-off job's name never recurs, so its bindings would only evict those of removed services.
        if self.node(node).is_none() || (self.records_volumes() && task.spec.is_one_off()) {
            return;
        }
        let key =
            VolumeBindingKey { service: task.spec.name.clone(), slot: task.slot, volume: source.to_owned() };
        if let Some(name) = key.name().filter(|_| self.records_volumes()) {
            for old in self.replaced_by(&key, &name, node) {
                self.replace_volume(&name, old, node);
                if !is_host_path(&name) && fails_over(self, &task.spec, old) {
                    self.retire_anonymous(&name, old, task);
                }
            }
        }
        self.homes.insert_mut(key, VolumeBinding { node, since: self.version });
    }

    /// Retires the anonymous volume that the slot of `successor` has left on a dead node, unless the node was removed.
    fn retire_anonymous(&mut self, name: &str, node: NodeId, successor: &Task) {
        let Some(owner) = self.volume(name, node).map(|copy| copy.owner.clone()) else { return };
        if self.node(node).is_some() && !self.backups.is_retiring(name, node) {
            let (name, keep_as) = (name.to_owned(), Reason::Replaced.name(name, successor.created_at));
            let retirement = Retirement { name, node, owner, keep_as, expires: false, renamed_at: None };
            Arc::make_mut(&mut self.backups).retirements.push(retirement);
        }
    }

    /// Returns the unavailable nodes whose copy a slot replaces by running on `node`, so that the services that share it follow:
    /// the one that it was bound to, or for an unbound slot that is the first to use an import, the lost ones.
    fn replaced_by(&self, key: &VolumeBindingKey, name: &str, node: NodeId) -> Vec<NodeId> {
        let Some(copy) = self.volume(name, node) else { return Vec::new() };
        match self.homes.get(key).map(|home| home.node) {
            Some(old) if old == node || is_available(self, old) || copy.contents == Contents::External => {
                Vec::new()
            }
            // Services of other stacks may keep their own data under the same host path.
            Some(old) if is_host_path(name) && !self.is_of_one_stack(name, old) => Vec::new(),
            Some(old) => vec![old],
            None if copy.status == Status::Imported => {
                self.volumes_named(name).filter(|it| it.is_lost(self)).map(|it| it.node).collect()
            }
            None => Vec::new(),
        }
    }

    fn is_of_one_stack(&self, name: &str, node: NodeId) -> bool {
        let services = self.bound_to(name, node).filter_map(|(service, _)| self.service_named(service));
        let owners = services.map(|service| stack_of(&service.spec.labels).ok_or(service.id));
        owners.collect::<BTreeSet<_>>().len() <= 1
    }

    /// Forgets the oldest homes of a task's slot, if there are too many.
    fn trim_slot(&mut self, task: &Task) {
        let current = if self.records_volumes() {
            self.claims(&task.spec).count()
        } else {
            kept_volumes(&task.spec.task).count()
        };
        let max = SLOT_MAX.max(current);
        let surplus = self.homes_in(&task.spec.name, task.slot).count().saturating_sub(max);
        if surplus == 0 {
            return;
        }
        let known = self.homes_in(&task.spec.name, task.slot);
        let mut known: Vec<(u64, VolumeBindingKey)> =
            known.map(|(key, home)| (home.since, key.clone())).collect();
        known.sort();
        for (_, key) in known.iter().take(surplus) {
            self.homes.remove_mut(key);
        }
    }

    /// Removes a slot's bindings, and abandons the copies that would attract its next task.
    pub(super) fn leave_data(&mut self, id: ServiceId, slot: SlotKey) -> Option<Event> {
        let spec = self.service(id)?.spec.clone();
        let left: Vec<VolumeBindingKey> =
            self.homes_in(&spec.name, slot).map(|(key, _)| key.clone()).collect();
        if left.is_empty() && !self.records_volumes() {
            return None;
        }
        let homes: Vec<NodeId> = self.homes_of(&spec, slot).map(|(_, node)| node).collect();
        for key in &left {
            self.homes.remove_mut(key);
        }
        self.abandon_copies(&spec, slot, &homes);
        Arc::make_mut(self.services.get_mut(&id)?).version = self.version;
        self.touch_service(id);
        Some(put(ObjectId::Service(id)))
    }

    /// Forgets what was on a node that is gone.
    pub(super) fn forget_homes_on(&mut self, node: NodeId) {
        let gone = self.homes.iter().filter(|(_, home)| home.node == node).map(|(key, _)| key.clone());
        for key in gone.collect::<Vec<_>>() {
            self.homes.remove_mut(&key);
            if let Some(&service) = self.service_names.get(&key.service) {
                self.touch_service(service);
            }
        }
    }

    /// Forgets the oldest homes of services that are gone, if there are too many. To be called when a service goes.
    pub(super) fn trim_homes(&mut self, gone: &Name) {
        if self.homes.size() <= LEFT_MAX || self.homes_from(gone).next().is_none() {
            return;
        }
        let left = self.homes.iter().filter(|(key, _)| !self.service_names.contains_key(&key.service));
        let mut left: Vec<(u64, VolumeBindingKey)> =
            left.map(|(key, home)| (home.since, key.clone())).collect();
        left.sort();
        let surplus = left.len().saturating_sub(LEFT_MAX);
        for (_, key) in left.iter().take(surplus) {
            self.homes.remove_mut(key);
        }
    }

    /// The homes of one slot.
    fn homes_in(
        &self,
        service: &Name,
        slot: SlotKey,
    ) -> impl Iterator<Item = (&VolumeBindingKey, &VolumeBinding)> {
        let first = VolumeBindingKey { service: service.clone(), slot, volume: String::new() };
        self.homes.range(first..).take_while(move |(key, _)| key.service == *service && key.slot == slot)
    }

    /// The homes of a service's slots.
    fn homes_from(&self, service: &Name) -> impl Iterator<Item = (&VolumeBindingKey, &VolumeBinding)> {
        let first =
            VolumeBindingKey { service: service.clone(), slot: SlotKey::Replica(0), volume: String::new() };
        self.homes.range(first..).take_while(move |(key, _)| key.service == *service)
    }
}
