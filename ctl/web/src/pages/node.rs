//! The page of one node.

use super::{nodes, tasks};
use crate::{
    actions::{Action, Kind},
    api::Api,
    page::Page,
    ui::{self, Context, Tone, format::sentence, status},
};
use docker_core::node::pressure;
use maud::{Markup, html};
use proto::wire::{
    Availability, GetNodeRequest, ListAllocationsRequest, ListTasksRequest, Node, NodeAllocation, NodeState,
    Task,
};
use tonic::Status;

pub async fn load(api: &Api, cx: &Context, id: &str) -> Result<Markup, Status> {
    let (node, allocations, tasks) = tokio::try_join!(
        api.get_node(GetNodeRequest { node: id.to_owned() }),
        api.list_allocations(ListAllocationsRequest {}),
        api.list_tasks(ListTasksRequest { nodes: vec![id.to_owned()], brief: true, ..Default::default() }),
    )?;
    Ok(view(cx, &node, allocations.nodes.get(&node.id).copied().unwrap_or_default(), &tasks.tasks))
}

fn view(cx: &Context, node: &Node, allocation: NodeAllocation, tasks: &[Task]) -> Markup {
    let spec = node.spec.clone().unwrap_or_default();
    let down = node.status.as_ref().filter(|status| status.state() == NodeState::Down);
    let button = |kind| Action { name: nodes::name(node).to_owned(), ..Action::new(kind, &node.id) }.button();
    let buttons = html! {
        @if cx.caller.may_change("") {
            @if spec.availability() != Availability::Active { (button(Kind::Activate)) }
            @if spec.availability() != Availability::Drain { (button(Kind::Drain)) }
            @if cx.caller.is_admin() && down.is_some() { (button(Kind::RemoveNode)) }
        }
    };
    html! {
        (ui::object_heading(&Page::Nodes, nodes::name(node), status::node(node).badge(), buttons))
        @if let Some(down) = down {
            (ui::notice(Tone::Bad, html! { "Went down " (cx.time(down.since)) ". " (sentence(&down.message)) }))
        }
        @if let Some(cause) = pressure(node) { (ui::notice(Tone::Warning, format!("Accepts no new tasks: {cause}"))) }
        (facts(node, allocation))
        (tasks::section(cx, tasks, std::slice::from_ref(node), "shoal service explain SERVICE"))
        (ui::labels(&spec.labels))
    }
}

fn facts(node: &Node, allocation: NodeAllocation) -> Markup {
    let description = node.description.clone().unwrap_or_default();
    let taints = node.spec.as_ref().and_then(|spec| spec.taints.as_ref()).map(|taints| taints.list.join(" "));
    let [cpus, memory] = nodes::capacity(node, allocation);
    ui::facts(&[
        ("Role", ui::text(sentence(nodes::role(node)))),
        ("CPUs reserved", cpus),
        ("Memory reserved", memory),
        ("Address", ui::code(nodes::address(node))),
        ("Platform", html! { (description.os) "/" (description.arch) }),
        ("Version", ui::text(&description.version)),
        ("Taints", ui::code(&taints.unwrap_or_default())),
    ])
}
