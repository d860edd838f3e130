//! What containers use, under cAdvisor's names.

use super::registry::{Labels, Metrics, labels};
use docker_core::{
    container::{
        names::has_container,
        parts::{self, state},
    },
    task::full_name,
};
use proto::{
    model::TaskId,
    wire::{ContainerUsage, InterfaceUsage, Resources, Task},
};
use std::collections::BTreeMap;
use tracing::debug;
use worker::Containers;

/// A metric of a container or interface: its name, help text and getter.
type Metric<T> = (&'static str, &'static str, fn(&T) -> u64);

const SECOND: f64 = 1e9;

/// Nanoseconds, told in seconds.
const TIMES: [Metric<ContainerUsage>; 3] = [
    ("container_cpu_usage_seconds", "Total CPU time, in seconds", |used| used.cpu_ns),
    ("container_cpu_user_seconds", "CPU time in user mode, in seconds", |used| used.cpu_user_ns),
    ("container_cpu_system_seconds", "CPU time in kernel mode, in seconds", |used| used.cpu_system_ns),
];

const SUMS: [Metric<ContainerUsage>; 5] = [
    ("container_cpu_cfs_periods", "CFS periods in which the container ran under a CPU limit", |used| {
        used.cpu_periods
    }),
    ("container_cpu_cfs_throttled_periods", "CFS periods in which the container was throttled", |used| {
        used.cpu_throttled_periods
    }),
    ("container_fs_reads_bytes", "Bytes read from disks", |used| used.read_bytes),
    ("container_fs_writes_bytes", "Bytes written to disks", |used| used.written_bytes),
    ("container_oom_events", "Processes killed by the OOM killer", |used| used.oom_kills),
];

const LEVELS: [Metric<ContainerUsage>; 5] = [
    ("container_memory_rss", "Anonymous memory, in bytes", |used| used.memory_anonymous_bytes),
    ("container_memory_cache", "Page cache memory, in bytes", |used| used.memory_cached_bytes),
    ("container_memory_usage_bytes", "Memory usage including page cache, in bytes", |used| used.memory_bytes),
    ("container_memory_working_set_bytes", "Memory usage minus inactive page cache, in bytes", |used| {
        used.memory_bytes.saturating_sub(used.memory_inactive_file_bytes)
    }),
    ("container_processes", "Processes", |used| used.processes.into()),
];

const TRAFFIC: [Metric<InterfaceUsage>; 8] = [
    ("container_network_receive_bytes", "Bytes received", |used| used.received_bytes),
    ("container_network_receive_packets", "Packets received", |used| used.received_packets),
    ("container_network_receive_errors", "Receive errors", |used| used.received_errors),
    ("container_network_receive_packets_dropped", "Inbound packets dropped", |used| used.received_dropped),
    ("container_network_transmit_bytes", "Bytes sent", |used| used.sent_bytes),
    ("container_network_transmit_packets", "Packets sent", |used| used.sent_packets),
    ("container_network_transmit_errors", "Transmit errors", |used| used.sent_errors),
    ("container_network_transmit_packets_dropped", "Outbound packets dropped", |used| used.sent_dropped),
];

/// What processes do, in cAdvisor's words and by the letters of the kernel, which tells nobody who waits for a disk.
const STATES: [(&str, &str); 5] =
    [("running", "R"), ("sleeping", "SI"), ("stopped", "Tt"), ("uninterruptible", "D"), ("iowaiting", "")];

/// The span in which limits of processors are counted, in microseconds.
const CPU_PERIOD: f64 = 1e5;

/// Adds the container counts, and the usage of running containers. One that exits meanwhile is omitted.
pub async fn collect(metrics: &mut Metrics, containers: &Containers) {
    let listed = match containers.list("").await {
        Ok(listed) => listed.containers,
        Err(error) => return debug!(%error, "cannot collect container metrics"),
    };
    let sizes = containers.sizes();
    let mut states = BTreeMap::from([("running", 0), ("paused", 0), ("stopped", 0)]);
    for task in listed.into_iter().filter_map(|listed| listed.task).filter(has_container) {
        let runs = state(&task) == "running";
        *states.entry(if runs { "running" } else { "stopped" }).or_default() += 1;
        if runs && let Some(used) = containers.usage_now(&task.id).await {
            let size = task.id.parse::<TaskId>().ok().and_then(|id| sizes.get(&id).copied());
            collect_one(metrics, &task, &used, size);
            collect_states(metrics, &task, &containers.doings(&task.id).await);
        }
    }
    let help = "Container log files removed before they were forwarded";
    metrics.counter("shoal_lost_log_files", help, &Labels::default(), containers.lost_log_files() as f64);
    for (state, count) in states {
        let help = "Containers by state";
        metrics.gauge(
            "engine_daemon_container_states_containers",
            help,
            &labels([("state", state)]),
            count.into(),
        );
    }
}

