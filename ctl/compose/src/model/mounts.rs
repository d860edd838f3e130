//! `volumes` and `tmpfs` of a service.

use super::Backup;
use crate::{
    fields::{Fields, MISPLACED_REPLICATION},
    place::At,
};
use proto::{
    model::{TmpfsMountOptions, mount_options::ANYWHERE_LABEL},
    tmpfs::{TmpfsOptions, mount_options},
};

/// What is seen at a path of the container.
#[derive(Debug, Clone, PartialEq)]
pub struct Mount {
    /// What kind of thing.
    pub kind: At<MountKind>,
    /// Where it comes from.
    pub source: Option<At<String>>,
    /// Where it is seen.
    pub target: At<String>,
    /// Whether it can't be written to.
    pub read_only: bool,
    /// The size of a tmpfs.
    pub tmpfs_size: Option<At<String>>,
    /// The mode of a tmpfs.
    pub tmpfs_mode: Option<At<u32>>,
    /// The other options, which all fit its type.
    pub options: Vec<At<MountOption>>,
    /// The backup policy of a bind mount's source, from `x-backup`.
    pub backup: Option<At<Backup>>,
    /// Whether a bind mount's source is replicated, from `x-replication`.
    pub replication: Option<At<bool>>,
}

/// An option for one type of mount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MountOption {
    /// `bind.create_host_path`.
    CreateSource,
    /// `x-anywhere` of a bind mount.
    Anywhere,
    /// `bind.propagation`.
    Propagation(String),
    /// `bind.recursive`.
    Recursive(String),
    /// `volume.nocopy`.
    NoCopy,
    /// `volume.subpath`.
    Subpath(String),
    /// An entry of `volume.labels`.
    Label(String, String),
    /// An entry of `tmpfs.x-options`.
    Tmpfs(String),
}

impl MountOption {
    fn kind(&self) -> MountKind {
        match self {
            Self::CreateSource | Self::Anywhere | Self::Propagation(_) | Self::Recursive(_) => {
                MountKind::Bind
            }
            Self::NoCopy | Self::Subpath(_) | Self::Label(..) => MountKind::Volume,
            Self::Tmpfs(_) => MountKind::Tmpfs,
        }
    }
}

/// What is mounted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MountKind {
    /// A path of the node.
    Bind,
    /// A volume.
    Volume,
    /// Memory.
    Tmpfs,
}

/// The mounts of a service.
pub(super) fn read(service: &Fields) -> Vec<Mount> {
    let mut mounts: Vec<Mount> = service.list("volumes").into_iter().filter_map(mount).collect();
    for text in service.texts("tmpfs").into_iter().filter(|text| !text.is_empty()) {
        let (target, options) = text.split_once(':').unwrap_or((&text, ""));
        let read = service.report.take(&text.place, &text.path, TmpfsOptions::read(options));
        let Some(TmpfsOptions { size, mode, read_only, .. }) = read else { continue };
        let options =
            mount_options(options).filter_map(|option| tmpfs_option(service, text.with(option.to_owned())));
        let same = |mount: &Mount| mount.kind.value == MountKind::Tmpfs && mount.target.value == target;
        mounts.retain(|mount| !same(mount));
        mounts.push(Mount {
            kind: text.with(MountKind::Tmpfs),
            source: None,
            target: text.with(target.to_owned()),
            read_only,
            tmpfs_size: size.filter(|size| !size.ends_with('%')).map(|size| text.with(size.to_owned())),
            tmpfs_mode: mode.map(|mode| text.with(mode)),
            options: options.collect(),
            backup: None,
            replication: None,
        });
    }
    mounts
}

fn tmpfs_option(fields: &Fields, option: At<String>) -> Option<At<MountOption>> {
    fields.report.read(&option, |text| TmpfsMountOptions::parse([text.as_str()]))?;
    Some(option.map(MountOption::Tmpfs))
}

