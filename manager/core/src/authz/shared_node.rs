//! Guards the options that bypass the node access setting, or favor a task over other stacks' tasks on its node.

use super::{Denied, granted};
use crate::state::State;
use proto::{
    model::{Problem, Problems, ServiceId, ServiceSpec, User, field_path::Field},
    wire::ErrorObject,
};
use std::collections::BTreeSet;

/// The kernel's default CPU weight, in the unit of cgroup v1.
const DEFAULT_CPU_SHARES: u64 = 1024;
/// The default I/O weight of the BFQ scheduler.
const DEFAULT_IO_WEIGHT: u16 = 100;

const HOST_GATEWAY: &str = "--host NAME:host-gateway";

/// Rejects such an option from a user who is no admin, unless the service has been deployed with the same value.
pub(super) fn check(user: &User, before: &State, after: &State, id: ServiceId) -> Result<(), Denied> {
    let Some(spec) = after.service(id).map(|service| &*service.spec) else { return Ok(()) };
    let has_node_access = before.cluster().is_some_and(|cluster| cluster.spec.node_access);
    let guarded = |spec: &ServiceSpec| {
        let mut options = if user.stacks.is_empty() { BTreeSet::new() } else { favoring(spec) };
        options
            .extend((!has_node_access && spec.task.container.wants_host()).then(|| HOST_GATEWAY.to_owned()));
        options
    };
    let deployed = granted::history(before, spec).chain(granted::spec(user, before, after, id));
    let new = deployed.fold(guarded(spec), |new, old| &new - &guarded(old));
    if new.is_empty() {
        return Ok(());
    }
    let problem = |option: &String| {
        let cause = match option.as_str() {
            HOST_GATEWAY => "node access is off, so only an admin may add it",
            _ => "this affects other stacks on the node, so a user who is limited to stacks cannot set it",
        };
        let path = Field::of_flag(option).map(Field::path).unwrap_or_default();
        Problem { path, ..Problem::new("", format!("{option}: {cause}: remove it, or ask an admin")) }
    };
    let problems = Problems(new.iter().map(problem).collect());
    Err(Denied::SharedNode(problems.within(&ErrorObject::new("service", &spec.name))))
}

/// Returns the options, with their values, that make the kernel prefer a task to others, or charge its usage to them.
fn favoring(spec: &ServiceSpec) -> BTreeSet<String> {
    let container = &spec.task.container;
    let cgroup = container.kernel.as_ref().map(|it| it.cgroup.clone()).unwrap_or_default();
    let (score, shares, runtime) =
        (container.oom_score_adj, cgroup.cpu_shares, cgroup.cpu_realtime_runtime_us);
    let single = [
        (score < 0).then(|| format!("--oom-score-adj {score}")),
        cgroup.oom_kill_disable.then(|| "--oom-kill-disable".to_owned()),
        (shares > DEFAULT_CPU_SHARES).then(|| format!("--cpu-shares {shares}")),
        (runtime != 0).then(|| format!("--cpu-rt-runtime {runtime} of {}", cgroup.cpu_realtime_period_us)),
        spec.task.io.weight.filter(|it| *it > DEFAULT_IO_WEIGHT).map(|it| format!("--blkio-weight {it}")),
        container.confinement.cgroup_parent.as_ref().map(|it| format!("--cgroup-parent {it}")),
    ];
    let devices = cgroup.device_weights.iter().filter(|it| it.weight > DEFAULT_IO_WEIGHT);
    let devices = devices.map(|it| format!("--blkio-weight-device {}:{}", it.path, it.weight));
    let ulimits =
        container.ulimits.iter().filter(|it| it.allows_realtime()).map(|it| format!("--ulimit {it}"));
    single.into_iter().flatten().chain(devices).chain(ulimits).collect()
}
