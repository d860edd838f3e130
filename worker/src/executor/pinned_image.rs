//! The image that a container was created from, whatever has become of its tag.

use super::node::Node;
use proto::model::TaskId;
use std::{collections::BTreeSet, path::PathBuf, sync::Arc};
use worker_core::oci_spec::ImageConfig;
use worker_images::{Hold, StoreError};

/// An image that a container holds.
#[derive(Debug, Clone, Default)]
pub(crate) struct PinnedImage {
    /// Its ID, as `sha256:...`.
    pub id: String,
    /// The defaults for the container's process.
    pub config: ImageConfig,
    /// Its exposed ports, as `PORT/PROTOCOL`.
    pub exposed_ports: BTreeSet<String>,
    /// Its health check, in Docker's format.
    pub healthcheck: Option<serde_json::Value>,
    /// The shell of health checks in shell form.
    pub shell: Vec<String>,
    /// Its layers, topmost first.
    pub layers: Vec<PathBuf>,
}

impl PinnedImage {
    pub(super) fn new(hold: Hold, image: worker_images::ImageConfig) -> Self {
        let given = |text: String| Some(text).filter(|text| !text.is_empty());
        Self {
            id: hold.image.to_string(),
            config: ImageConfig {
                env: image.env,
                entrypoint: image.entrypoint,
                cmd: image.cmd,
                user: given(image.user),
                workdir: given(image.working_dir),
                stop_signal: image.stop_signal,
                labels: image.labels,
                volumes: image.volumes,
            },
            exposed_ports: image.exposed_ports,
            healthcheck: image.healthcheck,
            shell: image.shell,
            layers: hold.layers,
        }
    }
}

/// Returns the image of a container, or `None` if it holds none.
pub(crate) async fn find(node: &Arc<Node>, id: TaskId) -> Result<Option<PinnedImage>, StoreError> {
    let held = node.images.held(&id.to_string()).await?;
    Ok(held.map(|held| PinnedImage::new(held.hold, held.config)))
}
