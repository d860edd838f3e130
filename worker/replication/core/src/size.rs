//! When a device grows. Its space is reserved on both nodes, so it stays close to what the volumes use.

const GIB: u64 = 1 << 30;
/// The size of a new device.
pub const INITIAL_BYTES: u64 = GIB;
/// The largest device: ext4 limits the image file to just under 16 TiB.
pub const BYTES_MAX: u64 = 15 << 40;

/// Returns the size that a device should have. It grows when half of its headroom is used, and never shrinks.
pub fn wanted_bytes(size_bytes: u64, used_bytes: u64) -> u64 {
    let used = used_bytes.min(BYTES_MAX);
    let headroom = used.clamp(GIB, 8 * GIB).max(used / 8);
    if used + headroom / 2 <= size_bytes {
        size_bytes
    } else {
        (used + headroom).next_multiple_of(GIB).min(BYTES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_device_doubles_and_a_large_one_grows_by_an_eighth() {
        let cases =
            [(GIB, GIB / 2), (GIB, GIB / 2 + 1), (4 * GIB, 3 * GIB), (820 * GIB, 800 * GIB), (GIB, u64::MAX)];
        assert_eq!(
            cases.map(|(size, used)| wanted_bytes(size, used)),
            [GIB, 2 * GIB, 6 * GIB, 900 * GIB, BYTES_MAX]
        );
    }
}
