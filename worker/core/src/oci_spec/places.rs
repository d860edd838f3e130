//! Where nothing can be mounted: what the runtime steers a container by has to be the kernel's.
//!
//! It writes settings to files of `/proc`, hides other files behind `/dev/null`, and makes terminals by `/dev/pts`. A volume in
//! their place may have links to files of the node, or be changed by another container meanwhile (CVE-2019-16884, CVE-2025-31133,
//! CVE-2025-52565 and CVE-2025-52881 of runc).

use super::{ResolvedMount, ResolvedSource, SpecError};
use std::path::Path;

/// Default devices in `/dev` that a bind mount may replace. The shim checks the type of its source.
const DEVICES: [&str; 8] = ["console", "full", "null", "pts", "random", "tty", "urandom", "zero"];

/// Default symlinks in `/dev`, which a mount would follow.
const SYMLINKS: [&str; 5] = ["fd", "ptmx", "stderr", "stdin", "stdout"];

/// Files of `/proc` that only tell something. lxcfs has them for containers, and runc lets them be mounted, too.
const TOLD: [&str; 10] = [
    "/proc/cpuinfo",
    "/proc/diskstats",
    "/proc/loadavg",
    "/proc/meminfo",
    "/proc/slabinfo",
    "/proc/stat",
    "/proc/swaps",
    "/proc/sys/crypto/fips_enabled",
    "/proc/sys/kernel/ns_last_pid",
    "/proc/uptime",
];

/// Refuses mounts in the place of what is each container's own.
pub(super) fn check(mounts: &[ResolvedMount]) -> Result<(), SpecError> {
    match mounts.iter().find(|mount| is_own(Path::new(&mount.target), &mount.source)) {
        Some(mount) => Err(SpecError::OwnPlace { target: mount.target.clone() }),
        None => Ok(()),
    }
}

fn is_own(target: &Path, source: &ResolvedSource) -> bool {
    let is_bind = matches!(source, ResolvedSource::Bind { .. });
    if let Ok(device) = target.strip_prefix("/dev") {
        let replaces_device = is_bind && DEVICES.iter().any(|own| device == Path::new(own));
        return !replaces_device && DEVICES.iter().chain(&SYMLINKS).any(|own| device.starts_with(own));
    }
    // The node's own `/proc` may be there. Whether it is that can only be seen when it is mounted.
    let may_be_proc = target == Path::new("/proc") && is_bind;
    target.starts_with("/proc") && !may_be_proc && !TOLD.iter().any(|told| target == Path::new(told))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::{Propagation, Recursion};

    fn refusal(target: &str, source: &ResolvedSource) -> Option<SpecError> {
        let mount = ResolvedMount { target: target.into(), read_only: true, source: source.clone() };
        check(&[mount]).err()
    }

    #[test]
    fn nothing_takes_the_place_of_what_steers_a_container() {
        let bind = ResolvedSource::Bind {
            path: "/a".into(),
            propagation: Propagation::default(),
            recursion: Recursion::Enabled,
        };
        let memory = ResolvedSource::Tmpfs { size_bytes: None, mode: None, options: Default::default() };
        for source in [&ResolvedSource::Path("/a".into()), &bind, &memory] {
            for target in [
                "/dev/null/x",
                "//dev/./ptmx",
                "/dev/pts/0",
                "/dev/stdout",
                "/proc/sys",
                "/proc/self/attr",
                "/proc/sys/net/ipv4",
                "/proc/cpuinfo/x",
            ] {
                assert_eq!(refusal(target, source), Some(SpecError::OwnPlace { target: target.into() }));
            }
            for target in [
                "/dev",
                "/dev/shm",
                "/dev/log",
                "/dev/nullx",
                "/proc/meminfo",
                "/sys",
                "/host/proc",
                "/process",
            ] {
                assert_eq!(refusal(target, source), None, "{target}");
            }
        }
        for target in ["/proc", "/dev/null", "/dev/random", "//dev/./pts/", "/dev/console"] {
            let errors =
                [&ResolvedSource::Path("/a".into()), &memory, &bind].map(|source| refusal(target, source));
            assert!(matches!(errors, [Some(_), Some(_), None]), "{target}: {errors:?}");
        }
    }
}
