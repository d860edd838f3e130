//! Limits on swap.

use crate::parse::bytes;
use proto::model::resources::SWAPPINESS;

/// What takes a limit or a setting away.
pub const NONE: &str = "-1";

/// Parses a limit on memory plus swap, or -1 for no limit.
pub fn swap_bytes(text: &str) -> Result<i64, String> {
    match text {
        NONE => Ok(-1),
        _ => {
            let bytes = bytes::parse(text).map_err(|error| format!("{error}, or -1 for no limit"))?;
            i64::try_from(bytes).map_err(|_| format!("`{text}` is too large: use -1 for no limit"))
        }
    }
}

/// Parses a swappiness, or -1 for the node's setting.
pub fn swappiness(text: &str) -> Result<Option<u32>, String> {
    let known = || text.parse().ok().filter(|number: &u8| SWAPPINESS.contains(number));
    match text {
        NONE => Ok(None),
        _ => known().map(|number| Some(number.into())).ok_or_else(|| {
            let shown: String = text.chars().take(40).collect();
            format!(
                "invalid swappiness `{shown}`: expected a number from 0 to 100, or -1 for the node's setting"
            )
        }),
    }
}
