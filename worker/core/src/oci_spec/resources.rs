//! What a container may use: processor time, memory, swap, processes, disks, devices.

use super::{CgroupVersion, NodeCgroups, OfNode, SpecError, built};
use oci_spec::runtime::{
    LinuxBlockIo, LinuxCpuBuilder, LinuxDeviceCgroup, LinuxMemory, LinuxPidsBuilder, LinuxResources,
    LinuxResourcesBuilder, LinuxThrottleDevice, LinuxThrottleDeviceBuilder, LinuxWeightDeviceBuilder,
};
use proto::model::{Limits, RateKind, SwapLimit};

/// The usual accounting period, in microseconds.
pub(super) const PERIOD_US: u64 = 100_000;
/// The longest the kernel accepts, in microseconds.
pub(super) const PERIOD_MAX_US: u64 = 1_000_000;
/// The shortest running time per period the kernel accepts, in microseconds.
pub(super) const QUOTA_MIN_US: u64 = 1_000;
const NANOS_PER_CPU: u128 = 1_000_000_000;

pub(super) fn resources(
    limits: &Limits,
    cgroups: NodeCgroups,
    of_node: &OfNode,
    devices: Vec<LinuxDeviceCgroup>,
) -> Result<LinuxResources, SpecError> {
    let mut resources = LinuxResourcesBuilder::default().devices(devices);
    if let Some(nano_cpus) = limits.nano_cpus {
        let (quota, period) = quota_and_period_us(nano_cpus);
        resources = resources.cpu(built(LinuxCpuBuilder::default().quota(quota).period(period).build()));
    }
    let memory = memory(limits, cgroups)?;
    if memory != LinuxMemory::default() {
        resources = resources.memory(memory);
    }
    let disks = disks(of_node);
    if disks != LinuxBlockIo::default() {
        resources = resources.block_io(disks);
    }
    if let Some(pids) = limits.pids {
        resources = resources.pids(built(LinuxPidsBuilder::default().limit(at_most_i64(pids)).build()));
    }
    Ok(built(resources.build()))
}

fn memory(limits: &Limits, cgroups: NodeCgroups) -> Result<LinuxMemory, SpecError> {
    let mut memory = LinuxMemory::default();
    if let Some(bytes) = limits.memory_bytes {
        memory.set_limit(Some(at_most_i64(bytes)));
        // The runtime spec has memory and swap together, whatever the version of cgroups.
        let total = match limits.swap {
            SwapLimit::None => at_most_i64(bytes),
            SwapLimit::Total(total) => at_most_i64(total),
            SwapLimit::Unlimited => -1,
        };
        match limits.swap {
            _ if cgroups.limits_swap => {
                memory.set_swap(Some(total));
            }
            SwapLimit::Total(_) => return Err(SpecError::SwapUnlimitable),
            SwapLimit::None | SwapLimit::Unlimited => {}
        }
    }
    if cgroups.version == CgroupVersion::V1 {
        memory.set_swappiness(limits.swappiness.map(u64::from));
    }
    Ok(memory)
}

fn disks(of_node: &OfNode) -> LinuxBlockIo {
    let rates = |kind: RateKind| {
        let rates = of_node.disk_rates.iter().filter(|rate| rate.kind == kind).map(|rate| {
            let device = LinuxThrottleDeviceBuilder::default().major(rate.major).minor(rate.minor);
            built(device.rate(rate.per_second).build())
        });
        Some(rates.collect::<Vec<LinuxThrottleDevice>>()).filter(|rates| !rates.is_empty())
    };
    let mut disks = LinuxBlockIo::default();
    disks.set_weight(of_node.io_weight);
    let weights = of_node.disk_weights.iter().map(|disk| {
        built(
            LinuxWeightDeviceBuilder::default()
                .major(disk.major)
                .minor(disk.minor)
                .weight(disk.weight)
                .build(),
        )
    });
    disks.set_weight_device(Some(weights.collect::<Vec<_>>()).filter(|weights| !weights.is_empty()));
    disks.set_throttle_read_bps_device(rates(RateKind::ReadBytes));
    disks.set_throttle_write_bps_device(rates(RateKind::WriteBytes));
    disks.set_throttle_read_iops_device(rates(RateKind::ReadOperations));
    disks.set_throttle_write_iops_device(rates(RateKind::WriteOperations));
    disks
}

/// Turns a share of processors into running time per period; small shares need the longest period.
fn quota_and_period_us(nano_cpus: u64) -> (i64, u64) {
    let quota_in = |period: u64| u128::from(nano_cpus) * u128::from(period) / NANOS_PER_CPU;
    let period = if quota_in(PERIOD_US) < u128::from(QUOTA_MIN_US) { PERIOD_MAX_US } else { PERIOD_US };
    let quota = quota_in(period).max(u128::from(QUOTA_MIN_US));
    (i64::try_from(quota).unwrap_or(i64::MAX), period)
}

pub(super) fn at_most_i64(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn swap_is_limited_where_that_is_possible() {
        let swap = |swap, limits_swap| {
            let limits = Limits { memory_bytes: Some(4096), swap, ..Limits::default() };
            memory(&limits, NodeCgroups { version: CgroupVersion::V2, limits_swap })
                .map(|memory| memory.swap())
        };
        assert_eq!((swap(SwapLimit::None, true), swap(SwapLimit::None, false)), (Ok(Some(4096)), Ok(None)));
        let total = SwapLimit::Total(8192);
        assert_eq!(
            (swap(total, true), swap(total, false)),
            (Ok(Some(8192)), Err(SpecError::SwapUnlimitable))
        );
        let unlimited = SwapLimit::Unlimited;
        assert_eq!((swap(unlimited, true), swap(unlimited, false)), (Ok(Some(-1)), Ok(None)));
    }

    #[test]
    fn only_version_1_has_a_swappiness_for_each_container() {
        let swappiness = |version| {
            let limits = Limits { swappiness: Some(7), ..Limits::default() };
            memory(&limits, NodeCgroups { version, limits_swap: true }).unwrap().swappiness()
        };
        assert_eq!((swappiness(CgroupVersion::V1), swappiness(CgroupVersion::V2)), (Some(7), None));
    }

    #[test]
    fn a_share_of_a_processor_is_running_time_per_period() {
        assert_eq!(quota_and_period_us(1_500_000_000), (150_000, 100_000));
        assert_eq!(quota_and_period_us(1_000_000), (1_000, 1_000_000));
    }

    proptest! {
        #[test]
        fn every_share_gives_a_quota_the_kernel_accepts(nano_cpus in 1_000_000u64..1_000_000_000_000) {
            let (quota, period) = quota_and_period_us(nano_cpus);
            prop_assert!(quota >= 1_000 && (1_000..=1_000_000).contains(&period));
            let share = quota as f64 / period as f64;
            let asked = nano_cpus as f64 / 1e9;
            prop_assert!((share - asked).abs() <= asked * 0.011, "{} for {}", share, asked);
        }
    }
}
