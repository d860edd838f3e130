//! Mounts what the options of a volume say, as mount(8) would.

use nix::{
    errno::Errno,
    mount::{MsFlags, mount},
};
use proto::model::VolumeDevice;
use std::path::Path;

/// Says why a device can't be mounted.
#[derive(Debug, thiserror::Error)]
#[error("cannot mount `{}` of type {} with options `{}`{}", device.source, device.kind, device.options, hint(*source))]
pub struct DeviceError {
    device: VolumeDevice,
    #[source]
    source: Errno,
}

fn hint(errno: Errno) -> &'static str {
    match errno {
        Errno::ENODEV => "; this node's kernel does not support the file system type",
        Errno::EINVAL => "; check dmesg for errors about the mount options",
        _ => "",
    }
}

/// Mounts a device in the caller's mount namespace.
pub fn mount_device(device: &VolumeDevice, at: &Path) -> Result<(), DeviceError> {
    // Whoever may see why a task does not start need not know how its server is logged in to.
    let failed = |source| DeviceError { device: device.without_passwords(), source };
    let (flags, data) = flags_and_data(&device.options);
    let data = Some(data.as_str()).filter(|data| !data.is_empty());
    let source = Some(device.source.as_str());
    if !flags.contains(MsFlags::MS_BIND) {
        return mount(source, at, Some(device.kind.as_str()), flags, data).map_err(failed);
    }
    let bind = MsFlags::MS_BIND | MsFlags::MS_REC;
    mount(source, at, None::<&str>, flags & bind, None::<&str>).map_err(failed)?;
    // The first call takes no other flags.
    let further = flags - bind;
    if further.is_empty() {
        return Ok(());
    }
    let again = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | further;
    mount(None::<&str>, at, None::<&str>, again, None::<&str>).map_err(failed)
}

/// Words that set a flag, and those that take it back.
const FLAGS: [(&str, &str, MsFlags); 13] = [
    ("ro", "rw", MsFlags::MS_RDONLY),
    ("nosuid", "suid", MsFlags::MS_NOSUID),
    ("nodev", "dev", MsFlags::MS_NODEV),
    ("noexec", "exec", MsFlags::MS_NOEXEC),
    ("sync", "async", MsFlags::MS_SYNCHRONOUS),
    ("dirsync", "", MsFlags::MS_DIRSYNC),
    ("mand", "nomand", MsFlags::MS_MANDLOCK),
    ("noatime", "atime", MsFlags::MS_NOATIME),
    ("nodiratime", "diratime", MsFlags::MS_NODIRATIME),
    ("relatime", "norelatime", MsFlags::MS_RELATIME),
    ("strictatime", "nostrictatime", MsFlags::MS_STRICTATIME),
    ("bind", "", MsFlags::MS_BIND),
    ("rbind", "", MsFlags::MS_BIND.union(MsFlags::MS_REC)),
];

/// Parts the words that every file system has from those of its own.
fn flags_and_data(options: &str) -> (MsFlags, String) {
    let (mut flags, mut data) = (MsFlags::empty(), Vec::new());
    for word in options.split(',').filter(|word| !matches!(*word, "" | "defaults")) {
        match FLAGS.iter().find(|(sets, clears, _)| [*sets, *clears].contains(&word)) {
            Some((sets, _, flag)) => flags.set(*flag, *sets == word),
            None => data.push(word),
        }
    }
    (flags, data.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_of_every_file_system_are_flags_and_the_others_are_its_own() {
        for (options, flags, data) in [
            ("", MsFlags::empty(), ""),
            ("size=1m,ro,uid=5,nodev", MsFlags::MS_RDONLY | MsFlags::MS_NODEV, "size=1m,uid=5"),
            ("ro,rw,defaults", MsFlags::empty(), ""),
            ("rbind", MsFlags::MS_BIND | MsFlags::MS_REC, ""),
            ("addr=192.0.2.1,rw,nfsvers=4", MsFlags::empty(), "addr=192.0.2.1,nfsvers=4"),
        ] {
            assert_eq!(flags_and_data(options), (flags, data.to_owned()), "{options}");
        }
    }

    #[test]
    fn why_a_device_can_not_be_mounted_is_said_without_its_password() {
        let options = "username=me,password=hunter2".to_owned();
        let device = VolumeDevice { kind: "no-such-kind".into(), source: "//nas/a".into(), options };
        let refused = mount_device(&device, Path::new("/nowhere")).unwrap_err().to_string();
        assert!(refused.contains("`username=me,password=***`"), "{refused}");
    }
}
