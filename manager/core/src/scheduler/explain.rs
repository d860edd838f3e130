//! Why a task finds no node, for the person who sees it pending.

use super::{
    filter::{self, Need, Unfit},
    node_capacity::NodeCapacity,
};
use crate::{
    amounts::{bytes, cpus},
    queries::{placement::pressure, taints},
    state::derived::claims,
};
use proto::model::{DeviceChoice, Reservations, RolloutOrder, Task};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

/// Says why no node fits, commonest reason first, with numbers; and what those have left at the most that are too small.
pub(super) fn no_suitable_node(rooms: &[NodeCapacity<'_>], need: &Need<'_>) -> (String, Reservations) {
    #[expect(clippy::mutable_key_type, reason = "patterns are ordered by their text, which never changes")]
    let mut reasons: BTreeMap<Unfit<'_>, Vec<&NodeCapacity<'_>>> = BTreeMap::new();
    for room in rooms {
        if let Err(unfit) = filter::check(room, need) {
            reasons.entry(unfit).or_default().push(room);
        }
    }
    let most = |unfit: Option<&Vec<&NodeCapacity<'_>>>, of: fn(&NodeCapacity<'_>) -> u64| {
        unfit.into_iter().flatten().map(|room| of(room)).max().unwrap_or(0)
    };
    let largest = Reservations {
        nano_cpus: most(reasons.get(&Unfit::Cpus), |room| room.free.nano_cpus),
        memory_bytes: most(reasons.get(&Unfit::Memory), |room| room.free.memory_bytes),
    };
    let mut reasons: Vec<(Unfit<'_>, Vec<&NodeCapacity<'_>>)> = reasons.into_iter().collect();
    reasons.sort_by_key(|(unfit, rooms)| (Reverse(rooms.len()), *unfit));
    let parts: Vec<String> = reasons
        .iter()
        .map(|(unfit, rooms)| format!("{} {}", rooms.len(), describe(unfit, rooms, need)))
        .collect();
    let message = match rooms.len() {
        0 => "no suitable node (there are no nodes)".to_owned(),
        1 => format!("no suitable node (0 of 1 node: {})", parts.join("; ")),
        count => format!("no suitable node (0 of {count} nodes: {})", parts.join("; ")),
    };
    (message, largest)
}

/// Whether that reads as before though a node has changed, which is unfit for the same reason as it was.
pub(super) fn reads_alike(
    was: &NodeCapacity<'_>,
    is: &NodeCapacity<'_>,
    unfit: &Unfit<'_>,
    largest: Reservations,
) -> bool {
    // Only what the largest one has left is told.
    let stays = |was: u64, is: u64, largest: u64| was == is || was.max(is) < largest;
    match unfit {
        Unfit::Cpus => stays(was.free.nano_cpus, is.free.nano_cpus, largest.nano_cpus),
        Unfit::Memory => stays(was.free.memory_bytes, is.free.memory_bytes, largest.memory_bytes),
        Unfit::Generic(_) => was.generic == is.generic,
        // The reason may quote any part of the capacity.
        Unfit::Follower(_) => false,
        Unfit::Pressure | Unfit::Tainted => std::ptr::eq(was.node, is.node),
        Unfit::Down
        | Unfit::Unregistered
        | Unfit::Drained
        | Unfit::ShuttingDown
        | Unfit::Paused
        | Unfit::Disconnected
        | Unfit::Data
        | Unfit::NoTunnelKey
        | Unfit::Platform
        | Unfit::Runtime(_)
        | Unfit::VolumePlugin(_)
        | Unfit::Constraint(_)
        | Unfit::Port(_)
        | Unfit::Devices(..)
        | Unfit::MaxReplicas(_)
        | Unfit::Rule(_)
        | Unfit::Addresses(_)
        | Unfit::MeasuredMemory
        | Unfit::Hidden(_) => true,
    }
}

/// Says why the node that a task is meant for does not fit.
pub(super) fn own_node_unfit(room: &NodeCapacity<'_>, need: &Need<'_>, unfit: &Unfit<'_>) -> String {
    format!("no capacity on its node {}: {}", name(room), describe(unfit, &[room], need))
}

/// Explains why a task cannot run on the node that has its data.
pub(super) fn away_from_data(room: &NodeCapacity<'_>, task: &Task, volume: &str, why: &str) -> String {
    let volume = claims::describe(volume);
    with_leave_data(&format!("cannot return to its data ({volume} on node {}): {why}", name(room)), task)
}

/// Appends the command that starts a waiting task without its data.
pub(super) fn with_leave_data(reason: &str, task: &Task) -> String {
    let (service, slot) = (&task.spec.name, task.slot);
    format!("{reason}; to start it elsewhere without the data: shoal service leave-data {service}.{slot}")
}

/// Says what a task waits for that has a node on which others end.
pub(super) fn room_is_made(room: &NodeCapacity<'_>) -> String {
    format!("waiting for capacity on node {}, where other tasks are being stopped", name(room))
}

fn name(room: &NodeCapacity<'_>) -> String {
    match &room.node.description {
        Some(description) if !description.hostname.is_empty() => description.hostname.clone(),
        _ => room.node.id.to_string(),
    }
}

