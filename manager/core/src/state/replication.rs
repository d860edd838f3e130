//! Stores the policies and groups of replicated volumes.

use super::{
    ObjectId, Refusal, State,
    invariants::replication::{has_running_operation, is_restored},
    records::replication::{Replication, ReplicationChange},
};
use replication_core::{
    group::{Conversion, Group, GroupId, Stage},
    pair::Phase,
};
use std::sync::Arc;

impl State {
    pub(super) fn change_replication(&mut self, change: &ReplicationChange) -> Result<(), Refusal> {
        match change {
            ReplicationChange::SetDefault(enabled) => self.replication_mut().default_enabled = Some(*enabled),
            ReplicationChange::SetPolicy { volume, policy: Some(policy) } => {
                self.replication_mut().policies.insert(volume.clone(), policy.clone());
            }
            ReplicationChange::SetPolicy { volume, policy: None } => {
                self.replication_mut().policies.remove(volume);
            }
            ReplicationChange::PutGroup { group, expected } => {
                self.check_revision(group.id, *expected)?;
                if self.backups.replication.overlaps(group) || self.disturbs_operation(group) {
                    return Err(stale(group.version, self.version));
                }
                put_group(self.replication_mut(), group);
            }
            ReplicationChange::ForgetSync(id) => _ = self.replication_mut().synced.remove(id),
            ReplicationChange::RemoveGroup { id, expected } => {
                self.check_revision(*id, Some(*expected))?;
                self.replication_mut().groups.remove(id);
                self.replication_mut().synced.remove(id);
            }
        }
        Ok(())
    }

    /// Removes a user's policy with the volume's last copy, because the name may pass to another stack.
    pub(super) fn detach_replication_of(&mut self, name: &str) {
        if self.backups.replication.policies.get(name).is_some_and(|it| it.stack.is_none())
            && self.volumes_named(name).next().is_none()
        {
            self.replication_mut().policies.remove(name);
        }
    }

    pub(super) fn replication_mut(&mut self) -> &mut Replication {
        &mut Arc::make_mut(&mut self.backups).replication
    }

    fn check_revision(&self, id: GroupId, expected: Option<(u64, u64)>) -> Result<(), Refusal> {
        let found = self.backups.replication.groups.get(&id).map(Group::revision);
        if found == expected {
            Ok(())
        } else {
            Err(stale(expected.unwrap_or_default().1, found.unwrap_or_default().1))
        }
    }

    /// Returns whether a record adds or stops a volume on which an operation has begun since it was decided.
    fn disturbs_operation(&self, group: &Group) -> bool {
        let known = self.backups.replication.groups.get(&group.id);
        !is_restored(self, group)
            && group.volumes.iter().any(|(name, stage)| {
                let stops = matches!(
                    stage,
                    Stage::Entering(Conversion::Stopping) | Stage::Leaving(Conversion::Stopping)
                );
                known.and_then(|it| it.volumes.get(name)).is_none_or(|before| stops && before != stage)
                    && has_running_operation(self, name, group.pair.primary.node)
            })
    }
}

fn put_group(replication: &mut Replication, group: &Group) {
    let known = replication.groups.insert(group.id, group.clone());
    let keeps_standby =
        known.is_some_and(|known| known.pair.members().any(|it| Some(it) == group.pair.standby));
    if matches!(group.pair.phase, Phase::InSync(_) | Phase::Handover(_)) {
        replication.synced.insert(group.id, group.volumes.keys().cloned().collect());
    } else if !keeps_standby {
        replication.synced.remove(&group.id);
    } else if let Some(names) = replication.synced.get_mut(&group.id) {
        names.retain(|name| group.volumes.contains_key(name));
    }
}

/// Groups have no [`ObjectId`], so a conflict is reported as the cluster's.
fn stale(expected: u64, found: u64) -> Refusal {
    Refusal::Stale { object: ObjectId::Cluster, expected, found }
}
