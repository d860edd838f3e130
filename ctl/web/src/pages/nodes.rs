//! The list of nodes, with their usage and reservations.

use crate::{
    api::Api,
    load::Load,
    page::Page,
    ui::{
        self, Context, Tone, format,
        list::{List, Row, table},
        status,
    },
};
use docker_core::{node::hostname, words};
use maud::{Html, html};
use proto::wire::{ListAllocationsRequest, ListNodesRequest, Node, NodeAllocation};
use std::collections::HashMap;
use tonic::Status;

const LIST: List<8> = List {
    noun: "nodes",
    columns: ["Name", "Status", "Role", "Address", "Tasks", "CPUs", "Memory", "Disk"],
    hint: ("Print the command that joins a node:", "shoal swarm join-token worker"),
};

pub async fn load(api: &Api, cx: &Context, load: &Load) -> Result<Html, Status> {
    let fleet = Fleet::fetch(api).await?;
    let keywords =
        |node: &Node| [hostname(node), &node.id, role(node), address(node), status::node(node).1].join(" ");
    let scope = if cx.caller.stacks.is_empty() { "tasks" } else { "your stacks" };
    Ok(html! {
        (cx.heading(&format!("The cluster's machines, their usage, and the capacity that {scope} reserve."), ui::nothing()))
        (super::charts::failure(load))
        (LIST.view(cx, &fleet.nodes, keywords, |node| fleet.row(node, load)))
    })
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
