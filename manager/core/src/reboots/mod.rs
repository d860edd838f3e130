//! Rounds of reboots: one node at a time, the leader last.
//!
//! ```text
//! pending --(no obstacle)--> ordered --(another boot ID)--> returned --(recovered)--> done
//!    '--> skipped               '--------(a deadline)----------'--> the round stops
//! ```
//!
//! The round is in the cluster's record, so a new leader continues it. The order names the boot that is to end, so a node that
//! receives it again after its return ignores it. The node hands its work over as at any shutdown.

mod checks;
#[cfg(test)]
mod tests;

pub use crate::queries::reboots::ordered;
use crate::{
    Decision,
    moment::Moment,
    queries::{
        contacts::Liveness,
        reboots::{host, running},
    },
    scheduler::stranded_tasks,
    state::{
        State, Transaction,
        derived::nodes::{hostname, name_of},
    },
};
pub use checks::Obstacle;
use proto::model::{
    Cluster, Node, NodeState, Timestamp,
    reboots::{REBOOT_TIMEOUT, Reboot, RebootRound},
};
use std::time::Duration;

/// The time for which reboots may begin after the start of a window.
const WINDOW: Duration = Duration::from_hours(2);
/// The time in which a node must begin to shut down.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_mins(2);
/// The time that a node that has returned, or all nodes after an election, have to report their tasks.
const REPORT_TIME: Duration = Duration::from_secs(10);
/// The interval of checks, since the reachability of managers is not in the state.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A rejected request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RebootError {
    /// A manager of 0.4 would drop the round.
    #[error("node reboot needs feature level 15: finish the upgrade first")]
    Level,
    /// There is at most one round.
    #[error("other nodes are being rebooted: wait until `shoal status` shows no reboot")]
    Busy,
    /// One of the nodes may not reboot.
    #[error("cannot reboot node {0}: {1}")]
    Node(String, Obstacle),
}

/// Starts a round at a user's request. Also returns the services that will pause, in words.
pub fn request(
    state: &State,
    nodes: &[&Node],
    now: Timestamp,
    liveness: &Liveness,
) -> Result<(Transaction, Vec<String>), RebootError> {
    let cluster = state.cluster().filter(|_| state.has_planned_reboots()).ok_or(RebootError::Level)?;
    if running(cluster).is_some() {
        return Err(RebootError::Busy);
    }
    let stranded = stranded_tasks(state, liveness).tasks;
    let (mut round, mut pauses) = (new_round(cluster, now), Vec::new());
    for node in nodes {
        if let Some(obstacle) = checks::obstacle(state, node, &stranded, liveness) {
            return Err(RebootError::Node(name_of(node), obstacle));
        }
        if !round.pending.contains(&node.id) {
            round.pending.push(node.id);
            pauses.extend(checks::pauses(node, &stranded));
        }
    }
    Ok((store(cluster, round, now), pauses))
}

/// Advances the round by one step, or starts one in the window.
pub fn decide(state: &State, now: Timestamp, liveness: &Liveness) -> Decision {
    let mut decision = Decision::default();
    let Some(cluster) = state.cluster() else { return decision };
    let next = match running(cluster) {
        Some(round) => {
            decision.wake(now + POLL_INTERVAL);
            let has_reports = now >= liveness.leader_since + REPORT_TIME;
            has_reports
                .then(|| advance(state, cluster, round.clone(), now, liveness))
                .filter(|next| next != round)
        }
        None => automatic(state, cluster, now, liveness),
    };
    decision.transactions.extend(next.map(|round| store(cluster, round, now)));
    decision
}

