//! Compares a standby with its primary, and repairs it.
//!
//! The standby starts it: `drbd_adm_verify` waits for a device's pending writes with the lock that `resume-io` needs, and a standby
//! has none. It runs in short parts, because DRBD does not resize a device meanwhile.

use super::{Driver, Job};
use crate::{drbd::status::Status, relay::Relay};
use replication_core::{
    pair::Phase,
    replica::{Link, Replica},
};
use std::time::{Duration, Instant};
use tracing::{info, warn};

const INTERVAL: Duration = Duration::from_secs(7 * 24 * 3600);
/// How often the time of the last comparison is read.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
const PART_BYTES: u64 = 256 << 20;

/// The progress of the comparison in this process.
#[derive(Default)]
pub(super) struct Verification {
    /// The bytes that are done, while one is in progress.
    done_bytes: Option<u64>,
    is_part_running: bool,
    checked_at: Option<Instant>,
}

impl Driver {
    /// Advances the comparison of a standby that has no step to run.
    pub(super) fn verify(&mut self, replica: &Replica, status: &Status) {
        let is_settled = replica.device.link == Link::Mirrored
            && replica.next_step().is_none()
            && matches!(replica.pair.phase, Phase::InSync(_));
        if !is_settled || replica.device.is_primary {
            // An interrupted part is repeated.
            self.verification.is_part_running = false;
            self.failures.remove(&Job::Verify);
            return;
        }
        if status.is_verifying || self.upkeep.is_busy() {
            return;
        }
        let Verification { done_bytes, is_part_running, checked_at } = &mut self.verification;
        if std::mem::take(is_part_running) {
            *done_bytes = done_bytes.map(|bytes| bytes + PART_BYTES);
        }
        if done_bytes.is_none() && checked_at.is_none_or(|at| at.elapsed() >= CHECK_INTERVAL) {
            *checked_at = Some(Instant::now());
            *done_bytes = self.files.verified_ago().is_none_or(|age| age >= INTERVAL).then_some(0);
        }
        let (Some(start), group) = (*done_bytes, &self.record.group) else { return };
        if start < group.device_bytes {
            let end = group.device_bytes.min(start + PART_BYTES);
            // Growth goes first.
            self.verification.is_part_running = group.image_bytes == group.device_bytes
                && self.attempt(Job::Verify, |it| it.resource.verify(start..end)).is_some();
        } else if self.attempt(Job::Verify, |it| it.files.record_verified()).is_some() {
            self.verification.done_bytes = None;
            if status.out_of_sync_kib == 0 {
                info!("the standby equals its primary");
            } else {
                // Both bitmaps have the blocks now, and the next connection sends them from the primary.
                warn!(kib = status.out_of_sync_kib, "the standby differs from its primary; repairing it");
                self.link.relay.iter().for_each(Relay::close);
            }
        }
    }
}
