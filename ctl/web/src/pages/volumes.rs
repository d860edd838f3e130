//! The list of the volumes on all nodes.

use crate::{
    api::Api,
    page::Page,
    ui::{
        self, Context,
        list::{List, Row},
    },
};
use maud::{Markup, html};
use proto::wire::{ClusterVolume, ListClusterVolumesRequest, cluster_volume};
use tonic::Status;

const LIST: List<6> = List {
    noun: "volumes",
    columns: ["Name", "Node", "Driver", "Used by", "Containers", "Created"],
    hint: (
        "A volume is created when a task mounts it:",
        "shoal service update --mount-add source=data,target=/data web",
    ),
};

pub async fn load(api: &Api, cx: &Context) -> Result<Markup, Status> {
    let listed = api.list_cluster_volumes(ListClusterVolumesRequest::default()).await?;
    Ok(html! {
        (cx.heading("Persistent data on all nodes.", ui::nothing()))
        (ui::missing_nodes(&listed.failures))
        (LIST.view(cx, &listed.volumes, keywords, |it| row(cx, it)))
    })
}

fn keywords(listed: &ClusterVolume) -> String {
    format!("{} {} {}", listed.name(), listed.hostname, listed.services.join(" "))
}

fn row(cx: &Context, listed: &ClusterVolume) -> Row<6> {
    let volume = listed.volume.clone().unwrap_or_default();
    let cells = [
        ui::text(&volume.name),
        match listed.status() {
            cluster_volume::Status::Lost => ui::text(format!("{} (removed)", listed.hostname)),
            _ => ui::link(&Page::Node(listed.node_id.clone()), &listed.hostname),
        },
        ui::text(&volume.driver),
        ui::service_links(&listed.services),
        ui::text(volume.containers),
        html! { @if volume.created_at > 0 { (cx.time(volume.created_at)) } },
    ];
    Row(format!("{}-{}", listed.node_id, volume.name), cells)
}
