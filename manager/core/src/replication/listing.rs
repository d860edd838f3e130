//! The state and the problem of each volume that is replicated, or should be.

use super::{
    policy::{check_managers, check_set},
    roles, standby,
    view::{Reports, View},
    wanted::{self, VolumeSet},
};
use crate::{
    backups::select::{is_ready, owns},
    state::{
        State,
        derived::nodes::{hostname, is_available},
        invariants::replication::{is_changing_roles, is_restored},
        records::volumes::Owner,
    },
};
use proto::{
    model::{NodeId, Timestamp, User},
    shell::quote_if_needed,
    wire::{ListReplicatedVolumesResponse, ReplicatedVolume, replicated_volume::State as Health},
};
use replication_core::{
    group::Stage,
    messages::Location,
    pair::{Claim, Phase},
};

/// Lists the volumes that a user may reach, by name.
pub fn list(
    state: &State,
    reports: &Reports,
    user: Option<&User>,
    now: Timestamp,
) -> ListReplicatedVolumesResponse {
    let (replication, sets, mut volumes) = (&state.backups().replication, wanted::sets(state), Vec::new());
    for group in replication.groups.values() {
        let (view, mut shared) = (View { state, reports, group, now }, None);
        for row in view.names().filter_map(|name| row(state, user, name, view.primary())) {
            let (health, problem) = shared.get_or_insert_with(|| assess(view, &sets)).clone();
            volumes.push(member_row(view, &sets, row, health, problem));
        }
    }
    for set in &sets {
        let pending = set.names.iter().filter(|name| replication.group_of(name, set.node).is_none());
        let mut checked = None;
        for row in pending.filter_map(|name| row(state, user, name, set.node)) {
            let error = checked.get_or_insert_with(|| check_set(state, reports, set, now).err());
            volumes.push(ReplicatedVolume {
                problem: error.as_ref().map(ToString::to_string).unwrap_or_default(),
                ..row
            });
        }
    }
    volumes.sort_by(|one, other| (&one.name, &one.hostname).cmp(&(&other.name, &other.hostname)));
    ListReplicatedVolumesResponse { default_enabled: replication.default_enabled == Some(true), volumes }
}

/// Returns the row of a pending volume, if the user may see it.
fn row(state: &State, user: Option<&User>, name: &str, node: NodeId) -> Option<ReplicatedVolume> {
    let owner = state.volume(name, node).map_or(Owner::None, |copy| copy.owner.clone());
    owns(user, &owner).then(|| ReplicatedVolume {
        name: name.to_owned(),
        stack: if let Owner::Stack(stack) = &owner { stack.clone() } else { String::new() },
        node_id: node.to_string(),
        hostname: hostname(state, node),
        ..Default::default()
    })
}

fn member_row(
    view: View<'_>,
    sets: &[VolumeSet],
    row: ReplicatedVolume,
    health: Health,
    problem: Option<String>,
) -> ReplicatedVolume {
    let View { state, group, .. } = view;
    let (health, problem) = match group.volumes.get(&row.name) {
        _ if matches!(health, Health::Unavailable | Health::Switching) => (health, problem),
        Some(Stage::Entering(_)) => (Health::Converting, problem),
        Some(Stage::Inside) if wanted::belongs(state, sets, group, &row.name) => (health, problem),
        _ => (Health::Reverting, primary_error(view)),
    };
    let round_trip_us = group.pair.members().find_map(|it| view.report(it.node)?.round_trip_us);
    ReplicatedVolume {
        group_id: group.id.to_string(),
        standby_node_id: view.standby().map(|node| node.to_string()).unwrap_or_default(),
        standby_hostname: view.standby().map(|node| hostname(state, node)).unwrap_or_default(),
        state: health.into(),
        synced_percent: view.synced_percent().map_or(0, |percent| percent.min(100).into()),
        problem: problem.unwrap_or_default(),
        reserved_bytes: group.image_bytes,
        round_trip_us: round_trip_us.unwrap_or_default(),
        degraded_since: group.degraded_since.filter(|_| health != Health::InSync).map_or(0, |since| since.0),
        ..row
    }
}

/// Returns the state and the problem that a group's volumes share.
fn assess(view: View<'_>, sets: &[VolumeSet]) -> (Health, Option<String>) {
    let View { state, group, .. } = view;
    if let Some(outage) = outage(view) {
        return outage;
    }
    let own = || sets.iter().filter(|set| view.names().any(|name| set.contains(name, view.primary())));
    let obstacle = own().find_map(|set| set.obstacle.as_ref()).map(ToString::to_string);
    let problem = primary_error(view).or(obstacle).or_else(|| standby_problem(view));
    if is_changing_roles(group) {
        return (Health::Switching, primary_error(view));
    }
    if view.is_converting() || own().any(|set| set.names.iter().any(|it| !group.volumes.contains_key(it))) {
        return (if problem.is_some() { Health::Degraded } else { Health::Converting }, problem);
    }
    let obstacle = roles::obstacle(view);
    let health = match group.pair.phase {
        _ if obstacle.is_some() || view.standby().is_none_or(|node| !is_ready(state, node)) => {
            Health::Degraded
        }
        Phase::InSync(_) if view.is_mirrored() => Health::InSync,
        Phase::Joining(_) => Health::CatchingUp,
        Phase::Alone if problem.is_none() => Health::CatchingUp,
        _ => Health::Degraded,
    };
    let problem = problem.or_else(|| unfit(view)).or(obstacle.map(|it| format!("it cannot fail over: {it}")));
    (health, problem.or_else(|| check_managers(state).err().map(|it| it.to_string())))
}

