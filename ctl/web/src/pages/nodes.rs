//! The list of nodes, with their usage and reservations.

use crate::{
    api::Api,
    load::Load,
    objects::node_name,
    page::Page,
    ui::{
        self, Context, Tone, format,
        list::{List, Row, table},
        status,
    },
};
use docker_core::{node::hostname, words};
use maud::{Html, html};
use proto::wire::{
    GetClusterRequest, ListAllocationsRequest, ListNodesRequest, Node, NodeAllocation, RebootRound,
};
use std::collections::HashMap;
use tonic::Status;

const LIST: List<8> = List {
    noun: "nodes",
    columns: ["Name", "Status", "Role", "Address", "Tasks", "CPUs", "Memory", "Disk"],
    hint: ("Print the command that joins a node:", "shoal swarm join-token worker"),
};

pub async fn load(api: &Api, cx: &Context, load: &Load) -> Result<Html, Status> {
    let (fleet, cluster) = tokio::try_join!(Fleet::fetch(api), api.get_cluster(GetClusterRequest {}))?;
    let keywords =
        |node: &Node| [hostname(node), &node.id, role(node), address(node), status::node(node).1].join(" ");
    let scope = if cx.caller.stacks.is_empty() { "tasks" } else { "your stacks" };
    Ok(html! {
        (cx.heading(&format!("The cluster's machines, their usage, and the capacity that {scope} reserve."), ui::nothing()))
        (super::charts::failure(load))
        @if let Some(round) = &cluster.reboots { (reboots(cx, round, &fleet.nodes)) }
        (LIST.view(cx, &fleet.nodes, keywords, |node| fleet.row(node, load)))
    })
}

/// Renders the running round of reboots, or the last one.
fn reboots(cx: &Context, round: &RebootRound, nodes: &[Node]) -> Html {
    let tone = match round.ended_at {
        None => Tone::Busy,
        Some(_) if round.errors.is_empty() => Tone::Neutral,
        Some(_) => Tone::Warning,
    };
    let pending = Vec::from_iter(round.pending_node_ids.iter().map(|id| node_name(nodes, id)));
    let body = html! {
        p {
            @match round.ended_at {
                Some(at) => { "The last round of reboots ended " (cx.time(at)) "." }
                None => { "Rebooting " (node_name(nodes, &round.current_node_id)) }
            }
        }
        @if !round.done.is_empty() { p.detail { "Rebooted: " (round.done.join(", ")) } }
        @if round.ended_at.is_none() && !pending.is_empty() { p.detail { "Next: " (pending.join(", ")) } }
        @for error in &round.errors { (ui::detail(&format::sentence(error))) }
    };
    html! { div #reboots { (ui::notice(tone, body)) } }
}

/// All nodes with their allocations, those with a problem first.
pub struct Fleet {
    nodes: Vec<Node>,
    allocations: HashMap<String, NodeAllocation>,
}

impl Fleet {
    pub async fn fetch(api: &Api) -> Result<Self, Status> {
        let (mut listed, allocations) = tokio::try_join!(
            api.list_nodes(ListNodesRequest {}),
            api.list_allocations(ListAllocationsRequest {})
        )?;
        listed
            .nodes
            .sort_by_cached_key(|node| (status::node(node).0.min(Tone::Good), hostname(node).to_owned()));
        Ok(Self { nodes: listed.nodes, allocations: allocations.nodes })
    }

    /// Renders the first `count` nodes.
    pub fn summary(&self, count: usize, load: &Load) -> Html {
        let body = html! {
            (table(LIST.columns, self.nodes.iter().take(count).map(|node| self.row(node, load))))
            @if self.nodes.len() > count { p { (ui::link(&Page::Nodes, &format!("All {} nodes", self.nodes.len()))) } }
        };
        ui::section("Nodes", body)
    }

    fn row(&self, node: &Node, load: &Load) -> Row<8> {
        let allocation = self.allocations.get(&node.id).copied().unwrap_or_default();
        let [cpus, memory, disk] = capacity(node, allocation, load);
        let cells = [
            ui::link(&Page::Node(node.id.clone()), name(node)),
            status::node(node).badge(),
            ui::text(format::sentence(role(node))),
            ui::code(address(node)),
            ui::text(allocation.tasks),
            cpus,
            memory,
            disk,
        ];
        Row(node.id.clone(), cells)
    }
}

pub fn name(node: &Node) -> &str {
    if hostname(node).is_empty() { &node.id } else { hostname(node) }
}

pub fn role(node: &Node) -> &'static str {
    match &node.manager {
        Some(manager) if manager.leader => "manager (leader)",
        _ => node.spec.as_ref().map_or("", |spec| words::role(spec.role())),
    }
}

pub fn address(node: &Node) -> &str {
    node.status.as_ref().map_or("", |status| &status.addr)
}

/// Renders the use of a node's CPUs, memory and disk, and the reservations.
pub fn capacity(node: &Node, allocation: NodeAllocation, load: &Load) -> [Html; 3] {
    let (cpus, memory) = node.description.as_ref().map_or((0, 0), |it| (it.nano_cpus, it.memory_bytes));
    let usage = load.usage.get(&node.id).copied().unwrap_or_default();
    let cell = |used: Option<u64>, whole: u64, detail: String| {
        html! {
            @if let Some(used) = used {
                (ui::meter(used, whole, &format!("{:.0}% used", used as f64 * 100.0 / whole.max(1) as f64)))
            } @else {
                span.muted { "–" }
            }
            (ui::detail(&detail))
        }
    };
    let reserved = |part: u64, whole: u64, unit: fn(u64) -> String| {
        format!("{} of {} reserved", unit(part), unit(whole))
    };
    [
        cell(usage.nano_cpus, cpus, reserved(allocation.reserved_nano_cpus, cpus, format::cpus)),
        cell(usage.memory_bytes, memory, reserved(allocation.reserved_memory_bytes, memory, format::bytes)),
        usage.disk_bytes.map_or_else(ui::nothing, |(used, total)| {
            cell(Some(used), total, format!("{} free", format::bytes(total.saturating_sub(used))))
        }),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{context, text};
    use proto::wire::Level;

    #[test]
    fn a_round_of_reboots_shows_its_progress() {
        let (done, pending_node_ids) = (vec!["w1".into()], vec!["m1".into()]);
        let round =
            RebootRound { current_node_id: "w2".into(), done, pending_node_ids, ..Default::default() };
        assert_eq!(
            text(reboots(&context(Level::Viewer, ""), &round, &[])),
            "Rebooting w2 Rebooted: w1 Next: m1"
        );
    }
}
