//! Stores the records of volume backups, and keeps them in step with volumes, stacks and nodes.

use super::{
    ObjectId, Refusal, State,
    invariants::replication::awaits_replication,
    levels::STORAGE_LEVEL,
    records::{
        backups::{
            BackupChange, BackupSet, ClusterCopy, Location, Operation, Phase, StateHolder, VolumeBackups,
        },
        volumes::{Status, VolumeRecord},
    },
};
use proto::model::NodeId;
use std::{cmp::Reverse, sync::Arc};

/// How many finished operations are kept of each class: scheduled or not, with leftovers or without.
const HISTORY_MAX: usize = 32;

impl State {
    /// Returns the policies, snapshots and operations of volumes. The pointer changes whenever they do.
    pub fn backups(&self) -> &Arc<VolumeBackups> {
        &self.backups
    }

    /// Returns a copy in which no task is held, for scheduling trials.
    pub(crate) fn without_backups(&self) -> State {
        State { backups: Arc::default(), ..self.clone() }
    }

    pub(super) fn change_backups(&mut self, change: &BackupChange) -> Result<(), Refusal> {
        // A conversion may have been committed since the operation was allowed to begin.
        if let BackupChange::PutOperation(operation) = change
            && operation.phase == Phase::Running
            && self.backups.operation(operation.id).is_some_and(|known| known.phase == Phase::Queued)
            && awaits_replication(self, operation)
        {
            return Err(Refusal::Stale {
                object: ObjectId::Cluster,
                expected: operation.version,
                found: self.version,
            });
        }
        let (version, backups) = (self.version, Arc::make_mut(&mut self.backups));
        match change {
            BackupChange::SetPolicy { volume, policy } => match (volume, policy.as_deref().cloned()) {
                (None, policy) => backups.default_policy = policy,
                (Some(volume), Some(policy)) => _ = backups.policies.insert(volume.clone(), Arc::new(policy)),
                (Some(volume), None) => _ = backups.policies.remove(volume),
            },
            BackupChange::SetTarget { target, at } => {
                let is_other = backups.target.as_ref().map(|it| &it.url) != target.as_ref().map(|it| &it.url);
                backups.target.clone_from(target);
                if is_other {
                    (backups.target_since, backups.cluster_copy) = (*at, ClusterCopy::default());
                    self.remove_repositories(Location::Bucket);
                }
            }
            BackupChange::Replication(change) => self.change_replication(change)?,
            BackupChange::SetUnseenSteps(steps) => backups.unseen_steps.clone_from(steps),
            BackupChange::SetStateHolder(node) => {
                let node = node.filter(|it| self.nodes.contains_key(it));
                backups.state_holder = node.map(|node| StateHolder { node, copy: ClusterCopy::default() });
            }
            BackupChange::SetHolderCopy(new) => {
                if let Some(holder) = backups.state_holder.as_mut().filter(|it| it.node == new.node) {
                    holder.clone_from(new);
                }
            }
            BackupChange::ExportKey => backups.is_key_exported = true,
            BackupChange::SetStandby(is_standby) => backups.is_standby = *is_standby,
            BackupChange::HoldServices(holds) => backups.holds_services = *holds,
            BackupChange::AwaitRestore { set, is_awaited: true } => _ = backups.awaiting_restore.insert(*set),
            BackupChange::AwaitRestore { set, is_awaited: false } => _ = backups.awaiting_restore.remove(set),
            BackupChange::SetClusterCopy(copy) => backups.cluster_copy = copy.clone(),
            BackupChange::PutSet(set) => {
                check_version(set.version, backups.set(set.id).map_or(0, |known| known.version))?;
                let mut set = BackupSet { version, ..BackupSet::clone(set) };
                // A step may finish after its holder or the bucket was removed.
                for location in set.repositories.clone() {
                    let exists = match location {
                        Location::Node(node) => self.nodes.contains_key(&node),
                        Location::Bucket => backups.target.is_some(),
                    };
                    if !exists {
                        set.remove_repository(location);
                    }
                }
                backups.sets.insert(set.id, Arc::new(set));
            }
            BackupChange::RemoveSet(id) => {
                backups.sets.remove(id);
                backups.awaiting_restore.remove(id);
            }
            BackupChange::PutOperation(operation) => put_operation(backups, operation, version)?,
            BackupChange::PutRetirement(new) => {
                backups.retirements.retain(|it| it.node != new.node || it.keep_as != new.keep_as);
                if self.nodes.contains_key(&new.node) {
                    backups.retirements.push(new.clone());
                }
            }
            BackupChange::RemoveRetirement { node, keep_as } => {
                backups.retirements.retain(|it| it.node != *node || it.keep_as != *keep_as);
            }
        }
        Ok(())
    }

