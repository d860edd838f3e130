//! What tasks are, from the options that `service create` and `service update` share.

pub use deployment::spec::task::{
    RestartChanges, bound, check_takes_options, log_with_driver, memory_bytes, mode, nano_cpus,
};

use super::{
    autoscale, autoscale_schedules, confinement, given, health, image_updates, limits, lists::Capabilities,
    placement, priority, process, rollout, schedule,
};
use crate::{
    args::service::{ContainerArgs, RestartArgs, TaskArgs},
    parse::{
        choice::{self},
        duration, log_driver, log_options, number, words,
    },
};
use proto::{
    model::{Problems, Signal},
    wire::{self, service_spec::Mode},
};

/// Changes what was given.
pub fn apply(args: &TaskArgs, spec: &mut wire::ServiceSpec, problems: &mut Problems) {
    replicas(args, &mut spec.mode, problems);
    if let Some(mode) = given(problems, "--endpoint-mode", &args.endpoint_mode, choice::endpoint_mode) {
        spec.endpoint_mode = mode.into();
    }
    job(args, &mut spec.job, problems);
    schedule::apply(&args.schedule, &mut spec.schedule, problems);
    placement::apply(&args.placement, spec, problems);
    if let Some(line) = &args.autoscale {
        autoscale::apply_line(line, spec, problems);
    }
    autoscale_schedules::apply(
        &args.autoscale_schedule,
        "--autoscale-schedule",
        &mut spec.autoscale,
        problems,
    );
    image_updates::apply(&args.image, &mut spec.image_updates, problems);
    priority::apply(&args.priority, &mut spec.priority, problems);
    spec.stays = args.rebalance.rebalance.map_or(spec.stays, |may_move| !may_move);
    rollout::apply_update(&args.update, &mut spec.update, problems);
    rollout::apply_rollback(&args.rollback, &mut spec.rollback, problems);
    let task = spec.task.get_or_insert_default();
    container(args, task.container.get_or_insert_default(), problems);
    amounts(args, &mut task.limits, problems);
    limits::apply(&args.container.limits, task, problems);
    reservations(args, &mut task.reservations, problems);
    restart(&args.restart, &mut task.restart, problems);
    log(&args.container, &mut task.log, problems);
    if let Some(most) = given(problems, "--replicas-max-per-node", &args.replicas_max_per_node, number::count)
    {
        task.max_replicas_per_node = most;
    }
}

fn replicas(args: &TaskArgs, mode: &mut Option<Mode>, problems: &mut Problems) {
    let wanted = given(problems, "--replicas", &args.replicas, number::count);
    let at_once = given(problems, "--max-concurrent", &args.max_concurrent, number::count);
    // Of an update's options before the service is known.
    let is_unknown = mode.is_none();
    match (&mut *mode, wanted) {
        (Some(Mode::Global(_) | Mode::GlobalJob(_)), Some(_)) => {
            problems.add("--replicas", "a global service runs one task per node: omit the replica count");
        }
        (Some(Mode::ReplicatedJob(job)), Some(total)) => set_total(job, total),
        (mode, Some(replicas)) => *mode = Some(Mode::Replicated(wire::service_spec::Replicated { replicas })),
        (_, None) => {}
    }
    match (mode, at_once) {
        (Some(Mode::ReplicatedJob(job)), Some(at_once)) => job.max_concurrent = at_once,
        (_, Some(_)) if !is_unknown => {
            problems.add("--max-concurrent", "applies only to jobs: use --mode replicated-job, or omit it");
        }
        (_, Some(_) | None) => {}
    }
}

/// Changes how many tasks of a job are to complete; where all of them ran at the same time they go on doing so.
pub fn set_total(job: &mut wire::service_spec::ReplicatedJob, total: u32) {
    if job.max_concurrent == job.total {
        job.max_concurrent = 0;
    }
    job.total = total;
}

