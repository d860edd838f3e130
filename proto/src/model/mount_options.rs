//! What else can be said of a bind mount or of a volume, with docker's words.

use super::project_files::DIGEST_LABEL;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The label of a volume to which tasks need not return: any node has its content, or can begin anew. Any value but `false`
/// says so.
pub const ANYWHERE_LABEL: &str = "shoal.anywhere";

/// The label of a volume that several tasks may write to at once. Any value but `false` says so.
pub const SHARED_LABEL: &str = "shoal.shared";

/// Docker's label of volumes that nobody has named.
pub const ANONYMOUS_LABEL: &str = "com.docker.volume.anonymous";

/// What else is said of a bind mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct BindOptions {
    /// Which later mounts are seen on the other side.
    pub propagation: Propagation,
    /// What of the mounts below the source is seen.
    pub recursion: Recursion,
    /// Whether a source that is missing is made, as a folder.
    pub create_source: bool,
    /// Whether tasks are placed without regard to the source, as for logs and caches.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub anywhere: bool,
}

/// Which mounts made later on one side are seen on the other one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Propagation {
    /// None.
    #[default]
    RPrivate,
    /// None at the source itself; below it the node's are seen in the container.
    Private,
    /// The node's in the container.
    RSlave,
    /// The same.
    Slave,
    /// Both sides see those of the other.
    RShared,
    /// The same.
    Shared,
}

impl Propagation {
    /// Each with docker's word.
    pub const WORDS: [(&'static str, Propagation); 6] = [
        ("rprivate", Propagation::RPrivate),
        ("private", Propagation::Private),
        ("rslave", Propagation::RSlave),
        ("slave", Propagation::Slave),
        ("rshared", Propagation::RShared),
        ("shared", Propagation::Shared),
    ];

    /// Docker's word.
    pub fn word(self) -> &'static str {
        Self::WORDS.iter().find(|(_, known)| *known == self).map_or("", |(word, _)| word)
    }

    /// Whether the container's mounts are to be seen on the node.
    pub fn is_shared(self) -> bool {
        matches!(self, Propagation::RShared | Propagation::Shared)
    }
}

/// What of the mounts below a bind mount's source is seen in the container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Recursion {
    /// All, and they are as read-only as the mount is.
    #[default]
    Enabled,
    /// None.
    Disabled,
    /// All, and they stay writable though the mount is read-only.
    Writable,
    /// All, and all are read-only: as [`Recursion::Enabled`] for a read-only mount.
    ReadOnly,
}

impl Recursion {
    /// Each with docker's word.
    pub const WORDS: [(&'static str, Recursion); 4] = [
        ("enabled", Recursion::Enabled),
        ("disabled", Recursion::Disabled),
        ("writable", Recursion::Writable),
        ("readonly", Recursion::ReadOnly),
    ];

    /// Docker's word.
    pub fn word(self) -> &'static str {
        Self::WORDS.iter().find(|(_, known)| *known == self).map_or("", |(word, _)| word)
    }
}

/// What else is said of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct VolumeOptions {
    /// Whether a new volume begins empty instead of with what the image has there.
    pub no_copy: bool,
    /// The part of the volume that is mounted, a relative path without `..`.
    pub subpath: Option<String>,
    /// Labels of a new volume.
    pub labels: BTreeMap<String, String>,
    /// What a new volume shows instead of a folder of the node's own.
    pub device: Option<VolumeDevice>,
    /// Whose volume it is, if not the node's own; then it has no device.
    #[serde(default)]
    pub plugin: Option<VolumePlugin>,
    /// Whether a volume that is there already has to be such a folder. The managers say so, not who asks for the mount.
    #[serde(default)]
    pub folder_only: bool,
    /// Whether the nodes' own driver was asked for by its name; else a new volume may be one that a plugin has already. Volumes
    /// with a device are always the nodes' own.
    #[serde(default)]
    pub is_local: bool,
}

/// What is mounted as a volume, in the words of mount(8).
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeDevice {
    /// The kind of file system, such as `nfs`; `none` for a bind mount.
    pub kind: String,
    /// The device, folder or server's path.
    pub source: String,
    /// Options with commas between them.
    pub options: String,
}

/// The local driver, which is none.
pub const LOCAL_DRIVER: &str = "local";

/// A program beside the nodes' daemons that has volumes, as docker's volume plugins do.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumePlugin {
    /// The name by which nodes know it.
    pub name: String,
    /// What it is told of a new volume.
    pub options: BTreeMap<String, String>,
}