fn advance(
    state: &State,
    cluster: &Cluster,
    mut round: RebootRound,
    now: Timestamp,
    liveness: &Liveness,
) -> RebootRound {
    if round.generation != cluster.generation.number {
        round.errors.push("the cluster was restored or re-created during the round".to_owned());
        return RebootRound { ended_at: Some(now), current: None, ..round };
    }
    if let Some(reboot) = &mut round.current {
        let name = hostname(state, reboot.node);
        match progress(state, reboot, now, liveness) {
            Ok(false) => {}
            Ok(true) => {
                round.done.push(name);
                round.current = None;
            }
            Err(cause) => {
                round.errors.push(format!("stopped at node {name}: {cause}"));
                round.ended_at = Some(now);
            }
        }
        return round;
    }
    round.pending.retain(|id| state.node(*id).is_some());
    round.pending.sort_by_key(|id| Some(*id) == liveness.leader);
    let Some(node) = round.pending.first().and_then(|id| state.node(*id)) else {
        return RebootRound { ended_at: Some(now), ..round };
    };
    if round.is_automatic && window_age(cluster, now, liveness).is_none() {
        let names = Vec::from_iter(round.pending.iter().map(|id| hostname(state, *id))).join(", ");
        round
            .errors
            .push(format!("the window closed before {names}: wait for the next, or run `shoal node reboot`"));
        return RebootRound { ended_at: Some(now), ..round };
    }
    if checks::is_busy(state, node.id) {
        return round;
    }
    round.pending.remove(0);
    match checks::obstacle(state, node, &stranded_tasks(state, liveness).tasks, liveness) {
        Some(obstacle) => round.errors.push(format!("skipped node {}: {obstacle}", name_of(node))),
        None => {
            let boot_id = host(node).map(|host| host.boot_id.clone()).unwrap_or_default();
            let serving = checks::serving_around(state, node.id);
            round.current = Some(Reboot { node: node.id, boot_id, since: now, returned_at: None, serving });
        }
    }
    round
}

/// Records a node's return. Returns whether it has recovered, or the reason for stopping the round.
fn progress(state: &State, reboot: &mut Reboot, now: Timestamp, liveness: &Liveness) -> Result<bool, String> {
    let moment = Moment::new(now, liveness);
    let has_passed = |since: Timestamp, span: Duration| moment.due(since + span, span) <= now;
    let node = state.node(reboot.node).ok_or("it was removed")?;
    let minutes = REBOOT_TIMEOUT.as_secs() / 60;
    let Some(returned_at) = reboot.returned_at else {
        let is_running = node.status.state == NodeState::Ready && !node.is_shutting_down();
        if host(node).is_some_and(|host| host.boot_id != reboot.boot_id) {
            reboot.returned_at = Some(now);
        } else if is_running && has_passed(reboot.since.max(node.status.since), SHUTDOWN_TIMEOUT) {
            return Err("it did not shut down: see `journalctl -u shoal` there".to_owned());
        } else if has_passed(reboot.since, REBOOT_TIMEOUT) {
            return Err(format!("it did not return within {minutes} minutes: check its console"));
        }
        return Ok(false);
    };
    if !has_passed(returned_at, REPORT_TIME) {
        return Ok(false);
    }
    match checks::unrecovered(state, node, reboot, liveness) {
        Some(cause) if has_passed(returned_at, REBOOT_TIMEOUT) => {
            Err(format!("{minutes} minutes after its return, {cause}: see `shoal status`"))
        }
        cause => Ok(cause.is_none()),
    }
}

/// Returns a round of the nodes that ask for a reboot, once per window. None starts until the last one's node has recovered.
fn automatic(state: &State, cluster: &Cluster, now: Timestamp, liveness: &Liveness) -> Option<RebootRound> {
    cluster.spec.reboot_window.as_ref()?;
    let asking = state
        .nodes()
        .filter(|node| node.status.state == NodeState::Ready && host(node).is_some_and(|it| it.needs_reboot));
    let pending = Some(Vec::from_iter(asking.map(|node| node.id))).filter(|ids| !ids.is_empty())?;
    let age = window_age(cluster, now, liveness)?;
    let prevents = |last: &RebootRound| {
        let is_broken = |it: &Reboot| {
            state.node(it.node).is_some_and(|node| checks::unrecovered(state, node, it, liveness).is_some())
        };
        now.since(last.started_at) <= age || last.current.as_ref().is_some_and(is_broken)
    };
    let round = RebootRound { is_automatic: true, pending, ..new_round(cluster, now) };
    (!cluster.reboots.as_ref().is_some_and(prevents)).then_some(round)
}

/// Returns the time since the start of the window, while it is open.
fn window_age(cluster: &Cluster, now: Timestamp, liveness: &Liveness) -> Option<Duration> {
    let (window, wall) = (cluster.spec.reboot_window.as_ref()?, liveness.wall(now));
    Some(wall.since(window.last_in(&window.zone().unwrap_or_default(), wall)?)).filter(|age| *age < WINDOW)
}

fn new_round(cluster: &Cluster, now: Timestamp) -> RebootRound {
    RebootRound { started_at: now, generation: cluster.generation.number, ..RebootRound::default() }
}

fn store(cluster: &Cluster, round: RebootRound, now: Timestamp) -> Transaction {
    Transaction::of_cluster(Cluster { reboots: Some(round), ..cluster.clone() }, now)
}