fn job(args: &TaskArgs, job: &mut Option<wire::JobConfig>, problems: &mut Problems) {
    let deadline = given(problems, "--job-deadline", &args.job_deadline, bound(duration::parse_ms));
    let limit = given(problems, "--job-backoff-limit", &args.job_backoff_limit, bound(number::count));
    let ttl = given(problems, "--job-ttl", &args.job_ttl, bound(duration::parse_ms));
    if deadline.is_none() && limit.is_none() && ttl.is_none() {
        return;
    }
    let job = job.get_or_insert_default();
    job.deadline_ms = deadline.unwrap_or(job.deadline_ms);
    job.backoff_limit = limit.unwrap_or(job.backoff_limit);
    job.ttl_ms = ttl.unwrap_or(job.ttl_ms);
}

fn container(args: &TaskArgs, container: &mut wire::ContainerSpec, problems: &mut Problems) {
    if let Some(ms) = given(problems, "--stop-grace-period", &args.stop_grace_period, duration::parse_ms) {
        container.stop_grace_period_ms = Some(ms);
    }
    process::apply(&args.process, container, problems);
    let args = &args.container;
    health::apply(&args.health, container, problems);
    confinement::apply(&args.confinement, &mut container.confinement, problems);
    if let Some(entrypoint) = given(problems, "--entrypoint", &args.entrypoint, words::split) {
        container.entrypoint = entrypoint;
    }
    if let Some(signal) = given(problems, "--stop-signal", &args.stop_signal, str::parse::<Signal>) {
        container.stop_signal = signal.to_string();
    }
    if let Some(score) = given(problems, "--oom-score-adj", &args.oom_score_adj, number::score) {
        container.oom_score_adj = score;
    }
    if let Some(read_only) = args.read_only {
        container.read_only = read_only;
    }
    let texts = [
        (&args.hostname, &mut container.hostname),
        (&args.user, &mut container.user),
        (&args.workdir, &mut container.workdir),
    ];
    for (given, field) in texts {
        if let Some(text) = given {
            *field = text.clone();
        }
    }
    Capabilities { add: &mut container.cap_add, drop: &mut container.cap_drop }.apply(
        &args.cap_add,
        &args.cap_drop,
        problems,
    );
}

fn amounts(args: &TaskArgs, limits: &mut Option<wire::Resources>, problems: &mut Problems) {
    if let Some(nanos) = given(problems, "--limit-cpu", &args.limit_cpu, nano_cpus) {
        limits.get_or_insert_default().nano_cpus = nanos;
    }
    if let Some(size) = given(problems, "--limit-memory", &args.limit_memory, memory_bytes) {
        limits.get_or_insert_default().memory_bytes = size;
    }
    if let Some(pids) = given(problems, "--limit-pids", &args.limit_pids, number::large_count) {
        limits.get_or_insert_default().pids = pids;
    }
}

fn reservations(args: &TaskArgs, reservations: &mut Option<wire::Resources>, problems: &mut Problems) {
    if let Some(nanos) = given(problems, "--reserve-cpu", &args.reserve_cpu, nano_cpus) {
        reservations.get_or_insert_default().nano_cpus = nanos;
    }
    if let Some(size) = given(problems, "--reserve-memory", &args.reserve_memory, memory_bytes) {
        reservations.get_or_insert_default().memory_bytes = size;
    }
}

fn restart(args: &RestartArgs, policy: &mut Option<wire::RestartPolicy>, problems: &mut Problems) {
    let condition =
        given(problems, "--restart-condition", &args.restart_condition, choice::restart_condition);
    let delay_ms = given(problems, "--restart-delay", &args.restart_delay, duration::parse_ms);
    let max_attempts = given(problems, "--restart-max-attempts", &args.restart_max_attempts, number::count);
    let window_ms = given(problems, "--restart-window", &args.restart_window, duration::parse_ms);
    RestartChanges { condition, delay_ms, max_attempts, window_ms }.apply(policy);
}

