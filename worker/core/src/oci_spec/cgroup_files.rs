//! What is written into the files of a container's cgroup, so that the kernel holds it to its limits.

use super::CgroupVersion;
use oci_spec::runtime::{LinuxBlockIo, LinuxCpu, LinuxMemory, LinuxResources, LinuxThrottleDevice};

/// A text that a file of a cgroup gets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// The controller, which has a hierarchy of its own with version 1.
    pub controller: &'static str,
    /// The file's name.
    pub file: &'static str,
    /// The text.
    pub value: String,
    /// Whether it does nothing where the kernel does not have the file. Everything else is relied on.
    pub is_wish: bool,
}

fn limit(controller: &'static str, file: &'static str, value: impl ToString) -> Setting {
    Setting { controller, file, value: value.to_string(), is_wish: false }
}

fn wish(controller: &'static str, file: &'static str, value: impl ToString) -> Setting {
    Setting { is_wish: true, ..limit(controller, file, value) }
}

/// Lists the settings of a cgroup, in the order in which a new one needs them.
pub fn settings(resources: &LinuxResources, version: CgroupVersion) -> Vec<Setting> {
    let mut all = Vec::new();
    if version == CgroupVersion::V1 {
        // Version 2 has a filter in their place.
        all.extend(
            resources.devices().iter().flatten().map(|rule| {
                limit("devices", if rule.allow() { "devices.allow" } else { "devices.deny" }, rule)
            }),
        );
    }
    all.extend(resources.cpu().iter().flat_map(|cpu| processors(cpu, version)));
    all.extend(resources.cpu().as_ref().and_then(LinuxCpu::shares).map(|shares| cpu_weight(shares, version)));
    all.extend(resources.cpu().iter().flat_map(cpuset_and_realtime));
    all.extend(resources.memory().iter().flat_map(|memory| memory_and_swap(memory, version)));
    all.extend(resources.pids().iter().map(|pids| match pids.limit() {
        ..0 => wish("pids", "pids.max", "max"),
        count => limit("pids", "pids.max", count),
    }));
    all.extend(resources.block_io().iter().flat_map(|disks| disks_of(disks, version)));
    all
}

fn processors(cpu: &LinuxCpu, version: CgroupVersion) -> Vec<Setting> {
    let (Some(quota), Some(period)) = (cpu.quota(), cpu.period()) else { return Vec::new() };
    match version {
        CgroupVersion::V1 => {
            vec![limit("cpu", "cpu.cfs_period_us", period), limit("cpu", "cpu.cfs_quota_us", quota)]
        }
        CgroupVersion::V2 if quota < 0 => vec![limit("cpu", "cpu.max", format!("max {period}"))],
        CgroupVersion::V2 => vec![limit("cpu", "cpu.max", format!("{quota} {period}"))],
    }
}

/// The cpuset files are the same in both versions. Only version 1 has real-time budgets.
fn cpuset_and_realtime(cpu: &LinuxCpu) -> Vec<Setting> {
    let settings = [
        cpu.cpus().as_ref().map(|list| limit("cpuset", "cpuset.cpus", list)),
        cpu.mems().as_ref().map(|list| limit("cpuset", "cpuset.mems", list)),
        cpu.realtime_period().map(|period| limit("cpu", "cpu.rt_period_us", period)),
        cpu.realtime_runtime().map(|runtime| limit("cpu", "cpu.rt_runtime_us", runtime)),
    ];
    settings.into_iter().flatten().collect()
}

/// The default weight is 1,024 in version 1 and 100 in version 2.
fn cpu_weight(shares: u64, version: CgroupVersion) -> Setting {
    match version {
        CgroupVersion::V1 => wish("cpu", "cpu.shares", shares),
        CgroupVersion::V2 => wish("cpu", "cpu.weight", (shares.saturating_mul(100) / 1024).clamp(1, 10_000)),
    }
}

fn memory_and_swap(memory: &LinuxMemory, version: CgroupVersion) -> Vec<Setting> {
    let (size, both) = (memory.limit(), memory.swap());
    let mut all = Vec::new();
    match version {
        CgroupVersion::V1 => {
            all.extend(size.map(|size| limit("memory", "memory.limit_in_bytes", size)));
            all.extend(both.map(|both| limit("memory", "memory.memsw.limit_in_bytes", both)));
            all.extend(memory.swappiness().map(|value| wish("memory", "memory.swappiness", value)));
            all.extend(memory.reservation().map(|size| wish("memory", "memory.soft_limit_in_bytes", size)));
            if memory.disable_oom_killer() == Some(true) {
                all.push(limit("memory", "memory.oom_control", 1));
            }
        }
        CgroupVersion::V2 => {
            all.extend(size.map(|size| limit("memory", "memory.max", size)));
            // Here swap counts by itself.
            let swap = size.zip(both).map(|(size, both)| match both {
                -1 => "max".to_owned(),
                both => (both - size).to_string(),
            });
            all.extend(swap.map(|swap| limit("memory", "memory.swap.max", swap)));
            all.extend(memory.reservation().map(|size| wish("memory", "memory.low", size)));
        }
    }
    all
}

