//! What is mounted in a container, and what of `/proc` and `/sys` is hidden.

use super::{CgroupVersion, GeneratedFiles, ResolvedMount, ResolvedSource, built};
use oci_spec::runtime::{Mount, MountBuilder};
use proto::model::{
    Confinement, Recursion,
    confinement::{IpcNamespace, SHM_BYTES},
};
use std::path::{Component, Path};

/// Parts of `/proc` and `/sys` that tell about the host, or control it: they appear empty.
const MASKED: [&str; 12] = [
    "/proc/acpi",
    "/proc/asound",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/sys/devices/virtual/powercap",
    "/sys/firmware",
];

/// Parts of `/proc` that change the host when written.
const READ_ONLY: [&str; 5] = ["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"];

/// Where a container has its cgroups.
pub(super) const CGROUP_MOUNT: &str = "/sys/fs/cgroup";

/// Names a version 1 hierarchy may be mounted by.
const V1_HIERARCHIES: [&str; 17] = [
    "blkio",
    "cpu",
    "cpu,cpuacct",
    "cpuacct",
    "cpuset",
    "devices",
    "freezer",
    "hugetlb",
    "memory",
    "misc",
    "net_cls",
    "net_cls,net_prio",
    "net_prio",
    "perf_event",
    "pids",
    "rdma",
    "systemd",
];

/// Names the paths that are to appear empty.
pub fn masked_paths(confinement: &Confinement) -> Vec<String> {
    let shows_all = confinement.privileged || confinement.security.shows_system_paths;
    if shows_all { Vec::new() } else { MASKED.map(String::from).into() }
}

/// Names the paths to be made read-only; those that are not there do no harm.
pub fn read_only_paths(cgroups: CgroupVersion, confinement: &Confinement) -> Vec<String> {
    if confinement.privileged {
        return Vec::new();
    }
    let mut paths: Vec<String> = match confinement.security.shows_system_paths {
        true => Vec::new(),
        false => READ_ONLY.map(String::from).into(),
    };
    if cgroups == CgroupVersion::V1 {
        // The runtime mounts these writable whatever its cgroup mount says, and root in the container
        // could lift its own limits there.
        paths.push(CGROUP_MOUNT.into());
        paths.extend(V1_HIERARCHIES.iter().map(|name| format!("{CGROUP_MOUNT}/{name}")));
    }
    paths
}

/// Lists all mounts in the order they are made: the system's, the generated files, then the task's,
/// outer ones first. A mount of the task takes the place of any other with the same target, but for a folder of the node at
/// `/dev`: the runtime makes devices of the container's own before they are covered.
pub(super) fn mounts(
    files: &GeneratedFiles,
    asked: &[ResolvedMount],
    confinement: &Confinement,
) -> Vec<Mount> {
    let mut mounts = system(confinement);
    let generated = [
        ("/etc/resolv.conf", &files.resolv_conf),
        ("/etc/hostname", &files.hostname),
        ("/etc/hosts", &files.hosts),
    ];
    mounts.extend(
        generated.into_iter().filter_map(|(target, source)| Some(bind(target, source.as_deref()?, false))),
    );
    mounts.retain(|mount| {
        let mut others = asked.iter().filter(|other| !other.covers_dev());
        !others.any(|other| parts(Path::new(&other.target)) == parts(mount.destination()))
    });
    mounts.extend(task_mounts(asked));
    mounts
}

/// Converts a task's mounts to OCI mounts, outer ones first.
pub fn task_mounts(requested: &[ResolvedMount]) -> Vec<Mount> {
    let mut sorted: Vec<&ResolvedMount> = requested.iter().collect();
    sorted.sort_by_key(|mount| parts(Path::new(&mount.target)).len());
    sorted.into_iter().map(task_mount).collect()
}

fn parts(path: &Path) -> Vec<Component<'_>> {
    path.components().filter(|part| *part != Component::CurDir).collect()
}

fn system(confinement: &Confinement) -> Vec<Mount> {
    // What privileged containers are for, as a rule.
    let control = if confinement.privileged { "rw" } else { "ro" };
    let mut mounts = vec![
        special("/proc", "proc", &["nosuid", "noexec", "nodev"]),
        special("/dev", "tmpfs", &["nosuid", "strictatime", "mode=755", "size=65536k"]),
        special(
            "/dev/pts",
            "devpts",
            &["nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620", "gid=5"],
        ),
        special("/sys", "sysfs", &["nosuid", "noexec", "nodev", control]),
        special(CGROUP_MOUNT, "cgroup", &["nosuid", "noexec", "nodev", "relatime", control]),
    ];
    let queues = special("/dev/mqueue", "mqueue", &["nosuid", "noexec", "nodev"]);
    match confinement.ipc {
        IpcNamespace::Private => {
            let size = format!("size={}", confinement.shm_bytes.unwrap_or(SHM_BYTES));
            let options = ["nosuid", "noexec", "nodev", "mode=1777", &size];
            mounts.extend([queues, special("/dev/shm", "tmpfs", &options)]);
        }
        IpcNamespace::Host => mounts.extend([queues, bind("/dev/shm", Path::new("/dev/shm"), false)]),
        IpcNamespace::None => {}
    }
    mounts
}

