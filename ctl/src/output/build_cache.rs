//! The list of build cache records.

use super::{
    listing::{Listing, Row},
    quote, sizes, times,
};
use docker_core::filters::Filters;
use gotmpl::Value;
use proto::{model::Problems, wire::BuildCacheRecord};

/// The fields of `builder du`.
pub const LISTING: Listing = Listing {
    fields: &[
        ("ID", "ID"),
        ("Type", "TYPE"),
        ("Stack", "STACK"),
        ("Reclaimable", "RECLAIMABLE"),
        ("Size", "SIZE"),
        ("CreatedAt", "CREATED AT"),
        ("LastUsedAt", "LAST ACCESSED"),
        ("Description", "DESCRIPTION"),
    ],
    table: "{{.ID}}\t{{.Type}}\t{{.Stack}}\t{{.Reclaimable}}\t{{.Size}}\t{{.LastUsedAt}}\t{{.Description}}",
    quiet: "{{.ID}}",
};

/// The filter keys of `builder du`.
pub const FILTERS: &[&str] = &["id", "type"];
const TYPES: [&str; 3] = ["regular", "source.local", "exec.cachemount"];
const DESCRIPTION_CHARS: usize = 50;

/// Checks the values of `type` filters.
pub fn check_filters(filters: &Filters, problems: &mut Problems) {
    for kind in filters.values("type").iter().filter(|kind| !TYPES.contains(&kind.as_str())) {
        problems.add("--filter", format!("invalid type `{kind}`: expected one of {}", TYPES.join(", ")));
    }
}

/// Returns the records that match, the most recently used first.
pub fn select(mut records: Vec<BuildCacheRecord>, filters: &Filters) -> Vec<BuildCacheRecord> {
    records.retain(|record| {
        filters.any("id", |id| record.id.starts_with(id)) && filters.any("type", |kind| record.r#type == kind)
    });
    records.sort_by(|a, b| b.last_used_at.cmp(&a.last_used_at).then_with(|| a.id.cmp(&b.id)));
    records
}

/// Returns a row for each record.
pub fn rows(records: &[BuildCacheRecord], shorten: bool, now_ms: i64) -> Vec<Row> {
    let description_chars = if shorten { DESCRIPTION_CHARS } else { usize::MAX };
    let row = |record: &BuildCacheRecord| {
        Row::from([
            ("ID", Value::from(quote::id(&record.id, shorten))),
            ("Type", Value::from(record.r#type.as_str())),
            ("Stack", Value::from(record.stack.as_str())),
            ("Reclaimable", Value::Bool(!record.in_use)),
            ("Size", Value::from(sizes::decimal(record.size_bytes))),
            ("CreatedAt", Value::from(times::go_text(record.created_at))),
            ("LastUsedAt", Value::from(times::ago(record.last_used_at, now_ms))),
            ("Description", Value::from(quote::shorten(&record.description, description_chars))),
        ])
    };
    records.iter().map(row).collect()
}

/// Returns the sum of the records' sizes.
pub fn total_size<'a>(records: impl IntoIterator<Item = &'a BuildCacheRecord>) -> String {
    sizes::decimal(records.into_iter().fold(0, |sum: u64, record| sum.saturating_add(record.size_bytes)))
}

/// Returns the lines below the default table.
pub fn summary(records: &[BuildCacheRecord], limit_bytes: u64) -> String {
    let reclaimable = total_size(records.iter().filter(|record| !record.in_use));
    let (total, limit) = (total_size(records), sizes::decimal(limit_bytes));
    format!("Reclaimable: {reclaimable}\nTotal:       {total}\nLimit:       {limit}\n")
}
