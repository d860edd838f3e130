//! The `Replication` check.

use crate::{
    Observed,
    causes::LostNodes,
    problem::{Check, Harm, Object, Problem},
    wording::{counted, some_of, with_cause},
};
use proto::wire::{ReplicatedVolume, replicated_volume::State};

pub(crate) const LIST_VOLUMES: &str = "shoal volume ls --cluster";
/// Every commit waits for one round trip.
const ROUND_TRIP_MAX_US: u64 = 5000;
/// A sync is overdue after this time, plus that for the whole image at the following rate.
const SYNC_GRACE_MS: u64 = 10 * 60_000;
const SYNC_BYTES_PER_MS: u64 = 10_000;

/// Checks that all replicated volumes are in sync. Returns `None` if there are none.
pub(crate) fn check(observed: &Observed, lost: &LostNodes<'_>, now_ms: i64) -> Option<Check> {
    let volumes = &observed.replicated;
    if volumes.is_empty() {
        return None;
    }
    let in_sync = volumes.iter().filter(|it| it.state() == State::InSync).count();
    let mut summary = format!("{in_sync} of {} in sync", counted(volumes.len(), "volume"));
    let distant: Vec<&str> =
        volumes.iter().filter(|it| it.round_trip_us > ROUND_TRIP_MAX_US).map(|it| it.name.as_str()).collect();
    if !distant.is_empty() {
        let limit = ROUND_TRIP_MAX_US / 1000;
        summary += &format!("; a round trip of over {limit} ms slows the writes of {}", some_of(&distant));
    }
    let problems = volumes.iter().filter_map(|volume| {
        let cause = lost.get(&volume.node_id).or_else(|| lost.get(&volume.standby_node_id));
        Some(problem(observed, volume, now_ms)?.caused_by(cause))
    });
    Some(Check::new(summary, problems.collect()))
}

fn problem(observed: &Observed, volume: &ReplicatedVolume, now_ms: i64) -> Option<Problem> {
    // With the volume's subject, an alert about its backups would hide this one.
    let object = Object::new("replication", &volume.name, &volume.stack, "volumes");
    let harm = match volume.state() {
        State::Unavailable => Harm::Data,
        State::Switching => Harm::Degraded,
        State::Degraded => Harm::Risk,
        _ if !volume.problem.is_empty() => Harm::Risk,
        State::InSync => return None,
        // An alert resolves only once the volume is in sync.
        State::CatchingUp if observed.firing.contains(&object.subject()) || is_overdue(volume, now_ms) => {
            Harm::Risk
        }
        State::Pending | State::Converting | State::CatchingUp | State::Reverting => Harm::Progress,
    };
    let cause = match volume.state() {
        State::Degraded if volume.problem.is_empty() => "it runs without a standby",
        State::Unavailable if volume.problem.is_empty() => "no reachable copy is provably current",
        _ => volume.problem.as_str(),
    };
    let reason = with_cause(format!("replication is {}", replication_state(volume)), cause);
    Some(object.problem(harm, reason, LIST_VOLUMES))
}

fn is_overdue(volume: &ReplicatedVolume, now_ms: i64) -> bool {
    let allowed_ms = SYNC_GRACE_MS + volume.reserved_bytes / SYNC_BYTES_PER_MS;
    volume.degraded_since > 0 && volume.degraded_since.saturating_add_unsigned(allowed_ms) < now_ms
}

/// Returns a volume's state, such as `in sync` or `catching up 40%`.
pub fn replication_state(volume: &ReplicatedVolume) -> String {
    let state = match volume.state() {
        State::Pending => "pending",
        State::Converting => "converting",
        State::CatchingUp => return format!("catching up {}%", volume.synced_percent),
        State::InSync => "in sync",
        State::Degraded => "degraded",
        State::Switching => "switching",
        State::Unavailable => "unavailable",
        State::Reverting => "reverting",
    };
    state.to_owned()
}
