//! The record of the volumes that share one replicated device. Raft stores it, and each member keeps it beside its image.

use crate::pair::Pair;
use proto::model::{Id, NodeId, Timestamp, id::Kind};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The directory of the groups' files, in the directory of the volumes.
pub const DIRECTORY: &str = ".replicated";
/// The mount point, in a group's directory.
pub const MOUNT_POINT: &str = "mnt";

/// The ID of a group.
pub type GroupId = Id<Group>;

impl Kind for Group {
    const NAME: &'static str = "replication group";
}

/// Volumes that fail over together. This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// Its ID.
    pub id: GroupId,
    /// The cluster's generation when it was last changed. In a later one, the nodes may have newer records.
    pub generation: u64,
    /// Rises by one with every change.
    pub version: u64,
    /// The roles.
    pub pair: Pair,
    /// The volumes and host paths.
    pub volumes: BTreeMap<String, Stage>,
    /// Whether the device has a file system, which must never be created again.
    pub is_formatted: bool,
    /// Whether the primary has linked the volumes since it got its role. Until then, no task is assigned to them.
    pub is_linked: bool,
    /// Whether the tasks stop for a switchover.
    pub is_switching: bool,
    /// The space that each member reserves.
    pub image_bytes: u64,
    /// The size to which the device may grow, because the members have reserved it.
    pub device_bytes: u64,
    /// When the standby was chosen, or was last in sync.
    pub degraded_since: Option<Timestamp>,
    /// The nodes that are yet to give up their files. If the primary is one of them, the group is being removed.
    pub former: BTreeMap<NodeId, Disposal>,
}

/// Where a volume's data is. It enters and leaves only while the primary is alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// It moves from a plain directory to the device.
    Entering(Conversion),
    /// It is on the device.
    Inside,
    /// It moves back to a plain directory.
    Leaving(Conversion),
}

/// The progress of a move to or from the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Conversion {
    /// The node copies the data while tasks write.
    Copying,
    /// The tasks stop.
    Stopping,
    /// The node copies the rest, and switches atomically.
    Switching,
}

/// What a former member does with its files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Disposal {
    /// It deletes them.
    Delete,
    /// It renames them, because they may have writes that the adopted copy lacks.
    Keep,
}

impl Group {
    /// Returns the position of this record in the group's history.
    pub fn revision(&self) -> (u64, u64) {
        (self.generation, self.version)
    }
}
