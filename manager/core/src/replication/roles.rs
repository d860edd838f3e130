//! Switchover and failover: what the leader asks of the arbiter, and what a promotion changes.

use super::{conversion::has_job, standby::check_fit, view::View};
use crate::{
    backups::{mounts::tasks_using, phases::end, select::is_ready, transaction},
    queries::placement,
    state::{
        Transaction,
        derived::nodes::{hostname, is_available},
        invariants::replication::touches,
        records::{
            backups::{self, Operation},
            volumes::Status,
        },
    },
    volumes::{
        has_own_copy,
        rebinding::{follow_primary, revise_group},
    },
};
use proto::model::{NodeId, host_path::contains};
use replication_core::{
    arbiter::{Intent, arbitrate},
    group::Group,
    pair::{Claim, Pair, Phase},
};
use std::time::Duration;

/// How long a primary's node may be down while the copies are connected, so that a crashed daemon can restart.
const DOWN_GRACE: Duration = Duration::from_secs(5);

/// Returns whether the tasks should stop, or stay stopped, for a switchover.
pub(super) fn wants_switch(view: View<'_>) -> bool {
    let (state, group, primary) = (view.state, view.group, view.primary());
    let (Phase::InSync(_) | Phase::Handover(_), Some(standby)) = (group.pair.phase, view.standby()) else {
        return false;
    };
    let slots = view.slots();
    let suits = |id: NodeId| {
        is_available(state, id)
            && state
                .node(id)
                .is_some_and(|node| slots.iter().all(|it| placement::may_keep(node, &it.spec.task)))
    };
    if suits(primary) || !suits(standby) || !can_take_over(view, standby) {
        return false;
    }
    group.is_switching
        || view.is_mirrored()
            && !view.names().any(|name| has_job(state, name, primary))
            && !operations(view).any(|it| {
                it.kind.switches() || matches!(it.phase, backups::Phase::Running | backups::Phase::Stopping)
            })
            && check_fit(state, &Vec::from_iter(view.names()), primary, standby, view.now).is_ok()
}

fn can_take_over(view: View<'_>, standby: NodeId) -> bool {
    is_available(view.state, standby)
        && view.report(standby).is_some_and(|it| it.error.is_none())
        && obstacle(view).is_none()
}

/// Returns the next epoch, if there is one. `needs_alone` is whether the volumes or the standby are to change.
pub(super) fn next_pair(view: View<'_>, needs_alone: bool) -> Option<Pair> {
    let (pair, node) = (&view.group.pair, view.standby()?);
    let intent = intent(view, node, needs_alone);
    let (primary, mut standby) = (view.status(view.primary()), view.status(node));
    let next = arbitrate(pair, intent, primary, standby)?;
    if next.primary == pair.primary || obstacle(view).is_none() {
        return Some(next);
    }
    // The primary may still continue, as it does if the standby cannot prove that it is current.
    if let Claim::Fenced(fenced) = &mut standby.claim {
        fenced.is_up_to_date = false;
    }
    arbitrate(pair, intent, primary, standby).filter(|next| next.primary == pair.primary)
}

fn intent(view: View<'_>, standby: NodeId, needs_alone: bool) -> Intent {
    let (state, group, primary) = (view.state, view.group, view.primary());
    if group.pair.phase == Phase::Alone {
        let has_space = view.report(standby).is_some_and(|it| it.image_bytes >= group.device_bytes);
        let may_join = has_space && view.is_serving() && !needs_alone && !view.is_converting();
        return if may_join { Intent::Mirror } else { Intent::Separate };
    }
    if matches!(group.pair.phase, Phase::Handover(_)) {
        // The primary has stopped anyway, and canceling costs a full sync.
        return if can_take_over(view, standby) { Intent::Switch } else { Intent::Mirror };
    }
    let is_down = !is_ready(state, primary);
    if is_down && group.degraded_since.is_none_or(|since| view.now.since(since) < DOWN_GRACE) {
        return Intent::Mirror;
    }
    if !is_down && !group.is_switching {
        return if needs_alone { Intent::Separate } else { Intent::Mirror };
    }
    let has_stopped = is_down || view.names().all(|name| tasks_using(state, name, primary).is_empty());
    if has_stopped && can_take_over(view, standby) { Intent::Switch } else { Intent::Mirror }
}

/// Returns why the standby must not be promoted even if it is current.
pub(super) fn obstacle(view: View<'_>) -> Option<String> {
    let (state, primary, standby) = (view.state, view.primary(), view.standby()?);
    if let Some(operation) = operations(view).find(|it| it.phase == backups::Phase::Switching) {
        return Some(format!("a {} is replacing its data", operation.kind.name()));
    }
    for copy in view.names().filter_map(|name| state.volume(name, primary)) {
        let name = &copy.name;
        if copy.status == Status::Abandoned {
            return Some(format!("volume {name} was given up"));
        }
        if has_own_copy(state, view.group, name, standby) {
            return Some(format!("node {} has another volume {name}", hostname(state, standby)));
        }
    }
    // A slot whose data is on two nodes could not run even after the primary's return.
    state.node(primary)?;
    left_behind(view).map(|name| format!("it is mounted together with {name}, which is not replicated"))
}

/// Returns a copy outside the group that ties one of its slots to the primary.
fn left_behind(view: View<'_>) -> Option<String> {
    let primary = view.primary();
    for slot in view.slots() {
        for (source, home) in view.state.homes_of(slot.spec, slot.slot) {
            let name = slot.expand(source);
            if home == primary && !view.names().any(|inside| contains(inside, &name)) {
                return Some(name);
            }
        }
    }
    None
}

/// Returns the active operations on the group's volumes.
fn operations(view: View<'_>) -> impl Iterator<Item = &Operation> {
    view.state.backups().active().filter(move |operation| {
        view.names().any(|name| view.group.pair.members().any(|it| touches(operation, name, it.node)))
    })
}

/// Returns the transaction that stores a record with a new primary, and moves the bindings there.
pub(super) fn promotion(view: View<'_>, next: Group) -> Transaction {
    let state = view.state;
    let error = format!(
        "the volume failed over to node {}: retry if needed",
        hostname(state, next.pair.primary.node)
    );
    let ended = operations(view).flat_map(|it| end(it, Some(error.clone()), Vec::new(), view.now));
    let mut promoted = revise_group(state, view.group, next.clone());
    promoted.changes.extend(transaction(ended.collect()).changes);
    for copy in next.volumes.keys().filter_map(|name| state.volume(name, view.primary())) {
        promoted.changes.extend(follow_primary(state, &next, copy));
    }
    promoted
}
