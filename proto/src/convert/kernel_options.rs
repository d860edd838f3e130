//! Converts and validates the domain name and cgroup settings of a service's containers.

use super::{
    bounds::shown,
    standalone::options::{DOMAINNAME_BYTES_MAX, cgroup},
};
use crate::{
    model::{
        Problems,
        field_path::KERNEL,
        kernel_options::{KernelOptions, parse_cpuset},
    },
    wire,
};

impl From<&KernelOptions> for wire::KernelOptions {
    fn from(options: &KernelOptions) -> Self {
        Self { domainname: options.domainname.clone(), cgroup: Some((&options.cgroup).into()) }
    }
}

/// Validates the options as far as that is possible without a node. Returns `None` if none is set.
pub fn read(wire: wire::KernelOptions, problems: &mut Problems) -> Option<Box<KernelOptions>> {
    let earlier = problems.0.len();
    let (domainname, cgroup) = (wire.domainname, cgroup(wire.cgroup.unwrap_or_default(), problems));
    // These have the paths of a standalone container's request.
    problems.0[earlier..].iter_mut().for_each(|problem| problem.path = KERNEL.path());
    if domainname.len() > DOMAINNAME_BYTES_MAX
        || domainname.contains(|c: char| c.is_whitespace() || c.is_control())
    {
        let expected = format!("use at most {DOMAINNAME_BYTES_MAX} bytes without white space");
        problems.add(KERNEL, format!("`{}` is not a domain name: {expected}", shown(&domainname)));
    }
    for list in [&cgroup.cpuset_cpus, &cgroup.cpuset_mems] {
        if !list.is_empty() && parse_cpuset(list).is_none() {
            problems.add(KERNEL, format!("`{}` is not a cpuset: use a list such as 0-2,4", shown(list)));
        }
    }
    let options = KernelOptions { domainname, cgroup };
    (options != KernelOptions::default()).then(|| Box::new(options))
}

/// Checks the options of a task that has a CPU limit, which sets the same cgroup files as a period and quota.
pub fn check_with_cpu_limit(options: &KernelOptions, problems: &mut Problems) {
    if options.cgroup.cpu_period_us != 0 || options.cgroup.cpu_quota_us > 0 {
        problems.add(KERNEL, "a CPU period or quota conflicts with the CPU limit: remove one of them");
    }
}