fn disks_of(disks: &LinuxBlockIo, version: CgroupVersion) -> Vec<Setting> {
    let rates = [
        (disks.throttle_read_bps_device(), "blkio.throttle.read_bps_device", "rbps"),
        (disks.throttle_write_bps_device(), "blkio.throttle.write_bps_device", "wbps"),
        (disks.throttle_read_iops_device(), "blkio.throttle.read_iops_device", "riops"),
        (disks.throttle_write_iops_device(), "blkio.throttle.write_iops_device", "wiops"),
    ];
    let rates = rates.into_iter().flat_map(|(disks, file, word)| {
        disks.iter().flatten().map(move |disk: &LinuxThrottleDevice| {
            let (major, minor, rate) = (disk.major(), disk.minor(), disk.rate());
            match version {
                CgroupVersion::V1 => limit("blkio", file, format!("{major}:{minor} {rate}")),
                CgroupVersion::V2 => limit("io", "io.max", format!("{major}:{minor} {word}={rate}")),
            }
        })
    });
    let weights = disks.weight().into_iter().flat_map(|weight| match version {
        CgroupVersion::V1 => ["blkio.weight", "blkio.bfq.weight"].map(|file| wish("blkio", file, weight)),
        // The one has the scale of version 1, from 10 to 1000, the other goes from 1 to 10000.
        CgroupVersion::V2 => {
            let scaled = 1 + u32::from(weight.saturating_sub(10)) * 9999 / 990;
            [wish("io", "io.bfq.weight", weight), wish("io", "io.weight", scaled)]
        }
    });
    let device_weights = disks.weight_device().iter().flatten().filter_map(|disk| {
        let value = format!("{}:{} {}", disk.major(), disk.minor(), disk.weight()?);
        Some(match version {
            CgroupVersion::V1 => limit("blkio", "blkio.bfq.weight_device", value),
            CgroupVersion::V2 => limit("io", "io.bfq.weight", value),
        })
    });
    rates.chain(weights).chain(device_weights).collect()
}

#[cfg(test)]
mod tests {
    use super::{
        super::{DiskRate, NodeCgroups, OfNode, resources::resources},
        *,
    };
    use oci_spec::runtime::{LinuxDeviceCgroupBuilder, LinuxDeviceType};
    use proto::model::{Limits, RateKind, SwapLimit};

    fn written(limits: &Limits, version: CgroupVersion) -> Vec<String> {
        let disk_rates = RateKind::ALL.into_iter().zip(101..);
        let disk_rates =
            disk_rates.map(|(kind, per_second)| DiskRate { kind, major: 8, minor: 16, per_second }).collect();
        let of_node = OfNode { io_weight: Some(1000), disk_rates, ..OfNode::default() };
        let null = LinuxDeviceCgroupBuilder::default().allow(true).typ(LinuxDeviceType::C).access("rw");
        let devices = vec![null.major(1).minor(3).build().unwrap()];
        let resources = resources(limits, NodeCgroups { version, limits_swap: true }, &of_node, devices);
        let all = settings(&resources.unwrap(), version).into_iter();
        all.map(|Setting { file, value, .. }| format!("{file} {value}")).collect()
    }

    fn limits(swap: SwapLimit) -> Limits {
        let (nano_cpus, memory_bytes, pids) = (Some(1_500_000_000), Some(4096), Some(50));
        Limits { nano_cpus, memory_bytes, pids, swap, swappiness: Some(7) }
    }

    #[test]
    fn the_cpu_weight_is_scaled_to_the_cgroup_version() {
        let weight = |shares, version| {
            let Setting { file, value, .. } = cpu_weight(shares, version);
            format!("{file}={value}")
        };
        assert_eq!(weight(128, CgroupVersion::V1), "cpu.shares=128");
        assert_eq!(weight(1024, CgroupVersion::V2), "cpu.weight=100");
        assert_eq!(weight(2, CgroupVersion::V2), "cpu.weight=1");
    }

    #[test]
    fn version_1_has_a_file_for_each_number_and_counts_memory_and_swap_together() {
        let should = [
            "devices.allow c 1:3 rw",
            "cpu.cfs_period_us 100000",
            "cpu.cfs_quota_us 150000",
            "memory.limit_in_bytes 4096",
            "memory.memsw.limit_in_bytes 8192",
            "memory.swappiness 7",
            "pids.max 50",
            "blkio.throttle.read_bps_device 8:16 101",
            "blkio.throttle.write_bps_device 8:16 102",
            "blkio.throttle.read_iops_device 8:16 103",
            "blkio.throttle.write_iops_device 8:16 104",
            "blkio.weight 1000",
            "blkio.bfq.weight 1000",
        ];
        assert_eq!(written(&limits(SwapLimit::Total(8192)), CgroupVersion::V1), should);
    }

    #[test]
    fn reserved_memory_has_a_file_in_each_version() {
        let mut memory = LinuxMemory::default();
        memory.set_reservation(Some(4096));
        for (version, name) in
            [(CgroupVersion::V1, "memory.soft_limit_in_bytes"), (CgroupVersion::V2, "memory.low")]
        {
            let [Setting { file, value, .. }] = &memory_and_swap(&memory, version)[..] else {
                panic!("{name}")
            };
            assert_eq!((*file, value.as_str()), (name, "4096"));
        }
    }

    #[test]
    fn version_2_counts_swap_by_itself() {
        let should = [
            "cpu.max 150000 100000",
            "memory.max 4096",
            "memory.swap.max 4096",
            "pids.max 50",
            "io.max 8:16 rbps=101",
            "io.max 8:16 wbps=102",
            "io.max 8:16 riops=103",
            "io.max 8:16 wiops=104",
            "io.bfq.weight 1000",
            "io.weight 10000",
        ];
        assert_eq!(written(&limits(SwapLimit::Total(8192)), CgroupVersion::V2), should);
        assert_eq!(written(&limits(SwapLimit::None), CgroupVersion::V2)[2], "memory.swap.max 0");
        assert_eq!(written(&limits(SwapLimit::Unlimited), CgroupVersion::V2)[2], "memory.swap.max max");
    }
}
