//! The replicated records of backups: policies, the bucket, and each volume's snapshots.

pub use super::volume_operations::{
    Operation, OperationId, OperationKind, OperationVolume, Part, Phase, StackScope,
};

use super::{
    replication::{Replication, ReplicationChange},
    volumes::{Owner, VolumeRecord},
};
use proto::model::{
    BackupMode, BackupPolicy, BackupTarget, Id, NodeId, ServiceId, Timestamp, host_path::storage_name,
    id::Kind,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The ID of a backup set.
pub type SetId = Id<BackupSet>;

impl Kind for BackupSet {
    const NAME: &'static str = "backup set";
}

/// The part of the state that [`State::backups`](crate::state::State::backups) returns.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeBackups {
    /// The policy of volumes in which services keep data, unless they have their own. Without one, snapshots are automatic.
    pub default_policy: Option<StoredPolicy>,
    /// By volume name, which may be a template.
    pub policies: BTreeMap<String, Arc<StoredPolicy>>,
    /// The bucket.
    pub target: Option<BackupTarget>,
    /// When the bucket's URL last changed.
    pub target_since: Timestamp,
    /// Whether the cluster was restored from the bucket, and not resumed. The bucket is read-only, and nothing is scheduled.
    pub is_standby: bool,
    /// Whether no task is assigned to a node.
    pub holds_services: bool,
    /// The sets that await an automatic restore. Their tasks stay pending. The switch of a restore removes its sets.
    pub awaiting_restore: BTreeSet<SetId>,
    /// The copy of the cluster state in the bucket.
    pub cluster_copy: ClusterCopy,
    /// The snapshots of each volume.
    pub sets: BTreeMap<SetId, Arc<BackupSet>>,
    /// Running and recent operations.
    pub operations: BTreeMap<OperationId, Arc<Operation>>,
    /// Old copies that are yet to be renamed or removed.
    pub retirements: Vec<Retirement>,
    /// Replicated volumes. Needs feature level 14.
    #[serde(default, skip_serializing_if = "Replication::is_unused")]
    pub replication: Replication,
    /// The steps that restored data has not seen, each with the task version that has completed. Needs feature level 15.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unseen_steps: BTreeMap<ServiceId, u64>,
    /// The worker that holds the backups of the state, and their key. Needs feature level 15.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_holder: Option<StateHolder>,
    /// Whether a user has read the backup key. Needs feature level 15.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_key_exported: bool,
}

/// A worker from which the cluster can be restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateHolder {
    /// The node.
    pub node: NodeId,
    /// Its copy of the state.
    pub copy: ClusterCopy,
}

/// A policy with its origin.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredPolicy {
    /// The policy.
    pub policy: BackupPolicy,
    /// The stack whose Compose file declares it.
    pub stack: Option<String>,
    /// When its schedule was set.
    pub since: Timestamp,
    /// Always set, and unused. Version 0.4 omits host paths and anonymous volumes from a default policy without it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub covers_all_storage: bool,
}

/// The outcome of writing the cluster state to the bucket or its holder.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterCopy {
    /// The time of the last good copy.
    pub at: Option<Timestamp>,
    /// Why the last attempt failed.
    pub error: Option<String>,
}

/// The snapshots of one volume. It follows moves and restores, and outlives the volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSet {
    /// Its ID, from which the password of its repositories is derived.
    pub id: SetId,
    /// The version of the state at its last change; zero if it is not stored yet.
    pub version: u64,
    /// When it was created.
    pub created_at: Timestamp,
    /// The volume's name.
    pub name: String,
    /// The volume's owner.
    pub owner: Owner,
    /// The volume's labels, which a restored volume gets.
    pub labels: BTreeMap<String, String>,
    /// The node that has or last had the volume.
    pub node: NodeId,
    /// That node's hostname.
    pub hostname: String,
    /// Newest first.
    pub snapshots: Vec<Snapshot>,
    /// The repositories that have or had snapshots.
    pub repositories: BTreeSet<Location>,
    /// The repositories that failed verification, with the cause.
    pub damaged: Vec<(Location, String)>,
    /// When a snapshot was last started.
    pub attempted_at: Option<Timestamp>,
    /// How many snapshots have failed in a row.
    pub failures: u32,
    /// Why the last snapshot failed.
    pub error: Option<String>,
    /// When maintenance was last started.
    pub maintained_at: Option<Timestamp>,
    /// Why the last maintenance or verification failed.
    pub maintenance_error: Option<String>,
    /// When maintenance or a verification last succeeded.
    pub verified_at: Option<Timestamp>,
    /// How many maintenance runs have failed in a row. This field and the following ones need feature level 14.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub maintenance_failures: u32,
    /// The damaged repositories that new ones have replaced, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replacements: Vec<Replacement>,
    /// The last time that damage destroyed the only copies of snapshots, and their number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destroyed: Option<(Timestamp, usize)>,
    /// The snapshot to return to, if the volume has lost its data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<DataLoss>,
    /// Whether the volume was removed with a stack whose TTL expired, so that the set is to be removed too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_expired: bool,
    /// Whether a scheduled snapshot of its whole stack has failed, so that the volume's own is due now.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_due_alone: bool,
    /// How many automatic snapshots in a row have exceeded the pause or the space. This field and the following ones need feature
    /// level 15.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub overruns: u32,
    /// Whether it is of a host directory outside its project, which no admin has named in a snapshot or a policy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unrequested: bool,
    /// When maintenance found that its volume is gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub orphaned_at: Option<Timestamp>,
}

