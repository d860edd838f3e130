//! Tasks are moved within the budget that the cluster's settings give: no more at once, none that has only just begun, none too soon
//! after another; and one is stopped before its replacement runs only while another of its service runs.
//!
//! A person who asks for moves waits for no pause. Times that are still to come by the leader's clock were written by another one, and
//! say nothing.
//!
//! Seen red: with a pace that knows of no uptime, of no pause for a service, and of no bound on moves.

use super::{Broken, Kept, named};
use manager_core::{
    rebalancer::REPLICA_MOVES,
    state::{Change, NewTask, State, Transaction},
};
use proto::model::{RebalanceMode, Task, TaskState, Timestamp};
use std::{collections::BTreeSet, time::Duration};

/// After so long nobody waits for a move any more.
const GIVEN_UP: Duration = Duration::from_secs(600);

/// Looks at a transaction that a leader is about to propose, and at the state it is decided from.
pub(super) fn check(state: &State, transaction: &Transaction, now: Timestamp) -> Kept {
    for change in &transaction.changes {
        if let Change::CreateTask(new) = change
            && new.moved.is_some()
        {
            let broken =
                |what| Broken::new("moves_keep_their_pace", format!("slot {} is moved {what}", new.slot));
            is_in_turn(state, new, now)
                .and_then(|()| leaves_others(state, transaction, new))
                .map_err(broken)?;
        }
    }
    Ok(())
}

fn is_in_turn(state: &State, new: &NewTask, now: Timestamp) -> Result<(), String> {
    let cluster = state.cluster().ok_or("without a cluster")?;
    let settings = cluster.spec.rebalance;
    let is_within = |at: Timestamp, span: Duration| at <= now && now < at + span;
    let is_there = |task: &Task| state.service(task.service).is_some_and(|service| !service.removing);
    let moves = || state.tasks().filter_map(|task| Some((task, task.moved.as_ref()?.at)));
    let under_way: BTreeSet<_> = moves()
        .filter(|(task, at)| is_within(*at, GIVEN_UP) && is_there(task) && task.is_runnable())
        .filter(|(task, _)| task.status.state < TaskState::Running)
        .map(|(task, _)| (task.service, task.slot))
        .collect();
    let is_default = cluster.rebalancing_since.is_none() && settings.mode == RebalanceMode::Replicas;
    if under_way.len() >= if is_default { REPLICA_MOVES } else { settings.moves } as usize {
        return Err(format!("while {} others are", under_way.len()));
    }
    if cluster.rebalancing_since.is_some() {
        return Ok(());
    }
    if is_default {
        let has_several = state.service(new.service).is_some_and(|it| it.replicas() > Some(1));
        return if has_several { Ok(()) } else { Err("by default, though it is the only one".to_owned()) };
    }
    if settings.mode == RebalanceMode::Off {
        return Err("though nobody has asked for that".to_owned());
    }
    let pause = |task: &Task| match task.service == new.service {
        true => settings.service_cooldown.max(settings.cooldown),
        false => settings.cooldown,
    };
    if let Some((task, at)) = moves().find(|(task, at)| is_within(*at, pause(task))) {
        return Err(format!("{:?} after {}", now.since(at), named(task)));
    }
    let mut present = state.tasks_in(new.service, new.slot).filter(|task| task.is_runnable());
    let began = |task: &Task| task.status.running_at.max(Some(task.created_at));
    match present.find(|task| began(task).is_some_and(|at| is_within(at, settings.min_uptime))) {
        Some(task) => Err(format!("though {} has only just begun", named(task))),
        None => Ok(()),
    }
}

fn leaves_others(state: &State, transaction: &Transaction, new: &NewTask) -> Result<(), String> {
    let is_stopped = |task: &Task| {
        transaction
            .changes
            .iter()
            .any(|it| matches!(it, Change::SetDesired { task: id, .. } if *id == task.id))
    };
    let runs = |task: &Task| task.is_runnable() && task.status.state == TaskState::Running;
    match state.tasks_of(new.service).any(|task| runs(task) && !is_stopped(task)) {
        true => Ok(()),
        false => Err("and nothing of its service runs meanwhile".to_owned()),
    }
}
