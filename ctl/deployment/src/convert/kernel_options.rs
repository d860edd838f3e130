//! Converts `domainname`, `cpuset` and the other cgroup settings of a service.

use super::converter::Converter;
use compose::model::{KernelOption, Service};
use proto::{
    convert::kernel_options::{check_with_cpu_limit, read},
    model::Problems,
    wire::{DeviceWeight, KernelOptions, TaskSpec},
};

/// Sets the valid options of a task whose limits are set, and reports the others.
pub(super) fn set(service: &Service, task: &mut TaskSpec, cx: &Converter) {
    let has_cpu_limit = task.limits.is_some_and(|limits| limits.nano_cpus != 0);
    let accepted = &mut task.container.get_or_insert_default().kernel;
    for option in service.kernel_options.iter().chain(&service.disks.device_weights) {
        let mut problems = Problems::default();
        let options = read(with(accepted.clone().unwrap_or_default(), option.value.clone()), &mut problems);
        if let Some(options) = options.as_ref().filter(|_| has_cpu_limit) {
            check_with_cpu_limit(options, &mut problems);
        }
        if let Some(problem) = problems.0.first() {
            cx.report.error(&option.place, &option.path, problem.message.clone());
            continue;
        }
        *accepted = options.as_deref().map(Into::into);
        if let Some(caveat) = caveat(option, service) {
            cx.warn(option, caveat);
        }
    }
}

fn with(mut options: KernelOptions, option: KernelOption) -> KernelOptions {
    let cgroup = options.cgroup.get_or_insert_default();
    match option {
        KernelOption::Domainname(name) => options.domainname = name,
        KernelOption::Cpuset(cpus) => cgroup.cpuset_cpus = cpus,
        KernelOption::CpuShares(shares) => cgroup.cpu_shares = shares,
        KernelOption::CpuPeriod(period) => cgroup.cpu_period_us = period,
        KernelOption::CpuQuota(quota) => cgroup.cpu_quota_us = quota,
        KernelOption::RealtimePeriod(period) => cgroup.cpu_realtime_period_us = period,
        KernelOption::RealtimeRuntime(runtime) => cgroup.cpu_realtime_runtime_us = runtime,
        KernelOption::OomKillDisable(is_disabled) => cgroup.oom_kill_disable = is_disabled,
        KernelOption::DeviceWeight(path, weight) => cgroup.device_weights.push(DeviceWeight { path, weight }),
    }
    options
}

/// Returns the warning for an option that a node may skip.
fn caveat(option: &KernelOption, service: &Service) -> Option<&'static str> {
    let has_host_uts = service.confinement.uts.as_ref().is_some_and(|mode| mode.value == "host");
    match option {
        KernelOption::OomKillDisable(true) => {
            Some("has no effect on nodes with cgroup v2: set oom_score_adj")
        }
        KernelOption::DeviceWeight(..) => Some("has no effect unless the device uses the bfq I/O scheduler"),
        KernelOption::Domainname(_) if has_host_uts => Some("has no effect with uts: host"),
        _ => None,
    }
}