fn is_zero(count: &u32) -> bool {
    *count == 0
}

/// The replacement of a damaged repository by the next generation at the same location.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    /// The location of both repositories.
    pub location: Location,
    /// When the new one took over.
    pub at: Timestamp,
    /// Whether the damaged one has snapshots that could not be copied. It then stays, because restic may still recover them.
    pub has_unsaved: bool,
    /// Whether the damaged one has been deleted.
    pub is_deleted: bool,
}

/// The last snapshot from before a volume's data was given up, removed or mostly deleted. It does not expire.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataLoss {
    /// The snapshot's ID.
    pub snapshot: String,
    /// When a snapshot found most of the data gone. `None` if a user gave it up or removed it.
    pub detected_at: Option<Timestamp>,
}

/// Where a repository is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Location {
    /// On a holder.
    Node(NodeId),
    /// In the bucket.
    Bucket,
}

/// A volume's data at one time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// Its ID, which volumes that were captured together share.
    pub id: String,
    /// When it was taken.
    pub created_at: Timestamp,
    /// How it was taken.
    pub mode: BackupMode,
    /// The size of its files; zero if it is only known from a listing.
    pub size_bytes: u64,
    /// What it added to the first repository.
    pub added_bytes: u64,
    /// How long the writers were frozen.
    pub pause_ms: i64,
    /// The repositories that have it.
    pub locations: BTreeSet<Location>,
    /// Whether retention keeps it for the whole period: a user took it, or it is the last one of data that was replaced or removed.
    pub is_pinned: bool,
    /// Whether no user or policy asked for it. Needs feature level 15.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_automatic: bool,
    /// The nodes that have no space for it. It expires there, and is not copied to them. Needs feature level 15.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub evicted_from: BTreeSet<NodeId>,
}

/// A copy that must not be used again under its name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retirement {
    /// The volume's name.
    pub name: String,
    /// The node that has the copy.
    pub node: NodeId,
    /// The volume's owner.
    pub owner: Owner,
    /// Its new name.
    pub keep_as: String,
    /// Whether the leader removes it after the retention period, because the same data is on another node. Its node expires the others.
    pub expires: bool,
    /// When it was renamed. Until then, no task is assigned to it.
    pub renamed_at: Option<Timestamp>,
}

/// A part of [`Change::ChangeBackups`](crate::state::Change::ChangeBackups).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupChange {
    /// Sets or removes a policy.
    SetPolicy {
        /// The volume; `None` for the default.
        volume: Option<String>,
        /// The policy.
        policy: Option<Box<StoredPolicy>>,
    },
    /// Sets or removes the bucket. Another URL forgets what the old bucket has.
    SetTarget {
        /// The bucket.
        target: Option<BackupTarget>,
        /// The leader's time.
        at: Timestamp,
    },
    /// Sets [`VolumeBackups::is_standby`].
    SetStandby(bool),
    /// Sets [`VolumeBackups::holds_services`].
    HoldServices(bool),
    /// Adds a set to [`VolumeBackups::awaiting_restore`], or removes it.
    AwaitRestore {
        /// The set.
        set: SetId,
        /// Whether it is added.
        is_awaited: bool,
    },
    /// Sets [`VolumeBackups::cluster_copy`].
    SetClusterCopy(ClusterCopy),
    /// Adds or replaces a set. Rejected as stale unless the stored one has its `version`.
    PutSet(Box<BackupSet>),
    /// Removes a set.
    RemoveSet(SetId),
    /// Adds or replaces an operation. Rejected as stale unless the stored one has its `version`, or if it is new and another
    /// operation on one of its volumes has changed since it was planned.
    PutOperation(Box<Operation>),
    /// Adds or replaces the retirement with its node and `keep_as`.
    PutRetirement(Retirement),
    /// Removes a retirement.
    RemoveRetirement {
        /// Its node.
        node: NodeId,
        /// Its new name.
        keep_as: String,
    },
    /// Changes [`VolumeBackups::replication`]. Needs feature level 14.
    Replication(ReplicationChange),
    /// Sets [`VolumeBackups::unseen_steps`].
    SetUnseenSteps(BTreeMap<ServiceId, u64>),
    /// Sets or removes [`VolumeBackups::state_holder`].
    SetStateHolder(Option<NodeId>),
    /// Records the outcome of a copy to a node, if that is still the holder.
    SetHolderCopy(StateHolder),
    /// Sets [`VolumeBackups::is_key_exported`].
    ExportKey,
}

