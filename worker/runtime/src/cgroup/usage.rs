//! What a cgroup has used, in the words of both versions.

use super::{Hierarchies, texts::counter};
use std::{fs, path::Path, time::Duration};
use worker_core::oci_spec::CgroupVersion;

/// What the processes of a cgroup have used, and may use. What the kernel does not count is zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CgroupUsage {
    /// Time of processors.
    pub cpu: Duration,
    /// Of it, in programs themselves.
    pub cpu_user: Duration,
    /// Of it, in the kernel for them.
    pub cpu_system: Duration,
    /// Memory, with what the kernel keeps of files for them.
    pub memory_bytes: u64,
    /// Of it, parts of files that nobody has used for long.
    pub inactive_file_bytes: u64,
    /// Of it, what is not of files.
    pub anonymous_bytes: u64,
    /// Of it, what is.
    pub cached_bytes: u64,
    /// The most memory that is allowed.
    pub memory_limit_bytes: Option<u64>,
    /// How many processes and threads there are.
    pub processes: u64,
    /// The most that is allowed.
    pub processes_limit: Option<u64>,
    /// Read from disks.
    pub read_bytes: u64,
    /// Written to disks.
    pub written_bytes: u64,
    /// Spans of time in which it had something to do, while processors are limited.
    pub cpu_periods: u64,
    /// Those at whose end it had to wait.
    pub throttled_periods: u64,
    /// For how long it had to.
    pub throttled: Duration,
    /// Processes that were killed because memory was used up.
    pub oom_kills: u64,
}

impl Hierarchies {
    /// What a cgroup has used so far.
    pub fn usage(&self, path: &Path) -> CgroupUsage {
        let text = |file: &str| {
            let hierarchy = file.split_once('.').and_then(|(controller, _)| self.of(controller));
            hierarchy.and_then(|it| fs::read_to_string(it.folder(path).join(file)).ok()).unwrap_or_default()
        };
        match self.version {
            CgroupVersion::V1 => version_1(text),
            CgroupVersion::V2 => version_2(text),
        }
    }
}

fn version_1(text: impl Fn(&str) -> String) -> CgroupUsage {
    let disks = text("blkio.throttle.io_service_bytes_recursive");
    let (cpu, memory) = (text("cpu.stat"), text("memory.stat"));
    CgroupUsage {
        cpu: Duration::from_nanos(number(&text("cpuacct.usage"))),
        cpu_user: Duration::from_nanos(number(&text("cpuacct.usage_user"))),
        cpu_system: Duration::from_nanos(number(&text("cpuacct.usage_sys"))),
        memory_bytes: number(&text("memory.usage_in_bytes")),
        inactive_file_bytes: counter(&memory, "total_inactive_file"),
        anonymous_bytes: counter(&memory, "total_rss"),
        cached_bytes: counter(&memory, "total_cache"),
        memory_limit_bytes: limit(&text("memory.limit_in_bytes")),
        processes: number(&text("pids.current")),
        processes_limit: limit(&text("pids.max")),
        read_bytes: of_disks(&disks, "Read"),
        written_bytes: of_disks(&disks, "Write"),
        cpu_periods: counter(&cpu, "nr_periods"),
        throttled_periods: counter(&cpu, "nr_throttled"),
        throttled: Duration::from_nanos(counter(&cpu, "throttled_time")),
        oom_kills: counter(&text("memory.oom_control"), "oom_kill"),
    }
}

fn version_2(text: impl Fn(&str) -> String) -> CgroupUsage {
    let (cpu, disks, memory) = (text("cpu.stat"), text("io.stat"), text("memory.stat"));
    let time = |name| Duration::from_micros(counter(&cpu, name));
    let bytes = |name: &str| {
        let fields = disks.split_whitespace().filter_map(|field| field.strip_prefix(name)?.strip_prefix('='));
        fields.map(number).sum()
    };
    CgroupUsage {
        cpu: time("usage_usec"),
        cpu_user: time("user_usec"),
        cpu_system: time("system_usec"),
        memory_bytes: number(&text("memory.current")),
        inactive_file_bytes: counter(&memory, "inactive_file"),
        anonymous_bytes: counter(&memory, "anon"),
        cached_bytes: counter(&memory, "file"),
        memory_limit_bytes: limit(&text("memory.max")),
        processes: number(&text("pids.current")),
        processes_limit: limit(&text("pids.max")),
        read_bytes: bytes("rbytes"),
        written_bytes: bytes("wbytes"),
        cpu_periods: counter(&cpu, "nr_periods"),
        throttled_periods: counter(&cpu, "nr_throttled"),
        throttled: time("throttled_usec"),
        oom_kills: counter(&text("memory.events"), "oom_kill"),
    }
}

fn number(text: &str) -> u64 {
    text.trim().parse().unwrap_or(0)
}

/// None for `max`, and for what version 1 writes instead: all that fits into its counter.
fn limit(text: &str) -> Option<u64> {
    text.trim().parse().ok().filter(|&limit: &u64| limit < 1 << 60)
}

/// Adds up lines `8:0 Read 4096`.
fn of_disks(text: &str, word: &str) -> u64 {
    let fields = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    fields.filter(|fields| fields.len() == 3 && fields[1] == word).map(|fields| number(fields[2])).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(files: &'static [(&'static str, &'static str)]) -> impl Fn(&str) -> String {
        |name| files.iter().find(|(file, _)| *file == name).map_or("", |(_, text)| text).to_owned()
    }

    #[test]
    fn both_versions_tell_the_same() {
        let first = version_1(files(&[
            ("cpuacct.usage", "5000000\n"),
            ("cpuacct.usage_user", "3000000\n"),
            ("cpuacct.usage_sys", "2000000\n"),
            ("memory.usage_in_bytes", "8192\n"),
            (
                "memory.stat",
                "rss 1\ninactive_file 1\ntotal_cache 5000\ntotal_rss 7\ntotal_inactive_file 4096\n",
            ),
            ("memory.oom_control", "oom_kill_disable 0\nunder_oom 0\noom_kill 2\n"),
            ("cpu.stat", "nr_periods 9\nnr_throttled 4\nthrottled_time 8000\n"),
            ("memory.limit_in_bytes", "9223372036854771712\n"),
            ("pids.current", "3\n"),
            ("pids.max", "100\n"),
            (
                "blkio.throttle.io_service_bytes_recursive",
                "8:0 Read 10\n8:0 Write 5\n8:16 Read 1\nTotal 16\n",
            ),
        ]));
        let second = version_2(files(&[
            (
                "cpu.stat",
                "usage_usec 5000\nuser_usec 3000\nsystem_usec 2000\nnr_periods 9\nnr_throttled 4\nthrottled_usec 8\n",
            ),
            ("memory.current", "8192\n"),
            ("memory.stat", "anon 7\nfile 5000\ninactive_file 4096\n"),
            ("memory.events", "low 0\noom 3\noom_kill 2\n"),
            ("memory.max", "max\n"),
            ("pids.current", "3\n"),
            ("pids.max", "100\n"),
            ("io.stat", "8:0 rbytes=10 wbytes=5 rios=1\n8:16 rbytes=1 wbytes=0\n"),
        ]));
        assert_eq!(first, second);
        assert_eq!((first.memory_limit_bytes, first.processes_limit), (None, Some(100)));
        assert_eq!((first.read_bytes, first.written_bytes), (11, 5));
        assert_eq!((first.anonymous_bytes, first.cached_bytes, first.oom_kills), (7, 5000, 2));
        assert_eq!(
            (first.cpu_periods, first.throttled_periods, first.throttled),
            (9, 4, Duration::from_micros(8))
        );
    }
}