/// Says why the options of a mount can't be carried out.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MountOptionError {
    /// No such word.
    #[error("unknown bind-propagation `{0}`: use rprivate, private, rslave, slave, rshared or shared")]
    Propagation(String),
    /// No such word.
    #[error("unknown bind-recursive `{0}`: use enabled, disabled, writable or readonly")]
    Recursion(String),
    /// It says something of read-only mounts.
    #[error("bind-recursive={0} requires a read-only mount: add readonly")]
    NeedsReadOnly(&'static str),
    /// What the node mounts later could be written to.
    #[error("bind-recursive=readonly requires bind-propagation=rprivate: later submounts would be writable")]
    NeedsPrivate,
    /// A path that leads out of the volume, or none.
    #[error("volume-subpath `{0}` must be a path within the volume: relative, and without `..`")]
    Subpath(String),
    /// A volume of the task's own has no parts yet.
    #[error("volume-subpath requires a named volume: add source=NAME")]
    SubpathOfNothing,
    /// Half of a device.
    #[error("a device-backed volume requires both volume-opt=type=TYPE and volume-opt=device=DEVICE")]
    HalfADevice,
    /// An option that the local driver does not have.
    #[error("unknown volume-opt `{0}`: use type, device and o, as in mount(8)")]
    VolumeOption(String),
    /// Not the name of a plugin.
    #[error(
        "unknown volume driver `{0}`: use local, or the name of a plugin installed on the nodes, such as netapp or vieux/sshfs:1"
    )]
    Driver(String),
    /// A plugin has volumes by name only.
    #[error("a volume of plugin `{0}` needs a name: add source=NAME")]
    NamelessOfPlugin(String),
}

impl BindOptions {
    /// Checks the options of a mount that is read-only or not.
    pub fn check(self, read_only: bool) -> Result<(), MountOptionError> {
        match self.recursion {
            Recursion::Enabled | Recursion::Disabled => Ok(()),
            Recursion::Writable | Recursion::ReadOnly if !read_only => {
                Err(MountOptionError::NeedsReadOnly(self.recursion.word()))
            }
            Recursion::ReadOnly if self.propagation != Propagation::RPrivate => {
                Err(MountOptionError::NeedsPrivate)
            }
            Recursion::Writable | Recursion::ReadOnly => Ok(()),
        }
    }
}

impl VolumeDevice {
    /// Parses the options of the local driver. Returns `None` if all are empty, which means a plain volume.
    pub fn from_options(
        options: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Option<VolumeDevice>, MountOptionError> {
        let mut device = VolumeDevice { kind: String::new(), source: String::new(), options: String::new() };
        let mut is_given = false;
        for (name, value) in options {
            is_given |= !value.is_empty();
            match name.as_str() {
                "type" => device.kind = value,
                "device" => device.source = value,
                "o" => device.options = value,
                _ => return Err(MountOptionError::VolumeOption(name)),
            }
        }
        is_given.then(|| device.check().map(|()| device.clone())).transpose()
    }

    /// Returns the host directory that the device binds, as with `type: none, o: bind`.
    pub fn host_directory(&self) -> Option<&str> {
        let binds = self.options.split(',').any(|option| matches!(option, "bind" | "rbind"));
        (binds && self.source.starts_with('/')).then_some(&self.source)
    }

    fn check(&self) -> Result<(), MountOptionError> {
        match self.kind.is_empty() || self.source.is_empty() {
            true => Err(MountOptionError::HalfADevice),
            false => Ok(()),
        }
    }
}

/// The name of a plugin among volume drivers: the tag `latest` is not said.
pub fn driver_name(plugin: &str) -> &str {
    plugin.strip_suffix(":latest").unwrap_or(plugin)
}

impl VolumePlugin {
    /// Reads the driver that people name with its options; `None` is the nodes' own.
    pub fn from_driver(
        driver: &str,
        options: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Option<VolumePlugin>, MountOptionError> {
        if matches!(driver, "" | LOCAL_DRIVER) {
            return Ok(None);
        }
        // Those that come as images have names like images.
        let is_part = |part: &str| {
            part.starts_with(|c: char| c.is_ascii_alphanumeric())
                && part.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-' | ':'))
        };
        let name = driver_name(driver).to_owned();
        match name != LOCAL_DRIVER && driver.len() <= 255 && driver.split('/').all(is_part) {
            true => Ok(Some(VolumePlugin { name, options: options.into_iter().collect() })),
            false => Err(MountOptionError::Driver(driver.to_owned())),
        }
    }
}

impl VolumeOptions {
    /// Returns whether it only refers to a file system that is mounted for each container, such as an NFS share.
    pub fn is_share(&self) -> bool {
        self.device.is_some() && self.host_directory().is_none()
    }

