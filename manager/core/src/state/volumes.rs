//! Stores the volume records, and keeps them in step with tasks and nodes.

use super::{
    State,
    derived::{
        claims::{is_host_path, mounted_name, named_sources},
        nodes::is_available,
        tasks::{holds_node, is_live, runs},
        volume_usage::{is_mounted, owner_of_new_copy, tasks_on_copy},
    },
    invariants::replication::may_convert_first,
    records::volumes::{Contents, Owner, Status, Storage, VolumeChange, VolumeRecord},
};
use proto::model::{Id, MountKind, NodeId, ServiceSpec, SlotKey, Task, TaskId, TaskState, stack::stack_of};
use std::sync::Arc;

impl State {
    /// Returns all records, by name and node.
    pub fn volumes(&self) -> impl Iterator<Item = &VolumeRecord> {
        self.volumes.values().map(AsRef::as_ref)
    }

    /// Returns the copies of a volume or host path.
    pub fn volumes_named<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a VolumeRecord> + use<'a> {
        let name = name.to_owned();
        let rest = self.volumes.range((name.clone(), Id::from_bits(0))..);
        rest.map(|(_, record)| &**record).take_while(move |record| record.name == name)
    }

    /// Returns the records whose names start with a prefix.
    pub(crate) fn volumes_from<'a>(&'a self, prefix: &str) -> impl Iterator<Item = &'a VolumeRecord> {
        let rest = self.volumes.range((prefix.to_owned(), Id::from_bits(0))..);
        rest.map(|(_, record)| &**record).take_while(move |record| record.name.starts_with(prefix))
    }

    /// Returns a node's copy of a volume or host path.
    pub fn volume(&self, name: &str, node: NodeId) -> Option<&VolumeRecord> {
        self.volumes.get(&(name.to_owned(), node)).map(AsRef::as_ref)
    }

    pub(super) fn change_volume(&mut self, change: &VolumeChange) {
        match change {
            VolumeChange::Put(record) => {
                let known = self.volume(&record.name, record.node);
                if known.map_or(!record.is_lost(self), |known| known.version <= record.version) {
                    self.put_volume(record.clone());
                }
            }
            VolumeChange::Remove { name, node, as_of } => {
                if self.volume(name, *node).is_some_and(|known| known.version <= *as_of) {
                    self.remove_volume(name, *node);
                }
            }
            VolumeChange::Replace { name, from, to } => {
                self.replace_volume(name, *from, *to);
                self.exclude_from_failover(name, *from);
            }
            VolumeChange::Declare { name, is_external } => {
                let copies: Vec<VolumeRecord> = self.volumes_named(name).cloned().collect();
                for copy in copies {
                    self.put_volume(VolumeRecord { is_declared_external: *is_external, ..copy });
                }
            }
        }
    }

    pub(super) fn put_volume(&mut self, record: VolumeRecord) {
        self.update_backups_of(&record);
        let key = (record.name.clone(), record.node);
        self.volumes.insert_mut(key, Arc::new(VolumeRecord { version: self.version, ..record }));
    }

    fn remove_volume(&mut self, name: &str, node: NodeId) {
        self.volumes.remove_mut(&(name.to_owned(), node));
        self.rebind(name, node, None);
        self.detach_backups_of(name, node);
        self.detach_replication_of(name);
    }

    pub(super) fn replace_volume(&mut self, name: &str, from: NodeId, to: NodeId) {
        self.rebind(name, from, Some(to));
        self.abandon_volume(name, from);
    }

    fn abandon_volume(&mut self, name: &str, node: NodeId) {
        let Some(record) = self.volume(name, node).cloned() else { return };
        if record.is_lost(self) && self.bound_to(name, node).next().is_none() {
            self.remove_volume(name, node);
        } else {
            self.put_volume(VolumeRecord { status: Status::Abandoned, ..record });
        }
    }

    /// Keeps tasks from failing over to a host path that the user has given up.
    fn exclude_from_failover(&mut self, name: &str, node: NodeId) {
        if let Some(record) = self.volume(name, node).cloned() {
            self.put_volume(VolumeRecord { is_provided: false, ..record });
        }
    }

    /// Records the copies of a task that was just assigned: it may write to them before any report arrives.
    pub(super) fn record_assignment(&mut self, task: TaskId) {
        if let Some(task) = self.task(task).filter(|task| holds_node(task)).cloned() {
            self.record_copies(&task);
        }
    }

    /// Records the copies that a task mounts, and marks them as used if it has run or waits for their conversion.
    pub(super) fn record_copies(&mut self, task: &Task) {
        let node = task.node.and_then(|node| self.node(node)).filter(|_| self.records_volumes());
        let Some(node) = node.cloned() else { return };
        let is_used = task.status.running_at.is_some()
            || task.status.state == TaskState::Ready && may_convert_first(self, task);
        for (source, mount) in named_sources(&task.spec) {
            let claim = self.claims(&task.spec).find(|claim| claim.source == source && claim.binds);
            let name = mounted_name(source, &task.spec.name, task.slot);
            let Some(name) = name.filter(|name| claim.is_some() || !is_host_path(name)) else { continue };
            let mut record = self.volume(&name, node.id).cloned().unwrap_or_else(|| VolumeRecord {
                is_provided: claim.is_some_and(|claim| !claim.creates),
                ..VolumeRecord::new(&name, &node)
            });
            if record.owner == Owner::None && stack_of(&task.spec.labels).is_some() {
                record.owner = owner_of_new_copy(self, &name, Some(&task.spec));
            }
            // Counting an unwritten anonymous volume as data would turn an update in progress into stop-first.
            let stays_unwritten = self.dispensable_home(&task.spec, task.slot, source) == Some(node.id)
                && tasks_on_copy(self, &name, node.id).any(|other| other.id != task.id && runs(self, other));
            let is_device = self.claims(&task.spec).any(|claim| claim.source == source && claim.is_device);
            if is_device && record.storage == Storage::Named {
                record.storage = Storage::HostDirectory;
            }
            if !is_device
                && matches!(&mount.kind, MountKind::Volume { options, .. } if options.is_elsewhere())
            {
                record.contents = Contents::External;
            } else if record.contents == Contents::Empty && !mount.read_only && !stays_unwritten {
                (record.contents, record.is_observed) = (Contents::Data, false);
            }
            if is_used {
                record.status = Status::Used;
            } else if record.status == Status::Abandoned {
                record.status = Status::Unused;
            }
            self.put_volume(record);
        }
    }

    /// Counts the anonymous volumes of a slot that was stopped as written until the next observation. Otherwise nothing would
    /// protect the task's last writes.
    pub(super) fn record_last_exit(&mut self, task: TaskId) {
        let Some(task) = self.task(task).cloned() else { return };
        for source in task.spec.task.container.mounts.iter().filter_map(|mount| mount.kept_anonymous()) {
            if let Some(node) = self.dispensable_home(&task.spec, task.slot, source)
                && task.node == Some(node)
                && is_available(self, node)
                && !self.tasks_in(task.service, task.slot).any(|other| is_live(other))
                && let Some(name) = mounted_name(source, &task.spec.name, task.slot)
                && let Some(copy) = self.volume(&name, node).cloned()
            {
                self.put_volume(VolumeRecord { contents: Contents::Data, is_observed: false, ..copy });
            }
        }
    }

    /// Undoes what was inferred from the assignment of a rejected task, so that its replacement can try another node.
    pub(super) fn record_rejection(&mut self, task: TaskId) {
        let Some((node, task)) = self.task(task).and_then(|task| Some((task.node?, task.clone()))) else {
            return;
        };
        for (source, _) in named_sources(&task.spec) {
            let copy =
                mounted_name(source, &task.spec.name, task.slot).and_then(|name| self.volume(&name, node));
            if let Some(copy) = copy.filter(|copy| !copy.is_observed && copy.status == Status::Unused)
                && tasks_on_copy(self, &copy.name, node).all(|task| task.status.state == TaskState::Rejected)
            {
                self.put_volume(VolumeRecord {
                    contents: Contents::Empty,
                    is_provided: copy.is_provided
                        && self.claims(&task.spec).any(|it| it.source == source && it.creates),
                    ..copy.clone()
                });
            }
        }
    }

    /// Abandons the copies that would hold a slot after `service leave-data`. `homes` are the nodes that it was bound to.
    pub(super) fn abandon_copies(&mut self, spec: &ServiceSpec, slot: SlotKey, homes: &[NodeId]) {
        for claim in self.claims(spec).filter(|claim| claim.binds || homes.is_empty()) {
            let Some(name) = mounted_name(claim.source, &spec.name, slot) else { continue };
            let is_left = |copy: &&VolumeRecord| {
                let mut tasks = tasks_on_copy(self, &copy.name, copy.node);
                if tasks.any(|task| task.spec.name != spec.name && is_live(task) && runs(self, task)) {
                    return false;
                }
                if copy.status == Status::Imported || !claim.binds {
                    return homes.is_empty() && !is_available(self, copy.node);
                }
                let is_alternative =
                    copy.is_provided && is_available(self, copy.node) || is_mounted(self, copy);
                homes.is_empty() || homes.contains(&copy.node) || !is_alternative
            };
            let left: Vec<NodeId> = self.volumes_named(&name).filter(is_left).map(|copy| copy.node).collect();
            for node in left {
                self.abandon_volume(&name, node);
                self.exclude_from_failover(&name, node);
            }
        }
    }

    /// Drops the records of a node that is being removed, except for imports, volumes with a standby and local data that a slot is
    /// bound to, which become lost.
    pub(super) fn lose_volumes_on(&mut self, node: NodeId) {
        let is_needed = |copy: &VolumeRecord| {
            copy.contents != Contents::External
                && (!is_host_path(&copy.name) || self.probes_paths(node))
                && (self.bound_to(&copy.name, node).next().is_some() || copy.status == Status::Imported)
        };
        let has_standby = |copy: &VolumeRecord| {
            let standby = self.backups.replication.group_of(&copy.name, node).and_then(|it| it.pair.standby);
            copy.status != Status::Abandoned && standby.is_some_and(|it| self.node(it.node).is_some())
        };
        let dropped =
            self.volumes().filter(|copy| copy.node == node && !is_needed(copy) && !has_standby(copy));
        for name in dropped.map(|copy| copy.name.clone()).collect::<Vec<_>>() {
            self.remove_volume(&name, node);
        }
    }
}