fn collect_one(metrics: &mut Metrics, task: &Task, used: &ContainerUsage, size: Option<u64>) {
    let who = who(task);
    let with = |name: &str, value: &str| {
        let mut labels = who.clone();
        labels.insert(name.to_owned(), value.to_owned());
        labels
    };
    for (name, help, read) in TIMES {
        metrics.counter(name, help, &with("cpu", "total"), read(used) as f64 / SECOND);
    }
    let throttled = used.cpu_throttled_ns as f64 / SECOND;
    metrics.counter(
        "container_cpu_cfs_throttled_seconds",
        "Time the container was throttled, in seconds",
        &who,
        throttled,
    );
    let seconds = |at_ms: i64| at_ms as f64 / 1e3;
    metrics.gauge("container_last_seen", "Unix time of this sample, in seconds", &who, seconds(used.at));
    if let Some(began) = task.status.as_ref().and_then(|status| status.running_at) {
        metrics.gauge(
            "container_start_time_seconds",
            "Unix time at which the container started, in seconds",
            &who,
            seconds(began),
        );
    }
    if let Some(size) = size {
        let help =
            "Disk space used by the container's files and logs, in bytes; refreshed about once a minute";
        metrics.gauge("container_fs_usage_bytes", help, &who, size as f64);
    }
    for (name, help, read) in SUMS {
        metrics.counter(name, help, &who, read(used) as f64);
    }
    for (name, help, read) in LEVELS {
        metrics.gauge(name, help, &who, read(used) as f64);
    }
    let limits = task.spec.as_ref().and_then(|spec| spec.task.as_ref()?.limits.as_ref());
    let limit = |read: fn(&Resources) -> u64| limits.map_or(0, read) as f64;
    let help = "Memory limit in bytes; 0 if unlimited";
    metrics.gauge("container_spec_memory_limit_bytes", help, &who, limit(|limits| limits.memory_bytes));
    let help = "CFS period of the CPU limit, in microseconds";
    metrics.gauge("container_spec_cpu_period", help, &who, CPU_PERIOD);
    let quota = limit(|limits| limits.nano_cpus) * CPU_PERIOD / SECOND;
    if quota > 0.0 {
        let help = "CPU time allowed per CFS period, in microseconds";
        metrics.gauge("container_spec_cpu_quota", help, &who, quota);
    }
    for interface in &used.interfaces {
        for (name, help, read) in TRAFFIC {
            metrics.counter(name, help, &with("interface", &interface.name), read(interface) as f64);
        }
    }
}

fn collect_states(metrics: &mut Metrics, task: &Task, doings: &[char]) {
    let mut who = who(task);
    for (state, letters) in STATES {
        who.insert("state".to_owned(), state.to_owned());
        let count = doings.iter().filter(|&&doing| letters.contains(doing)).count();
        metrics.gauge("container_tasks_state", "Processes by state", &who, count as f64);
    }
}

