//! Times in words ("About an hour ago") and as Go prints them.

use docker_core::times::rfc3339;
pub use docker_core::times::{ago, ahead, in_words, relative};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Milliseconds since 1970 by this machine's clock.
pub fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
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
