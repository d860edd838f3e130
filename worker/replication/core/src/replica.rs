//! A node's next step for its copy of a device.
//!
//! The caller reads the pair, observes the device, calls [`Memory::observe`] and [`Replica::next_step`], stores the result of
//! [`Memory::begin`], runs the step, and on success calls [`Memory::complete`]. It may crash between any two of these.

use crate::pair::{AttachId, Claim, Fenced, Pair, Phase, Status, Uuids};
use proto::model::NodeId;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How long a frozen primary waits for permission to resume, before it kills its containers.
pub const FREEZE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a standby is disconnected before it replaces a silent primary, which has killed its containers by then.
pub const TAKEOVER_DELAY: Duration = Duration::from_secs(12);
/// How long a standby stays connected in a handover, so that the primary can write its page cache back.
pub const HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// The state of a copy's disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Disk {
    /// The DRBD resource does not exist.
    #[default]
    Absent,
    /// It is detached, has failed, or has stalled.
    Failed,
    /// It is new, or a sync to it is incomplete.
    Inconsistent,
    /// It has the data of some earlier time.
    Consistent,
    /// DRBD knows of no newer data.
    UpToDate,
}

/// The state of the connection between the copies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Link {
    /// There is none, and DRBD accepts none.
    #[default]
    Off,
    /// It is being established, or the standby is catching up.
    Pending,
    /// It is established, and the peer's disk is up to date.
    Mirrored,
    /// It was lost or timed out, or the standby's disk has failed. It is never reestablished.
    Broken,
}

/// What a node observes of a device.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Device {
    /// The [copy](crate::pair::Member::copy) in the node's files.
    pub copy: Option<u64>,
    /// Its disk.
    pub disk: Disk,
    /// Its connection.
    pub link: Link,
    /// Whether it has DRBD's primary role.
    pub is_primary: bool,
    /// Whether DRBD has suspended its I/O.
    pub is_frozen: bool,
}

/// What a node remembers until it reboots.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Memory {
    /// The current attachment.
    pub attach: AttachId,
    /// Whether this attachment was connected as the primary, or is about to be.
    pub has_served: bool,
    /// Whether the disk was up to date when its last connection as the primary had ended.
    pub is_current: bool,
    /// Whether the disk was flushed since its connection last began or ended.
    pub is_flushed: bool,
    /// Whether the last observation found a connection.
    pub was_connected: bool,
    /// The epoch of the last attempt to connect.
    pub connected_in: u64,
    /// The standby's copy, while a connection exists that this node has not ended.
    pub linked: Option<u64>,
    /// See [`Status::suspect`].
    pub suspect: Option<u64>,
}

/// One action on a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Step {
    /// Replace the files with an empty copy.
    Create(u64),
    /// Create the resource, and attach the files.
    Attach,
    /// Remove the resource.
    Down,
    /// Open the relay, and connect once. A standby caches writes until its next [`Step::Flush`], so that a sync is fast.
    Connect,
    /// Disconnect by force. Without force, DRBD outdates the standby and lets the primary continue.
    Disconnect,
    /// Make received writes durable, and each later one when it completes. DRBD acknowledges writes and barriers before it flushes.
    Flush,
    /// Take the primary role by force.
    Promote,
    /// Resume frozen I/O.
    Resume,
    /// Kill the containers, detach the disk, and then resume, which reports pending writes as successful.
    Abort,
    /// Kill the containers, unmount, and give up the primary role. It may need several calls.
    Demote,
}

/// All that a decision depends on.
#[derive(Debug, Clone, Copy)]
pub struct Replica {
    /// This node.
    pub node: NodeId,
    /// The newest pair that it knows.
    pub pair: Pair,
    /// Whether the leader has sent that pair to this process. A stored one may predate a `volume adopt`.
    pub is_confirmed: bool,
    /// Whether the device has never held a volume.
    pub is_blank: bool,
    /// Whether the host is shutting down, or the copy is being removed.
    pub is_closing: bool,
    /// The device.
    pub device: Device,
    /// The node's memory.
    pub memory: Memory,
    /// How long I/O has been frozen.
    pub frozen_for: Duration,
    /// How long the link has been off.
    pub disconnected_for: Duration,
    /// How long the node has known the epoch.
    pub epoch_age: Duration,
}

