//! Mounts of a container: files of the host, named volumes, memory.

use super::{
    mount_options::{BindOptions, MountOptionError, SHARED_LABEL, VolumeOptions},
    template::{Template, TemplateError},
    tmpfs_options::{TmpfsMountOptions, TmpfsOptionError},
};
use serde::{Deserialize, Serialize};

/// The files with a node's time zone. Reading them gives no access to the node.
pub const TIME_ZONE_FILES: [&str; 2] = ["/etc/localtime", "/etc/timezone"];

/// One mount of a container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    /// Where it appears in the container: an absolute path without `..`.
    pub target: String,
    /// Whether the container may only read it.
    pub read_only: bool,
    /// What is mounted.
    pub kind: MountKind,
}

/// What a mount shows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MountKind {
    /// A file or folder of the node, by absolute path. It must exist, or the task is rejected.
    Bind {
        /// Absolute path on the node.
        source: String,
        /// What else is said of it.
        #[serde(default)]
        options: BindOptions,
    },
    /// A volume of the node, kept when the task ends. Made if it is not there.
    Volume {
        /// The volume's name; `None` is a volume of the task's own that ends with it.
        name: Option<String>,
        /// What else is said of it.
        #[serde(default)]
        options: VolumeOptions,
    },
    /// Memory that ends with the task.
    Tmpfs {
        /// Largest size in bytes; `None` leaves it to the kernel (half of the memory).
        size_bytes: Option<u64>,
        /// Permission bits of its root, 1777 by default.
        mode: Option<u32>,
        /// Other mount options.
        #[serde(default, skip_serializing_if = "TmpfsMountOptions::is_empty")]
        options: TmpfsMountOptions,
    },
}

/// Says why a mount can't be made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MountError {
    /// Not absolute, or with `..`.
    #[error("mount target `{0}` must be an absolute path without `..`, such as /data")]
    Target(String),
    /// The root itself can't be covered.
    #[error("mount target `/` would hide the image; mount below it")]
    TargetIsRoot,
    /// A bind mount of something relative.
    #[error(
        "bind mount source `{0}` must be an absolute path on the node; for a named volume use type=volume"
    )]
    BindSource(String),
    /// Not a volume's name.
    #[error(
        "volume name `{0}` is not valid: use letters, digits, `_`, `.` and `-`, beginning with a letter or digit"
    )]
    VolumeName(String),
    /// An expression that stands for nothing.
    #[error(transparent)]
    Template(#[from] TemplateError),
    /// Options that can't be carried out.
    #[error(transparent)]
    Options(#[from] MountOptionError),
    /// An invalid tmpfs option.
    #[error(transparent)]
    Tmpfs(#[from] TmpfsOptionError),
    /// An option of another kind of mount.
    #[error("option `{option}` is not valid for a {kind} mount")]
    Option {
        /// The option.
        option: &'static str,
        /// The kind of mount.
        kind: &'static str,
    },
    /// Permission bits beyond 07777.
    #[error("tmpfs mode {0:o} is not valid: use octal permission bits such as 1777")]
    Mode(u32),
    /// A kind that docker has and nodes can't mount.
    #[error("mount type `{kind}` is not supported: {reason}; use bind, volume or tmpfs")]
    Refused {
        /// The kind.
        kind: &'static str,
        /// Why.
        reason: &'static str,
    },
    /// No such kind.
    #[error("unknown mount type `{0}`: use bind, volume or tmpfs")]
    Kind(String),
}

/// Kinds of mounts that docker has, and why nodes here can't mount them.
const REFUSED: [(&str, &str); 3] = [
    ("image", "a container can access only its own image"),
    ("npipe", "named pipes are Windows-only"),
    ("cluster", "it requires a CSI plugin"),
];

impl MountError {
    /// Why there is no mount of the kind with this name.
    pub fn no_kind(word: &str) -> MountError {
        let refused = REFUSED.iter().find(|(kind, _)| *kind == word);
        refused.map_or_else(
            || MountError::Kind(word.into()),
            |&(kind, reason)| MountError::Refused { kind, reason },
        )
    }
}

impl Mount {
    /// The named volume that only one task at a time may have, since it writes to it; `None` if there is none.
    pub fn exclusive_volume(&self) -> Option<&str> {
        match &self.kind {
            MountKind::Volume { name: Some(name), options }
                if !self.read_only && !options.says(SHARED_LABEL) =>
            {
                Some(name)
            }
            _ => None,
        }
    }

    /// Checks a mount's parts against each other.
    pub fn check(self) -> Result<Mount, MountError> {
        let target = Template::sample(&self.target)?;
        if !is_clean_absolute(&target) {
            return Err(MountError::Target(self.target));
        }
        if target.trim_end_matches('/').is_empty() {
            return Err(MountError::TargetIsRoot);
        }
        match &self.kind {
            MountKind::Bind { source, options } => {
                if !is_clean_absolute(&Template::sample(source)?) {
                    return Err(MountError::BindSource(source.clone()));
                }
                options.check(self.read_only)?;
            }
            MountKind::Volume { name, options } => {
                if let Some(name) = name
                    && !is_volume_name(&Template::sample(name)?)
                {
                    return Err(MountError::VolumeName(name.clone()));
                }
                let subpath = options.subpath.as_deref().map(Template::sample).transpose()?;
                VolumeOptions { subpath, ..options.clone() }.check(name.is_some())?;
                if let Some(device) = &options.device {
                    Template::sample(&device.source)?;
                    Template::sample(&device.options)?;
                }
                for value in options.plugin.iter().flat_map(|plugin| plugin.options.values()) {
                    Template::sample(value)?;
                }
            }
            MountKind::Tmpfs { mode: Some(mode), .. } if *mode > 0o7777 => {
                return Err(MountError::Mode(*mode));
            }
            MountKind::Tmpfs { .. } => {}
        }
        Ok(self)
    }
}

fn is_clean_absolute(path: &str) -> bool {
    path.starts_with('/') && !path.contains('\0') && path.split('/').all(|part| part != "..")
}

/// Returns whether a string is a valid name of a volume, without templates.
pub fn is_volume_name(name: &str) -> bool {
    name.chars().next().is_some_and(|c| c.is_ascii_alphanumeric())
        && name.len() <= 255
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mount(target: &str, kind: MountKind) -> Mount {
        Mount { target: target.into(), read_only: false, kind }
    }

    #[test]
    fn a_mount_that_climbs_out_is_refused() {
        let volume = |name: &str| MountKind::Volume { name: Some(name.into()), options: Default::default() };
        assert!(mount("/data", volume("db-1")).check().is_ok());
        assert!(matches!(mount("/a/../etc", volume("v")).check(), Err(MountError::Target(_))));
        assert!(matches!(mount("data", volume("v")).check(), Err(MountError::Target(_))));
        assert!(matches!(mount("//", volume("v")).check(), Err(MountError::TargetIsRoot)));
        assert!(matches!(mount("/d", volume("../x")).check(), Err(MountError::VolumeName(_))));
        let bind = MountKind::Bind { source: "relative".into(), options: Default::default() };
        assert!(matches!(mount("/d", bind).check(), Err(MountError::BindSource(_))));
    }
}
