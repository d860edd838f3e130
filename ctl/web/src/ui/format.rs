//! Compact text for numbers, times and commands.

/// Formats a size in powers of 1024, such as `1.5 GiB`.
pub fn bytes(count: u64) -> String {
    const UNITS: [&str; 7] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    let power = count.max(1).ilog(1024);
    format!("{} {}", decimal(count as f64 / 1024u64.pow(power) as f64), UNITS[power as usize])
}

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

/// Quotes a word for a POSIX shell, if necessary.
pub fn shell_word(word: &str) -> String {
    let is_plain =
        !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:@".contains(c));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_compact() {
        assert_eq!([0, 1536, u64::MAX].map(bytes), ["0 B", "1.5 KiB", "16 EiB"]);
        assert_eq!([-90_000, 1, 7_200_000].map(|at| relative(at, 0)), ["1m ago", "now", "in 2h"]);
    }

    proptest::proptest! {
        #![proptest_config(crate::fixtures::seeded())]

        #[test]
        fn a_shell_reads_a_quoted_word_unchanged(word in "[qé '\"\\\\$`;*#~(){}\n-]{0,8}") {
            let script = format!("printf %s {}", shell_word(&word));
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(output.stdout, word.into_bytes());
        }
    }
}
