//! Generic resources and platforms.

use crate::parse::number;
use proto::model::check_generic_name;

/// Checks the kind of a generic resource, and parses its count.
pub fn generic_count(kind: &str, count: &str) -> Result<u64, String> {
    check_generic_name(kind).map_err(|error| error.to_string())?;
    match number::large_count(count) {
        Ok(count @ 1..) => Ok(count),
        Ok(0) | Err(_) => {
            Err(format!("invalid generic resource `{kind}={count}`: expected a count of at least 1"))
        }
    }
}

/// Splits a comma-separated list of platforms.
pub fn split_platforms(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|_| !text.trim().is_empty())
}