impl Replica {
    /// Returns what to do next, or `None` if the device is as it should be.
    pub fn next_step(&self) -> Option<Step> {
        let device = self.device;
        match device.link {
            Link::Broken => Some(Step::Disconnect),
            Link::Pending | Link::Mirrored if device.is_frozen => Some(Step::Disconnect),
            _ if device.is_primary => self.step_as_primary(),
            Link::Off => self.step_while_disconnected(),
            _ if !self.stays_connected() => Some(Step::Disconnect),
            Link::Pending | Link::Mirrored => {
                (self.is_mirrored() && !self.memory.is_flushed).then_some(Step::Flush)
            }
        }
    }

    /// Returns whether [`Self::status`] needs the disk's UUIDs.
    pub fn needs_uuids(&self) -> bool {
        let is_serving = self.device.is_primary && self.pair.phase == Phase::Alone;
        self.next_step().is_none() && !self.is_leaving() && !is_serving && self.is_idle()
    }

    /// Returns the node's input to the arbiter.
    pub fn status(&self, uuids: Option<Uuids>) -> Status {
        let claim = if self.is_confirmed { self.claim(uuids) } else { Claim::None };
        // A standby whose disk has failed acknowledges barriers that it cannot flush, and forgets the failure when it
        // reboots. The primary's new UUID is the lasting evidence.
        let has_lost_peer_disk = claim == Claim::Isolated
            && self.pair.joined_as.is_none()
            && uuids.is_none_or(|own| own.bitmap != 0);
        let standby = self.pair.standby.filter(|_| has_lost_peer_disk).map(|standby| standby.copy);
        Status { epoch: self.pair.epoch, claim, suspect: standby.or(self.memory.suspect) }
    }

    fn step_as_primary(&self) -> Option<Step> {
        let Self { device, pair, .. } = *self;
        let must_stop = self.is_leaving()
            || !self.has_primary_role()
            || device.disk != Disk::UpToDate
            || matches!(pair.phase, Phase::Handover(_));
        match device.link {
            _ if must_stop => Some(if device.is_frozen { Step::Abort } else { Step::Demote }),
            _ if device.is_frozen && self.may_run_alone() => Some(Step::Resume),
            _ if device.is_frozen => (self.frozen_for >= FREEZE_TIMEOUT).then_some(Step::Abort),
            Link::Off => self.may_connect().then_some(Step::Connect),
            _ => (!self.is_link_wanted()).then_some(Step::Disconnect),
        }
    }

    fn step_while_disconnected(&self) -> Option<Step> {
        let Self { device, memory, pair, .. } = *self;
        let down = (device.disk != Disk::Absent).then_some(Step::Down);
        let Some(member) = pair.member(self.node).filter(|_| !self.is_closing) else { return down };
        if device.copy != Some(member.copy) {
            let is_dispensable = self.is_confirmed && (self.is_blank || !self.has_primary_role());
            return down.or(is_dispensable.then_some(Step::Create(member.copy)));
        }
        match device.disk {
            Disk::Absent => Some(Step::Attach),
            Disk::Failed => down,
            _ if self.has_primary_role() => self.may_run_alone().then_some(Step::Promote),
            _ if self.may_connect() && pair.phase == Phase::Joining(memory.attach) => Some(Step::Connect),
            _ => (!memory.is_flushed).then_some(Step::Flush),
        }
    }

    fn stays_connected(&self) -> bool {
        !self.is_leaving()
            && !self.has_primary_role()
            && self.device.disk != Disk::Failed
            && self.is_link_wanted()
    }

