//! Single events: failed releases, automatic rollbacks, failed job runs, rounds of reboots, and losses of data or snapshots.

use crate::{
    Observed,
    checks::sources::has_reported,
    observed::service_name,
    problem::{Harm, Object},
    wording::with_cause,
};
use proto::{
    shell::quote_if_needed,
    wire::{Incident, Release, RolloutState, Service, VolumeBackupStatus, release::State},
};

/// How long an event is reported. It outlasts an election, and keeps old events from a new channel.
pub(crate) const LIFETIME_MS: i64 = 3_600_000;

pub(crate) fn of(observed: &Observed, now_ms: i64) -> Vec<Incident> {
    let since = now_ms.saturating_sub(LIFETIME_MS);
    let releases =
        observed.releases.iter().filter_map(|(stack, all)| failed_release(observed, stack, all, since));
    let services = observed.live_services().filter_map(|service| {
        let (started_at, notice) = failed_run(service, since).or_else(|| rollback(service, since))?;
        (!is_part_of_release(observed, service, started_at)).then_some(notice)
    });
    let losses = observed.backups.volumes.iter().filter_map(data_loss);
    releases.chain(services).chain(losses).chain(reboots(observed, since)).collect()
}

/// Returns the report of a round of reboots that was automatic or has failed.
fn reboots(observed: &Observed, since: i64) -> Option<Incident> {
    let round = observed
        .reboots
        .as_ref()
        .filter(|it| it.ended_at > Some(since) && (it.is_automatic || !it.errors.is_empty()))?;
    let done = if round.done.is_empty() { "no node".to_owned() } else { round.done.join(", ") };
    let reason = [&[format!("rebooted {done}")], &round.errors[..]].concat().join("; ");
    let problem = Object::cluster("reboots", "nodes").problem(Harm::Degraded, reason, "shoal node ls");
    Some(Incident { occurrence: round.started_at.to_string(), ..problem.to_wire() })
}

fn data_loss(volume: &VolumeBackupStatus) -> Option<Incident> {
    let loss = volume.notice.as_ref()?;
    let object = Object::new("data", &volume.name, &volume.stack, "volumes");
    Some(notice(&object, loss.message.clone(), "volume snapshot ls", loss.at))
}

fn failed_release(observed: &Observed, stack: &str, releases: &[Release], since: i64) -> Option<Incident> {
    let release = releases.iter().rfind(|it| it.state() == State::Failed && it.ended_at > since)?;
    if has_reported(&observed.sources, stack, release.number) {
        return None;
    }
    let failure = release.failure.clone().unwrap_or_default();
    let outcome = if failure.rolled_back_by == 0 { "failed" } else { "failed and was rolled back" };
    let reason = with_cause(format!("release {} {outcome}", release.number), &failure.service);
    let object = Object::new("release", stack, stack, &format!("stacks/{stack}"));
    Some(notice(&object, with_cause(reason, &failure.reason), "stack history", release.created_at))
}

/// Returns the start and the notice of a job's last failed run. The next run may have started already.
fn failed_run(service: &Service, since: i64) -> Option<(i64, Incident)> {
    let earlier = service.cron.iter().flat_map(|cron| &cron.runs).filter_map(|it| it.run.as_ref());
    let run =
        earlier.chain(&service.job).rfind(|run| !run.failure.is_empty() && run.ended_at > Some(since))?;
    let object = Object { kind: "job", ..Object::service(service) };
    // The scheduled runs of one hour are one event, or a frequent job would flood the channels.
    let period = if service.cron.is_some() { LIFETIME_MS } else { 1 };
    let event = run.started_at - run.started_at % period;
    Some((run.started_at, notice(&object, format!("job failed: {}", run.failure), "service logs", event)))
}

/// Returns the start and the notice of a completed rollback that has a cause.
fn rollback(service: &Service, since: i64) -> Option<(i64, Incident)> {
    let rollout = service.rollout.as_ref().filter(|it| {
        it.state() == RolloutState::RollbackCompleted && !it.cause.is_empty() && it.ended_at > Some(since)
    })?;
    let object = Object { kind: "rollback", ..Object::service(service) };
    Some((rollout.started_at, notice(&object, rollout.cause.clone(), "service history", rollout.started_at)))
}

/// Whether the notice of a release covers an event, or may do so soon.
fn is_part_of_release(observed: &Observed, service: &Service, started_at: i64) -> bool {
    observed.running_release(service).is_some_and(|release| release.created_at <= started_at)
        || observed.releases_of(service).iter().any(|release| {
            (release.created_at..=release.ended_at).contains(&started_at)
                && release.failure.as_ref().is_some_and(|it| it.service == service_name(service))
        })
}

/// The start identifies the event, because numbers begin again when an object is recreated.
fn notice(object: &Object, reason: String, subcommand: &str, started_at: i64) -> Incident {
    let problem = object.problem(
        Harm::Degraded,
        reason,
        &format!("shoal {subcommand} {}", quote_if_needed(&object.name)),
    );
    Incident { occurrence: started_at.to_string(), ..problem.to_wire() }
}
