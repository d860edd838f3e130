//! The roles of a device's two copies, and the claims from which the leader changes them.

use proto::model::NodeId;
use serde::{Deserialize, Serialize};

/// The roles of a device's copies. This is a stored format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Pair {
    /// Rises with every change. A claim counts only in the epoch in which it was made.
    pub epoch: u64,
    /// The copy that may be mounted.
    pub primary: Member,
    /// The other copy. It is chosen or removed only in [`Phase::Alone`].
    pub standby: Option<Member>,
    /// The relation between the copies.
    pub phase: Phase,
    /// Whether the standby may differ in blocks that DRBD's bitmap does not list.
    pub needs_full_sync: bool,
    /// The standby's state when it last joined, until that sync is known to be complete and durable.
    #[serde(default)]
    pub joined_as: Option<Fenced>,
}

/// One copy of a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Member {
    /// The node that stores it.
    pub node: NodeId,
    /// The epoch that created it, which identifies it. A standby that stores another copy discards that.
    pub copy: u64,
}

/// Identifies one uninterrupted attachment of a disk. A reboot or a disk failure ends it, and may lose writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AttachId(pub u64);

/// The relation between the copies. An [`AttachId`] is the standby's.
///
/// ```text
/// Alone -> Joining -> InSync -> Handover
///             '---------'-----> Separating      every phase can return to Alone
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Phase {
    /// The primary has all acknowledged writes, and may start or resume without the standby.
    Alone,
    /// The copies connect once, and the standby catches up.
    Joining(AttachId),
    /// Every acknowledged write has reached this attachment of the standby.
    InSync(AttachId),
    /// Like `InSync`, but the primary stops so that the standby can take over.
    Handover(AttachId),
    /// The copies disconnect, and the primary continues.
    Separating,
}

/// DRBD's generation identifiers of a disk, without the role bit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Uuids {
    /// The generation of its data.
    pub current: u64,
    /// The generation at which it began to take writes that the peer's disk did not; zero if it has not.
    pub bitmap: u64,
}

/// What a node has observed after it learned of an epoch. A copy that claims to be disconnected or stopped stays so in that epoch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Claim {
    /// Nothing that the leader can act on.
    #[default]
    None,
    /// The primary is disconnected, and accepts writes.
    Serving,
    /// The copy is connected, and both disks are up to date. A standby has also flushed the sync.
    Mirrored,
    /// The primary is disconnected, and its disk has worked for as long as it was connected.
    Isolated,
    /// The primary is stopped, and has no usable disk.
    Stopped,
    /// The primary is stopped and disconnected, and cannot prove that its disk received every write.
    Restarted(Uuids),
    /// The standby is disconnected, and has flushed its disk.
    Fenced(Fenced),
}

/// The state of a disconnected standby.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Fenced {
    /// Its current attachment.
    pub attach: AttachId,
    /// Whether DRBD regards its disk as `UpToDate`.
    pub is_up_to_date: bool,
    /// Its generation, unless its disk is inconsistent.
    pub uuids: Option<Uuids>,
    /// Whether it has been disconnected for [`TAKEOVER_DELAY`](crate::replica::TAKEOVER_DELAY).
    pub has_waited: bool,
}

/// A node's input to the [arbiter](crate::arbiter).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Status {
    /// The epoch that the node knew before it observed the device.
    pub epoch: u64,
    /// What it observed.
    pub claim: Claim,
    /// A [copy](Member::copy) that needs a full sync, because its disk failed or DRBD rejected it.
    pub suspect: Option<u64>,
}

impl Pair {
    /// Returns the pair of a new device.
    pub fn new(node: NodeId) -> Self {
        let primary = Member { node, copy: 1 };
        Self {
            epoch: 1,
            primary,
            standby: None,
            phase: Phase::Alone,
            needs_full_sync: false,
            joined_as: None,
        }
    }

    /// Returns the copy on a node.
    pub fn member(&self, node: NodeId) -> Option<Member> {
        self.members().find(|member| member.node == node)
    }

    /// Returns the primary, and then the standby.
    pub fn members(&self) -> impl Iterator<Item = Member> + use<> {
        [self.primary].into_iter().chain(self.standby)
    }

    /// Returns the next epoch with an empty standby or none; `None` unless the primary is alone.
    pub fn with_standby(&self, node: Option<NodeId>) -> Option<Self> {
        let next = self.enter(Phase::Alone);
        let standby = node.map(|node| Member { node, copy: next.epoch });
        (self.phase == Phase::Alone).then_some(Self {
            standby,
            needs_full_sync: false,
            joined_as: None,
            ..next
        })
    }

    /// Returns the next epoch with a member as the only copy, whatever it lacks. Only a user may decide this.
    pub fn adopt(&self, node: NodeId) -> Option<Self> {
        Some(Self { primary: self.member(node)?, standby: None, ..self.enter(Phase::Alone) })
    }

    pub(crate) fn enter(&self, phase: Phase) -> Self {
        Self { epoch: self.epoch + 1, phase, ..*self }
    }
}
