//! What a container has of this node: devices, its name, its kernel's version, and what it may do with its disks.

use super::disk_limits::{self, DiskLimitError};
use crate::executor::apparmor::{self, AppArmorError};
use nix::{
    sys::{
        stat::{major, minor},
        utsname::uname,
    },
    unistd::gethostname,
};
use oci_spec::runtime::LinuxDeviceType;
use proto::model::{
    Confinement, IoLimits,
    confinement::{DeviceAccess, DeviceMapping, UNCONFINED},
};
use std::{
    fs, io,
    os::unix::fs::{FileTypeExt, MetadataExt},
    path::{Path, PathBuf},
};
use worker_core::{
    cdi::{ContainerEdits, NodeKind},
    oci_spec::{HostDevice, OfNode},
};

/// Where a node's devices are.
const DEVICES: &str = "/dev";
/// What of it each container has for itself: terminals, shared memory, open files, messages.
const OWN: [&str; 5] = ["/dev/pts", "/dev/shm", "/dev/fd", "/dev/mqueue", "/dev/console"];

/// Why a container can't have it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OfNodeError {
    #[error(
        "device `{path}` not found on this node: constrain the service to nodes that have it, or omit the device"
    )]
    NoDevice { path: String },
    #[error("`{path}` is neither a device nor a directory of devices on this node")]
    NotADevice { path: String },
    #[error("cannot stat device `{path}` on this node")]
    Device {
        path: String,
        #[source]
        source: io::Error,
    },
    #[error(
        "cannot apply AppArmor profile `{profile}`: AppArmor is not enabled on this node; constrain the \
         service to nodes that have it, or omit --security-opt apparmor"
    )]
    NoAppArmor { profile: String },
    #[error(transparent)]
    Disk(#[from] DiskLimitError),
    #[error(transparent)]
    AppArmor(#[from] AppArmorError),
}

/// Finds out what a container gets. Waits for the disk.
pub(crate) fn look_up(confinement: &Confinement, io: &IoLimits) -> Result<OfNode, OfNodeError> {
    let apparmor = match &confinement.security.apparmor {
        Some(profile) if profile != UNCONFINED && !apparmor::is_enabled() => {
            return Err(OfNodeError::NoAppArmor { profile: profile.clone() });
        }
        None if !confinement.privileged => apparmor::of_containers()?,
        _ => None,
    };
    let mut devices = Vec::new();
    for asked in &confinement.devices {
        devices.extend(found(asked)?);
    }
    if confinement.privileged {
        let all = folder(Path::new(DEVICES), Path::new(DEVICES), DeviceAccess::ALL);
        let others = all.into_iter().filter(|one| !devices.iter().any(|known| known.path == one.path));
        devices.extend(others.collect::<Vec<_>>());
    }
    let release = uname().map(|system| system.release().to_string_lossy().into_owned()).unwrap_or_default();
    let hostname = gethostname().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    Ok(OfNode {
        devices,
        hostname,
        kernel: version(&release),
        io_weight: disk_limits::weight(io),
        disk_rates: disk_limits::rates(io)?,
        disk_weights: Vec::new(),
        apparmor,
    })
}

/// The files of devices that are described for containers. Where nobody says whose they are, they are the container's user's.
pub(super) fn described(
    edits: &ContainerEdits,
    (uid, gid): (u32, u32),
) -> Result<Vec<HostDevice>, OfNodeError> {
    let mut devices = Vec::new();
    for node in &edits.device_nodes {
        let (mode, access) = (node.file_mode.unwrap_or(0o666) & 0o777, node.access);
        let (uid, gid) = (node.uid.unwrap_or(uid), node.gid.unwrap_or(gid));
        match node.numbers() {
            Some((kind, major, minor)) => {
                let kind = match kind {
                    NodeKind::Character => LinuxDeviceType::C,
                    NodeKind::Block => LinuxDeviceType::B,
                };
                let path = PathBuf::from(&node.path);
                devices.push(HostDevice { path, kind, major, minor, mode, uid, gid, access });
            }
            None => {
                let (host, target) = (node.host_path().to_owned(), node.path.clone());
                let found = found(&DeviceMapping { host, target, access })?.into_iter();
                devices.extend(found.map(|device| HostDevice { mode, uid, gid, ..device }));
            }
        }
    }
    Ok(devices)
}

/// The first two numbers of a kernel's release.
fn version(release: &str) -> (u32, u32) {
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map(|part| part.parse().unwrap_or(0));
    (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
}

/// The device that was asked for, or all in a folder.
fn found(asked: &DeviceMapping) -> Result<Vec<HostDevice>, OfNodeError> {
    let path = || asked.host.clone();
    // A link may have been given, such as those by a disk's name.
    let real = fs::canonicalize(&asked.host).map_err(|source| match source.kind() {
        io::ErrorKind::NotFound => OfNodeError::NoDevice { path: path() },
        _ => OfNodeError::Device { path: path(), source },
    })?;
    let metadata = fs::metadata(&real).map_err(|source| OfNodeError::Device { path: path(), source })?;
    let target = Path::new(&asked.target);
    let devices = match metadata.is_dir() {
        true => folder(&real, target, asked.access),
        false => device(&metadata, target.to_owned(), asked.access).into_iter().collect(),
    };
    if devices.is_empty() { Err(OfNodeError::NotADevice { path: path() }) } else { Ok(devices) }
}

/// The devices in a folder and those below it. What disappears meanwhile, as devices do, is left out, and so are links.
fn folder(host: &Path, target: &Path, access: DeviceAccess) -> Vec<HostDevice> {
    let mut devices = Vec::new();
    for entry in fs::read_dir(host).into_iter().flatten().flatten() {
        let (path, target) = (entry.path(), target.join(entry.file_name()));
        let Ok(metadata) = fs::symlink_metadata(&path) else { continue };
        if OWN.iter().any(|own| path == Path::new(own)) {
            continue;
        }
        match metadata.is_dir() {
            true => devices.extend(folder(&path, &target, access)),
            false => devices.extend(device(&metadata, target, access)),
        }
    }
    devices.sort_by(|one, other| one.path.cmp(&other.path));
    devices
}

fn device(metadata: &fs::Metadata, path: PathBuf, access: DeviceAccess) -> Option<HostDevice> {
    let kind = match metadata.file_type() {
        kind if kind.is_char_device() => LinuxDeviceType::C,
        kind if kind.is_block_device() => LinuxDeviceType::B,
        _ => return None,
    };
    let number = metadata.rdev();
    Some(HostDevice {
        path,
        kind,
        major: u32::try_from(major(number)).ok()?,
        minor: u32::try_from(minor(number)).ok()?,
        mode: metadata.mode() & 0o777,
        uid: metadata.uid(),
        gid: metadata.gid(),
        access,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::parse_generic_resources;
    use worker_core::cdi::Devices;

    fn look_up_devices(texts: &[&str]) -> Result<Vec<HostDevice>, String> {
        let devices = texts.iter().map(|text| text.parse().unwrap()).collect();
        let confinement = Confinement { devices, ..Default::default() };
        look_up(&confinement, &IoLimits::default())
            .map(|found| found.devices)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn a_device_has_the_numbers_that_it_has_on_the_node() {
        let found = look_up_devices(&["/dev/null:/dev/nothing:r"]).unwrap();
        let [null] = &found[..] else { panic!("{found:?}") };
        assert_eq!((null.major, null.minor, null.kind), (1, 3, LinuxDeviceType::C));
        assert_eq!((null.path.as_path(), null.access.to_string()), (Path::new("/dev/nothing"), "r".into()));
    }

    #[test]
    fn a_folder_stands_for_the_devices_in_it_without_those_of_each_container() {
        let all = look_up_devices(&["/dev"]).unwrap();
        assert!(all.iter().any(|device| device.path == Path::new("/dev/null")));
        assert!(!all.iter().any(|device| device.path.starts_with("/dev/pts")));
    }

    #[test]
    fn what_is_no_device_is_refused_with_the_reason() {
        for (device, says) in [
            ("/dev/no-such-device", "device `/dev/no-such-device` not found on this node"),
            ("/etc/passwd:/dev/x", "neither a device nor a directory of devices"),
        ] {
            let refused = look_up_devices(&[device]).unwrap_err();
            assert!(refused.contains(says), "{refused}");
        }
    }

    #[test]
    fn a_described_device_has_what_is_said_of_it_and_the_rest_from_the_node() {
        let mut devices = Devices::default();
        let text = "cdiVersion: 0.6.0\nkind: a.example/x\ndevices:\n- name: a\n  containerEdits:\n    deviceNodes:\n\
                    \x20   - {path: /dev/one, hostPath: /dev/null, permissions: r, gid: 44}\n\
                    \x20   - {path: /dev/two, type: b, major: 8, minor: 3, fileMode: 0600, uid: 0}\n";
        devices.add(0, "x.yaml", text);
        let own = parse_generic_resources(["a.example/x=a"]).unwrap();
        let edits = devices.edits(&own, &Default::default()).unwrap();
        let found = described(&edits, (1000, 1001)).unwrap();
        let shown = |device: &HostDevice| {
            let HostDevice { path, major, minor, mode, uid, gid, access, .. } = device;
            format!("{} {major}:{minor} {mode:o} {uid}:{gid} {access}", path.display())
        };
        let shown: Vec<String> = found.iter().map(shown).collect();
        assert_eq!(shown, ["/dev/one 1:3 666 1000:44 r", "/dev/two 8:3 600 0:1001 rwm"]);
    }

    #[test]
    fn the_version_of_a_kernel_is_two_numbers() {
        assert_eq!((version("6.1.0-18-amd64"), version("5.12"), version("odd")), ((6, 1), (5, 12), (0, 0)));
    }
}
