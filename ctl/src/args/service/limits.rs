//! Swap and block I/O limits.

use clap::Args;

/// Swap and block I/O limits of a container.
#[derive(Debug, Clone, Default, Args)]
pub struct LimitArgs {
    /// Limit on memory plus swap per container, such as 128m; requires a memory limit; 0 disables swap, -1
    /// allows unlimited swap
    ///
    /// By default, a container gets no swap in addition to its memory limit.
    #[arg(long, value_name = "SIZE")]
    pub memory_swap: Option<String>,
    /// Swappiness of a container's memory, from 0 to 100; -1 inherits the node's setting
    ///
    /// Ignored on cgroup v2 nodes, which have no such setting.
    #[arg(long, value_name = "NUMBER")]
    pub memory_swappiness: Option<String>,
    /// Block I/O weight relative to other containers, from 10 to 1000; 0 uses the default weight
    ///
    /// Ignored on nodes whose kernel does not support I/O weights.
    #[arg(long, value_name = "WEIGHT")]
    pub blkio_weight: Option<String>,
    /// Limit reads from a block device, in bytes per second (DEVICE:RATE, such as /dev/sda:10mb); 0 means
    /// unlimited
    #[arg(long, value_name = "LIMIT")]
    pub device_read_bps: Vec<String>,
    /// Limit writes to a block device, in bytes per second (DEVICE:RATE, such as /dev/sda:10mb); 0 means
    /// unlimited
    #[arg(long, value_name = "LIMIT")]
    pub device_write_bps: Vec<String>,
    /// Limit reads from a block device, in operations per second (DEVICE:RATE, such as /dev/sda:1000); 0
    /// means unlimited
    #[arg(long, value_name = "LIMIT")]
    pub device_read_iops: Vec<String>,
    /// Limit writes to a block device, in operations per second (DEVICE:RATE, such as /dev/sda:1000); 0 means
    /// unlimited
    #[arg(long, value_name = "LIMIT")]
    pub device_write_iops: Vec<String>,
}
