//! Docker's `HostConfig`, as create and update requests send it and inspect returns it.

use crate::{
    container::{Ulimit, ports::PortMap, restart_policy::RestartPolicy},
    io_limits::Rate,
    mount::Mount,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

mod inspect;
mod resources;

/// The default size of `/dev/shm`, in bytes.
pub(crate) const SHM_SIZE: u64 = 64 << 20;

/// The host-dependent configuration of a container. Zero is no limit, and an empty mode is the default.
///
/// A list is optional where Docker returns null for one that the client did not send.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct HostConfig {
    pub(crate) binds: Option<Vec<String>>,
    #[serde(rename = "ContainerIDFile")]
    container_id_file: String,
    pub(crate) log_config: LogConfig,
    pub(crate) network_mode: String,
    pub(crate) port_bindings: PortMap,
    pub(crate) restart_policy: RestartPolicy,
    pub(crate) auto_remove: bool,
    pub(crate) volume_driver: String,
    pub(crate) volumes_from: Option<Vec<String>>,
    /// Rows and columns.
    pub(crate) console_size: [u32; 2],
    #[serde(skip_serializing_if = "crate::omit::empty")]
    pub(crate) annotations: BTreeMap<String, String>,
    pub(crate) cap_add: Option<Vec<String>>,
    pub(crate) cap_drop: Option<Vec<String>>,
    pub(crate) cgroupns_mode: String,
    pub(crate) dns: Option<Vec<String>>,
    pub(crate) dns_options: Option<Vec<String>>,
    pub(crate) dns_search: Option<Vec<String>>,
    pub(crate) extra_hosts: Option<Vec<String>>,
    pub(crate) group_add: Option<Vec<String>>,
    pub(crate) ipc_mode: String,
    pub(crate) cgroup: String,
    pub(crate) links: Option<Vec<String>>,
    pub(crate) oom_score_adj: i32,
    pub(crate) pid_mode: String,
    pub(crate) privileged: bool,
    pub(crate) publish_all_ports: bool,
    pub(crate) readonly_rootfs: bool,
    pub(crate) security_opt: Option<Vec<String>>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    pub(crate) storage_opt: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    pub(crate) tmpfs: BTreeMap<String, String>,
    #[serde(rename = "UTSMode")]
    pub(crate) uts_mode: String,
    pub(crate) userns_mode: String,
    pub(crate) shm_size: u64,
    pub(crate) sysctls: BTreeMap<String, String>,
    pub(crate) runtime: String,
    isolation: String,
    cpu_shares: u64,
    memory: u64,
    nano_cpus: u64,
    pub(crate) cgroup_parent: String,
    pub(crate) blkio_weight: u32,
    pub(crate) blkio_weight_device: Option<Vec<DeviceWeight>>,
    pub(crate) blkio_device_read_bps: Option<Vec<Rate>>,
    pub(crate) blkio_device_write_bps: Option<Vec<Rate>>,
    #[serde(rename = "BlkioDeviceReadIOps")]
    pub(crate) blkio_device_read_iops: Option<Vec<Rate>>,
    #[serde(rename = "BlkioDeviceWriteIOps")]
    pub(crate) blkio_device_write_iops: Option<Vec<Rate>>,
    cpu_period: u64,
    cpu_quota: i64,
    cpu_realtime_period: u64,
    cpu_realtime_runtime: i64,
    cpuset_cpus: String,
    cpuset_mems: String,
    pub(crate) devices: Option<Vec<Device>>,
    pub(crate) device_cgroup_rules: Option<Vec<String>>,
    pub(crate) device_requests: Option<Vec<DeviceRequest>>,
    kernel_memory: i64,
    #[serde(rename = "KernelMemoryTCP")]
    kernel_memory_tcp: i64,
    pub(crate) memory_reservation: u64,
    /// Memory plus swap; -1 is no limit.
    memory_swap: i64,
    pub(crate) memory_swappiness: Option<i64>,
    pub(crate) oom_kill_disable: bool,
    pub(crate) pids_limit: Option<i64>,
    pub(crate) ulimits: Option<Vec<Ulimit>>,
    cpu_count: i64,
    cpu_percent: i64,
    #[serde(rename = "IOMaximumIOps")]
    io_maximum_iops: u64,
    #[serde(rename = "IOMaximumBandwidth")]
    io_maximum_bandwidth: u64,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    pub(crate) mounts: Vec<Mount>,
    /// Absent for the default paths.
    pub(crate) masked_paths: Option<Vec<String>>,
    /// Absent for the default paths.
    pub(crate) readonly_paths: Option<Vec<String>>,
    /// Absent for the daemon's default.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    pub(crate) init: Option<bool>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct LogConfig {
    pub r#type: String,
    pub config: BTreeMap<String, String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct DeviceWeight {
    path: String,
    weight: u32,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Device {
    pub path_on_host: String,
    pub path_in_container: String,
    pub cgroup_permissions: String,
}

/// A request for CDI devices, which the Docker CLI sends for `--gpus` and `--device KIND=NAME`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct DeviceRequest {
    pub driver: String,
    /// -1 is all.
    pub count: i64,
    #[serde(rename = "DeviceIDs")]
    pub device_ids: Vec<String>,
    pub capabilities: Vec<Vec<String>>,
    pub options: BTreeMap<String, String>,
}

impl HostConfig {
    /// Returns the error for the Windows-only fields that are set, if there are any.
    pub fn windows_error(&self) -> Option<String> {
        let fields = set_fields(&[
            ("Isolation", !["", "default"].contains(&self.isolation.as_str())),
            ("CpuCount", self.cpu_count != 0),
            ("CpuPercent", self.cpu_percent != 0),
            ("IOMaximumIOps", self.io_maximum_iops != 0),
            ("IOMaximumBandwidth", self.io_maximum_bandwidth != 0),
        ]);
        (!fields.is_empty()).then(|| {
            format!(
                "{}: only supported on Windows: remove the field; on Linux, limit CPU with NanoCpus (--cpus) and I/O with BlkioDeviceReadBps and the like",
                fields.join(", ")
            )
        })
    }

    /// Removes the kernel memory limits, which Linux has deprecated, and returns a warning for each.
    pub(crate) fn discard_kernel_memory(&mut self) -> Vec<String> {
        let fields = set_fields(&[
            ("KernelMemory", std::mem::take(&mut self.kernel_memory) != 0),
            ("KernelMemoryTCP", std::mem::take(&mut self.kernel_memory_tcp) != 0),
        ]);
        fields
            .iter()
            .map(|field| format!("{field} is ignored: use Memory, which includes kernel memory"))
            .collect()
    }
}

/// Returns the names of the fields that are set.
pub(crate) fn set_fields(fields: &[(&'static str, bool)]) -> Vec<&'static str> {
    fields.iter().filter(|(_, is_set)| *is_set).map(|(name, _)| *name).collect()
}

/// Copies an optional list.
pub(crate) fn items<T: Clone>(list: &Option<Vec<T>>) -> Vec<T> {
    list.clone().unwrap_or_default()
}