impl VolumeBackups {
    /// Returns whether no backup feature has left anything in the state.
    pub(crate) fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the bucket's location, if there is one and it may be written.
    pub fn writable_bucket(&self) -> Option<Location> {
        (self.target.is_some() && !self.is_standby).then_some(Location::Bucket)
    }

    /// Gives new settings of the bucket the current verification limit, unless they have their own.
    pub fn inherit_verify_limit(&self, target: BackupTarget) -> BackupTarget {
        let current = self.target.as_ref().and_then(|it| it.verify_limit_bytes);
        BackupTarget { verify_limit_bytes: target.verify_limit_bytes.or(current), ..target }
    }

    /// Returns whether a node's copy is yet to be renamed.
    pub fn is_retiring(&self, name: &str, node: NodeId) -> bool {
        self.retirements.iter().any(|it| it.renamed_at.is_none() && it.node == node && it.name == name)
    }

    /// Returns a set.
    pub fn set(&self, id: SetId) -> Option<&BackupSet> {
        self.sets.get(&id).map(AsRef::as_ref)
    }

    /// Returns the sets of the volumes with a name.
    pub fn sets_named<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a BackupSet> {
        self.sets.values().map(|set| &**set).filter(move |set| set.name == name)
    }

    /// Returns a running or recent operation.
    pub fn operation(&self, id: OperationId) -> Option<&Operation> {
        self.operations.get(&id).map(AsRef::as_ref)
    }

    /// Returns the operations that have not finished.
    pub fn active(&self) -> impl Iterator<Item = &Operation> {
        self.operations.values().map(|it| &**it).filter(|it| !it.is_finished())
    }
}

impl BackupSet {
    /// Returns a set without snapshots.
    pub fn new(id: SetId, copy: &VolumeRecord, now: Timestamp) -> Self {
        Self {
            id,
            version: 0,
            created_at: now,
            name: copy.name.clone(),
            owner: copy.owner.clone(),
            labels: BTreeMap::new(),
            node: copy.node,
            hostname: copy.hostname.clone(),
            snapshots: Vec::new(),
            repositories: BTreeSet::new(),
            damaged: Vec::new(),
            attempted_at: None,
            failures: 0,
            error: None,
            maintained_at: None,
            maintenance_error: None,
            verified_at: None,
            maintenance_failures: 0,
            replacements: Vec::new(),
            destroyed: None,
            loss: None,
            is_expired: false,
            is_due_alone: false,
            overruns: 0,
            is_unrequested: false,
            orphaned_at: None,
        }
    }

    /// Returns how often the repository at a location was replaced.
    pub fn generation(&self, location: Location) -> usize {
        self.replacements.iter().filter(|it| it.location == location).count()
    }

    /// Returns the path of the current repository at a location.
    pub fn repository(&self, location: Location) -> String {
        self.repository_path(self.generation(location))
    }

    /// Returns the path of a generation of its repositories. It ends with the ID, from which users derive the password.
    pub fn repository_path(&self, generation: usize) -> String {
        let suffix = if generation == 0 { String::new() } else { format!(".{generation}") };
        format!("volumes/{}{suffix}-{}", storage_name(&self.name), self.id)
    }

    /// Returns a snapshot by its full ID.
    pub fn snapshot(&self, id: &str) -> Option<&Snapshot> {
        self.snapshots.iter().find(|snapshot| snapshot.id == id)
    }

    /// Returns whether a repository failed verification.
    pub fn is_damaged(&self, location: Location) -> bool {
        self.damaged.iter().any(|(damaged, _)| *damaged == location)
    }

    /// Returns whether an undamaged repository has a snapshot.
    pub fn is_good(&self, snapshot: &Snapshot) -> bool {
        snapshot.locations.iter().any(|&location| !self.is_damaged(location))
    }

    /// Keeps the last snapshot of data that is gone from being displaced by those of its successor.
    pub(crate) fn pin_newest(&mut self) {
        if let Some(newest) = self.snapshots.first_mut() {
            newest.is_pinned = true;
        }
    }

    /// Returns the last snapshot from before a loss of the volume's data, if it still exists.
    pub fn before_loss(&self) -> Option<&Snapshot> {
        self.snapshot(&self.loss.as_ref()?.snapshot)
    }

    /// Records that a user gave up or removed the volume's data. An earlier loss stays, since its snapshot has more.
    pub(crate) fn record_removal(&mut self) {
        if self.before_loss().is_none() {
            self.loss =
                self.snapshots.first().map(|it| DataLoss { snapshot: it.id.clone(), detected_at: None });
        }
    }

    /// Forgets a repository, and the snapshots that no other one has.
    pub fn remove_repository(&mut self, location: Location) {
        self.repositories.remove(&location);
        self.damaged.retain(|(damaged, _)| *damaged != location);
        self.snapshots.retain_mut(|snapshot| {
            snapshot.locations.remove(&location);
            !snapshot.locations.is_empty()
        });
    }
}