    fn is_link_wanted(&self) -> bool {
        match self.pair.phase {
            Phase::Alone | Phase::Separating => false,
            Phase::Joining(_) => self.memory.connected_in == self.pair.epoch,
            Phase::InSync(_) => true,
            Phase::Handover(_) => self.epoch_age < HANDOVER_TIMEOUT,
        }
    }

    fn claim(&self, uuids: Option<Uuids>) -> Claim {
        let Self { device, memory, .. } = *self;
        let is_settled = self.next_step().is_none() && !self.is_leaving();
        let is_idle = is_settled && self.is_idle();
        if is_settled && self.is_mirrored() {
            return Claim::Mirrored;
        }
        if !self.has_primary_role() {
            let Some(uuids) = uuids.filter(|_| is_idle) else { return Claim::None };
            return Claim::Fenced(Fenced {
                attach: memory.attach,
                is_up_to_date: device.disk == Disk::UpToDate,
                uuids: (device.disk != Disk::Inconsistent).then_some(uuids),
                has_waited: self.disconnected_for >= TAKEOVER_DELAY,
            });
        }
        match (self.pair.phase, uuids) {
            (Phase::Alone, _) if is_idle => Claim::Serving,
            (Phase::Alone, _) => Claim::None,
            _ if is_idle && memory.is_current => Claim::Isolated,
            _ if device.is_primary => Claim::None,
            (_, Some(uuids)) if is_idle => Claim::Restarted(uuids),
            _ => Claim::Stopped,
        }
    }

    /// Returns whether the disk is attached and disconnected.
    fn is_idle(&self) -> bool {
        self.device.link == Link::Off && !matches!(self.device.disk, Disk::Absent | Disk::Failed)
    }

    fn is_mirrored(&self) -> bool {
        self.device.link == Link::Mirrored && self.device.disk == Disk::UpToDate
    }

    fn has_primary_role(&self) -> bool {
        self.pair.primary.node == self.node
    }

    fn is_leaving(&self) -> bool {
        self.is_closing || self.pair.member(self.node).is_none()
    }

    /// The standby cannot become promotable before this node has learned of a later epoch, and made a claim in it.
    fn may_run_alone(&self) -> bool {
        self.is_confirmed && self.pair.phase == Phase::Alone
    }

    fn may_connect(&self) -> bool {
        self.is_confirmed
            && matches!(self.pair.phase, Phase::Joining(_))
            && self.memory.connected_in < self.pair.epoch
    }
}

impl Memory {
    /// Records what an observation proves.
    pub fn observe(&mut self, device: &Device) {
        self.has_served |= device.is_primary;
        if device.link == Link::Off {
            self.is_flushed &= !self.was_connected;
            self.is_current |= self.has_served && device.disk == Disk::UpToDate;
            // DRBD has ended the connection by itself, as it does for a split brain.
            self.suspect = self.linked.take().or(self.suspect);
        }
        self.was_connected = device.link != Link::Off;
        if device.disk == Disk::Failed && !self.is_current {
            self.suspect = device.copy;
        }
    }

    /// Forgets what a step invalidates. `attach` has never been used.
    pub fn begin(&mut self, step: Step, pair: &Pair, attach: AttachId) {
        match step {
            Step::Create(_) => (self.is_current, self.suspect) = (false, None),
            Step::Attach => (self.attach, self.has_served, self.is_flushed) = (attach, false, false),
            Step::Connect => {
                (self.has_served, self.is_current, self.is_flushed) = (false, false, false);
                self.connected_in = pair.epoch;
            }
            Step::Disconnect => self.linked = None,
            Step::Down | Step::Flush | Step::Promote | Step::Resume | Step::Abort | Step::Demote => {}
        }
    }

    /// Records the success of a step.
    pub fn complete(&mut self, step: Step, pair: &Pair) {
        match step {
            Step::Connect => self.linked = pair.standby.map(|standby| standby.copy),
            Step::Flush => self.is_flushed = true,
            _ => {}
        }
    }
}
