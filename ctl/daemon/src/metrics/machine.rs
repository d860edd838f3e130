//! The daemon itself and its machine, under the names of docker, cAdvisor and Prometheus' own clients.

use super::registry::{Labels, Metrics, labels};
use crate::machine::kernel_version;
use procfs::{Current, Meminfo, ProcResult, WithCurrentSystemInfo, process::Process, ticks_per_second};
use std::thread::available_parallelism;
use tracing::debug;

/// Adds the metrics of the host and the daemon process.
pub fn collect(metrics: &mut Metrics, version: &str) {
    let what = labels([
        ("version", version),
        ("architecture", std::env::consts::ARCH),
        ("kernel", &kernel_version()),
        ("os_type", std::env::consts::OS),
    ]);
    metrics.gauge("engine_daemon_engine_info", "Daemon version and host platform", &what, 1.0);
    let processors = available_parallelism().map_or(1, usize::from);
    metrics.gauge("machine_cpu_cores", "Number of CPUs", &Labels::new(), processors as f64);
    if let Err(error) = collect_process(metrics) {
        debug!(%error, "cannot collect daemon process metrics");
    }
}

fn collect_process(metrics: &mut Metrics) -> ProcResult<()> {
    let memory = Meminfo::current()?.mem_total;
    metrics.gauge("machine_memory_bytes", "Total memory, in bytes", &Labels::new(), memory as f64);
    let process = Process::myself()?;
    let stat = process.stat()?;
    let time = (stat.utime + stat.stime) as f64 / ticks_per_second() as f64;
    metrics.counter("process_cpu_seconds", "CPU time of the daemon, in seconds", &Labels::new(), time);
    for (name, help, value) in [
        (
            "process_resident_memory_bytes",
            "Resident memory of the daemon, in bytes",
            stat.rss_bytes().get() as f64,
        ),
        ("process_virtual_memory_bytes", "Virtual memory of the daemon, in bytes", stat.vsize as f64),
        ("process_open_fds", "Open file descriptors of the daemon", process.fd_count()? as f64),
        ("process_threads", "Threads of the daemon", stat.num_threads as f64),
        (
            "process_start_time_seconds",
            "Unix time at which the daemon started, in seconds",
            started_at(stat.starttime)?,
        ),
    ] {
        metrics.gauge(name, help, &Labels::new(), value);
    }
    Ok(())
}

/// A moment that is told in ticks since the machine started.
fn started_at(ticks: u64) -> ProcResult<f64> {
    Ok(procfs::boot_time_secs()? as f64 + ticks as f64 / ticks_per_second() as f64)
}
