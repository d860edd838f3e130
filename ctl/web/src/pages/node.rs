//! The page of one node.

use super::{charts, node_loss, nodes, tasks};
use crate::{
    actions::{Action, Kind},
    api::Api,
    load::Load,
    page::Page,
    ui::{self, Context, format::sentence, incident, status},
};
use maud::{Html, html};
use proto::wire::{
    Availability, GetNodeRequest, ListAllocationsRequest, ListTasksRequest, Node, NodeAllocation, NodeState,
    Task, load_series,
};
use tonic::Status;

pub async fn load(api: &Api, cx: &Context, id: &str, load: &Load) -> Result<Html, Status> {
    let (node, allocations, tasks, observed) = tokio::try_join!(
        api.get_node(GetNodeRequest { node: id.to_owned() }),
        api.list_allocations(ListAllocationsRequest {}),
        api.list_tasks(ListTasksRequest { nodes: vec![id.to_owned()], brief: true, ..Default::default() }),
        health::observe_with_forecast(api.0.clone()),
    )?;
    let health = health::Status::of(&observed, cx.now_ms);
    Ok(view(
        cx,
        &node,
        allocations.nodes.get(&node.id).copied().unwrap_or_default(),
        &tasks.tasks,
        load,
        &health,
    ))
}

fn view(
    cx: &Context,
    node: &Node,
    allocation: NodeAllocation,
    tasks: &[Task],
    load: &Load,
    health: &health::Status,
) -> Html {
    let spec = node.spec.clone().unwrap_or_default();
    let down = node.status.as_ref().filter(|status| status.state() == NodeState::Down);
    let button = |kind| Action { name: nodes::name(node).to_owned(), ..Action::new(kind, &node.id) }.button();
    let buttons = html! {
        @if cx.caller.may_change("") {
            @if spec.availability() != Availability::Active { (button(Kind::Activate)) }
            @if spec.availability() != Availability::Drain { (button(Kind::Drain)) }
            @if cx.caller.is_admin() && down.is_none() { (button(Kind::Reboot)) }
            @if cx.caller.is_admin() && down.is_some() { (button(Kind::RemoveNode)) }
        }
    };
    html! {
        (ui::object_heading(&Page::Nodes, nodes::name(node), status::node(node).badge(), buttons))
        (incident::list(&cx.caller, &health.incidents(), &|part| incident::is_about_node(part, nodes::name(node))))
        (facts(node, allocation, load))
        @if let Some(loss) = &health.node_loss { (node_loss::of_node(loss, nodes::name(node))) }
        (charts::section(cx, load, load_series::Kind::Node, false))
        (tasks::section(cx, None, tasks, std::slice::from_ref(node), "shoal service explain SERVICE"))
        (ui::labels(&spec.labels))
    }
}

fn facts(node: &Node, allocation: NodeAllocation, load: &Load) -> Html {
    let description = node.description.clone().unwrap_or_default();
    let taints = node.spec.as_ref().and_then(|spec| spec.taints.as_ref()).map(|taints| taints.list.join(" "));
    let [cpus, memory, disk] = nodes::capacity(node, allocation, load);
    ui::facts(&[
        ("Role", ui::text(sentence(nodes::role(node)))),
        ("CPUs", cpus),
        ("Memory", memory),
        ("Disk", disk),
        ("Address", ui::code(nodes::address(node))),
        ("Platform", html! { (description.os) "/" (description.arch) }),
        ("Version", ui::text(&description.version)),
        ("Taints", ui::code(&taints.unwrap_or_default())),
    ])
}
