//! Compact text for numbers, times and commands.

use docker_core::times::rfc3339_millis;
pub use proto::{byte_size::format as bytes, shell::quote_if_needed as shell_word};

pub fn cpus(nano_cpus: u64) -> String {
    decimal(nano_cpus as f64 / 1e9)
}

/// Rounds to two decimal places below 1, to one below 100, and otherwise to none.
pub fn decimal(value: f64) -> String {
    let scale = match value {
        ..1.0 => 100.0,
        ..100.0 => 10.0,
        _ => 1.0,
    };
    ((value * scale).round() / scale).to_string()
}

/// Formats `01-31 23:00`, in UTC.
pub fn minute(at_ms: i64) -> String {
    rfc3339_millis(at_ms).get(5..16).unwrap_or_default().replace('T', " ")
}

/// Formats `5m ago` or `in 3d`.
pub fn relative(at_ms: i64, now_ms: i64) -> String {
    let seconds = at_ms.abs_diff(now_ms) / 1000;
    let span = match seconds {
        0..5 => return "now".to_owned(),
        5..60 => format!("{seconds}s"),
        60..3600 => format!("{}m", seconds / 60),
        3600..172_800 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86_400),
    };
    if at_ms > now_ms { format!("in {span}") } else { format!("{span} ago") }
}

/// Capitalizes the first word, unless it looks like a name or a path.
pub fn sentence(text: &str) -> String {
    let mut text = text.to_owned();
    let is_word = text.bytes().take_while(|byte| *byte != b' ').all(|byte| byte.is_ascii_lowercase());
    if let Some(first) = text.get_mut(..1).filter(|_| is_word) {
        first.make_ascii_uppercase();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_compact() {
        assert_eq!([-90_000, 1, 7_200_000].map(|at| relative(at, 0)), ["1m ago", "now", "in 2h"]);
    }
}
