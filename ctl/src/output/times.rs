//! Times in words ("About an hour ago") and as Go prints them.

pub use docker_core::times::in_words;
use docker_core::times::rfc3339;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Milliseconds since 1970 by this machine's clock.
pub fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

/// How long ago a time was, in words with `ago`, which may begin a line; a time ahead, by another clock, counts as now.
pub fn ago(at_ms: i64, now_ms: i64) -> String {
    let span = u64::try_from(now_ms.saturating_sub(at_ms)).unwrap_or(0);
    format!("{} ago", in_words(Duration::from_millis(span)))
}

/// How long it is until a time: `in 5 minutes`; one that has passed comes now.
pub fn ahead(at_ms: i64, now_ms: i64) -> String {
    let span = u64::try_from(at_ms.saturating_sub(now_ms)).unwrap_or(0);
    format!("in {}", in_words(Duration::from_millis(span)).to_lowercase())
}

/// Formats a time in the future or the past for the middle of a line: `in 5 minutes`, `about an hour ago`.
pub fn relative(at_ms: i64, now_ms: i64) -> String {
    if at_ms > now_ms { ahead(at_ms, now_ms) } else { ago(at_ms, now_ms).to_lowercase() }
}

/// The time as Go prints it: `2026-11-23 07:50:59.123 +0000 UTC`.
pub fn go_text(at_ms: i64) -> String {
    format!("{} +0000 UTC", rfc3339(at_ms).replacen('T', " ", 1).trim_end_matches('Z'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_ahead_counts_as_now() {
        assert_eq!(ago(2_000, 1_000), "Less than a second ago");
        assert_eq!(ahead(1_000, 2_000), "in less than a second");
    }

    #[test]
    fn times_are_written_as_go_writes_them() {
        assert_eq!(go_text(1_700_000_000_120), "2023-11-14 22:13:20.12 +0000 UTC");
    }
}
