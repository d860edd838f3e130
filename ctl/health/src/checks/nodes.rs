//! The `Quorum` and `Nodes` checks.

use crate::{
    Observed,
    checks::data_path,
    observed::{is_held, is_ready},
    problem::{Check, Harm, Object, Problem},
    wording::with_cause,
};
use docker_core::{
    node::{hostname, pressure},
    times,
};
use proto::{
    byte_size::docker_decimal,
    shell::quote_if_needed,
    wire::{Availability, Node, NodeState},
};
use std::collections::BTreeSet;

/// How long a node that was shut down in order may be away without an alert.
const REBOOT_GRACE_MS: i64 = 600_000;

pub(crate) fn quorum(nodes: &[Node]) -> Check {
    let managers: Vec<_> = nodes.iter().filter_map(|node| Some((node, node.manager.as_ref()?))).collect();
    let unreachable = managers.iter().filter(|(_, manager)| !manager.reachable && !manager.leader);
    let problems: Vec<_> = unreachable
        .map(|(node, manager)| {
            Object::node(node).problem(
                Harm::Degraded,
                format!("unreachable at {}", manager.addr),
                "shoal node ls",
            )
        })
        .collect();
    let reachable = managers.len() - problems.len();
    let leader =
        managers.iter().find(|(_, manager)| manager.leader).map_or("unknown", |(node, _)| hostname(node));
    let tolerated = match reachable.saturating_sub(managers.len() / 2 + 1) {
        0 => "no manager failure".to_owned(),
        1 => "1 manager failure".to_owned(),
        more => format!("{more} manager failures"),
    };
    let total = managers.len();
    Check::new(
        format!("{reachable} of {total} managers reachable, leader {leader}; tolerates {tolerated}"),
        problems,
    )
}

pub(crate) fn check(observed: &Observed, now_ms: i64) -> Check {
    let nodes = &observed.nodes;
    // With encryption, its own check has these.
    let mut problems = if observed.is_encrypted() { Vec::new() } else { data_path::problems(observed) };
    for node in nodes {
        problems.extend(if is_ready(node) { resources(observed, node) } else { vec![lost(node, now_ms)] });
    }
    let ready = nodes.iter().filter(|node| is_ready(node));
    let mut summary = format!("{} of {} ready", ready.count(), nodes.len());
    // An operator chose these, so they are no problem.
    for (availability, word) in [(Availability::Pause, "paused"), (Availability::Drain, "drained")] {
        let matches =
            |node: &&Node| node.spec.as_ref().is_some_and(|spec| spec.availability() == availability);
        match nodes.iter().filter(matches).count() {
            0 => {}
            count => summary += &format!(", {count} {word}"),
        }
    }
    if let Some(round) = observed.reboots.as_ref().filter(|round| round.ended_at.is_none()) {
        let current = nodes.iter().find(|node| node.id == round.current_node_id).map_or("nodes", hostname);
        summary += &format!("; rebooting {current}, {} to follow", round.pending_node_ids.len());
    }
    if nodes.iter().any(is_held) {
        summary += "; the upgrade awaits 'shoal swarm upgrade --finalize'";
    }
    // One slow response is no problem. A node that stays silent goes down.
    if !observed.signals.silent_node_ids.is_empty() {
        summary += &format!("; no measurements from {}", observed.signals.silent_node_ids.len());
    }
    Check::new(summary, problems)
}

/// Returns the subjects of the nodes that were shut down in order, and may still return from a reboot.
pub(crate) fn rebooting(observed: &Observed, now_ms: i64) -> BTreeSet<String> {
    let is_rebooting = |node: &&Node| {
        let since = node.status.as_ref().map_or(0, |status| status.since);
        node.description.as_ref().is_some_and(|it| it.is_shutting_down)
            && (is_ready(node) || now_ms - since < REBOOT_GRACE_MS)
    };
    observed.nodes.iter().filter(is_rebooting).map(|node| Object::node(node).subject()).collect()
}

fn lost(node: &Node, now_ms: i64) -> Problem {
    let status = node.status.clone().unwrap_or_default();
    let state = match status.state() {
        NodeState::Down => format!("went down {}", times::ago(status.since, now_ms).to_lowercase()),
        _ => "has not connected yet".to_owned(),
    };
    let command = format!("shoal node ps {}", quote_if_needed(hostname(node)));
    Object::node(node).problem(Harm::NodeLoss, with_cause(state, &status.message), &command)
}

fn resources(observed: &Observed, node: &Node) -> Vec<Problem> {
    let mut found = Vec::from_iter(
        pressure(node).map(|cause| (Harm::Degraded, format!("accepts no new tasks: {cause}"))),
    );
    if let Some(signals) = observed.signals.nodes.get(&node.id) {
        let (limits, used, total) =
            (observed.thresholds(), signals.disk_used_bytes, signals.disk_total_bytes);
        // Rounded up, as in `df`.
        let percent = used.min(total).saturating_mul(100).div_ceil(total.max(1));
        if percent > u64::from(limits.disk) {
            let left = docker_decimal(total.saturating_sub(used));
            found.push((Harm::Risk, format!("disk is {percent}% full, {left} left")));
        }
        if signals.inodes_percent.min(100) > limits.disk {
            found.push((Harm::Risk, format!("{}% of the disk's inodes are in use", signals.inodes_percent)));
        }
        for (resource, lowest, limit) in
            [("memory", signals.memory_percent, limits.memory), ("CPU", signals.cpu_percent, limits.cpu)]
        {
            if let Some(percent) = lowest.map(|it| it.min(100)).filter(|it| *it > limit) {
                found.push((
                    Harm::Risk,
                    format!("{resource} usage has been at least {percent}% for 15 minutes"),
                ));
            }
        }
    }
    // With the node's subject, an alert about its disk would hide that it goes down.
    let object = Object { kind: "resources", ..Object::node(node) };
    let command = format!("shoal stats --since 24h --node {}", quote_if_needed(hostname(node)));
    let port_faults = observed.signals.nodes.get(&node.id).into_iter().flat_map(|it| &it.port_faults);
    let ports = port_faults.map(|fault| object.problem(Harm::Degraded, fault.clone(), "shoal network check"));
    found.into_iter().map(|(harm, reason)| object.problem(harm, reason, &command)).chain(ports).collect()
}
