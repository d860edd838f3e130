//! Volume bindings: the node that holds each slot's volume data, which is where its task last ran. The slot's
//! next task is scheduled there.
//!
//! A home outlives the service, as the volume does: who removes a service and creates it again finds its data again.

use super::{Event, ObjectId, State, apply::put};
use crate::orchestrator::{slots::is_live, volume_binding::kept_volumes};
use proto::model::{
    Name, NodeId, REVISIONS_MAX, ServiceId, ServiceSpec, SlotKey, Task, TaskId, cluster::HOMES_LEVEL,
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

/// Where it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct VolumeBinding {
    node: NodeId,
    /// The version of the state in which a task was last seen to begin there.
    since: u64,
}

impl State {
    /// The volumes that a new task of a slot has to find again, with the nodes that have them.
    pub fn homes_of<'a>(
        &self,
        spec: &'a ServiceSpec,
        slot: SlotKey,
    ) -> impl Iterator<Item = (&'a str, NodeId)> {
        kept_volumes(&spec.task).filter_map(move |volume| {
            let key = VolumeBindingKey { service: spec.name.clone(), slot, volume: volume.to_owned() };
            Some((volume, self.homes.get(&key)?.node))
        })
    }

    /// The slots of a service that have data on a node, also of volumes that the service does not use now.
    pub fn slots_with_data(&self, service: &Name) -> BTreeSet<SlotKey> {
        self.homes_from(service).map(|(key, _)| key.slot).collect()
    }

    /// Notes where a slot has its data once its task runs. One that is not wanted any more tells nothing: another may run
    /// elsewhere by now.
    pub(super) fn note_home(&mut self, task: TaskId) {
        // Older programs would not.
        if self.cluster().is_some_and(|cluster| cluster.feature_level >= HOMES_LEVEL)
            && let Some(task) = self.task(task).filter(|task| is_live(task)).cloned()
        {
            self.settle_down(&task);
        }
    }

    /// Notes the same of all tasks, once every program does so. Of those of a slot the newest counts.
    pub(super) fn note_all_homes(&mut self) {
        let mut ran: Vec<_> = self.tasks().filter(|task| task.status.running_at.is_some()).cloned().collect();
        ran.sort_by_key(|task| (task.created_at, task.id));
        ran.iter().for_each(|task| self.settle_down(task));
    }

    fn settle_down(&mut self, task: &Task) {
        let (Some(node), SlotKey::Replica(_)) = (task.node, task.slot) else { return };
        if self.node(node).is_none() {
            return;
        }
        for volume in kept_volumes(&task.spec.task) {
            let (service, slot) = (task.spec.name.clone(), task.slot);
            let key = VolumeBindingKey { service, slot, volume: volume.to_owned() };
            self.homes.insert_mut(key, VolumeBinding { node, since: self.version });
        }
        self.trim_slot(task);
    }

    /// Forgets the oldest homes of a task's slot, if there are too many.
    fn trim_slot(&mut self, task: &Task) {
        let max = SLOT_MAX.max(kept_volumes(&task.spec.task).count());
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

    /// Lets go of what a slot has on its node.
    pub(super) fn leave_data(&mut self, id: ServiceId, slot: SlotKey) -> Option<Event> {
        let name = self.service(id)?.spec.name.clone();
        let left: Vec<VolumeBindingKey> = self.homes_in(&name, slot).map(|(key, _)| key.clone()).collect();
        if left.is_empty() {
            return None;
        }
        for key in &left {
            self.homes.remove_mut(key);
        }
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
