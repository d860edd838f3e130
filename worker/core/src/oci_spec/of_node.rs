//! What a container that is confined less has of its node, found out there before.

use oci_spec::runtime::LinuxDeviceType;
use proto::model::{RateKind, confinement::DeviceAccess};
use std::path::PathBuf;

/// What a node gives to a container.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OfNode {
    /// Devices that were asked for; of privileged containers all there are.
    pub devices: Vec<HostDevice>,
    /// Its host name, which containers with `--uts host` have too.
    pub hostname: String,
    /// The version of its kernel: profiles of system calls may ask for one.
    pub kernel: (u32, u32),
    /// The AppArmor profile of containers that say nothing about it, where the kernel runs AppArmor.
    pub apparmor: Option<String>,
    /// Its share of busy disks, if it asked for one and the kernel shares them out.
    pub io_weight: Option<u16>,
    /// How fast it may use single disks.
    pub disk_rates: Vec<DiskRate>,
    /// Its I/O weights on single disks.
    pub disk_weights: Vec<DiskWeight>,
}

/// The I/O weight of a container on a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskWeight {
    /// The disk's major number.
    pub major: u32,
    /// The disk's minor number.
    pub minor: u32,
    /// From 10 to 1000.
    pub weight: u16,
}

/// How fast a container may use a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskRate {
    /// What is counted.
    pub kind: RateKind,
    /// The number of the disk's driver.
    pub major: u32,
    /// The driver's own number.
    pub minor: u32,
    /// How much there may be in a second.
    pub per_second: u64,
}

/// A device that a container finds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostDevice {
    /// Its path in the container.
    pub path: PathBuf,
    /// Whether it is a block or a character device.
    pub kind: LinuxDeviceType,
    /// The number of its driver.
    pub major: u32,
    /// The driver's own number.
    pub minor: u32,
    /// Permission bits of its file.
    pub mode: u32,
    /// Its owner.
    pub uid: u32,
    /// Its group.
    pub gid: u32,
    /// What the container may do with it.
    pub access: DeviceAccess,
}
