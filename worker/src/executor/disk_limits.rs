//! What a container may do with this node's disks: their numbers, and whether there are shares of them.

use nix::sys::stat::{major, minor};
use proto::model::{DeviceRate, IoLimits, standalone::DeviceWeight};
use std::{
    fs, io,
    os::unix::fs::{FileTypeExt, MetadataExt},
    path::Path,
};
use tracing::warn;
use worker_core::oci_spec::{DiskRate, DiskWeight};

/// The disks of a node.
const DISKS: &str = "/sys/block";
/// Where the kernel tells of disks and their partitions by number.
const BY_NUMBER: &str = "/sys/dev/block";
/// Files that are there if the kernel shares disks out by itself, in version 2 of cgroups and before Linux 5.0.
const SHARES: [&str; 2] = ["/sys/fs/cgroup/io.cost.qos", "/sys/fs/cgroup/blkio/blkio.weight"];
/// The scheduler of disks that shares them out.
const SHARING_SCHEDULER: &str = "bfq";

/// Why the use of a disk can't be limited.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DiskLimitError {
    #[error(
        "{option}: block device `{path}` not found on this node: constrain the service to nodes that have it, or omit the option"
    )]
    NoDisk { option: &'static str, path: String },
    #[error("{option}: `{path}` is not a block device on this node")]
    NotADisk { option: &'static str, path: String },
    #[error("{option}: `{path}` is a partition, and only whole disks can be limited: use `{disk}`")]
    Partition { option: &'static str, path: String, disk: String },
    #[error("{option}: cannot stat `{path}` on this node")]
    Look {
        option: &'static str,
        path: String,
        #[source]
        source: io::Error,
    },
}

/// Resolves the disks that have rate limits.
pub(super) fn rates(limits: &IoLimits) -> Result<Vec<DiskRate>, DiskLimitError> {
    let rate = |rate: &DeviceRate| -> Result<DiskRate, DiskLimitError> {
        let (major, minor) = numbers(rate.kind.option(), &rate.device)?;
        Ok(DiskRate { kind: rate.kind, major, minor, per_second: rate.per_second })
    };
    limits.rates.iter().map(rate).collect()
}

/// Resolves a disk that has a weight. Returns `None` if the disk's I/O scheduler has no weights.
pub(super) fn device_weight(device: &DeviceWeight) -> Result<Option<DiskWeight>, DiskLimitError> {
    let (major, minor) = numbers("--blkio-weight-device", &device.path)?;
    // The active scheduler is in brackets.
    let schedulers = fs::read_to_string(format!("{BY_NUMBER}/{major}:{minor}/queue/scheduler"));
    let has_weights = schedulers.is_ok_and(|list| list.contains(&format!("[{SHARING_SCHEDULER}]")));
    Ok(has_weights.then_some(DiskWeight { major, minor, weight: device.weight }))
}

/// Returns the major and minor number of a whole disk.
fn numbers(option: &'static str, device: &str) -> Result<(u32, u32), DiskLimitError> {
    let path = || device.to_owned();
    let metadata = fs::metadata(device).map_err(|source| match source.kind() {
        io::ErrorKind::NotFound => DiskLimitError::NoDisk { option, path: path() },
        _ => DiskLimitError::Look { option, path: path(), source },
    })?;
    if !metadata.file_type().is_block_device() {
        return Err(DiskLimitError::NotADisk { option, path: path() });
    }
    let (major, minor) = (major(metadata.rdev()), minor(metadata.rdev()));
    if let Some(disk) = disk_of_partition(major, minor) {
        return Err(DiskLimitError::Partition { option, path: path(), disk });
    }
    let number =
        |number: u64| u32::try_from(number).map_err(|_| DiskLimitError::NotADisk { option, path: path() });
    Ok((number(major)?, number(minor)?))
}

/// The disk that a partition is on; nothing, if it is a disk itself.
fn disk_of_partition(major: u64, minor: u64) -> Option<String> {
    let folder = Path::new(BY_NUMBER).join(format!("{major}:{minor}"));
    if !folder.join("partition").exists() {
        return None;
    }
    // The folder of a partition is in that of its disk.
    let real = fs::canonicalize(folder).ok()?;
    Some(format!("/dev/{}", real.parent()?.file_name()?.to_string_lossy()))
}

/// The share that was asked for, where the kernel shares disks out. Elsewhere it means nothing, as with docker.
pub(super) fn weight(limits: &IoLimits) -> Option<u16> {
    let weight = limits.weight?;
    let is_shared = has_weights();
    if !is_shared {
        warn!(weight, "--blkio-weight ignored: this node's kernel does not support I/O weights");
    }
    is_shared.then_some(weight)
}

/// Whether the kernel supports I/O weights.
pub(crate) fn has_weights() -> bool {
    SHARES.iter().any(|file| Path::new(file).exists()) || has_sharing_scheduler()
}

fn has_sharing_scheduler() -> bool {
    let disks = fs::read_dir(DISKS).into_iter().flatten().flatten();
    let mut schedulers =
        disks.filter_map(|disk| fs::read_to_string(disk.path().join("queue/scheduler")).ok());
    schedulers.any(|known| known.contains(SHARING_SCHEDULER))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::RateKind;

    #[test]
    fn what_is_no_disk_is_refused_with_the_reason() {
        for (path, says) in [
            (
                "/dev/no-such-disk",
                "--device-read-bps: block device `/dev/no-such-disk` not found on this node",
            ),
            ("/dev/null", "`/dev/null` is not a block device on this node"),
            ("/", "`/` is not a block device on this node"),
        ] {
            let rate = DeviceRate { kind: RateKind::ReadBytes, device: path.into(), per_second: 1 };
            let refused = rates(&IoLimits { weight: None, rates: vec![rate] }).unwrap_err().to_string();
            assert!(refused.contains(says), "{refused}");
        }
    }
}
