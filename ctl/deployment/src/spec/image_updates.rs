//! The settings with which a service follows its image.

use crate::parse::duration;
use proto::{
    model::{TagRange, tag_range::TagRangeError},
    wire,
};

/// The polling interval if neither an interval nor a range is given.
pub const DEFAULT_INTERVAL: &str = "5m";

/// Parses a version range, a polling interval, or both with a comma between them. A range can also contain commas.
pub fn read(text: &str) -> Result<wire::ImageUpdates, String> {
    let time = |text: &str| duration::parse_ms(text.trim()).ok();
    let (tags, interval_ms) = match text.rsplit_once(',') {
        Some((tags, last)) => time(last).map_or((text, None), |ms| (tags, Some(ms))),
        None => time(text).map_or((text, None), |ms| ("", Some(ms))),
    };
    // The managers take nothing for the default.
    if interval_ms == Some(0) {
        return Err("the polling interval must be greater than 0s: use 5m, or omit the value".into());
    }
    if !tags.is_empty() {
        let wrong = |error: TagRangeError| format!("{error}, or a polling interval such as 10m");
        tags.parse::<TagRange>().map_err(wrong)?;
    }
    Ok(wire::ImageUpdates { interval_ms: interval_ms.unwrap_or_default(), tags: tags.to_owned() })
}
