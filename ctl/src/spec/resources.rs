//! Resource limits and the restart policy of a standalone container, for `run`, `create` and `update`.

use super::{
    given,
    limits::swap_bytes,
    task::{memory_bytes, nano_cpus},
};
use crate::{
    args::{lifecycle::UpdateArgs, resources::ResourceArgs},
    parse::{number, standalone},
};
use proto::{
    model::Problems,
    wire::{CgroupOptions, Resources, UpdateContainerRequest},
};

/// Parses the options into the fields of an update request, in which zero means not set.
pub(super) fn parse(args: &ResourceArgs, problems: &mut Problems) -> UpdateContainerRequest {
    let restart = given(problems, "--restart", &args.restart, standalone::restart_policy);
    let limits = Resources {
        memory_bytes: given(problems, "--memory", &args.memory, memory_bytes).unwrap_or(0),
        nano_cpus: given(problems, "--cpus", &args.cpus, nano_cpus).unwrap_or(0),
        ..Default::default()
    };
    let cgroup = CgroupOptions {
        cpu_shares: given(problems, "--cpu-shares", &args.cpu_shares, number::large_count).unwrap_or(0),
        cpu_period_us: given(problems, "--cpu-period", &args.cpu_period, number::large_count).unwrap_or(0),
        cpu_quota_us: given(problems, "--cpu-quota", &args.cpu_quota, standalone::limit).unwrap_or(0),
        cpu_realtime_period_us: given(problems, "--cpu-rt-period", &args.cpu_rt_period, number::large_count)
            .unwrap_or(0),
        cpu_realtime_runtime_us: given(problems, "--cpu-rt-runtime", &args.cpu_rt_runtime, standalone::limit)
            .unwrap_or(0),
        cpuset_cpus: args.cpuset_cpus.clone().unwrap_or_default(),
        cpuset_mems: args.cpuset_mems.clone().unwrap_or_default(),
        ..Default::default()
    };
    let reservation = given(problems, "--memory-reservation", &args.memory_reservation, memory_bytes);
    let pids = given(problems, "--pids-limit", &args.pids_limit, standalone::limit);
    UpdateContainerRequest {
        restart,
        limits: Some(limits),
        pids_limit: pids.map(|limit| u64::try_from(limit).unwrap_or(0)),
        memory_reservation_bytes: reservation.unwrap_or(0),
        cgroup: Some(cgroup),
        ..Default::default()
    }
}

/// Builds the request of `update`, without a container.
pub fn update_request(args: &UpdateArgs) -> Result<UpdateContainerRequest, Problems> {
    if args.resources == ResourceArgs::default() && args.memory_swap.is_none() && args.blkio_weight.is_none()
    {
        return Err(Problems::one(
            "OPTIONS",
            "nothing to update: specify an option, such as --memory or --restart",
        ));
    }
    let mut problems = Problems::default();
    let mut request = parse(&args.resources, &mut problems);
    let swap = given(&mut problems, "--memory-swap", &args.memory_swap, swap_bytes);
    request.limits.get_or_insert_default().memory_swap_bytes = swap.unwrap_or(0);
    request.blkio_weight =
        given(&mut problems, "--blkio-weight", &args.blkio_weight, number::count).unwrap_or(0);
    // The daemon reads a zero as "unchanged".
    for (option, value) in [("--memory", &args.resources.memory), ("--cpus", &args.resources.cpus)] {
        if value.as_deref() == Some("0") {
            problems.add(option, "cannot remove the limit of an existing container: specify a higher limit");
        }
    }
    problems.finish(request)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use clap::Parser;

    fn request(line: &str) -> Result<UpdateContainerRequest, Problems> {
        let words = ["shoal", "update"].into_iter().chain(line.split(' '));
        let Command::Update(args) = Cli::try_parse_from(words).unwrap().command else {
            panic!("not an update")
        };
        update_request(&args)
    }

    #[test]
    fn an_update_sets_only_the_given_fields() {
        let update = request("-m 64m --memory-swap -1 -c 512 --cpu-quota -1 --pids-limit -1 web").unwrap();
        let expected = UpdateContainerRequest {
            limits: Some(Resources { memory_bytes: 64 << 20, memory_swap_bytes: -1, ..Default::default() }),
            pids_limit: Some(0),
            cgroup: Some(CgroupOptions { cpu_shares: 512, cpu_quota_us: -1, ..Default::default() }),
            ..Default::default()
        };
        assert_eq!(update, expected);
    }

    #[test]
    fn an_update_that_would_change_nothing_is_rejected() {
        assert!(request("web").unwrap_err().to_string().contains("nothing to update"));
        assert!(request("--memory 0 web").unwrap_err().to_string().contains("cannot remove the limit"));
    }
}
