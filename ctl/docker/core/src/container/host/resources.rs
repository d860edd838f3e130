//! Converts the resource limits in a `HostConfig` for create and update requests.

use super::{HostConfig, items};
use crate::{io_limits::IoLimits, task_template::swappiness};
use proto::{model::Problems, wire};

impl HostConfig {
    /// Returns the limits that services have too.
    pub(crate) fn limits(&self, problems: &mut Problems) -> wire::Resources {
        if (1..self.memory_reservation).contains(&self.memory) {
            let (reserved, limit) = (self.memory_reservation, self.memory);
            problems.add(
                "HostConfig.MemoryReservation",
                format!("the reservation of {reserved} bytes exceeds the memory limit of {limit}: lower it, or raise Memory"),
            );
        }
        wire::Resources {
            nano_cpus: self.nano_cpus,
            memory_bytes: self.memory,
            pids: self.pids_limit.and_then(|limit| u64::try_from(limit).ok()).unwrap_or(0),
            memory_swap_bytes: self.memory_swap,
            memory_swappiness: self.memory_swappiness.and_then(|value| swappiness(value, problems)),
        }
    }

    /// Returns the I/O weight and the rate limits, if any is set.
    pub(crate) fn io_limits(&self) -> Option<wire::IoLimits> {
        let limits = IoLimits {
            blkio_weight: self.blkio_weight,
            blkio_device_read_bps: items(&self.blkio_device_read_bps),
            blkio_device_write_bps: items(&self.blkio_device_write_bps),
            blkio_device_read_iops: items(&self.blkio_device_read_iops),
            blkio_device_write_iops: items(&self.blkio_device_write_iops),
        };
        limits.into_wire()
    }

    /// Returns the CPU settings, which are the cgroup options that an update can change.
    pub(crate) fn cpu_options(&self) -> wire::CgroupOptions {
        wire::CgroupOptions {
            cpu_shares: self.cpu_shares,
            cpu_period_us: self.cpu_period,
            cpu_quota_us: self.cpu_quota,
            cpu_realtime_period_us: self.cpu_realtime_period,
            cpu_realtime_runtime_us: self.cpu_realtime_runtime,
            cpuset_cpus: self.cpuset_cpus.clone(),
            cpuset_mems: self.cpuset_mems.clone(),
            ..Default::default()
        }
    }

    /// Returns all cgroup options.
    pub(crate) fn cgroup_options(&self) -> wire::CgroupOptions {
        let weights = self.blkio_weight_device.iter().flatten();
        wire::CgroupOptions {
            oom_kill_disable: self.oom_kill_disable,
            device_weights: weights
                .map(|it| wire::DeviceWeight { path: it.path.clone(), weight: it.weight })
                .collect(),
            ..self.cpu_options()
        }
    }
}
