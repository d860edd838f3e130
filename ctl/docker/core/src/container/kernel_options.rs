//! The extension `KernelOptions` of a service's container spec. Its fields have Docker's names for standalone containers.

use proto::wire;
use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct KernelOptions {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    domainname: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    cpu_shares: u64,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    cpu_period: u64,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    cpu_quota: i64,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    cpu_realtime_period: u64,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    cpu_realtime_runtime: i64,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    cpuset_cpus: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    cpuset_mems: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    oom_kill_disable: bool,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    blkio_weight_device: Vec<DeviceWeight>,
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct DeviceWeight {
    path: String,
    weight: u32,
}

impl From<wire::KernelOptions> for KernelOptions {
    fn from(options: wire::KernelOptions) -> Self {
        let cgroup = options.cgroup.unwrap_or_default();
        let weight = |wire::DeviceWeight { path, weight }| DeviceWeight { path, weight };
        Self {
            domainname: options.domainname,
            cpu_shares: cgroup.cpu_shares,
            cpu_period: cgroup.cpu_period_us,
            cpu_quota: cgroup.cpu_quota_us,
            cpu_realtime_period: cgroup.cpu_realtime_period_us,
            cpu_realtime_runtime: cgroup.cpu_realtime_runtime_us,
            cpuset_cpus: cgroup.cpuset_cpus,
            cpuset_mems: cgroup.cpuset_mems,
            oom_kill_disable: cgroup.oom_kill_disable,
            blkio_weight_device: cgroup.device_weights.into_iter().map(weight).collect(),
        }
    }
}

impl From<KernelOptions> for wire::KernelOptions {
    fn from(options: KernelOptions) -> Self {
        let weight = |DeviceWeight { path, weight }| wire::DeviceWeight { path, weight };
        let cgroup = wire::CgroupOptions {
            cpu_shares: options.cpu_shares,
            cpu_period_us: options.cpu_period,
            cpu_quota_us: options.cpu_quota,
            cpu_realtime_period_us: options.cpu_realtime_period,
            cpu_realtime_runtime_us: options.cpu_realtime_runtime,
            cpuset_cpus: options.cpuset_cpus,
            cpuset_mems: options.cpuset_mems,
            oom_kill_disable: options.oom_kill_disable,
            device_weights: options.blkio_weight_device.into_iter().map(weight).collect(),
        };
        Self { domainname: options.domainname, cgroup: Some(cgroup) }
    }
}
