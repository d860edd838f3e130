//! Changes to the limits and the restart policy of a standalone container.

use super::{check_auto_remove, check_reservation, options};
use crate::{
    convert::{io_limits, resources},
    model::{Problems, ServiceSpec, field_path as field, standalone::ContainerOptions},
    wire,
};

/// Returns the spec and the options after an update. Absent and zero values of the request change nothing.
pub fn updated(
    spec: &ServiceSpec,
    old: &ContainerOptions,
    auto_remove: bool,
    request: &wire::UpdateContainerRequest,
) -> Result<(ServiceSpec, ContainerOptions), Problems> {
    let (mut spec, mut new, mut problems) = (spec.clone(), old.clone(), Problems::default());
    if let Some(policy) = request.restart {
        new.restart = options::restart(policy, &mut problems);
        check_auto_remove(auto_remove, new.restart, &mut problems);
    }

    let task = &mut spec.task;
    let (mut limits, given) = (wire::Resources::from(&task.limits), request.limits.unwrap_or_default());
    set(&mut limits.nano_cpus, given.nano_cpus);
    set(&mut limits.memory_bytes, given.memory_bytes);
    set(&mut limits.memory_swap_bytes, given.memory_swap_bytes);
    set(&mut limits.memory_swappiness, given.memory_swappiness);
    limits.pids = request.pids_limit.unwrap_or(limits.pids);
    task.limits = resources::limits(&limits, &mut problems);
    let mut reservations = wire::Resources::from(&task.reservations);
    set(&mut reservations.memory_bytes, request.memory_reservation_bytes);
    task.reservations = resources::reservations(&reservations, &mut problems);
    set(&mut task.io.weight, io_limits::weight(request.blkio_weight, &mut problems));
    check_reservation(&spec, &mut problems);

    let given = options::cgroup(request.cgroup.clone().unwrap_or_default(), &mut problems);
    if given.oom_kill_disable && !old.cgroup.oom_kill_disable {
        problems.add(field::OOM_KILL_DISABLE, "cannot be updated: create a new container");
    }
    if !given.device_weights.is_empty() && given.device_weights != old.cgroup.device_weights {
        problems.add(field::BLKIO_WEIGHT_DEVICE, "cannot be updated: create a new container");
    }
    set(&mut new.cgroup.cpu_shares, given.cpu_shares);
    set(&mut new.cgroup.cpu_period_us, given.cpu_period_us);
    set(&mut new.cgroup.cpu_quota_us, given.cpu_quota_us);
    set(&mut new.cgroup.cpu_realtime_period_us, given.cpu_realtime_period_us);
    set(&mut new.cgroup.cpu_realtime_runtime_us, given.cpu_realtime_runtime_us);
    set(&mut new.cgroup.cpuset_cpus, given.cpuset_cpus);
    set(&mut new.cgroup.cpuset_mems, given.cpuset_mems);
    new.links.retain(|link| !request.remove_links.contains(&link.alias));
    problems.finish((spec, new))
}

fn set<T: Default + PartialEq>(field: &mut T, given: T) {
    if given != T::default() {
        *field = given;
    }
}