/// A reason as it reads after the number of nodes it holds for.
pub(super) fn describe(unfit: &Unfit<'_>, rooms: &[&NodeCapacity<'_>], need: &Need<'_>) -> String {
    let one_or_more = |one: &'static str, more| if rooms.len() == 1 { one } else { more };
    let wanted = need.spec.task.reservations;
    match unfit {
        Unfit::Down => "down".to_owned(),
        Unfit::Unregistered => "not registered yet".to_owned(),
        Unfit::Drained => "drained".to_owned(),
        Unfit::ShuttingDown => "shutting down".to_owned(),
        Unfit::Paused => "paused".to_owned(),
        Unfit::Disconnected => "disconnected".to_owned(),
        Unfit::Data => {
            let volume = need.data.as_ref().map(|(name, _)| claims::describe(name)).unwrap_or_default();
            format!("{} the task's data ({volume})", one_or_more("lacks", "lack"))
        }
        Unfit::Pressure => {
            // What several nodes say does not fit into a few words.
            let said = if let [room] = rooms { pressure(room.node) } else { None };
            said.map_or("under resource pressure".into(), |said| format!("under resource pressure ({said})"))
        }
        Unfit::Constraint(constraint) if constraint.comparison.excludes() => {
            format!("excluded by {constraint}")
        }
        Unfit::Constraint(constraint) => format!("{} {constraint}", one_or_more("lacks", "lack")),
        Unfit::Cpus => {
            let largest = rooms.iter().map(|room| room.free.nano_cpus).max().unwrap_or(0);
            format!("out of CPUs (needs {}, most free {})", cpus(wanted.nano_cpus), cpus(largest))
        }
        Unfit::Memory => {
            let largest = rooms.iter().map(|room| room.free.memory_bytes).max().unwrap_or(0);
            format!("out of memory (needs {}, largest free {})", bytes(wanted.memory_bytes), bytes(largest))
        }
        Unfit::MeasuredMemory => "out of memory by measured usage".to_owned(),
        Unfit::Port(port) => format!("{} port {port} in use", one_or_more("has", "have")),
        Unfit::MaxReplicas(max) => {
            let has = one_or_more("has", "have");
            format!("{has} the maximum replicas per node, {max}{}", way_out(need))
        }
        Unfit::Hidden(network) => {
            let (has, its) = (one_or_more("has an address", "have addresses"), one_or_more("its", "their"));
            format!("{has} in the subnet of network {network}: change {its} address, or the network's subnet")
        }
        Unfit::Follower(name) => {
            let first = rooms.first().and_then(|room| super::filter::first_unfit_follower(room, need));
            let why =
                first.map(|(left, follower, unfit)| format!(" ({})", describe(&unfit, &[&left], &follower)));
            format!("unfit for its follower {name}{}", why.unwrap_or_default())
        }
        Unfit::NoTunnelKey => format!("{} no WireGuard key registered", one_or_more("has", "have")),
        Unfit::Platform => {
            let wanted: Vec<String> = need.spec.task.platforms.iter().map(ToString::to_string).collect();
            format!("not {}", wanted.join(" or "))
        }
        Unfit::Runtime(name) => {
            format!("{} runtime {name}, see `shoal daemon --add-runtime`", one_or_more("lacks", "lack"))
        }
        Unfit::VolumePlugin(name) => {
            format!("{} volume plugin {name}, which must be running there", one_or_more("lacks", "lack"))
        }
        Unfit::Tainted => {
            let taints =
                rooms.iter().filter_map(|room| taints::forbidding(room.node, &need.spec.task).next());
            let taints: BTreeSet<String> = taints.map(ToString::to_string).collect();
            format!("tainted {} (see --toleration)", taints.into_iter().collect::<Vec<_>>().join(" or "))
        }
        Unfit::Rule(says) => {
            let way_out = if need.rules.parts_its_own(*says) { way_out(need) } else { "" };
            format!("{}{way_out}", says.broken_on(rooms.len() == 1))
        }
        Unfit::Generic(kind) => {
            let wanted = need.spec.task.generic.get(*kind).copied().unwrap_or(0);
            let free =
                rooms.iter().filter_map(|room| room.available(kind, need.spec)).map(|of| of.amount()).max();
            format!("short of {kind} (needs {wanted}, most free {})", free.unwrap_or(0))
        }
        Unfit::Devices(kind, is_there) => {
            let choice = need.spec.task.rules.devices.get(*kind);
            let names: Vec<&str> = choice.into_iter().flat_map(DeviceChoice::names).collect();
            let names = names.join(",");
            match is_there {
                true => format!("{} {kind}={names} in use", one_or_more("has", "have")),
                false => format!("{} {kind}={names}", one_or_more("lacks", "lack")),
            }
        }
        Unfit::Addresses(network) => {
            let (takes, has) = (one_or_more("has", "have"), "which has only 1 free address left");
            format!("{takes} no address in network {network}, {has}")
        }
    }
}

/// How a service can be updated whose own tasks keep others away: with start-first the new task would have to be beside the old one.
fn way_out(need: &Need<'_>) -> &'static str {
    match need.spec.update.order {
        RolloutOrder::StartFirst => " (updates need no spare capacity with --update-order stop-first)",
        RolloutOrder::StopFirst => "",
    }
}
