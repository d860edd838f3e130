//! Formats amounts of CPU and memory for messages.

pub(crate) use proto::byte_size::format as bytes;

/// Formats nano-CPUs as CPUs, rounded down to a thousandth, which is the smallest share.
pub(crate) fn cpus(nano_cpus: u64) -> String {
    ((nano_cpus / 1_000_000) as f64 / 1000.0).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_read_as_people_write_them() {
        assert_eq!([2_000_000_000, 1_500_000_000, 1_000_000].map(cpus), ["2", "1.5", "0.001"]);
    }
}
