//! The table of `system df`, with the fields of `docker system df`.

use super::{
    listing::{Listing, Row},
    sizes,
};
use gotmpl::Value;
use proto::wire::{DiskUsage, GetDiskUsageResponse};

/// The fields and the default table.
pub const LISTING: Listing = Listing {
    fields: &[
        ("Type", "TYPE"),
        ("TotalCount", "TOTAL"),
        ("Active", "ACTIVE"),
        ("Size", "SIZE"),
        ("Reclaimable", "RECLAIMABLE"),
    ],
    table: "{{.Type}}\t{{.TotalCount}}\t{{.Active}}\t{{.Size}}\t{{.Reclaimable}}",
    quiet: "{{.Type}}",
};

/// Returns a row for each type of object.
pub fn rows(usage: &GetDiskUsageResponse) -> Vec<Row> {
    let types = [
        ("Images", usage.images),
        ("Containers", usage.containers),
        ("Local Volumes", usage.volumes),
        ("Cluster Replicas", usage.replicas),
        ("Build Cache", usage.build_cache),
    ];
    types.into_iter().map(|(name, usage)| row(name, usage.unwrap_or_default())).collect()
}

fn row(name: &str, usage: DiskUsage) -> Row {
    let mut reclaimable = sizes::decimal(usage.reclaimable_bytes);
    if let Some(percent) = usage.reclaimable_bytes.saturating_mul(100).checked_div(usage.size_bytes) {
        reclaimable += &format!(" ({percent}%)");
    }
    Row::from([
        ("Type", Value::from(name)),
        ("TotalCount", Value::from(usage.total_count.to_string())),
        ("Active", Value::from(usage.active_count.to_string())),
        ("Size", Value::from(sizes::decimal(usage.size_bytes))),
        ("Reclaimable", Value::from(reclaimable)),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::listing::{Format, render};

    #[test]
    fn the_reclaimable_share_is_shown_unless_the_size_is_zero() {
        let images = DiskUsage {
            total_count: 3,
            active_count: 1,
            size_bytes: 3_000_000,
            reclaimable_bytes: 2_000_000,
        };
        let rows = rows(&GetDiskUsageResponse { images: Some(images), ..Default::default() });
        let expected = "\
TYPE               TOTAL     ACTIVE    SIZE      RECLAIMABLE
Images             3         1         3MB       2MB (66%)
Containers         0         0         0B        0B
Local Volumes      0         0         0B        0B
Cluster Replicas   0         0         0B        0B
Build Cache        0         0         0B        0B
";
        assert_eq!(render(&LISTING, &Format::choose(&LISTING, None, false), rows).unwrap(), expected);
    }
}
