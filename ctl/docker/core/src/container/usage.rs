//! Processes (`top`) and resource usage (`stats`) of a container.

use crate::container::{config::Empty, inspect::timestamp};
use jiff::{Timestamp, tz::TimeZone};
use proto::wire::{ContainerProcess, ContainerUsage, InterfaceUsage, ProcessTable};
use serde::Serialize;
use std::collections::BTreeMap;

/// The processes of a container, in the columns of `ps`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Top {
    /// The column headers.
    pub titles: Vec<String>,
    /// One row for each process.
    pub processes: Vec<Vec<String>>,
}

impl Top {
    /// Formats the processes as `ps -ef` does.
    pub fn new(table: ProcessTable, now_ms: i64) -> Self {
        Top {
            titles: ["UID", "PID", "PPID", "C", "STIME", "TTY", "TIME", "CMD"].map(str::to_owned).into(),
            processes: table.processes.into_iter().map(|process| row(process, now_ms).into()).collect(),
        }
    }

    /// Selects the container's rows from the output of the host's `ps`. Returns `None` if it has no PID column.
    pub fn from_ps(output: &str, table: &ProcessTable) -> Option<Self> {
        let mut lines = output.lines();
        let titles: Vec<String> = lines.next()?.split_ascii_whitespace().map(str::to_owned).collect();
        let pid_column = titles.iter().position(|title| title == "PID")?;
        let (mut processes, mut is_selected) = (Vec::new(), false);
        for line in lines {
            let fields: Vec<&str> = line.split_ascii_whitespace().collect();
            let Some(&pid) = fields.get(pid_column) else { continue };
            // With option `m`, a process is followed by its threads, which have no PID.
            if pid != "-" {
                is_selected = table.processes.iter().any(|process| pid.parse() == Ok(process.pid));
            }
            if is_selected {
                // The last column is the command, which can contain spaces.
                let (first, last) = fields.split_at(fields.len().min(titles.len() - 1));
                let mut row: Vec<String> = first.iter().map(|field| (*field).to_owned()).collect();
                row.push(last.join(" "));
                row.resize(titles.len(), String::new());
                processes.push(row);
            }
        }
        Some(Top { titles, processes })
    }
}

fn row(process: ContainerProcess, now_ms: i64) -> [String; 8] {
    let age_ms = u64::try_from(now_ms - process.started_at).unwrap_or(0).max(1);
    let started = Timestamp::from_millisecond(process.started_at).unwrap_or(Timestamp::UNIX_EPOCH);
    let started = started.to_zoned_datetime(TimeZone::UTC);
    let is_of_today = age_ms < 24 * 3600 * 1000;
    let seconds = process.cpu_ms / 1000;
    [
        process.user,
        process.pid.to_string(),
        process.parent.to_string(),
        (process.cpu_ms * 100 / age_ms).to_string(),
        started.strftime(if is_of_today { "%H:%M" } else { "%b%d" }).to_string(),
        if process.terminal.is_empty() { "?".to_owned() } else { process.terminal },
        format!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60),
        process.command,
    ]
}

/// What a container uses; clients reckon with the difference to the time before.
#[derive(Debug, Serialize)]
pub struct Stats {
    name: String,
    id: String,
    os_type: &'static str,
    read: String,
    preread: String,
    pids_stats: Processes,
    blkio_stats: Disks,
    num_procs: u32,
    /// Filled only on Windows.
    storage_stats: Empty,
    cpu_stats: Processors,
    precpu_stats: Processors,
    memory_stats: Memory,
    networks: BTreeMap<String, Interface>,
}

#[derive(Debug, Serialize)]
struct Processes {
    current: u32,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    limit: u64,
}

#[derive(Debug, Serialize)]
struct Disks {
    io_service_bytes_recursive: [Disk; 2],
}

#[derive(Debug, Serialize)]
struct Disk {
    major: u32,
    minor: u32,
    op: &'static str,
    value: u64,
}

#[derive(Debug, Default, Serialize)]
struct Processors {
    cpu_usage: ProcessorTime,
    system_cpu_usage: u64,
    online_cpus: u32,
    throttling_data: Throttling,
}

#[derive(Debug, Default, Serialize)]
struct Throttling {
    periods: u64,
    throttled_periods: u64,
    /// In nanoseconds.
    throttled_time: u64,
}

#[derive(Debug, Default, Serialize)]
struct ProcessorTime {
    total_usage: u64,
    usage_in_kernelmode: u64,
    usage_in_usermode: u64,
}

#[derive(Debug, Serialize)]
struct Memory {
    usage: u64,
    limit: u64,
    stats: MemoryKinds,
}

/// The part that clients take off, under the names that each version of cgroups has for it.
#[derive(Debug, Serialize)]
struct MemoryKinds {
    inactive_file: u64,
    total_inactive_file: u64,
}

