//! The list of the cluster's networks.

use crate::{
    actions::{Action, Kind},
    api::Api,
    objects::stack_of,
    ui::{
        self, Context,
        list::{ACTIONS, List, Row},
    },
};
use maud::{Html, html};
use proto::wire::{ListNetworksRequest, Network};
use tonic::Status;

const LIST: List<6> = List {
    noun: "networks",
    columns: ["Name", "Driver", "Subnets", "Addresses used", "Services", ACTIONS],
    hint: ("Connect services across nodes:", "shoal network create backend"),
};

pub async fn load(api: &Api, cx: &Context) -> Result<Html, Status> {
    let mut networks = api.list_networks(ListNetworksRequest {}).await?.networks;
    networks.sort_by(|a, b| name(a).cmp(name(b)));
    Ok(html! {
        (cx.heading("The networks that connect services.", ui::nothing()))
        (LIST.view(cx, &networks, |it| format!("{} {}", name(it), subnets(it)), |it| row(cx, it)))
    })
}

fn name(network: &Network) -> &str {
    network.spec.as_ref().map_or(&network.id, |spec| &spec.name)
}

fn subnets(network: &Network) -> String {
    network.pools.iter().map(|pool| pool.subnet.as_str()).collect::<Vec<_>>().join(" ")
}

fn row(cx: &Context, network: &Network) -> Row<6> {
    let spec = network.spec.clone().unwrap_or_default();
    let (used, total) = (network.addresses_used, network.addresses_total);
    let options = [
        (spec.ingress, "ingress"),
        (spec.internal, "internal"),
        (spec.attachable, "attachable"),
        (spec.encrypted, "encrypted"),
    ];
    let is_removable =
        !spec.ingress && network.service_ids.is_empty() && cx.caller.may_change(stack_of(&spec.labels));
    let cells = [
        ui::text(&spec.name),
        html! {
            @if spec.driver.is_empty() { "overlay" } @else { (spec.driver) }
            @for (is_set, option) in options { @if is_set { span.muted { ", " (option) } } }
        },
        ui::code(&subnets(network)),
        ui::meter(used.into(), total.into(), &format!("{used} / {total}")),
        ui::text(network.service_ids.len()),
        Action::new(Kind::RemoveNetwork, &spec.name).button_if(is_removable),
    ];
    Row(network.id.clone(), cells)
}