/// Its name and image, and its labels with the names that cAdvisor gives them. Dashboards know containers by the cgroups that
/// docker gives them.
fn who(task: &Task) -> Labels {
    let container = task.spec.as_ref().and_then(|spec| spec.task.as_ref()?.container.as_ref());
    let image = container.map(|container| container.image.as_str()).unwrap_or_default();
    let mut who =
        labels([("id", &format!("/docker/{}", task.id)), ("name", &full_name(task)), ("image", image)]);
    for (name, value) in parts::labels(task) {
        who.insert(
            format!("container_label_{}", name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_")),
            value,
        );
    }
    who
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{ContainerSpec, ServiceSpec, TaskSpec, TaskStatus};

    #[test]
    fn a_container_is_known_by_its_service_and_its_use_is_in_base_units() {
        let spec = Some(ServiceSpec { name: "web".to_owned(), ..Default::default() });
        let status = Some(TaskStatus { running_at: Some(1_700_000_000_500), ..Default::default() });
        let task = Task { id: "t1".to_owned(), slot: "2".to_owned(), spec, status, ..Default::default() };
        let interface = InterfaceUsage { name: "eth0".to_owned(), received_bytes: 7, ..Default::default() };
        let used = ContainerUsage {
            at: 1_700_000_002_000,
            cpu_ns: 1_500_000_000,
            cpu_throttled_ns: 250_000_000,
            oom_kills: 3,
            memory_bytes: 100,
            memory_inactive_file_bytes: 30,
            interfaces: vec![interface],
            ..Default::default()
        };
        let mut metrics = Metrics::default();
        collect_one(&mut metrics, &task, &used, Some(4096));
        let text = metrics.text();
        let value = |name: &str, label: &str| {
            let is_it = |line: &&str| {
                line.starts_with(&format!("{name}{{"))
                    && line.contains(label)
                    && line.contains("container_label_com_docker_swarm_service_name=\"web\"")
            };
            let line = text.lines().find(is_it).unwrap_or_else(|| panic!("no {name} in {text}"));
            line.rsplit(' ').next().unwrap().to_owned()
        };
        assert_eq!(value("container_cpu_usage_seconds_total", "cpu=\"total\""), "1.5");
        assert_eq!(value("container_memory_working_set_bytes", "name=\"web.2.t1\""), "70.0");
        assert_eq!(value("container_network_receive_bytes_total", "interface=\"eth0\""), "7.0");
        for (name, expected) in [
            ("container_cpu_cfs_throttled_seconds_total", "0.25"),
            ("container_oom_events_total", "3.0"),
            ("container_start_time_seconds", "1700000000.5"),
            ("container_last_seen", "1700000002.0"),
            ("container_fs_usage_bytes", "4096.0"),
        ] {
            assert_eq!(value(name, ""), expected, "{name}");
        }
    }

    /// The series of a page that a dashboard chooses by the beginnings of labels' values, as `id=~"/docker/.*"` does.
    fn chosen<'a>(text: &'a str, name: &str, selector: &[(&str, &str)]) -> Vec<&'a str> {
        let is_it = |line: &&str| {
            let has = |(label, begins): &(&str, &str)| line.contains(&format!("{label}=\"{begins}"));
            line.starts_with(&format!("{name}{{")) && selector.iter().all(has)
        };
        text.lines().filter(is_it).collect()
    }

    #[test]
    fn dashboards_made_for_swarm_find_containers() {
        let container = ContainerSpec {
            labels: [("com.docker.stack.namespace".to_owned(), "shop".to_owned())].into(),
            ..Default::default()
        };
        let collect = |limits: Option<Resources>| {
            let of_task = TaskSpec { container: Some(container.clone()), limits, ..Default::default() };
            let spec = ServiceSpec { name: "shop_web".to_owned(), task: Some(of_task), ..Default::default() };
            let (id, node_id) = ("t1".to_owned(), "n1".to_owned());
            let task = Task { id, node_id, slot: "1".to_owned(), spec: Some(spec), ..Default::default() };
            let mut metrics = Metrics::default();
            collect_one(&mut metrics, &task, &ContainerUsage::default(), None);
            collect_states(&mut metrics, &task, &['S', 'R', 'S', 'Z']);
            metrics.text()
        };
        let text =
            collect(Some(Resources { nano_cpus: 500_000_000, memory_bytes: 4096, ..Default::default() }));
        let node = ("container_label_com_docker_swarm_node_id", "n1");
        let states = |selector: &[(&str, &str)]| chosen(&text, "container_tasks_state", selector).len();
        assert_eq!(states(&[node, ("container_label_com_docker_stack_namespace", "shop")]), 5);
        assert_eq!(states(&[node, ("container_label_com_docker_swarm_service_name", "shop_web")]), 5);
        let one = |text: &str, name: &str, selector: &[(&str, &str)]| {
            let found = chosen(text, name, selector);
            assert_eq!(found.len(), 1, "{name} in {text}");
            found[0].rsplit(' ').next().unwrap().to_owned()
        };
        assert_eq!(one(&text, "container_tasks_state", &[("state", "sleeping")]), "2.0");
        let of_docker = [node, ("id", "/docker/")];
        one(&text, "container_cpu_usage_seconds_total", &of_docker);
        one(&text, "container_memory_usage_bytes", &of_docker);
        assert_eq!(one(&text, "container_spec_cpu_quota", &of_docker), "50000.0");
        assert_eq!(one(&text, "container_spec_cpu_period", &of_docker), "100000.0");
        assert_eq!(one(&text, "container_spec_memory_limit_bytes", &of_docker), "4096.0");
        let free = collect(None);
        assert_eq!(one(&free, "container_spec_memory_limit_bytes", &of_docker), "0.0");
        assert!(chosen(&free, "container_spec_cpu_quota", &[]).is_empty());
    }
}
