//! The cgroup options of containers: validation against the kernel, and their place in the OCI spec.

use super::{
    CgroupVersion, NodeCgroups, OfNode, SpecError, built,
    resources::{self, PERIOD_MAX_US, PERIOD_US, QUOTA_MIN_US},
};
use oci_spec::runtime::{LinuxCpu, LinuxPidsBuilder, LinuxResources};
use proto::model::{TaskSpec, kernel_options::parse_cpuset, standalone::CgroupOptions};
use std::ops::RangeInclusive;

const CPU_SHARES: RangeInclusive<u64> = 2..=262_144;
const DEVICE_WEIGHTS: RangeInclusive<u16> = 10..=1000;
/// The kernel's value for a quota without a limit.
const UNLIMITED: i64 = -1;

/// The cgroup features of a node that the options depend on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CgroupSupport {
    /// The cgroup version.
    pub version: CgroupVersion,
    /// The available controllers.
    pub controllers: Vec<String>,
    /// Whether the kernel has real-time group scheduling.
    pub has_realtime: bool,
    /// The online CPUs, in the list format of cpuset(7).
    pub cpus: String,
    /// The online memory nodes, in the same format.
    pub memory_nodes: String,
}

/// Rejects limits that the kernel cannot enforce, and returns a warning for each preference that it ignores.
pub fn check(
    task: &TaskSpec,
    options: &CgroupOptions,
    support: &CgroupSupport,
) -> Result<Vec<String>, SpecError> {
    check_ranges(task, options)?;
    let has = |controller: &str| support.controllers.iter().any(|known| known == controller);
    if (options.cpu_period_us != 0 || options.cpu_quota_us != 0) && !has("cpu") {
        return invalid("--cpu-quota", "this node has no cpu cgroup controller");
    }
    if (options.cpu_realtime_period_us != 0 || options.cpu_realtime_runtime_us != 0) && !support.has_realtime
    {
        return invalid("--cpu-rt-runtime", "it requires cgroup v1 and a kernel with CONFIG_RT_GROUP_SCHED");
    }
    let sets = [
        ("--cpuset-cpus", &options.cpuset_cpus, &support.cpus),
        ("--cpuset-mems", &options.cpuset_mems, &support.memory_nodes),
    ];
    for (option, requested, available) in sets.into_iter().filter(|(_, requested, _)| !requested.is_empty()) {
        if !has("cpuset") {
            return invalid(option, "this node has no cpuset cgroup controller");
        }
        check_set(option, requested, available)?;
    }
    let is_v2 = support.version == CgroupVersion::V2;
    let warnings = [
        (
            options.cpu_shares != 0 && !has("cpu"),
            "--cpu-shares is ignored: this node has no cpu cgroup controller",
        ),
        (
            task.reservations.memory_bytes != 0 && !has("memory"),
            "--memory-reservation is ignored: this node has no memory cgroup controller",
        ),
        (is_v2 && task.limits.swappiness.is_some(), "--memory-swappiness is ignored: it requires cgroup v1"),
        (is_v2 && options.oom_kill_disable, "--oom-kill-disable is ignored: it requires cgroup v1"),
        (
            !is_v2 && options.oom_kill_disable && task.limits.memory_bytes.is_none(),
            "--oom-kill-disable without --memory lets the container exhaust the node's memory",
        ),
    ];
    Ok(warnings.into_iter().filter(|(applies, _)| *applies).map(|(_, warning)| warning.to_owned()).collect())
}

