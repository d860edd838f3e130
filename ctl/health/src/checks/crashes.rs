//! Crash loops, which a count of running tasks misses between two crashes.

use crate::{
    Observed,
    observed::service_name,
    problem::{Harm, Object, Problem},
    wording::{counted, with_cause},
};
use proto::wire::{Service, TaskFailure};
use std::collections::BTreeMap;

const FAILURES_MIN: usize = 3;

/// A loop has ended after this time without a failure, or after twice its longest interval if that is more.
const STABLE_MS: u64 = 60_000;

/// Returns the recent failures by service ID and task version, newest first.
pub(super) fn by_service(observed: &Observed) -> BTreeMap<(&str, u64), Vec<&TaskFailure>> {
    let mut all: Vec<&TaskFailure> =
        observed.signals.nodes.values().flat_map(|node| &node.failures).collect();
    all.sort_by_key(|failure| failure.age_ms);
    let mut grouped = BTreeMap::<_, Vec<_>>::new();
    for failure in all {
        grouped.entry((failure.service_id.as_str(), failure.task_version)).or_default().push(failure);
    }
    grouped
}

/// Evaluates the failures of a service's current task version, newest first.
pub(super) fn crash_loop(service: &Service, failures: &[&TaskFailure]) -> Option<Problem> {
    let longest_interval = failures.windows(2).map(|pair| pair[1].age_ms - pair[0].age_ms).max()?;
    let has_ended = failures[0].age_ms > longest_interval.saturating_mul(2).max(STABLE_MS);
    let is_finished = service.desired_tasks <= service.completed_replicas;
    if failures.len() < FAILURES_MIN || has_ended || is_finished {
        return None;
    }
    let (name, count) = (service_name(service), failures.len());
    let (reason, command) = match failures.iter().filter(|it| it.is_oom_kill).count() {
        0 => (format!("crash loop, {count} task failures in 10 minutes"), "service logs --since 10m"),
        kills => (format!("out of memory, {} in 10 minutes", counted(kills, "OOM kill")), "stats --since 1h"),
    };
    let harm =
        if service.desired_tasks == 1 && service.job.is_none() { Harm::Outage } else { Harm::Degraded };
    Some(Object::service(service).problem(
        harm,
        with_cause(reason, &failures[0].error),
        &format!("shoal {command} {name}"),
    ))
}
