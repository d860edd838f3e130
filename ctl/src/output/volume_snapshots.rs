//! The list of volume snapshots.

use super::{
    listing::{Listing, Row},
    sizes, times,
};
use docker_core::times::rfc3339;
use gotmpl::Value;
use proto::{
    duration,
    model::BackupMode,
    wire::{ListVolumeBackupsResponse, VolumeBackupStatus, VolumeSnapshot},
};

/// The columns of `volume snapshot ls`.
pub const LISTING: Listing = Listing {
    fields: &[
        ("ID", "ID"),
        ("Volume", "VOLUME"),
        ("Node", "NODE"),
        ("CreatedSince", "CREATED"),
        ("CreatedAt", "CREATED AT"),
        ("Mode", "MODE"),
        ("Size", "SIZE"),
        ("Added", "ADDED"),
        ("Pause", "PAUSE"),
        ("Copies", "COPIES"),
        ("Repository", "REPOSITORY"),
        ("VerifiedAt", "VERIFIED AT"),
    ],
    table: "{{.ID}}\t{{.Volume}}\t{{.Node}}\t{{.CreatedSince}}\t{{.Mode}}\t{{.Size}}\t{{.Added}}\t{{.Pause}}\t{{.Copies}}",
    quiet: "{{.ID}}",
};

/// Returns a row for each snapshot: by volume, and newest first.
pub fn rows(listed: &ListVolumeBackupsResponse) -> Vec<Row> {
    let volumes = listed.volumes.iter();
    volumes.flat_map(|volume| volume.snapshots.iter().map(move |it| row(volume, it, listed.now))).collect()
}

fn row(volume: &VolumeBackupStatus, snapshot: &VolumeSnapshot, now_ms: i64) -> Row {
    let mut copies = snapshot.holders.clone();
    copies.extend(snapshot.is_in_bucket.then(|| "bucket".to_owned()));
    Row::from([
        ("ID", Value::from(snapshot.id.clone())),
        ("Volume", Value::from(volume.name.clone())),
        ("Node", Value::from(volume.hostname.clone())),
        ("CreatedSince", Value::from(times::ago(snapshot.created_at, now_ms))),
        ("CreatedAt", Value::from(rfc3339(snapshot.created_at))),
        ("Mode", Value::from(BackupMode::from(snapshot.mode()).as_str())),
        ("Size", Value::from(sizes::decimal(snapshot.size_bytes))),
        ("Added", Value::from(sizes::decimal(snapshot.added_bytes))),
        ("Pause", Value::from(duration::go_text(snapshot.pause_ms.unsigned_abs()))),
        ("Copies", Value::from(copies.join(", "))),
        ("Repository", Value::from(volume.repository.clone())),
        ("VerifiedAt", Value::from(volume.verified_at.map(rfc3339).unwrap_or_default())),
    ])
}
