//! Options that `run` and `create` set on a standalone container, and that `update` changes.

use clap::Args;

/// Resource limits and the restart policy of a standalone container.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub struct ResourceArgs {
    /// Restart policy: no, always, unless-stopped or on-failure[:MAX-RETRIES]
    #[arg(long, value_name = "POLICY")]
    pub restart: Option<String>,
    /// Memory limit, such as 64m
    #[arg(short, long, value_name = "SIZE")]
    pub memory: Option<String>,
    /// Soft memory limit, which applies when the node runs low on memory
    #[arg(long, value_name = "SIZE")]
    pub memory_reservation: Option<String>,
    /// CPU limit, such as 0.5
    #[arg(long, value_name = "CPUS")]
    pub cpus: Option<String>,
    /// CPU weight relative to other containers, from 2 to 262144
    #[arg(short, long, value_name = "WEIGHT")]
    pub cpu_shares: Option<String>,
    /// CFS scheduler period, in microseconds
    #[arg(long, value_name = "MICROSECONDS")]
    pub cpu_period: Option<String>,
    /// CPU time allowed in each CFS period, in microseconds; -1 means unlimited
    #[arg(long, value_name = "MICROSECONDS")]
    pub cpu_quota: Option<String>,
    /// Real-time scheduler period, in microseconds
    #[arg(long, value_name = "MICROSECONDS")]
    pub cpu_rt_period: Option<String>,
    /// CPU time allowed in each real-time period, in microseconds; -1 means unlimited
    #[arg(long, value_name = "MICROSECONDS")]
    pub cpu_rt_runtime: Option<String>,
    /// CPUs that the container may use, such as 0-2,4
    #[arg(long, value_name = "LIST")]
    pub cpuset_cpus: Option<String>,
    /// NUMA memory nodes that the container may use, such as 0-1
    #[arg(long, value_name = "LIST")]
    pub cpuset_mems: Option<String>,
    /// Maximum number of processes and threads; 0 or -1 means unlimited
    #[arg(long, value_name = "COUNT")]
    pub pids_limit: Option<String>,
}