    /// Whether it is said what a new volume shows, instead of a folder of the node's own.
    pub fn is_elsewhere(&self) -> bool {
        self.device.is_some() || self.plugin.is_some()
    }

    /// Returns the host directory that a new volume binds.
    pub fn host_directory(&self) -> Option<&str> {
        self.device.as_ref()?.host_directory()
    }

    /// Whether a label that stands for itself is there: any value but `false` says so.
    pub fn says(&self, label: &str) -> bool {
        self.labels.get(label).is_some_and(|value| value != "false")
    }

    /// Checks the options of a volume that has a name or not; templates are to be filled in with a sample before.
    pub fn check(&self, has_name: bool) -> Result<(), MountOptionError> {
        if let Some(subpath) = &self.subpath {
            let is_within = !subpath.starts_with('/')
                && !subpath.contains('\0')
                && subpath.split('/').all(|part| part != "..")
                && subpath.split('/').any(|part| !matches!(part, "" | "."));
            if !is_within {
                return Err(MountOptionError::Subpath(subpath.clone()));
            }
            if !has_name && self.device.is_none() && !self.labels.contains_key(DIGEST_LABEL) {
                return Err(MountOptionError::SubpathOfNothing);
            }
        }
        match &self.plugin {
            Some(plugin) if !has_name => Err(MountOptionError::NamelessOfPlugin(plugin.name.clone())),
            _ => self.device.as_ref().map_or(Ok(()), VolumeDevice::check),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_of_a_volume_is_within_it() {
        let of = |subpath: &str| VolumeOptions { subpath: Some(subpath.into()), ..Default::default() };
        for good in ["a", "a/b", "./a/", "a..b"] {
            assert_eq!(of(good).check(true), Ok(()), "{good}");
        }
        for bad in ["", ".", "/a", "..", "a/../..", "a/..", "a\0"] {
            assert_eq!(of(bad).check(true), Err(MountOptionError::Subpath(bad.into())), "{bad}");
        }
        assert_eq!(of("a").check(false), Err(MountOptionError::SubpathOfNothing));
    }

    #[test]
    fn what_is_said_of_read_only_mounts_needs_one() {
        let of = |recursion, propagation| BindOptions { recursion, propagation, ..Default::default() };
        use {Propagation::*, Recursion::*};
        assert_eq!(of(Writable, RPrivate).check(false), Err(MountOptionError::NeedsReadOnly("writable")));
        assert_eq!(of(ReadOnly, RSlave).check(true), Err(MountOptionError::NeedsPrivate));
        assert_eq!(of(ReadOnly, RPrivate).check(true), Ok(()));
        assert_eq!(of(Disabled, RShared).check(false), Ok(()));
    }

    #[test]
    fn a_driver_is_the_nodes_own_or_a_plugin_by_its_name() {
        let of = |driver: &str| {
            let options = [("size".to_owned(), "1g".to_owned())];
            VolumePlugin::from_driver(driver, options).map(|plugin| plugin.map(|plugin| plugin.name))
        };
        assert_eq!([of(""), of("local"), of("rexray")], [Ok(None), Ok(None), Ok(Some("rexray".into()))]);
        assert_eq!(of("vieux/sshfs:latest"), Ok(Some("vieux/sshfs".into())));
        for bad in ["vieux//sshfs", "a/../x", ".x", "a b", "local:latest"] {
            assert_eq!(of(bad), Err(MountOptionError::Driver(bad.into())));
        }
    }

    #[test]
    fn a_device_is_given_whole() {
        let from = |text: &str| {
            let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
            VolumeDevice::from_options(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())))
        };
        assert_eq!(from(""), Ok(None));
        let nfs = from("type=nfs o=addr=192.0.2.1,ro device=:/srv").unwrap().unwrap();
        assert_eq!((nfs.kind.as_str(), nfs.options.as_str()), ("nfs", "addr=192.0.2.1,ro"));
        assert_eq!(from("type=tmpfs"), Err(MountOptionError::HalfADevice));
        assert_eq!(from("o=ro"), Err(MountOptionError::HalfADevice));
        assert_eq!(from("size=1g"), Err(MountOptionError::VolumeOption("size".into())));
    }

    #[test]
    fn empty_driver_options_mean_a_plain_volume() {
        let options = ["type", "o", "device"].map(|name| (name.to_owned(), String::new()));
        assert_eq!(VolumeDevice::from_options(options), Ok(None));
    }
}
