//! Mounts of a container.

use super::{
    bounds::{self, shown},
    mount_options,
};
use crate::{
    model::{
        Mount, MountKind, Problems, TmpfsMountOptions,
        field_path::{self as field, Field},
        mount::MountError,
    },
    wire,
};
use std::collections::BTreeSet;

const OPTION: Field = field::MOUNT;

impl From<&Mount> for wire::Mount {
    fn from(mount: &Mount) -> Self {
        use wire::mount::Kind;
        let (target, read_only) = (mount.target.clone(), mount.read_only);
        let wire = wire::Mount { target, read_only, ..Default::default() };
        match &mount.kind {
            MountKind::Bind { source, options } => wire::Mount {
                kind: Kind::Bind.into(),
                source: source.clone(),
                bind: mount_options::bind(options),
                ..wire
            },
            MountKind::Volume { name, options } => wire::Mount {
                kind: Kind::Volume.into(),
                source: name.clone().unwrap_or_default(),
                volume: mount_options::volume(options),
                ..wire
            },
            MountKind::Tmpfs { size_bytes, mode, options } => wire::Mount {
                kind: Kind::Tmpfs.into(),
                tmpfs_size_bytes: *size_bytes,
                tmpfs_mode: *mode,
                tmpfs_options: options.as_slice().to_vec(),
                ..wire
            },
        }
    }
}

impl TryFrom<wire::Mount> for Mount {
    type Error = MountError;

    fn try_from(mount: wire::Mount) -> Result<Self, MountError> {
        use wire::mount::Kind;
        let kind = Kind::try_from(mount.kind).map_err(|_| MountError::Kind(mount.kind.to_string()))?;
        refuse_foreign(&mount, kind)?;
        let kind = match kind {
            Kind::Bind => {
                let options = mount_options::read_bind(mount.bind.unwrap_or_default())?;
                MountKind::Bind { source: mount.source, options }
            }
            // Docker's default.
            Kind::Volume | Kind::Unspecified => {
                let options = mount_options::read_volume(mount.volume.unwrap_or_default())?;
                MountKind::Volume { name: Some(mount.source).filter(|name| !name.is_empty()), options }
            }
            Kind::Tmpfs => {
                let options = TmpfsMountOptions::parse(mount.tmpfs_options.iter().map(String::as_str))?;
                MountKind::Tmpfs { size_bytes: mount.tmpfs_size_bytes, mode: mount.tmpfs_mode, options }
            }
        };
        Mount { target: mount.target, read_only: mount.read_only, kind }.check()
    }
}

/// Refuses the first option that is another kind's.
fn refuse_foreign(mount: &wire::Mount, kind: wire::mount::Kind) -> Result<(), MountError> {
    use wire::mount::Kind;
    let word = match kind {
        Kind::Bind => "bind",
        Kind::Volume | Kind::Unspecified => "volume",
        Kind::Tmpfs => "tmpfs",
    };
    let options = [
        ("source", kind == Kind::Tmpfs && !mount.source.is_empty()),
        ("tmpfs-size", kind != Kind::Tmpfs && mount.tmpfs_size_bytes.is_some()),
        ("tmpfs-mode", kind != Kind::Tmpfs && mount.tmpfs_mode.is_some()),
        ("tmpfs-opt", kind != Kind::Tmpfs && !mount.tmpfs_options.is_empty()),
        ("bind-...", kind != Kind::Bind && mount.bind.is_some()),
        ("volume-...", !matches!(kind, Kind::Volume | Kind::Unspecified) && mount.volume.is_some()),
    ];
    match options.into_iter().find(|(_, is_foreign)| *is_foreign) {
        Some((option, _)) => Err(MountError::Option { option, kind: word }),
        None => Ok(()),
    }
}

/// Reads a container's mounts, noting those that are malformed and targets given twice.
pub(super) fn mounts(mounts: Vec<wire::Mount>, problems: &mut Problems) -> Vec<Mount> {
    bounds::count(OPTION, mounts.len(), problems);
    for (index, mount) in mounts.iter().enumerate() {
        if let Some(options) = &mount.volume {
            bounds::labels(OPTION.at(index), options.labels.clone(), problems);
        }
        for path in texts(mount).filter(|path| path.len() > bounds::TEXT_BYTES_MAX) {
            problems.add(
                OPTION.at(index),
                format!(
                    "`{}...` has {} bytes: must be at most {}",
                    shown(path),
                    path.len(),
                    bounds::TEXT_BYTES_MAX
                ),
            );
        }
    }
    let mounts: Vec<Mount> = problems.take_all(OPTION, mounts.into_iter().map(Mount::try_from));
    let mut targets = BTreeSet::new();
    for (nth, mount) in mounts.iter().enumerate() {
        if !targets.insert(parts(&mount.target)) {
            problems.add_for_valid(
                OPTION,
                nth,
                format!("duplicate mount target `{}`: mount it once", shown(&mount.target)),
            );
        }
    }
    mounts
}

/// The texts of a mount that may be long, its labels aside.
fn texts(mount: &wire::Mount) -> impl Iterator<Item = &String> {
    let volume = mount.volume.iter();
    let of_volume =
        volume.flat_map(|options| options.driver_options.values().chain([&options.subpath, &options.driver]));
    [&mount.source, &mount.target].into_iter().chain(of_volume)
}

/// The parts of a path that matter, so that `/data`, `/data/` and `/./data` are seen as one.
pub(super) fn parts(path: &str) -> Vec<&str> {
    path.split('/').filter(|part| !matches!(*part, "" | ".")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::mount::Kind;

    fn mount(kind: Kind, source: &str, target: &str) -> wire::Mount {
        wire::Mount { kind: kind.into(), source: source.into(), target: target.into(), ..Default::default() }
    }

    #[test]
    fn two_spellings_of_one_target_are_a_problem() {
        let mut problems = Problems::default();
        mounts(vec![mount(Kind::Volume, "a", "/data"), mount(Kind::Volume, "b", "/./data/")], &mut problems);
        assert_eq!(problems.to_string(), "--mount: duplicate mount target `/./data/`: mount it once");
    }

    #[test]
    fn an_option_of_another_kind_is_refused() {
        let sized = wire::Mount { tmpfs_size_bytes: Some(1), ..mount(Kind::Bind, "/a", "/b") };
        assert_eq!(Mount::try_from(sized), Err(MountError::Option { option: "tmpfs-size", kind: "bind" }));
        let named = mount(Kind::Tmpfs, "a", "/b");
        assert_eq!(Mount::try_from(named), Err(MountError::Option { option: "source", kind: "tmpfs" }));
    }

    #[test]
    fn an_unknown_kind_of_mount_is_refused_and_none_is_a_volume() {
        let unknown = wire::Mount { kind: 9, ..mount(Kind::Bind, "/a", "/b") };
        assert_eq!(Mount::try_from(unknown), Err(MountError::Kind("9".into())));
        let volume = Mount::try_from(mount(Kind::Unspecified, "", "/b")).unwrap();
        assert_eq!(volume.kind, MountKind::Volume { name: None, options: Default::default() });
    }
}