fn check_ranges(task: &TaskSpec, options: &CgroupOptions) -> Result<(), SpecError> {
    let (period, quota) = (options.cpu_period_us, options.cpu_quota_us);
    let (realtime_period, realtime) = (options.cpu_realtime_period_us, options.cpu_realtime_runtime_us);
    let exceeds_period = u64::try_from(realtime).is_ok_and(|runtime| runtime > realtime_period);
    let problems = [
        (
            options.cpu_shares != 0 && !CPU_SHARES.contains(&options.cpu_shares),
            "--cpu-shares",
            "expected 2 to 262144",
        ),
        (
            period != 0 && !(QUOTA_MIN_US..=PERIOD_MAX_US).contains(&period),
            "--cpu-period",
            "expected 1000 to 1000000 microseconds",
        ),
        (
            quota < UNLIMITED || (quota > 0 && quota.unsigned_abs() < QUOTA_MIN_US),
            "--cpu-quota",
            "expected at least 1000 microseconds, or -1 for no limit",
        ),
        (
            task.limits.nano_cpus.is_some() && (period != 0 || quota > 0),
            "--cpus",
            "it conflicts with --cpu-period and --cpu-quota; use one or the other",
        ),
        (
            realtime < UNLIMITED || (realtime_period != 0 && exceeds_period),
            "--cpu-rt-runtime",
            "expected at most --cpu-rt-period microseconds",
        ),
        (
            options.device_weights.iter().any(|device| !DEVICE_WEIGHTS.contains(&device.weight)),
            "--blkio-weight-device",
            "expected a weight of 10 to 1000",
        ),
    ];
    problems
        .into_iter()
        .find(|(applies, ..)| *applies)
        .map_or(Ok(()), |(_, option, reason)| invalid(option, reason))
}

fn check_set(option: &'static str, requested: &str, available: &str) -> Result<(), SpecError> {
    let Some(ranges) = parse_cpuset(requested) else {
        return invalid(option, &format!("{requested:?} is not a list such as 0-2,4"));
    };
    // The kernel's list has no adjacent ranges. If it is unreadable, the kernel decides at the start.
    let Some(online) = parse_cpuset(available) else { return Ok(()) };
    let is_online = |range: &RangeInclusive<u32>| {
        online.iter().any(|known| known.contains(range.start()) && known.contains(range.end()))
    };
    match ranges.iter().all(is_online) {
        true => Ok(()),
        false => invalid(option, &format!("{requested} is not available; this node has {available}")),
    }
}

fn invalid<T>(option: &'static str, reason: &str) -> Result<T, SpecError> {
    Err(SpecError::InvalidOption { option, reason: reason.to_owned() })
}

/// Adds checked options and the memory reservation to a container's resources. A service's reservation is for scheduling only.
pub fn apply(
    resources: &mut LinuxResources,
    task: &TaskSpec,
    options: &CgroupOptions,
    version: CgroupVersion,
) {
    apply_options(resources, task, options, version);
    if task.reservations.memory_bytes > 0 {
        let bytes = resources::at_most_i64(task.reservations.memory_bytes);
        resources.memory_mut().get_or_insert_default().set_reservation(Some(bytes));
    }
}

/// Adds checked options to a container's resources.
pub fn apply_options(
    resources: &mut LinuxResources,
    task: &TaskSpec,
    options: &CgroupOptions,
    version: CgroupVersion,
) {
    let mut cpu = resources.cpu().clone().unwrap_or_default();
    cpu.set_shares(Some(options.cpu_shares).filter(|shares| *shares != 0));
    if task.limits.nano_cpus.is_none() && (options.cpu_period_us != 0 || options.cpu_quota_us != 0) {
        cpu.set_period(Some(if options.cpu_period_us == 0 { PERIOD_US } else { options.cpu_period_us }));
        cpu.set_quota(Some(if options.cpu_quota_us == 0 { UNLIMITED } else { options.cpu_quota_us }));
    }
    cpu.set_realtime_period(Some(options.cpu_realtime_period_us).filter(|period| *period != 0));
    cpu.set_realtime_runtime(Some(options.cpu_realtime_runtime_us).filter(|runtime| *runtime != 0));
    cpu.set_cpus(Some(options.cpuset_cpus.clone()).filter(|list| !list.is_empty()));
    cpu.set_mems(Some(options.cpuset_mems.clone()).filter(|list| !list.is_empty()));
    resources.set_cpu(Some(cpu).filter(|cpu| *cpu != LinuxCpu::default()));
    if options.oom_kill_disable && version == CgroupVersion::V1 {
        resources.memory_mut().get_or_insert_default().set_disable_oom_killer(Some(true));
    }
}

/// Returns the resources that bring the cgroup of a running container up to date. They have no device rules or rates.
pub fn updated_resources(
    task: &TaskSpec,
    options: &CgroupOptions,
    cgroups: NodeCgroups,
    io_weight: Option<u16>,
) -> Result<LinuxResources, SpecError> {
    let of_node = OfNode { io_weight, ..OfNode::default() };
    let mut updated = resources::resources(&task.limits, cgroups, &of_node, Vec::new())?;
    apply(&mut updated, task, options, cgroups.version);
    if task.limits.pids.is_none() {
        updated.set_pids(Some(built(LinuxPidsBuilder::default().limit(UNLIMITED).build())));
    }
    Ok(updated)
}