fn log(args: &ContainerArgs, log: &mut Option<wire::LogConfig>, problems: &mut Problems) {
    let driver = given(problems, "--log-driver", &args.log_driver, log_driver::parse);
    if driver.is_none() && args.log_opt.is_empty() {
        return;
    }
    let log = log_with_driver(log, driver);
    if !args.log_opt.is_empty() {
        problems.take("--log-opt", check_takes_options(log));
    }
    for option in &args.log_opt {
        problems.take("--log-opt", log_options::apply(option, log));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(args: TaskArgs) -> (wire::ServiceSpec, Problems) {
        let (mut spec, mut problems) = (wire::ServiceSpec::default(), Problems::default());
        apply(&args, &mut spec, &mut problems);
        (spec, problems)
    }

    #[test]
    fn one_restart_option_keeps_the_other_defaults() {
        let restart = RestartArgs { restart_max_attempts: Some("3".into()), ..Default::default() };
        let (spec, problems) = applied(TaskArgs { restart, ..Default::default() });
        let policy = spec.task.unwrap().restart.unwrap();
        assert_eq!((policy.delay_ms, policy.max_attempts), (5_000, 3));
        assert_eq!(policy.condition(), wire::restart_policy::Condition::Any);
        assert_eq!(problems, Problems::default());
    }

    #[test]
    fn amounts_too_small_to_be_carried_out_are_refused() {
        let (_, problems) = applied(TaskArgs {
            limit_cpu: Some("0.0001".into()),
            reserve_memory: Some("1m".into()),
            limit_memory: Some("0".into()),
            ..Default::default()
        });
        let fields: Vec<_> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(fields, ["--limit-cpu", "--reserve-memory"]);
    }

    #[test]
    fn the_bounds_of_a_job_can_be_taken_away() {
        let args =
            TaskArgs { job_ttl: Some("none".into()), job_deadline: Some("1s".into()), ..Default::default() };
        let mut bounds = Some(wire::JobConfig { deadline_ms: None, backoff_limit: Some(3), ttl_ms: Some(5) });
        let mut problems = Problems::default();
        job(&args, &mut bounds, &mut problems);
        let expected = wire::JobConfig { deadline_ms: Some(1_000), backoff_limit: Some(3), ttl_ms: None };
        assert_eq!((bounds, problems.0.len()), (Some(expected), 0));
    }

    #[test]
    fn a_log_option_keeps_the_other_default() {
        let container = ContainerArgs { log_opt: vec!["max-file=9".into()], ..Default::default() };
        let (spec, _) = applied(TaskArgs { container, ..Default::default() });
        let expected = wire::LogConfig { max_size_bytes: 10 << 20, max_files: 9, ..Default::default() };
        assert_eq!(spec.task.unwrap().log, Some(expected));
    }

    #[test]
    fn a_log_driver_that_is_named_is_not_told_what_the_one_before_was() {
        let mut log = None;
        let mut change = |driver: Option<&str>, log_opt: &str| {
            let args = ContainerArgs {
                log_driver: driver.map(Into::into),
                log_opt: vec![log_opt.into()],
                ..Default::default()
            };
            let mut problems = Problems::default();
            super::log(&args, &mut log, &mut problems);
            let log: &wire::LogConfig = log.as_ref().expect("it was changed");
            let mut names: Vec<String> = log.options.keys().cloned().collect();
            names.sort();
            (log.driver(), names, problems.0.len())
        };
        let names = |names: &[&str]| names.iter().map(ToString::to_string).collect::<Vec<_>>();
        let syslog = wire::LogDriver::Syslog;
        assert_eq!(change(Some("syslog"), "syslog-facility=user"), (syslog, names(&["syslog-facility"]), 0));
        assert_eq!(change(None, "tag=x"), (syslog, names(&["syslog-facility", "tag"]), 0));
        assert_eq!(change(Some("journald"), "tag=y"), (wire::LogDriver::Journald, names(&["tag"]), 0));
    }

    #[test]
    fn what_is_not_kept_has_no_log_options() {
        let with = |log_opt: &[&str]| {
            let log_opt = log_opt.iter().map(ToString::to_string).collect();
            let container = ContainerArgs { log_driver: Some("none".into()), log_opt, ..Default::default() };
            applied(TaskArgs { container, ..Default::default() })
        };
        let (spec, problems) = with(&[]);
        assert_eq!(spec.task.unwrap().log.unwrap().driver(), wire::LogDriver::None);
        assert_eq!((problems.0.len(), with(&["max-file=9"]).1.0.len()), (0, 1));
    }
}
