//! The creation, the next revision and the removal of a group.

use super::{
    conversion, is_used, removal, restored, roles, standby, transaction,
    view::{Reports, View},
    wanted::{self, VolumeSet},
};
use crate::{
    state::{
        State, Transaction,
        derived::nodes::is_available,
        invariants::replication::{generation, is_given_up, is_restored},
        records::replication::ReplicationChange,
    },
    volumes::rebinding::{put_group, revise_group},
};
use proto::model::{Id, IdSource, NodeId, Timestamp};
use replication_core::{
    group::{Conversion, Disposal, Group, Stage},
    messages::Location,
    pair::{Claim, Pair, Phase},
    size::{BYTES_MAX, INITIAL_BYTES},
};
use std::collections::BTreeMap;

/// Returns the next step of each group. The transactions are independent, and each is rejected if it is stale. `now` is the
/// wall clock.
pub fn decide(state: &State, reports: &Reports, now: Timestamp, ids: &mut dyn IdSource) -> Vec<Transaction> {
    let newer = restored::newer_records(state, reports);
    let mut transactions =
        Vec::from_iter(newer.values().filter_map(|it| restored::take_over(state, reports, it)));
    if !is_used(state) {
        return transactions;
    }
    let sets = wanted::sets(state);
    for group in state.backups().replication.groups.values().filter(|it| !newer.contains_key(&it.id)) {
        transactions.extend(step(View { state, reports, group, now }, &sets));
    }
    // One at a time, so that each standby is chosen with the previous one in view.
    let mut new = sets.iter().filter(|set| set.group.is_none() && set.obstacle.is_none());
    transactions.extend(new.find_map(|set| create(state, reports, set, now, ids)));
    transactions
}

