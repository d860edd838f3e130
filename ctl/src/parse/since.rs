//! Points in time for `--since`: an RFC 3339 time, seconds since 1970, or how long ago.

use super::duration;
use jiff::tz::TimeZone;

/// Says why a text is not a point in time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid time `{0}`: expected a timestamp such as 2026-01-02T13:23:37Z, Unix seconds, or a relative time such as 42m"
)]
pub struct SinceError(String);

/// Parses a time, or an age before `now_ms`, into Unix milliseconds. A time without an offset is local, as in Docker.
pub fn parse_ms(text: &str, now_ms: i64) -> Result<i64, SinceError> {
    parse_in_zone(text, now_ms, &TimeZone::system())
}

fn parse_in_zone(text: &str, now_ms: i64, zone: &TimeZone) -> Result<i64, SinceError> {
    let refuse = || SinceError(text.chars().take(40).collect());
    if let Ok(ago) = duration::parse_ms(text) {
        return i64::try_from(ago).ok().and_then(|ago| now_ms.checked_sub(ago)).ok_or_else(refuse);
    }
    if let Ok(time) = text.parse::<jiff::Timestamp>() {
        return Ok(time.as_millisecond());
    }
    if let Ok(time) = text.parse::<jiff::civil::DateTime>() {
        return zone.to_timestamp(time).map(jiff::Timestamp::as_millisecond).map_err(|_| refuse());
    }
    unix_seconds(text).ok_or_else(refuse)
}

/// Seconds with an optional fraction.
fn unix_seconds(text: &str) -> Option<i64> {
    let plain = text.chars().all(|c| c.is_ascii_digit() || c == '.');
    let ms = text.parse::<f64>().ok().filter(|_| plain)? * 1000.0;
    (ms <= i64::MAX as f64).then_some(ms as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_absolute_or_relative() {
        const NOW: i64 = 1_700_000_000_000;
        assert_eq!(parse_ms("42m", NOW), Ok(NOW - 42 * 60_000));
        assert_eq!(parse_ms("2023-11-14T22:13:20Z", 0), Ok(NOW));
        assert_eq!(parse_ms("2023-11-14T23:13:20.5+01:00", 0), Ok(NOW + 500));
        assert_eq!(parse_ms("1700000000", 0), Ok(NOW));
        assert_eq!(parse_ms("1700000000.5", 0), Ok(NOW + 500));
        for bad in ["", "yesterday", "-5m", "12:00"] {
            assert!(parse_ms(bad, NOW).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_time_without_an_offset_is_local() {
        let berlin = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        for (text, utc) in [
            ("2026-01-02T13:00:00", "2026-01-02T12:00:00Z"),
            ("2026-07-02 13:00", "2026-07-02T11:00:00Z"),
            ("2026-01-02", "2026-01-01T23:00:00Z"),
            ("2026-01-02T13:00:00Z", "2026-01-02T13:00:00Z"),
        ] {
            assert_eq!(parse_in_zone(text, 0, &berlin), parse_ms(utc, 0), "{text}");
        }
    }
}
