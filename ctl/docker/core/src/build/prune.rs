//! Requests to list and prune the build cache.

use super::{
    SpecError,
    buildkit::{PruneRequest, Timestamp, UsageRecord},
    list,
};
use crate::{query::Query, times::read_ms};
use jiff::SignedDuration;
use proto::wire::{BuildCacheRecord, PruneBuildCacheRequest};

/// `unused-for` is the former name of `until`.
const FILTERS: &[&str] = &["until", "unused-for", "type"];

/// Reads the parameters of `POST /build/prune`. `all` needs no handling, because there are no internal records to keep.
pub fn from_query(query: &Query, now_ms: i64) -> Result<PruneBuildCacheRequest, SpecError> {
    let filters = query.filters(FILTERS)?;
    let bytes = |name: &'static str| query.value::<u64>(name).map(Option::unwrap_or_default);
    if bytes("min-free-space")? > 0 {
        return Err(min_free_space());
    }
    let ages = filters.values("until").iter().chain(filters.values("unused-for"));
    let unused_for_ms = match single("until", ages.cloned())? {
        Some(age) => age_ms(&age, now_ms)?,
        None => 0,
    };
    Ok(PruneBuildCacheRequest {
        stack: String::new(),
        unused_for_ms,
        keep_bytes: bytes("keep-storage")?.max(bytes("reserved-space")?).max(bytes("max-used-space")?),
        r#type: single("type", filters.values("type").iter().cloned())?.unwrap_or_default(),
    })
}

/// Reads a `Control.Prune` request.
pub fn from_buildkit(request: &PruneRequest) -> Result<PruneBuildCacheRequest, SpecError> {
    if request.min_free_bytes > 0 {
        return Err(min_free_space());
    }
    Ok(PruneBuildCacheRequest {
        stack: String::new(),
        unused_for_ms: u64::try_from(request.unused_for_ns / 1_000_000).unwrap_or(0),
        keep_bytes: u64::try_from(request.reserved_bytes.max(request.max_used_bytes)).unwrap_or(0),
        r#type: record_type(&request.filters)?.unwrap_or_default(),
    })
}

/// Reads BuildKit's filters, of which only `type==TYPE` is supported.
pub fn record_type(filters: &[String]) -> Result<Option<String>, SpecError> {
    let mut types = Vec::new();
    for filter in filters.iter().flat_map(|filters| list(filters)) {
        let Some(kind) = filter.strip_prefix("type==") else {
            return Err(SpecError(format!("invalid filter {filter:?}: valid filters are until and type")));
        };
        types.push(kind.trim_matches('"').to_owned());
    }
    single("type", types.into_iter())
}

fn single(key: &str, mut values: impl Iterator<Item = String>) -> Result<Option<String>, SpecError> {
    match (values.next(), values.next()) {
        (value, None) => Ok(value),
        _ => Err(SpecError(format!("the filter {key} has several values: specify one"))),
    }
}

/// Reads a duration, or a time in the past.
fn age_ms(text: &str, now_ms: i64) -> Result<u64, SpecError> {
    let duration = text.parse::<SignedDuration>().ok().map(|duration| duration.as_millis());
    let age = duration.or_else(|| read_ms(text).map(|at| i128::from(now_ms - at)));
    let age = age.ok_or_else(|| {
        SpecError(format!(
            "invalid value {text:?} for the filter until: expected a duration such as 24h, or a time"
        ))
    })?;
    Ok(u64::try_from(age.max(0)).unwrap_or(u64::MAX))
}

fn min_free_space() -> SpecError {
    SpecError("--min-free-space is not supported by Shoal: use --reserved-space".into())
}

impl From<BuildCacheRecord> for UsageRecord {
    fn from(record: BuildCacheRecord) -> Self {
        UsageRecord {
            id: record.id,
            in_use: record.in_use,
            size: record.size_bytes as i64,
            created_at: Some(Timestamp::from_ms(record.created_at)),
            last_used_at: Some(Timestamp::from_ms(record.last_used_at)),
            description: super::printable(&record.description),
            kind: record.r#type,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_protocols_select_records_by_age_size_and_type() {
        let expected = PruneBuildCacheRequest {
            stack: String::new(),
            unused_for_ms: 5_400_000,
            keep_bytes: 7,
            r#type: "regular".into(),
        };
        let read = |text: &str| from_query(&Query::parse(text), 6_400_000);
        for until in ["1h30m", "1000"] {
            let query = format!(r#"keep-storage=7&filters={{"until":["{until}"],"type":["regular"]}}"#);
            assert_eq!(read(&query), Ok(expected.clone()), "{until}");
        }
        let request = |filter: &str| PruneRequest {
            filters: vec![filter.into()],
            unused_for_ns: 5_400_000_000_000,
            reserved_bytes: 7,
            ..Default::default()
        };
        assert_eq!(from_buildkit(&request("type==regular")), Ok(expected));
        assert!(from_buildkit(&request("")).is_ok());

        // A filter that is not understood must not remove more than was asked for.
        assert!(from_buildkit(&request("id~=abc")).is_err());
        for query in [r#"filters={"id":["a"]}"#, r#"filters={"until":["soon"]}"#, "min-free-space=1"] {
            assert!(read(query).is_err(), "{query}");
        }
    }
}
