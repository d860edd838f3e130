//! The targets of autoscaling.

use crate::parse::number;
use proto::wire::Autoscale;

/// Returns the default settings.
pub fn new() -> Autoscale {
    Autoscale { min: 1, ..Default::default() }
}

/// Parses an integer with an optional `%`.
pub fn percent(text: &str) -> Result<u32, number::NumberError> {
    number::count(text.strip_suffix('%').unwrap_or(text))
}

/// Parses the target value of a metric.
pub fn target_value(text: &str) -> Result<f64, String> {
    text.parse().map_err(|_| format!("invalid number `{text}`: expected a value such as 100 or 0.5"))
}
