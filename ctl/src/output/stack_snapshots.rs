//! The list of a stack's snapshots.

use super::{
    listing::{Listing, Row},
    sizes, times,
};
use docker_core::times::rfc3339;
use gotmpl::Value;
use proto::wire::{ListVolumeBackupsResponse, StackSnapshot};

/// The columns of `stack snapshots`.
pub const LISTING: Listing = Listing {
    fields: &[
        ("ID", "ID"),
        ("CreatedSince", "CREATED"),
        ("CreatedAt", "CREATED AT"),
        ("Size", "SIZE"),
        ("Volumes", "VOLUMES"),
        ("Missing", "MISSING"),
    ],
    table: "{{.ID}}\t{{.CreatedSince}}\t{{.Size}}\t{{.Volumes}}\t{{.Missing}}",
    quiet: "{{.ID}}",
};

/// Returns a row for each snapshot.
pub fn rows(listed: &ListVolumeBackupsResponse) -> Vec<Row> {
    let row = |snapshot: &StackSnapshot| {
        Row::from([
            ("ID", Value::from(snapshot.id.clone())),
            ("CreatedSince", Value::from(times::ago(snapshot.created_at, listed.now))),
            ("CreatedAt", Value::from(rfc3339(snapshot.created_at))),
            ("Size", Value::from(sizes::decimal(snapshot.size_bytes))),
            ("Volumes", Value::from(snapshot.volumes.join(", "))),
            ("Missing", Value::from(snapshot.missing_volumes.join(", "))),
        ])
    };
    listed.stack_snapshots.iter().map(row).collect()
}