#[derive(Debug, Serialize)]
struct Interface {
    rx_bytes: u64,
    rx_packets: u64,
    rx_errors: u64,
    rx_dropped: u64,
    tx_bytes: u64,
    tx_packets: u64,
    tx_errors: u64,
    tx_dropped: u64,
}

impl Stats {
    /// Describes what the container of this id and name uses, and used the last time.
    pub fn new(id: &str, name: &str, before: Option<&ContainerUsage>, now: &ContainerUsage) -> Self {
        let disk = |op, value| Disk { major: 0, minor: 0, op, value };
        let inactive_file = now.memory_inactive_file_bytes;
        Stats {
            name: name.to_owned(),
            id: id.to_owned(),
            os_type: "linux",
            read: timestamp(Some(now.at)),
            preread: timestamp(before.map(|before| before.at)),
            pids_stats: Processes { current: now.processes, limit: now.processes_limit },
            blkio_stats: Disks {
                io_service_bytes_recursive: [disk("read", now.read_bytes), disk("write", now.written_bytes)],
            },
            num_procs: 0,
            storage_stats: Empty {},
            cpu_stats: now.into(),
            precpu_stats: before.map(Into::into).unwrap_or_default(),
            memory_stats: Memory {
                usage: now.memory_bytes,
                limit: now.memory_limit_bytes,
                stats: MemoryKinds { inactive_file, total_inactive_file: inactive_file },
            },
            networks: now.interfaces.iter().map(|used| (used.name.clone(), used.into())).collect(),
        }
    }
}

impl From<&ContainerUsage> for Processors {
    fn from(usage: &ContainerUsage) -> Self {
        Processors {
            cpu_usage: ProcessorTime {
                total_usage: usage.cpu_ns,
                usage_in_kernelmode: usage.cpu_system_ns,
                usage_in_usermode: usage.cpu_user_ns,
            },
            system_cpu_usage: usage.node_cpu_ns,
            online_cpus: usage.cpus,
            throttling_data: Throttling {
                periods: usage.cpu_periods,
                throttled_periods: usage.cpu_throttled_periods,
                throttled_time: usage.cpu_throttled_ns,
            },
        }
    }
}

impl From<&InterfaceUsage> for Interface {
    fn from(used: &InterfaceUsage) -> Self {
        Interface {
            rx_bytes: used.received_bytes,
            rx_packets: used.received_packets,
            rx_errors: used.received_errors,
            rx_dropped: used.received_dropped,
            tx_bytes: used.sent_bytes,
            tx_packets: used.sent_packets,
            tx_errors: used.sent_errors,
            tx_dropped: used.sent_dropped,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn table(pid: u32) -> ProcessTable {
        ProcessTable { processes: vec![ContainerProcess { pid, ..Default::default() }] }
    }

    #[test]
    fn only_the_containers_rows_of_ps_are_kept() {
        let output = "USER  PID COMMAND\nroot    1 init\nroot    - -\nroot    7 sleep  5\nroot    - -\n";
        let top = Top::from_ps(output, &table(7)).unwrap();
        assert_eq!(top.titles, ["USER", "PID", "COMMAND"]);
        assert_eq!(top.processes, [["root", "7", "sleep 5"], ["root", "-", "-"]]);
        assert!(Top::from_ps("USER\nroot\n", &table(7)).is_none());
    }

    proptest! {
        #[test]
        fn every_row_has_one_field_for_each_title(output in "(A )?PID( B)?\n[-7a \n]{0,60}") {
            let top = Top::from_ps(&output, &table(7)).unwrap();
            prop_assert!(top.processes.iter().all(|row| row.len() == top.titles.len()));
        }
    }

    #[test]
    fn processes_are_shown_as_by_ps() {
        let started_at = 1_700_000_000_000;
        let process = ContainerProcess {
            pid: 7,
            parent: 1,
            user: "root".into(),
            started_at,
            cpu_ms: 65_000,
            command: "sleep 5".into(),
            ..Default::default()
        };
        let row = row(process, started_at + 130_000);
        assert_eq!(row, ["root", "7", "1", "50", "22:13", "?", "00:01:05", "sleep 5"]);
    }

    #[test]
    fn the_time_before_is_told_so_that_clients_can_reckon() {
        let usage =
            |cpu_ns, node_cpu_ns| ContainerUsage { cpu_ns, node_cpu_ns, cpus: 2, ..Default::default() };
        let (before, now) = (usage(100, 1_000), usage(150, 1_100));
        let stats = serde_json::to_value(Stats::new("a", "/web", Some(&before), &now)).unwrap();
        assert_eq!(stats["precpu_stats"]["cpu_usage"]["total_usage"], 100);
        assert_eq!(
            (&stats["cpu_stats"]["system_cpu_usage"], &stats["cpu_stats"]["online_cpus"]),
            (&1_100.into(), &2.into())
        );
        let first = serde_json::to_value(Stats::new("a", "/web", None, &now)).unwrap();
        assert_eq!(first["precpu_stats"]["system_cpu_usage"], 0);
    }
}
