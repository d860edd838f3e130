//! Sizes and durations as people read them.

pub use proto::byte_size::format as bytes;
use std::time::Duration;

pub const MIB: u64 = 1 << 20;
pub const GIB: u64 = 1 << 30;

/// Writes a duration in milliseconds with one decimal.
pub fn duration(duration: Duration) -> String {
    format!("{:.1} ms", duration.as_secs_f64() * 1000.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_in_milliseconds() {
        assert_eq!(duration(Duration::from_micros(1_250)), "1.2 ms");
    }
}
