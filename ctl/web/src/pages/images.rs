//! The list of the images that the cluster stores.

use crate::{
    actions::{Action, Kind},
    api::Api,
    ui::{
        self, Context, Tone, format,
        list::{ACTIONS, List, Row},
    },
};
use docker_core::image::familiar;
use maud::{Html, html};
use proto::wire::{ClusterImage, ListClusterImagesRequest};
use tonic::Status;

const LIST: List<6> = List {
    noun: "images",
    columns: ["Name", "Digest", "Copies", "Size", "Pushed", ACTIONS],
    hint: ("Build an image, and store it in the cluster:", "shoal build --push -t shoal.internal/app:1 ."),
};

pub async fn load(api: &Api, cx: &Context) -> Result<Html, Status> {
    let listed = api.list_cluster_images(ListClusterImagesRequest {}).await?;
    Ok(html! {
        (cx.heading("The images that the cluster stores and replicates.", ui::nothing()))
        (LIST.view(cx, &listed.images, reference, |image| row(cx, image, listed.desired_copies)))
    })
}

fn reference(image: &ClusterImage) -> String {
    match image.tag.as_str() {
        "" => format!("{}@{}", familiar(&image.repository), image.digest),
        tag => format!("{}:{tag}", familiar(&image.repository)),
    }
}

fn row(cx: &Context, image: &ClusterImage, desired: u32) -> Row<6> {
    let (reference, is_tagged) = (reference(image), !image.tag.is_empty());
    let tone = match image.copies {
        0 => Tone::Bad,
        copies if copies >= desired => Tone::Good,
        _ if image.replicating => Tone::Busy,
        _ => Tone::Warning,
    };
    let cells = [
        ui::text(if is_tagged { reference.as_str() } else { familiar(&image.repository) }),
        ui::code(&format!("{:.12}", image.digest.trim_start_matches("sha256:"))),
        html! { span title=(image.nodes.join(", ")) { (tone.badge(&format!("{} of {desired}", image.copies))) } },
        ui::text(format::bytes(image.size_bytes)),
        cx.time(image.pushed_at),
        // An untagged image is listed only while it is in use.
        Action::new(Kind::RemoveImage, &reference).button_if(is_tagged && cx.caller.is_operator()),
    ];
    Row(reference, cells)
}
