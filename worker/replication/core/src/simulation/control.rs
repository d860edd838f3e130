//! Departures from the design, which show that the simulation notices a missing check.

use super::drbd::{Connection, Drbd};
use crate::pair::{Claim, Pair, Phase, Status};
use crate::replica::Disk;

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Control {
    /// A standby is promotable while it joins.
    AnyPhase,
    /// A standby is promotable in a later attachment.
    AnyAttach,
    /// A standby is promotable without being `UpToDate`.
    AnyDisk,
    /// A standby is promotable by a claim of an earlier epoch.
    AnyEpoch,

    /// A disconnected standby skips its flush.
    NoFlush,
    /// A standby relies on the flushes of DRBD's barriers.
    NoWriteThrough,
    /// A standby flushes, and claims to be fenced while it is connected.
    NoDisconnect,
    /// A frozen primary resumes in any phase.
    NoPermission,
    /// A restarted primary continues whatever the standby's UUIDs are.
    NoUuidProof,
    /// An abort resumes while the containers run.
    NoKill,
    /// A `Consistent` disk is forced to primary as it is.
    NoReattach,
    /// The resource lacks `--on-no-data-accessible=suspend-io`.
    NoSuspendWithoutData,
    /// A rebooted standby connects to a frozen primary.
    ConnectFrozen,
    /// Two rebooted nodes connect before either is primary.
    ConnectSecondaries,
    /// No other program disconnects the device.
    OnlyForcedDisconnects,
}

impl Control {
    /// Changes the arbiter's input so that one check always passes.
    pub fn forge(self, pair: &mut Pair, primary: &mut Status, standby: &mut Status) {
        let Claim::Fenced(fenced) = &mut standby.claim else { return };
        match (self, pair.phase) {
            (Self::AnyPhase, Phase::Joining(attach)) if standby.epoch == pair.epoch => {
                pair.phase = Phase::InSync(attach);
            }
            (Self::AnyAttach, Phase::InSync(attach) | Phase::Handover(attach)) => fenced.attach = attach,
            (Self::AnyDisk, _) => fenced.is_up_to_date = true,
            (Self::AnyEpoch, Phase::InSync(_) | Phase::Handover(_)) => standby.epoch = pair.epoch,
            (Self::NoUuidProof, _) if matches!(primary.claim, Claim::Restarted(_)) => fenced.uuids = None,
            _ => {}
        }
    }

    /// Returns whether two devices connect without the relay's consent.
    pub fn connects(self, primary: &Drbd, standby: &Drbd) -> bool {
        standby.disk == Disk::Consistent
            && match self {
                Self::ConnectFrozen => primary.is_frozen && primary.connection == Connection::Lost,
                Self::ConnectSecondaries => primary.disk == Disk::Consistent,
                _ => false,
            }
    }
}
