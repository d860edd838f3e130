//! Compact text for numbers, times and commands.

use docker_core::times::rfc3339_millis;
pub use proto::{byte_size::format as bytes, shell::quote_if_needed as shell_word};

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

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

/// Formats `Jan 31 23:00`, in UTC.
pub fn minute(at_ms: i64) -> String {
    let time = rfc3339_millis(at_ms);
    let month = time[5..7].parse::<usize>().ok().and_then(|month| MONTHS.get(month.checked_sub(1)?));
    let (day, clock) = (time[8..10].trim_start_matches('0'), &time[11..16]);
    month.map(|month| format!("{month} {day} {clock}")).unwrap_or_default()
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
    fn a_date_names_its_month() {
        assert_eq!([0, 364 * 86_400_000 - 1].map(minute), ["Jan 1 00:00", "Dec 30 23:59"]);
    }

    #[test]
    fn values_are_compact() {
        assert_eq!([-90_000, 1, 7_200_000].map(|at| relative(at, 0)), ["1m ago", "now", "in 2h"]);
    }
}
