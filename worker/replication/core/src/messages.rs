//! What the leader and the nodes exchange, as JSON. Versions differ during an upgrade, so a new field needs a default.

use crate::{
    group::{Group, GroupId},
    pair::Status,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A group of which a node is a member or a former member. The absence of a group means nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    /// Its record.
    pub group: Group,
    /// The cluster port of the other member, if it is known.
    pub peer_addr: Option<String>,
}

/// The state of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeReport {
    /// Why it can store no copy, with the remedy.
    pub unsupported: Option<String>,
    /// The groups that it has files or an assignment of.
    pub groups: BTreeMap<GroupId, GroupReport>,
}

/// The state of a node's copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupReport {
    /// The newest record that the node knows.
    pub group: Group,
    /// Its input to the arbiter.
    pub status: Status,
    /// The space that it has reserved.
    pub image_bytes: u64,
    /// The progress of a running sync.
    pub synced_percent: Option<u8>,
    /// The time that the TCP handshake with the peer took.
    pub round_trip_us: Option<u64>,
    /// The file system, while the node has mounted it.
    pub files: Option<FilesReport>,
    /// Whether the node has given up its files as a former member.
    pub is_disposed: bool,
    /// Why its last step failed.
    pub error: Option<String>,
}

/// The state of a mounted device.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilesReport {
    /// The [revision](Group::revision) of the record that `volumes` result from. Nothing more happens to a volume that is switching
    /// or inside until the next one.
    pub revision: (u64, u64),
    /// The record's volumes.
    pub volumes: BTreeMap<String, VolumeReport>,
    /// The size that the device should have.
    pub wanted_bytes: u64,
}

/// The state of a volume on the primary.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeReport {
    /// Where containers find its data; `None` if that cannot be determined now.
    pub location: Option<Location>,
    /// Whether a conversion's live copy is complete.
    pub is_copied: bool,
    /// The space on the device that its conversion is waiting for.
    pub needed_bytes: u64,
    /// Why it cannot be converted or linked.
    pub error: Option<String>,
}

/// Where containers find a volume's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Location {
    /// On the device.
    Device,
    /// In a plain directory.
    Directory,
    /// Nowhere: it was removed, or is not linked yet.
    Missing,
}

/// A node's volumes, as one group changes them. Both methods block, and are idempotent after a crash at any point.
pub trait Volumes {
    /// Links, converts and removes volumes as a record prescribes. The device is mounted.
    fn reconcile(&mut self, group: &Group) -> BTreeMap<String, VolumeReport>;

    /// Removes all links to the device, without accessing it.
    fn unlink(&mut self) -> Result<(), String>;
}
