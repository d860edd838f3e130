//! The volumes of all nodes, as a list and in detail.

use super::{
    listing::{Listing, Row},
    sizes,
};
use docker_core::times::rfc3339;
use gotmpl::Value;
use proto::wire::{ClusterVolume, cluster_volume::Status};
use serde::Serialize;
use std::collections::BTreeMap;

/// The columns of `volume ls --cluster`.
pub const LISTING: Listing = Listing {
    fields: &[
        ("Name", "VOLUME NAME"),
        ("Node", "NODE"),
        ("NodeID", "NODE ID"),
        ("Driver", "DRIVER"),
        ("Owner", "OWNER"),
        ("Status", "STATUS"),
        ("Size", "SIZE"),
        ("Services", "SERVICES"),
    ],
    table: "{{.Name}}\t{{.Node}}\t{{.Owner}}\t{{.Status}}\t{{.Size}}\t{{.Services}}",
    quiet: "{{.Name}}",
};

/// Returns the row of one copy.
pub fn row(copy: &ClusterVolume) -> Row {
    let volume = Inspected::from(copy);
    let suffix = if volume.reachable || copy.status() == Status::Lost { "" } else { " (unreachable)" };
    Row::from([
        ("Name", Value::from(volume.name)),
        ("Node", Value::from(volume.node)),
        ("NodeID", Value::from(volume.node_id)),
        ("Driver", Value::from(volume.driver)),
        ("Owner", Value::from(volume.owner)),
        ("Status", Value::from(format!("{}{suffix}", volume.status))),
        ("Size", Value::from(volume.size.map_or_else(|| "N/A".to_owned(), sizes::decimal))),
        ("Services", Value::from(volume.services.join(", "))),
    ])
}

/// One copy, as `volume inspect` prints it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Inspected {
    name: String,
    node: String,
    #[serde(rename = "NodeID")]
    node_id: String,
    reachable: bool,
    created_at: Option<String>,
    driver: String,
    labels: BTreeMap<String, String>,
    owner: String,
    status: &'static str,
    size: Option<u64>,
    services: Vec<String>,
    containers: u32,
}

impl From<&ClusterVolume> for Inspected {
    fn from(copy: &ClusterVolume) -> Self {
        let volume = copy.volume.clone().unwrap_or_default();
        Self {
            name: volume.name,
            node: copy.hostname.clone(),
            node_id: copy.node_id.clone(),
            reachable: !copy.is_unreachable,
            created_at: (volume.created_at > 0).then(|| rfc3339(volume.created_at)),
            driver: volume.driver,
            labels: volume.labels.into_iter().collect(),
            owner: if copy.is_owner_ambiguous { "(ambiguous)".to_owned() } else { copy.stack.clone() },
            status: match copy.status() {
                Status::Unspecified => "untracked",
                Status::Unused => "unused",
                Status::Imported => "imported",
                Status::Used => "used",
                Status::Abandoned => "abandoned",
                Status::Lost => "lost",
            },
            size: volume.size_bytes,
            services: copy.services.clone(),
            containers: volume.containers,
        }
    }
}
