//! Times and spans as docker's API writes them.

use jiff::{SignedDuration, Timestamp, civil::DateTime, tz::TimeZone};
use std::time::Duration;

/// The time in RFC 3339, as precise as it is known: `2026-11-23T07:50:59.123Z`.
pub fn rfc3339(at_ms: i64) -> String {
    Timestamp::from_millisecond(at_ms).unwrap_or(Timestamp::UNIX_EPOCH).to_string()
}

/// The time in RFC 3339 with all three digits, so that columns align.
pub fn rfc3339_millis(at_ms: i64) -> String {
    format!("{:.3}", Timestamp::from_millisecond(at_ms).unwrap_or(Timestamp::UNIX_EPOCH))
}

/// The time in RFC 3339 with all nine digits, so that the lines of a log align.
pub fn rfc3339_nanos(at_ns: i64) -> String {
    format!("{:.9}", Timestamp::from_nanosecond(i128::from(at_ns)).unwrap_or(Timestamp::UNIX_EPOCH))
}

/// Nanoseconds, as docker counts spans.
pub fn nanos(ms: u64) -> u64 {
    ms.saturating_mul(1_000_000)
}

/// Reads a time as clients write it: in seconds since 1970, with a fraction or without, or in RFC 3339.
pub fn read_ms(text: &str) -> Option<i64> {
    if let Ok(time) = text.parse::<Timestamp>() {
        return Some(time.as_millisecond());
    }
    let seconds = text.parse::<f64>().ok().filter(|seconds| seconds.abs() < 1e12)?;
    Some((seconds * 1000.0) as i64)
}

/// Reads a time in one of the forms of [`read_ms`], a date and time in UTC, or a duration before `now_ms` such as `1h30m`.
pub fn read_time_or_age(text: &str, now_ms: i64) -> Option<i64> {
    read_in_zone(text, now_ms, &TimeZone::UTC)
}

/// Like [`read_time_or_age`], but a time without an offset is in `zone`.
pub(crate) fn read_in_zone(text: &str, now_ms: i64, zone: &TimeZone) -> Option<i64> {
    let date = || Some(zone.to_timestamp(text.parse::<DateTime>().ok()?).ok()?.as_millisecond());
    let age = || now_ms.checked_sub(i64::try_from(text.parse::<SignedDuration>().ok()?.as_millis()).ok()?);
    read_ms(text).or_else(date).or_else(age)
}

/// Milliseconds of a span; less than one counts as one.
pub fn millis(ns: u64) -> u64 {
    ns.div_ceil(1_000_000)
}

/// A span in docker's words: `3 minutes`, `About an hour`.
pub fn in_words(span: Duration) -> String {
    let seconds = span.as_secs();
    let hours = (seconds + 1800) / 3600;
    match (seconds, seconds / 60, hours) {
        (0, ..) => "Less than a second".into(),
        (1, ..) => "1 second".into(),
        (2..60, ..) => format!("{seconds} seconds"),
        (_, 1, _) => "About a minute".into(),
        (_, minutes @ 2..60, _) => format!("{minutes} minutes"),
        (.., 1) => "About an hour".into(),
        (.., 2..48) => format!("{hours} hours"),
        (.., 48..336) => format!("{} days", hours / 24),
        (.., 336..1440) => format!("{} weeks", hours / 24 / 7),
        (.., 1440..17520) => format!("{} months", hours / 24 / 30),
        _ => format!("{} years", seconds / 3600 / 24 / 365),
    }
}

/// Formats a past time for the start of a line: `About an hour ago`. A future time counts as now.
pub fn ago(at_ms: i64, now_ms: i64) -> String {
    let span = u64::try_from(now_ms.saturating_sub(at_ms)).unwrap_or(0);
    format!("{} ago", in_words(Duration::from_millis(span)))
}

/// Formats a future time: `in 5 minutes`. A past time counts as now.
pub fn ahead(at_ms: i64, now_ms: i64) -> String {
    let span = u64::try_from(at_ms.saturating_sub(now_ms)).unwrap_or(0);
    format!("in {}", in_words(Duration::from_millis(span)).to_lowercase())
}

/// Formats a time in the future or the past for the middle of a line: `in 5 minutes`, `about an hour ago`.
pub fn relative(at_ms: i64, now_ms: i64) -> String {
    if at_ms > now_ms { ahead(at_ms, now_ms) } else { ago(at_ms, now_ms).to_lowercase() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_are_in_dockers_words() {
        const MINUTE: u64 = 60;
        const HOUR: u64 = 3600;
        const DAY: u64 = 24 * HOUR;
        for (seconds, words) in [
            (0, "Less than a second"),
            (1, "1 second"),
            (59, "59 seconds"),
            (MINUTE, "About a minute"),
            (2 * MINUTE - 1, "About a minute"),
            (59 * MINUTE, "59 minutes"),
            (HOUR, "About an hour"),
            (HOUR + 29 * MINUTE, "About an hour"),
            (HOUR + 30 * MINUTE, "2 hours"),
            (47 * HOUR, "47 hours"),
            (2 * DAY, "2 days"),
            (14 * DAY, "2 weeks"),
            (60 * DAY, "2 months"),
            (365 * DAY, "12 months"),
            (730 * DAY, "2 years"),
        ] {
            assert_eq!(in_words(Duration::from_secs(seconds)), words);
        }
    }

    #[test]
    fn times_are_written_as_go_writes_them() {
        assert_eq!(rfc3339(1_700_000_000_120), "2023-11-14T22:13:20.12Z");
        assert_eq!(rfc3339(1_700_000_000_000), "2023-11-14T22:13:20Z");
        assert_eq!(read_ms("1700000000.120000000"), Some(1_700_000_000_120));
        assert_eq!(read_ms("2023-11-14T22:13:20Z"), Some(1_700_000_000_000));
        assert_eq!(read_ms("yesterday"), None);
        assert_eq!(rfc3339_nanos(1_700_000_000_120_000_000), "2023-11-14T22:13:20.120000000Z");
    }

    #[test]
    fn only_a_time_without_an_offset_depends_on_the_zone() {
        let read = |text| read_in_zone(text, 0, &TimeZone::fixed(jiff::tz::offset(1)));
        assert_eq!(["1970-01-02", "1970-01-02T00:00:00Z"].map(read), [Some(82_800_000), Some(86_400_000)]);
    }
}
