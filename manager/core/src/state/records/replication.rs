//! The policies and groups of replicated volumes. They need feature level 14.

use proto::model::NodeId;
use replication_core::group::{Group, GroupId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The stored state of volume replication.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replication {
    /// The policy of volumes in which services keep data. Unlike `None`, `false` also converts unmounted volumes back.
    pub default_enabled: Option<bool>,
    /// By volume name, which may be a template.
    pub policies: BTreeMap<String, ReplicationPolicy>,
    /// A copy is in at most one group. A group without volumes is being removed.
    pub groups: BTreeMap<GroupId, Group>,
    /// The volumes that each group's standby had when it was last in sync.
    pub synced: BTreeMap<GroupId, BTreeSet<String>>,
}

/// A volume's own policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicationPolicy {
    /// Whether the volume is replicated.
    pub enabled: bool,
    /// The stack whose Compose file declares it.
    pub stack: Option<String>,
}

/// A change to [`Replication`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicationChange {
    /// Sets the default policy.
    SetDefault(bool),
    /// Sets or removes a volume's policy.
    SetPolicy {
        /// The volume.
        volume: String,
        /// The policy.
        policy: Option<ReplicationPolicy>,
    },
    /// Adds or replaces a group. Rejected as stale if another group has one of its copies, or if a conversion would disturb an
    /// operation.
    PutGroup {
        /// The new record.
        group: Box<Group>,
        /// The revision that the stored one must have; `None` if there must be none.
        expected: Option<(u64, u64)>,
    },
    /// Records that a group's standby is inconsistent.
    ForgetSync(GroupId),
    /// Removes a group.
    RemoveGroup {
        /// Its ID.
        id: GroupId,
        /// The revision that it must have.
        expected: (u64, u64),
    },
}

impl Replication {
    pub(crate) fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the group of a node's copy, which may still be converting.
    pub fn group_of(&self, name: &str, primary: NodeId) -> Option<&Group> {
        self.groups.values().find(|it| it.pair.primary.node == primary && it.volumes.contains_key(name))
    }

    /// Returns whether another group has one of a group's copies.
    pub(crate) fn overlaps(&self, group: &Group) -> bool {
        let mut owners = group.volumes.keys().filter_map(|name| self.group_of(name, group.pair.primary.node));
        owners.any(|other| other.id != group.id)
    }

    /// Returns whether a group's standby has completed a sync that included a volume.
    pub(crate) fn has_synced(&self, group: GroupId, name: &str) -> bool {
        self.synced.get(&group).is_some_and(|names| names.contains(name))
    }
}
