//! The replicated record of one copy of a volume or host path.

use crate::state::State;
use proto::model::{Node, NodeId, Timestamp, host_path::is_host_path};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A volume or host path on one node. Equal names on two nodes are two records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeRecord {
    /// The volume's name, or an absolute host path.
    pub name: String,
    /// The node that has it.
    pub node: NodeId,
    /// The node's hostname, which is still needed after the node is removed.
    pub hostname: String,
    /// The version of the state at its last change.
    pub version: u64,
    /// The stack that it belongs to.
    pub owner: Owner,
    /// How tasks have used it.
    pub status: Status,
    /// What it held when it was last observed. A copy that a writer has mounted since counts as data.
    pub contents: Contents,
    /// Whether the node has reported it. Until then it is inferred from a task's assignment. A failover clears it on the
    /// former primary.
    pub is_observed: bool,
    /// Whether it is a host path that the user created.
    pub is_provided: bool,
    /// The node's import mark. A different time is a new import.
    pub imported_at: Option<Timestamp>,
    /// Whether its owner's Compose file declares it as `external`, so that it is never removed with the stack.
    pub is_declared_external: bool,
    /// Where its files are. Needs feature level 14.
    #[serde(default, skip_serializing_if = "Storage::is_default")]
    pub storage: Storage,
}

/// Where a node stores the files of a copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Storage {
    /// As the name implies: a volume in the data directory, or a host path at that path.
    #[default]
    Named,
    /// In the host directory that the volume binds.
    HostDirectory,
    /// In the data directory, because a host directory was moved or restored to this node.
    Moved,
}

impl Storage {
    fn is_default(&self) -> bool {
        *self == Self::Named
    }
}

/// The owner of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Owner {
    /// No stack.
    None,
    /// The stack of this name, which may have been removed.
    Stack(String),
    /// Services of different owners mounted it before it had one.
    Ambiguous,
}

/// How tasks have used a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    /// No task is known to have run on it.
    Unused,
    /// No task has run on it since it was imported.
    Imported,
    /// A task has run on it, or a user has adopted it.
    Used,
    /// It was given up with `service leave-data` or replaced by another copy. It attracts no task.
    Abandoned,
}

/// What a copy holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Contents {
    /// An empty directory.
    Empty,
    /// Files on the node's disk.
    Data,
    /// Nothing that is lost with the node: a driver's volume, a network or virtual file system, a socket or a device.
    External,
}

/// A change to the volume records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumeChange {
    /// Adds or replaces a record. Ignored if the stored one is newer than its `version`, or if it is new and its node is gone.
    Put(VolumeRecord),
    /// Removes a record and the bindings to it.
    Remove {
        /// The volume or host path.
        name: String,
        /// Its node.
        node: NodeId,
        /// A record that changed after this version is kept.
        as_of: u64,
    },
    /// Moves the bindings of one copy to another, and abandons the first.
    Replace {
        /// The volume or host path.
        name: String,
        /// The node of the copy that is abandoned.
        from: NodeId,
        /// The node of the copy that replaces it.
        to: NodeId,
    },
    /// Sets `is_declared_external` on all copies of a volume.
    Declare {
        /// The volume.
        name: String,
        /// The new value.
        is_external: bool,
    },
}

impl VolumeRecord {
    /// Returns the record of an empty, unused copy without an owner.
    pub fn new(name: &str, node: &Node) -> Self {
        Self {
            name: name.to_owned(),
            node: node.id,
            hostname: hostname(node),
            version: 0,
            owner: Owner::None,
            status: Status::Unused,
            contents: Contents::Empty,
            is_observed: false,
            is_provided: false,
            imported_at: None,
            is_declared_external: false,
            storage: Storage::Named,
        }
    }

    /// Returns whether its files are in a directory that belongs to the user, which is never renamed or removed.
    pub fn is_host_directory(&self) -> bool {
        match self.storage {
            Storage::Named => is_host_path(&self.name),
            Storage::HostDirectory => true,
            Storage::Moved => false,
        }
    }

    /// Returns whether its node was removed from the cluster.
    pub fn is_lost(&self, state: &State) -> bool {
        state.node(self.node).is_none()
    }
}

/// Returns a node's hostname, or its ID if it has none.
pub(crate) fn hostname(node: &Node) -> String {
    let name = node.description.as_ref().map(|description| description.hostname.clone());
    name.filter(|name| !name.is_empty()).unwrap_or_else(|| node.id.to_string())
}

/// Locations by path relative to the project directory.
pub type ProjectPaths = BTreeMap<String, ProjectPath>;

/// The location of one path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProjectPath {
    /// A host path, or the name of a volume.
    pub source: String,
    /// Whether the volume stands for a single file.
    pub is_file: bool,
}