fn task_mount(mount: &ResolvedMount) -> Mount {
    match &mount.source {
        ResolvedSource::Path(source) => bind(&mount.target, source, mount.read_only),
        ResolvedSource::Bind { path, propagation, recursion } => {
            let below = if *recursion == Recursion::Disabled { "bind" } else { "rbind" };
            let read_only = match recursion {
                _ if !mount.read_only => None,
                Recursion::Disabled | Recursion::Writable => Some("ro"),
                Recursion::Enabled | Recursion::ReadOnly => Some("rro"),
            };
            let options = [below, propagation.word()].into_iter().chain(read_only).map(str::to_owned);
            bind_with(&mount.target, path, options.collect())
        }
        ResolvedSource::Described { path, options } => bind_with(&mount.target, path, options.clone()),
        ResolvedSource::Tmpfs { size_bytes, mode, options } => {
            let mode = format!("mode={:o}", mode.unwrap_or(0o1777));
            let size = size_bytes.map(|bytes| format!("size={bytes}"));
            let mut options: Vec<&str> = options.with_defaults().collect();
            options.push(&mode);
            options.extend(size.as_deref());
            if mount.read_only {
                options.push("ro");
            }
            special(&mount.target, "tmpfs", &options)
        }
    }
}

/// What the host mounts below the source later appears too; the container's own mounts never leave it.
fn bind(target: &str, source: &Path, read_only: bool) -> Mount {
    let mut options = vec!["rbind".to_owned(), "rslave".to_owned()];
    if read_only {
        // Also what is mounted below the source: `ro` alone would leave that writable.
        options.push("rro".to_owned());
    }
    bind_with(target, source, options)
}

fn bind_with(target: &str, source: &Path, options: Vec<String>) -> Mount {
    built(MountBuilder::default().destination(target).typ("bind").source(source).options(options).build())
}

fn special(target: &str, kind: &str, options: &[&str]) -> Mount {
    let options: Vec<String> = options.iter().map(|option| option.to_string()).collect();
    built(MountBuilder::default().destination(target).typ(kind).source(kind).options(options).build())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(target: &str) -> ResolvedMount {
        ResolvedMount { target: target.into(), read_only: true, source: ResolvedSource::Path("/host".into()) }
    }

    fn targets(mounts: &[Mount]) -> Vec<&str> {
        mounts.iter().filter_map(|mount| mount.destination().to_str()).collect()
    }

    #[test]
    fn tmpfs_options_replace_the_restrictions_that_they_lift() {
        let options = proto::model::TmpfsMountOptions::parse(["uid=1000", "exec"]).unwrap();
        let source = ResolvedSource::Tmpfs { size_bytes: Some(4096), mode: None, options };
        let made = task_mount(&ResolvedMount { target: "/run".into(), read_only: false, source });
        assert_eq!(
            made.options().as_ref().unwrap().join(","),
            "nosuid,nodev,exec,uid=1000,mode=1777,size=4096"
        );
    }

    #[test]
    fn an_outer_mount_is_made_before_what_lies_in_it() {
        let made = mounts(
            &GeneratedFiles::default(),
            &[asked("/srv/a/b"), asked("/srv"), asked("/srv/a")],
            &Confinement::default(),
        );
        assert_eq!(targets(&made)[7..], ["/srv", "/srv/a", "/srv/a/b"]);
    }

    #[test]
    fn what_lies_below_a_read_only_mount_is_as_was_asked_for() {
        use proto::model::Propagation::RPrivate;
        for (recursion, expected) in [
            (Recursion::Enabled, ["rbind", "rprivate", "rro"]),
            (Recursion::Disabled, ["bind", "rprivate", "ro"]),
            (Recursion::Writable, ["rbind", "rprivate", "ro"]),
            (Recursion::ReadOnly, ["rbind", "rprivate", "rro"]),
        ] {
            let source = ResolvedSource::Bind { path: "/a".into(), propagation: RPrivate, recursion };
            let made = task_mount(&ResolvedMount { target: "/b".into(), read_only: true, source });
            assert_eq!(made.options().as_deref(), Some(&expected.map(String::from)[..]), "{recursion:?}");
        }
    }

    #[test]
    fn a_mount_of_the_task_takes_the_place_of_the_systems() {
        let files = GeneratedFiles { hosts: Some("/run/hosts".into()), ..Default::default() };
        let made = mounts(&files, &[asked("/dev/shm/"), asked("/etc/hosts")], &Confinement::default());
        let sources = |target: &str| {
            let same = |mount: &&Mount| parts(mount.destination()) == parts(Path::new(target));
            made.iter().filter(same).filter_map(|mount| mount.source().clone()).collect::<Vec<_>>()
        };
        assert_eq!(sources("/dev/shm"), [Path::new("/host")]);
        assert_eq!(sources("/etc/hosts"), [Path::new("/host")]);
    }
}
