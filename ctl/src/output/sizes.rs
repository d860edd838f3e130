//! Sizes in docker's words: `7.654GiB` of memory, `142MB` of image.

pub use proto::byte_size::{docker_binary as binary, docker_decimal as decimal};

/// Formats the last line of a prune.
pub fn reclaimed(bytes: u64) -> String {
    format!("Total reclaimed space: {}", decimal(bytes))
}

/// Billionths of a processor as a decimal number: `0.5`.
pub fn cpus(nanos: u64) -> String {
    (nanos as f64 / 1e9).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_in_dockers_words() {
        for (bytes, binary_text, decimal_text) in [
            (0, "0B", "0B"),
            (1000, "1000B", "1kB"),
            (64 << 20, "64MiB", "67.1MB"),
            (8_219_000_000, "7.655GiB", "8.22GB"),
            (142_300_000, "135.7MiB", "142MB"),
        ] {
            assert_eq!(binary(bytes), binary_text);
            assert_eq!(decimal(bytes), decimal_text);
        }
        assert_eq!(cpus(500_000_000), "0.5");
        assert_eq!(cpus(4_000_000_000), "4");
    }
}