fn create(
    state: &State,
    reports: &Reports,
    set: &VolumeSet,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Option<Transaction> {
    let may_enter = |name: &String| {
        conversion::may_enter(state, name, set.node) && !restored::is_reported(state, reports, name, set.node)
    };
    if !set.names.iter().all(may_enter) {
        return None;
    }
    let standby = standby::choose(state, reports, &set.names(), set.node, now).ok()?;
    let group = Group {
        id: Id::from_bits(ids.next_bits()),
        generation: generation(state),
        version: 1,
        pair: Pair::new(set.node).with_standby(Some(standby))?,
        volumes: set.names.iter().map(|name| (name.clone(), Stage::Entering(Conversion::Copying))).collect(),
        is_formatted: false,
        is_linked: true,
        is_switching: false,
        image_bytes: INITIAL_BYTES,
        device_bytes: INITIAL_BYTES,
        degraded_since: Some(now),
        former: BTreeMap::new(),
    };
    Some(put_group(state, None, group))
}

fn step(view: View<'_>, sets: &[VolumeSet]) -> Option<Transaction> {
    let View { state, group, .. } = view;
    if is_lost(view) {
        let emptied = Group { volumes: BTreeMap::new(), ..group.clone() };
        Some(revise_group(state, group, dissolved_if_empty(emptied, Disposal::Keep)))
    } else if is_restored(state, group) {
        restored::resume(view)
    } else if group.volumes.is_empty() {
        // The entries stay until the end, because a member without one would create its files again.
        group.former.keys().all(|&node| has_disposed(view, node)).then(|| removal(group))
    } else if is_half_synced(view) {
        let mut revised = revise_group(state, group, group.clone());
        revised.changes.extend(transaction([ReplicationChange::ForgetSync(group.id)]).changes);
        Some(revised)
    } else {
        revise(view, sets)
    }
}

/// Returns whether the primary's node was removed, and the standby is gone or has nothing that is needed.
fn is_lost(view: View<'_>) -> bool {
    let state = view.state;
    // A restored state may never have known the primary, or its copies.
    let is_unneeded = || {
        !is_restored(state, view.group) && view.names().all(|name| is_given_up(state, name, view.primary()))
    };
    !view.group.volumes.is_empty()
        && state.node(view.primary()).is_none()
        && (view.standby().is_none_or(|node| state.node(node).is_none()) || is_unneeded())
}

/// Returns whether a sync that was interrupted has made a standby unusable that a user could still adopt.
fn is_half_synced(view: View<'_>) -> bool {
    view.state.backups().replication.synced.contains_key(&view.group.id)
        && view
            .standby()
            .is_some_and(|node| matches!(view.claim(node), Claim::Fenced(it) if it.uuids.is_none()))
}

fn dissolved_if_empty(mut group: Group, disposal: Disposal) -> Group {
    if group.volumes.is_empty() {
        group.former.extend(group.pair.members().map(|it| (it.node, disposal)));
    }
    group
}

fn has_disposed(view: View<'_>, node: NodeId) -> bool {
    view.state.node(node).is_none() || view.report(node).is_some_and(|it| it.is_disposed)
}

/// Changes at most one of the stages, the standby and the phase, because each is decided from the stored value of the others.
fn revise(view: View<'_>, sets: &[VolumeSet]) -> Option<Transaction> {
    let View { state, group, now, .. } = view;
    let (mut next, mut records, mut planned) = (refreshed(view), Vec::new(), group.volumes.clone());
    if group.is_linked {
        (next.volumes, records) = conversion::observed(view);
        planned = conversion::planned(view, sets);
    }
    if next.volumes == group.volumes {
        let standby = standby::wanted(view);
        let (converts, replaces) = (planned != group.volumes, standby != view.standby());
        if converts && group.pair.phase == Phase::Alone {
            next.volumes = planned;
        } else if replaces && let Some(pair) = group.pair.with_standby(standby) {
            next.former.extend(view.standby().map(|node| (node, Disposal::Delete)));
            (next.pair, next.degraded_since) = (pair, Some(now));
        } else if next.device_bytes == group.device_bytes
            && let Some(pair) = roles::next_pair(view, converts || replaces)
        {
            next.pair = pair;
            next.is_switching &= matches!(pair.phase, Phase::InSync(_) | Phase::Handover(_));
        }
    }
    if next.pair.primary != group.pair.primary {
        (next.is_linked, next.degraded_since) = (false, Some(now));
        // Only a user removes the record of a group's volume.
        next.volumes.retain(|name, _| state.volume(name, view.primary()).is_some());
        return Some(roles::promotion(view, dissolved_if_empty(next, Disposal::Keep)));
    }
    // This comes first, because the next revision voids the report with the error.
    if let Some(failed) = conversion::fail_waiting(view) {
        return Some(failed);
    }
    if next == *group {
        return None;
    }
    let mut revised = revise_group(state, group, dissolved_if_empty(next, Disposal::Delete));
    revised.changes.extend(records);
    Some(revised)
}

/// Returns the record with the flags and sizes that follow from the reports.
fn refreshed(view: View<'_>) -> Group {
    let View { state, group, now, .. } = view;
    let mut next = group.clone();
    next.former.retain(|&node, _| !has_disposed(view, node));
    next.is_switching = roles::wants_switch(view);
    next.is_linked |= view.names().all(|name| {
        view.volume(name).is_some_and(|it| {
            it.location == Some(Location::Device) || state.volume(name, view.primary()).is_none()
        })
    });
    let is_protected = view.is_mirrored() && view.standby().is_some_and(|node| is_available(state, node));
    next.degraded_since = if is_protected { None } else { group.degraded_since.or(Some(now)) };
    if let Some(files) = view.files() {
        next.is_formatted = true;
        // It falls again if a volume that does not fit is withdrawn. DRBD would use all that the primary has reserved.
        let reserved = view.report(view.primary()).map_or(0, |report| report.image_bytes);
        next.image_bytes = files.wanted_bytes.max(reserved).max(group.device_bytes).min(BYTES_MAX);
    }
    let members =
        group.pair.members().filter(|it| *it == group.pair.primary || group.pair.phase != Phase::Alone);
    let reserved = members.map(|it| view.report(it.node).map_or(0, |report| report.image_bytes));
    next.device_bytes = reserved.fold(group.image_bytes, u64::min).max(group.device_bytes);
    next
}
