//! Detects that a volume has lost most of its data, and warns before a restore that would hide it.

use crate::state::records::backups::{BackupSet, DataLoss, Snapshot};
use proto::{
    byte_size::docker_decimal,
    model::{BackupMode, Timestamp},
};

/// A volume has lost its data if a snapshot is this many times smaller than the previous one. Recycled logs can halve a database.
const SHRINK_FACTOR: u64 = 3;
/// Smaller volumes change by such factors in normal use.
const SHRINK_BYTES_MIN: u64 = 1_000_000;

impl BackupSet {
    /// Compares the newest snapshot with its predecessor, and records or ends a loss.
    pub(super) fn detect_loss(&mut self, now: Timestamp) {
        let Some(newest) = self.snapshots.first() else { return };
        // A dump and the files have unrelated sizes.
        let is_alike = |it: &&Snapshot| (it.mode == BackupMode::Dump) == (newest.mode == BackupMode::Dump);
        let earlier = Vec::from_iter(self.snapshots.iter().skip(1).filter(is_alike).take(2));
        let before = self.before_loss();
        let size_min = SHRINK_BYTES_MIN.max(newest.size_bytes.saturating_mul(SHRINK_FACTOR));
        let Some(id) = earlier.first().filter(|it| it.size_bytes >= size_min).map(|it| it.id.clone()) else {
            if before.is_none_or(|it| is_alike(&it) && (1..newest.size_bytes).contains(&it.size_bytes)) {
                self.loss = None;
            }
            return;
        };
        // A deletion that spans two snapshots is one loss.
        if before.is_none_or(|it| !earlier.contains(&it)) {
            self.loss = Some(DataLoss { snapshot: id.clone(), detected_at: Some(now) });
        }
        self.snapshots.iter_mut().filter(|it| it.id == id).for_each(|it| it.is_pinned = true);
    }
}

/// Returns when a snapshot found most of the data gone, and a description.
pub(super) fn notice(set: &BackupSet) -> Option<(Timestamp, String)> {
    let (at, before) = (set.loss.as_ref()?.detected_at?, set.before_loss()?);
    let size = docker_decimal(before.size_bytes);
    Some((at, format!("it has lost most of its {size}; snapshot {} from before is kept", before.id)))
}

/// Returns a warning if a snapshot is from after a loss.
pub fn loss_warning(set: &BackupSet, snapshot: &Snapshot) -> Option<String> {
    let before = set.before_loss().filter(|before| before.created_at < snapshot.created_at)?;
    let event = match set.loss.as_ref()?.detected_at {
        Some(_) => "lost most of its data",
        None => "was given up or removed",
    };
    Some(format!(
        "snapshot {} is from after volume {} {event}: for the last one from before, use --snapshot {}",
        snapshot.id, set.name, before.id
    ))
}