/// Returns the state and the problem of a group whose primary does not serve.
fn outage(view: View<'_>) -> Option<(Health, Option<String>)> {
    let (state, group, primary) = (view.state, view.group, view.primary());
    let (name, node) = (view.names().next()?, hostname(state, primary));
    let adopt = |node: &str| {
        format!(
            "accept the loss of any newer writes with `shoal volume adopt --node {node} {}`",
            quote_if_needed(name)
        )
    };
    let standby = view.standby().filter(|&node| is_ready(state, node));
    let is_down = !is_ready(state, primary);
    let problem = match view.claim(primary) {
        _ if is_restored(state, group) => {
            format!(
                "the cluster was restored, and its newest copy is unknown: start both of its nodes, or {}",
                adopt("NODE")
            )
        }
        Claim::Restarted(_) if standby.is_none_or(|it| view.error(it).is_some()) => {
            format!(
                "node {node} cannot prove that its copy is current: start or repair the standby, or {}",
                adopt(&node)
            )
        }
        Claim::Restarted(_) => return Some((Health::Switching, roles::obstacle(view))),
        claim if is_down || claim == Claim::Stopped || has_failed(view) => {
            let obstacle = roles::obstacle(view);
            if obstacle.is_none() && standby.is_some_and(|it| may_be_current(view, it)) {
                return Some((Health::Switching, None));
            }
            let cause = if is_down {
                "it is down or was removed"
            } else {
                view.error(primary).unwrap_or("its disk is detached")
            };
            let remedy = match standby.filter(|_| state.backups().replication.has_synced(group.id, name)) {
                Some(standby) => adopt(&hostname(state, standby)),
                None => "restore a snapshot with `shoal volume restore --node NODE`".to_owned(),
            };
            let why = obstacle.as_deref().unwrap_or("no standby is provably current");
            format!("node {node} cannot serve it ({cause}), and {why}: recover that node, or {remedy}")
        }
        _ => return None,
    };
    Some((Health::Unavailable, Some(problem)))
}

/// Returns whether the primary cannot mount a device that has data.
fn has_failed(view: View<'_>) -> bool {
    view.group.pair.phase == Phase::Alone
        && view.files().is_none()
        && view.error(view.primary()).is_some()
        && view.group.volumes.values().any(|stage| !matches!(stage, Stage::Entering(_)))
}

fn may_be_current(view: View<'_>, standby: NodeId) -> bool {
    let (Phase::InSync(attach) | Phase::Handover(attach)) = view.group.pair.phase else { return false };
    match view.claim(standby) {
        Claim::Fenced(fenced) => fenced.attach == attach && fenced.is_up_to_date,
        _ => view.error(standby).is_none() && is_available(view.state, standby),
    }
}

fn primary_error(view: View<'_>) -> Option<String> {
    let node = hostname(view.state, view.primary());
    let of_volume = |(name, stage): (&String, &Stage)| {
        let report = view.volume(name)?;
        let is_missing =
            report.location == Some(Location::Missing) && (*stage != Stage::Inside || !view.group.is_linked);
        let error =
            report.error.as_deref().or(is_missing.then_some("its files are missing; restore or remove it"))?;
        Some(format!("volume {name} on node {node}: {error}"))
    };
    let error = view.error(view.primary()).map(|error| format!("node {node}: {error}"));
    error.or_else(|| view.group.volumes.iter().find_map(of_volume))
}

fn standby_problem(view: View<'_>) -> Option<String> {
    let state = view.state;
    let Some(standby) = view.standby().filter(|&node| state.node(node).is_some()) else {
        let chosen =
            standby::choose(state, view.reports, &Vec::from_iter(view.names()), view.primary(), view.now);
        return chosen.err().map(|error| format!("it has no standby: {error}"));
    };
    let node = hostname(state, standby);
    if is_available(state, standby) {
        return view.error(standby).map(|error| format!("standby node {node}: {error}"));
    }
    let remedy = if is_ready(state, standby) { "drained: activate it" } else { "down: start it" };
    Some(format!("standby node {node} is {remedy}; after 10 minutes, another node replaces it if one fits"))
}

fn unfit(view: View<'_>) -> Option<String> {
    let standby = view.standby().filter(|&node| is_ready(view.state, node))?;
    let checked =
        standby::check_fit(view.state, &Vec::from_iter(view.names()), view.primary(), standby, view.now);
    checked.err().map(|error| format!("it cannot fail over: {error}"))
}
