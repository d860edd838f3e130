//! The processes of a container, and the node's CPU counters, from `/proc`.

use nix::unistd::{Pid, Uid, User};
use procfs::{CurrentSI, KernelStats, process::Process};
use proto::model::Timestamp;
use std::{fs, time::Duration};

/// A process of a container, as the host sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerProcess {
    /// Its number.
    pub pid: u32,
    /// That of its parent.
    pub parent: u32,
    /// Its user, by the node's name if it has one.
    pub user: String,
    /// When it began.
    pub started_at: Timestamp,
    /// How long processors have worked for it.
    pub cpu: Duration,
    /// Its terminal, such as `pts/0`.
    pub terminal: Option<String>,
    /// The program with its arguments; in brackets if it shows none.
    pub command: String,
}

/// What the node's processors have done since it started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Processors {
    /// How many there are.
    pub count: u32,
    /// Time of all of them together, idle or not.
    pub time: Duration,
    /// The part of `time` that was idle or waited for I/O.
    pub idle: Duration,
    /// When the node started, in seconds since 1970.
    started_at: i64,
}

/// Reads the counters of the node's processors.
pub fn processors() -> Processors {
    let Ok(KernelStats { total, cpu_time, btime, .. }) = KernelStats::current() else {
        return Processors::default();
    };
    // Guest time is included in user time.
    let others = [total.iowait, total.irq, total.softirq, total.steal].into_iter().flatten().sum::<u64>();
    let ticks = total.user + total.nice + total.system + total.idle + others;
    Processors {
        count: u32::try_from(cpu_time.len()).unwrap_or(u32::MAX),
        time: duration(ticks),
        idle: duration(total.idle + total.iowait.unwrap_or(0)),
        started_at: btime.cast_signed(),
    }
}

/// Describes a process; `None` if it has ended.
pub(crate) fn describe(pid: Pid, processors: Processors) -> Option<ContainerProcess> {
    let process = Process::new(pid.as_raw()).ok()?;
    let (stat, uid) = (process.stat().ok()?, process.uid().ok()?);
    let named = User::from_uid(Uid::from_raw(uid)).ok().flatten();
    // `Process::cmdline` rejects arguments that are not UTF-8.
    let arguments = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let command = String::from_utf8_lossy(&arguments).trim_end_matches('\0').replace('\0', " ");
    let uptime_ms = i64::try_from(duration(stat.starttime).as_millis()).ok()?;
    Some(ContainerProcess {
        pid: pid.as_raw().unsigned_abs(),
        parent: stat.ppid.unsigned_abs(),
        user: named.map_or_else(|| uid.to_string(), |user| user.name),
        started_at: Timestamp(processors.started_at * 1000 + uptime_ms),
        cpu: duration(stat.utime + stat.stime),
        terminal: terminal(stat.tty_nr()),
        command: if command.is_empty() { format!("[{}]", stat.comm) } else { command },
    })
}

/// Returns the state letter of proc_pid_stat(5); `None` if the process has ended.
pub(crate) fn doing(pid: Pid) -> Option<char> {
    Some(Process::new(pid.as_raw()).ok()?.stat().ok()?.state)
}

fn terminal((major, minor): (i32, i32)) -> Option<String> {
    match major {
        0 => None,
        136..=143 => Some(format!("pts/{}", (major - 136) << 20 | minor)),
        4 => Some(format!("tty{minor}")),
        _ => Some(format!("{major}:{minor}")),
    }
}

fn duration(ticks: u64) -> Duration {
    Duration::from_millis(ticks.saturating_mul(1000) / procfs::ticks_per_second())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terminals_are_named_as_by_ps() {
        let names = [(0, 0), (136, 1), (4, 2)].map(terminal);
        assert_eq!(names, [None, Some("pts/1".into()), Some("tty2".into())]);
    }

    #[test]
    fn this_process_is_found() {
        let own = describe(Pid::this(), processors()).unwrap();
        assert!(own.command.contains("worker_runtime") && own.started_at.0 > 1_600_000_000_000, "{own:?}");
        assert!(doing(Pid::this()).is_some());
    }
}