fn mount(fields: Fields) -> Option<Mount> {
    let kind = fields.text("type");
    let kind = match kind {
        None => {
            fields.report.error(
                fields.place,
                &fields.path,
                "a mount type is required: add type: bind, volume or tmpfs",
            );
            None
        }
        Some(kind) => match kind.as_str() {
            "bind" => Some(kind.with(MountKind::Bind)),
            "volume" => Some(kind.with(MountKind::Volume)),
            "tmpfs" => Some(kind.with(MountKind::Tmpfs)),
            other => {
                let what = if matches!(other, "image" | "npipe" | "cluster") {
                    "mounts are not supported"
                } else {
                    "is not a mount type"
                };
                fields.report.error(
                    &kind.place,
                    &kind.path,
                    format!("`{other}` {what}: use bind, volume or tmpfs"),
                );
                None
            }
        },
    };
    let (source, target) = (fields.nonempty_text("source"), fields.text("target"));
    let target = target.map(|target| match target.starts_with('/') && target.contains("/..") {
        true => target.with(crate::files::join("/", &format!(".{}", target.value))),
        false => target,
    });
    let read_only = fields.truth("read_only").is_some_and(|read_only| read_only.value);
    let (mut tmpfs_size, mut tmpfs_mode) = (None, None);
    let mut options = Vec::new();
    if let Some(tmpfs) = fields.fields("tmpfs") {
        tmpfs_size = tmpfs.text_or_number("size");
        tmpfs_mode = tmpfs.count("mode");
        options
            .extend(tmpfs.texts("x-options").into_iter().filter_map(|option| tmpfs_option(&tmpfs, option)));
        tmpfs.finish();
    }
    if let Some(bind) = fields.fields("bind") {
        let made = bind.truth("create_host_path").filter(|made| made.value);
        options.extend(made.map(|made| made.with(MountOption::CreateSource)));
        options.extend(bind.text("propagation").map(|word| word.map(MountOption::Propagation)));
        options.extend(bind.text("recursive").map(|word| word.map(MountOption::Recursive)));
        // Containers get no SELinux label, so their files need no relabeling.
        bind.accepted(&["selinux"]);
        bind.finish();
    }
    if let Some(volume) = fields.fields("volume") {
        let empty = volume.truth("nocopy").filter(|empty| empty.value);
        options.extend(empty.map(|empty| empty.with(MountOption::NoCopy)));
        options.extend(volume.text("subpath").map(|path| path.map(MountOption::Subpath)));
        let labels = volume.pairs("labels").into_iter();
        options.extend(labels.map(|(name, value)| value.map(|value| MountOption::Label(name, value))));
        volume.finish();
    }
    if let Some(anywhere) = fields.truth("x-anywhere").filter(|anywhere| anywhere.value) {
        options.push(anywhere.with(match kind.as_deref() {
            Some(MountKind::Volume) => MountOption::Label(ANYWHERE_LABEL.to_owned(), "true".to_owned()),
            _ => MountOption::Anywhere,
        }));
    }
    if let Some(kind) = &kind {
        for other in options.extract_if(.., |option| option.kind() != kind.value) {
            fields.report.error(
                &other.place,
                &other.path,
                "the option is for another type of mount: remove it",
            );
        }
    }
    let backup = Backup::read(&fields, "x-backup");
    if let Some(backup) = backup.as_ref().filter(|_| read_only || kind.as_deref() != Some(&MountKind::Bind)) {
        let message = "only a writable bind mount has its own policy: for a volume, set x-backup in the top-level volumes";
        fields.report.error(&backup.place, &backup.path, message);
    }
    let is_writable_bind = !read_only && kind.as_deref() == Some(&MountKind::Bind);
    let replication = replication(&fields, is_writable_bind);
    fields.accepted(&["consistency"]);
    fields.rejected(&[("image", "image mounts are not supported")]);
    if target.is_none() {
        fields.report.error(fields.place, &fields.path, "a mount target is required: add target: /PATH");
    }
    fields.finish();
    Some(Mount {
        kind: kind?,
        source,
        target: target?,
        read_only,
        tmpfs_size,
        tmpfs_mode,
        options,
        backup,
        replication,
    })
}

fn replication(fields: &Fields, is_writable_bind: bool) -> Option<At<bool>> {
    let key = fields.truth("x-replication")?;
    if !is_writable_bind {
        fields.report.error(&key.place, &key.path, MISPLACED_REPLICATION);
    }
    Some(key)
}
