//! Reads what the kernel says about cgroups.

use super::Hierarchy;
use crate::mountinfo::MountEntry;
use std::path::Path;

/// Returns the hierarchy of a cgroup mount. A v1 host may also have a v2 hierarchy, in which runc puts containers too.
pub(super) fn hierarchy(mount: MountEntry) -> Option<Hierarchy> {
    let words = match mount.file_system.as_str() {
        "cgroup" => mount.super_options.split(',').map(str::to_owned).collect(),
        "cgroup2" => Vec::new(),
        _ => return None,
    };
    Some(Hierarchy { root: mount.point, words })
}

/// The controllers that are mounted, by lines `name hierarchy cgroups enabled` (cgroups(7)).
pub(super) fn v1_controllers(text: &str) -> Vec<String> {
    let lines = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let mounted = lines.filter(|fields| matches!(fields[..], [_, hierarchy, _, "1"] if hierarchy != "0"));
    mounted.map(|fields| fields[0].to_owned()).collect()
}

/// Returns the v2 cgroup of a process from its `/proc/PID/cgroup` (cgroups(7)).
pub(super) fn unified_path(text: &str) -> Option<&Path> {
    text.lines().find_map(|line| line.strip_prefix("0::")).map(Path::new)
}

/// The number after a name in lines `name number`; zero if it is not there.
pub(super) fn counter(text: &str, name: &str) -> u64 {
    let values = text.lines().filter_map(|line| line.split_once(' ')).filter(|(key, _)| *key == name);
    values.filter_map(|(_, value)| value.trim().parse().ok()).next().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hierarchies_are_found_among_the_mounts() {
        let hierarchy = |line: &str| hierarchy(crate::mountinfo::parse(line.as_bytes()).remove(0));
        let line =
            "33 24 0:29 / /sys/fs/cgroup/cpu,cpuacct rw,relatime shared:9 - cgroup cgroup rw,cpu,cpuacct";
        let found = hierarchy(line).unwrap();
        assert_eq!(found.root.to_str(), Some("/sys/fs/cgroup/cpu,cpuacct"));
        assert!(found.has("cpu") && found.has("cpuacct") && !found.has("cpuset"));
        let unified = "42 24 0:35 / /sys/fs/cgroup/unified rw,relatime - cgroup2 cgroup2 rw";
        let unified = hierarchy(unified).unwrap();
        assert_eq!((unified.root.to_str(), unified.words.len()), (Some("/sys/fs/cgroup/unified"), 0));
        assert_eq!(hierarchy("24 1 0:5 / /sys/fs/cgroup rw - tmpfs tmpfs rw"), None);
    }

    #[test]
    fn controllers_count_if_they_are_mounted_and_enabled() {
        let text =
            "#subsys_name\thierarchy\tnum_cgroups\tenabled\ncpu\t1\t3\t1\nmemory\t4\t9\t0\npids\t0\t1\t1\n";
        assert_eq!(v1_controllers(text), ["cpu"]);
    }

    #[test]
    fn the_v2_cgroup_of_a_process_is_that_of_hierarchy_zero() {
        assert_eq!(unified_path("10:cpu:/a\n0::/b/c:d.scope\n"), Some(Path::new("/b/c:d.scope")));
        assert_eq!(unified_path("10:cpu:/a\n"), None);
    }

    #[test]
    fn kills_for_lack_of_memory_are_counted() {
        assert_eq!(counter("oom_kill_disable 0\nunder_oom 0\noom_kill 3\n", "oom_kill"), 3);
        assert_eq!(counter("low 0\noom 1\noom_kill 1\noom_group_kill 0\n", "oom_kill"), 1);
        assert_eq!(counter("", "oom_kill"), 0);
    }
}