#[cfg(test)]
mod tests {
    use super::{super::cgroup_files::settings, *};
    use proptest::prelude::*;
    use proto::{model::Limits, testing};

    fn task(limits: Limits) -> TaskSpec {
        let mut task = testing::sample(testing::task()).spec.task.clone();
        (task.limits, task.reservations.memory_bytes) = (limits, 0);
        task
    }

    fn support(version: CgroupVersion) -> CgroupSupport {
        let controllers = ["cpu", "cpuset", "memory"].map(String::from).into();
        CgroupSupport {
            version,
            controllers,
            has_realtime: false,
            cpus: "0-3,8".into(),
            memory_nodes: "0".into(),
        }
    }

    #[test]
    fn each_option_reaches_its_file_in_both_versions() {
        let mut task = task(Limits::default());
        task.reservations.memory_bytes = 4096;
        let options = CgroupOptions {
            cpu_shares: 512,
            cpu_period_us: 50_000,
            cpuset_cpus: "1".into(),
            oom_kill_disable: true,
            ..Default::default()
        };
        let written = |version| {
            let updated =
                updated_resources(&task, &options, NodeCgroups { version, limits_swap: true }, None);
            let all = settings(&updated.unwrap(), version).into_iter();
            all.map(|setting| format!("{}={}", setting.file, setting.value)).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(
            written(CgroupVersion::V1),
            "cpu.cfs_period_us=50000 cpu.cfs_quota_us=-1 cpu.shares=512 cpuset.cpus=1 \
             memory.soft_limit_in_bytes=4096 memory.oom_control=1 pids.max=max"
        );
        assert_eq!(
            written(CgroupVersion::V2),
            "cpu.max=max 50000 cpu.weight=50 cpuset.cpus=1 memory.low=4096 pids.max=max"
        );
    }

    #[test]
    fn an_option_that_the_kernel_lacks_gives_an_error_or_a_warning() {
        let task = task(Limits { nano_cpus: Some(1_000_000_000), ..Limits::default() });
        let check =
            |options| check(&task, &options, &support(CgroupVersion::V2)).map_err(|it| it.to_string());
        for (options, expected) in [
            (CgroupOptions { cpu_shares: 1, ..Default::default() }, "--cpu-shares"),
            (CgroupOptions { cpu_quota_us: 999, ..Default::default() }, "at least 1000"),
            (CgroupOptions { cpu_quota_us: 5000, ..Default::default() }, "conflicts"),
            (CgroupOptions { cpu_realtime_runtime_us: 5, ..Default::default() }, "CONFIG_RT_GROUP_SCHED"),
            (CgroupOptions { cpuset_cpus: "3-8".into(), ..Default::default() }, "this node has 0-3,8"),
            (CgroupOptions { cpuset_mems: "all".into(), ..Default::default() }, "not a list"),
        ] {
            let error = check(options).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
        let warned = check(CgroupOptions {
            oom_kill_disable: true,
            cpuset_cpus: "8,1-2".into(),
            ..Default::default()
        });
        assert_eq!(warned.unwrap(), ["--oom-kill-disable is ignored: it requires cgroup v1"]);
    }

    proptest! {
        #[test]
        fn a_list_is_parsed_as_it_was_written(bounds in prop::collection::vec((0u32..999, 0u32..9), 1..5)) {
            let ranges: Vec<_> = bounds.into_iter().map(|(first, more)| first..=first + more).collect();
            let parts: Vec<_> = ranges.iter().map(|range| format!("{}-{}", range.start(), range.end())).collect();
            prop_assert_eq!(parse_cpuset(&parts.join(",")), Some(ranges));
        }

        #[test]
        fn a_valid_list_has_only_digits_commas_and_hyphens(text in "[0-9,+ a-]{0,12}") {
            let is_plain = text.chars().all(|c| c.is_ascii_digit() || c == ',' || c == '-');
            prop_assert!(parse_cpuset(&text).is_none() || is_plain);
        }
    }
}