    /// Applies to the backups what follows from a record that is about to be stored.
    pub(super) fn update_backups_of(&mut self, record: &VolumeRecord) {
        let Some(known) = self.volume(&record.name, record.node) else { return };
        let (owner, status) = (known.owner.clone(), known.status);
        let is_its =
            |set: &BackupSet| set.name == record.name && set.node == record.node && set.owner == owner;
        if record.status != status && matches!(record.status, Status::Abandoned | Status::Imported) {
            self.edit_sets(&is_its, &BackupSet::pin_newest);
        }
        if record.status != status && record.status == Status::Abandoned && self.has_level(STORAGE_LEVEL) {
            self.edit_sets(&is_its, &BackupSet::record_removal);
        }
        if record.owner != owner {
            self.edit_sets(&is_its, &|set| set.owner = record.owner.clone());
        }
        // A renamed copy that is used again no longer expires.
        if record.status == Status::Used
            && self.backups.retirements.iter().any(|it| it.keep_as == record.name)
        {
            Arc::make_mut(&mut self.backups)
                .retirements
                .retain(|it| it.renamed_at.is_none() || it.keep_as != record.name);
        }
    }

    /// Keeps the snapshots of a copy whose record was removed, and drops what has no use without it.
    pub(super) fn detach_backups_of(&mut self, name: &str, node: NodeId) {
        if self.backups.sets_named(name).next().is_none() && !self.backups.policies.contains_key(name) {
            return;
        }
        let is_its = |set: &BackupSet| set.name == name && set.node == node;
        self.edit_sets(&is_its, &BackupSet::pin_newest);
        if self.has_level(STORAGE_LEVEL) {
            self.edit_sets(&is_its, &BackupSet::record_removal);
        }
        let is_last = self.volumes_named(name).next().is_none();
        let backups = Arc::make_mut(&mut self.backups);
        // A state from the bucket may not know a set's snapshots yet.
        if !backups.is_standby {
            backups.sets.retain(|_, set| !is_its(set) || !set.repositories.is_empty());
        }
        // Snapshots reserve the name. Without them, the policy's commands could come to run in another stack.
        if is_last && backups.sets_named(name).next().is_none() {
            backups.policies.retain(|volume, policy| volume != name || policy.stack.is_some());
        }
    }

    /// Removes the policies that a removed stack declared.
    pub(super) fn remove_policies_of(&mut self, stack: &str) {
        Arc::make_mut(&mut self.backups).policies.retain(|_, policy| policy.stack.as_deref() != Some(stack));
        self.replication_mut().policies.retain(|_, policy| policy.stack.as_deref() != Some(stack));
    }

    /// Forgets the repositories and old copies on a node that is being removed.
    pub(super) fn lose_backups_on(&mut self, node: NodeId) {
        self.remove_repositories(Location::Node(node));
        let backups = Arc::make_mut(&mut self.backups);
        backups.retirements.retain(|it| it.node != node);
        backups.state_holder.take_if(|it| it.node == node);
    }

    fn remove_repositories(&mut self, location: Location) {
        self.edit_sets(&|set| set.repositories.contains(&location), &|set| set.remove_repository(location));
    }

    fn edit_sets(&mut self, selects: &dyn Fn(&BackupSet) -> bool, edit: &dyn Fn(&mut BackupSet)) {
        for set in Arc::make_mut(&mut self.backups).sets.values_mut().filter(|set| selects(set)) {
            let set = Arc::make_mut(set);
            edit(set);
            set.version = self.version;
        }
    }
}

fn put_operation(backups: &mut VolumeBackups, operation: &Operation, version: u64) -> Result<(), Refusal> {
    check_version(operation.version, backups.operation(operation.id).map_or(0, |known| known.version))?;
    if operation.version == 0 {
        let conflicting = backups.operations.values().filter(|other| other.conflicts_with(operation));
        check_version(
            operation.sequence,
            conflicting.map(|other| other.version).fold(operation.sequence, u64::max),
        )?;
    }
    backups.operations.insert(operation.id, Arc::new(Operation { version, ..operation.clone() }));
    let class = |it: &Operation| (it.is_scheduled, it.has_leftovers);
    let finished = backups.operations.values().filter(|it| it.is_finished() && class(it) == class(operation));
    let mut finished = Vec::from_iter(finished.map(|it| (Reverse(it.version), it.id)));
    finished.sort_unstable();
    for (_, id) in finished.iter().skip(HISTORY_MAX) {
        backups.operations.remove(id);
    }
    Ok(())
}

/// Sets and operations have no [`ObjectId`], so a conflict is reported as the cluster's.
fn check_version(expected: u64, found: u64) -> Result<(), Refusal> {
    if expected == found {
        Ok(())
    } else {
        Err(Refusal::Stale { object: ObjectId::Cluster, expected, found })
    }
}
