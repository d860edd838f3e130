//! How fast a disk may be used: `/dev/sda:10mb`.

use super::{bytes, number};
use proto::wire::io_limits::{DeviceRate, device_rate::Kind};

/// Reads a disk and a rate of some kind; zero is no limit.
pub fn parse(kind: Kind, text: &str) -> Result<DeviceRate, String> {
    // Names of disks may have colons in them.
    let Some((device, rate)) = text.rsplit_once(':').filter(|(device, _)| device.starts_with('/')) else {
        let shown: String = text.chars().take(40).collect();
        return Err(format!(
            "invalid device rate limit `{shown}`: expected DISK:RATE, such as /dev/sda:{}",
            example(kind)
        ));
    };
    of_device(kind, device, rate)
}

/// Parses the rate for a device.
pub fn of_device(kind: Kind, device: &str, rate: &str) -> Result<DeviceRate, String> {
    let per_second = match kind {
        Kind::ReadOperations | Kind::WriteOperations => {
            number::large_count(rate).map_err(|error| error.to_string())?
        }
        Kind::ReadBytes | Kind::WriteBytes | Kind::Unspecified => {
            bytes::parse(rate).map_err(|error| error.to_string())?
        }
    };
    Ok(DeviceRate { kind: kind.into(), device: device.to_owned(), per_second })
}

fn example(kind: Kind) -> &'static str {
    match kind {
        Kind::ReadOperations | Kind::WriteOperations => "1000",
        Kind::ReadBytes | Kind::WriteBytes | Kind::Unspecified => "10mb",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_of_bytes_or_operations_of_a_disk_whose_name_may_have_colons() {
        let read = |kind, text| parse(kind, text).map(|rate| (rate.device, rate.per_second));
        assert_eq!(read(Kind::ReadBytes, "/dev/sda:1mb"), Ok(("/dev/sda".into(), 1 << 20)));
        assert_eq!(read(Kind::WriteOperations, "/dev/pci-0:1f:7"), Ok(("/dev/pci-0:1f".into(), 7)));
        for (kind, text, says) in [
            (Kind::ReadBytes, "/dev/sda", "such as /dev/sda:10mb"),
            (Kind::ReadOperations, "sda:1", "such as /dev/sda:1000"),
            (Kind::ReadOperations, "/dev/sda:1mb", "is not a count"),
            (Kind::ReadBytes, "/dev/sda:x", "is not a size"),
        ] {
            let refused = read(kind, text).unwrap_err();
            assert!(refused.contains(says), "{refused}");
        }
    }
}
