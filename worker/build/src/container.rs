//! `diff`, `export` and `commit` of a container in any state.

use crate::{
    BuildError,
    files::{self, LayeredTree},
    new_image::NewImage,
};
use build_core::{
    commit::{changed_env_first, container_config, merge},
    planner::apply_changes,
    tree::Entry,
};
use proto::{
    blocking,
    wire::{CommitContainerRequest, FileChange, file_change},
};
use serde_json::{Map, Value};
use std::{io::Write, sync::Arc};
use tokio_util::sync::CancellationToken;
use worker::ContainerFiles;
use worker_images::{Digest, Image, ImageId, ImageStore};

/// Lists the paths that differ from the image, sorted.
pub async fn diff(container: Arc<ContainerFiles>) -> Result<Vec<FileChange>, BuildError> {
    let cancel = CancellationToken::new();
    let _cancel_on_drop = cancel.clone().drop_guard();
    blocking(move || {
        let image = LayeredTree::new(container.image_layers().to_vec());
        let changes =
            files::changes(container.writable_layer(), &image, &|entry| unmap(&container, entry), &cancel);
        container.check_exists().map_err(BuildError::other)?;
        let to_wire = |(path, kind): (Vec<u8>, file_change::Kind)| FileChange {
            kind: kind.into(),
            path: format!("/{}", String::from_utf8_lossy(&path)),
        };
        Ok(changes.map_err(BuildError::other)?.into_iter().map(to_wire).collect())
    })
    .await
}

/// Writes the root file system, without mounts, as a tar archive. `output` may block.
pub async fn export(
    container: Arc<ContainerFiles>,
    mut output: impl Write + Send + 'static,
) -> Result<(), BuildError> {
    blocking(move || {
        let packed = container
            .with_root(|root| files::pack_root(root, &mut output, &|entry| unmap(&container, entry)));
        container.check_exists().map_err(BuildError::other)?;
        packed.map_err(BuildError::other)?.map_err(BuildError::other)
    })
    .await
}

/// Creates an image without a name from a container and its image `base`.
pub async fn commit(
    store: &ImageStore,
    container: Arc<ContainerFiles>,
    base: &Image,
    request: &CommitContainerRequest,
) -> Result<ImageId, BuildError> {
    let overrides: Map<String, Value> = match request.config_json.as_str() {
        "" => Map::new(),
        json => serde_json::from_str(json)
            .map_err(|error| BuildError::Invalid(format!("invalid config: {error}")))?,
    };
    let manifest = document(store, base.manifest).await?;
    let base = document(store, base.id.0).await?;
    let defaults = base.get("config").and_then(Value::as_object).cloned().unwrap_or_default();
    let config = container_config(defaults, container.spec(), container.options());
    let changed =
        apply_changes(merge(config.clone(), overrides), &request.changes).map_err(BuildError::Invalid)?;
    let image = NewImage {
        base,
        base_layers: manifest.get("layers").and_then(Value::as_array).cloned().unwrap_or_default(),
        created_by: command(&config),
        config: changed_env_first(changed, &config),
        author: request.author.clone(),
        comment: request.comment.clone(),
    };
    let (cancel, should_pause) = (CancellationToken::new(), !request.no_pause);
    let _cancel_on_drop = cancel.clone().drop_guard();
    image
        .store(store, move |blob| {
            let upper = container.writable_layer();
            let pack = || files::pack_writable_layer(upper, blob, &|entry| unmap(&container, entry), &cancel);
            let packed =
                if should_pause { container.while_paused(pack).map_err(BuildError::other)? } else { pack() };
            container.check_exists().map_err(BuildError::other)?;
            packed.map_err(BuildError::other)
        })
        .await
}

fn unmap(container: &ContainerFiles, entry: &mut Entry) {
    (entry.uid, entry.gid) = container.unmap_owner(entry.uid, entry.gid);
    for (name, value) in &mut entry.xattrs {
        *value = container.unmap_xattr(name, std::mem::take(value));
    }
}

/// Reads a config or a manifest.
async fn document(store: &ImageStore, digest: Digest) -> Result<Map<String, Value>, BuildError> {
    let removed = || BuildError::other("the container's image was removed: pull or load it again");
    let path = store.blob_file(digest).ok_or_else(removed)?;
    let bytes = tokio::fs::read(path).await.map_err(BuildError::other)?;
    serde_json::from_slice(&bytes).map_err(BuildError::other)
}

/// Returns the container's command, which Docker records as the origin of the layer.
fn command(config: &Map<String, Value>) -> String {
    let words = config.get("Cmd").and_then(Value::as_array).into_iter().flatten();
    words.filter_map(Value::as_str).collect::<Vec<_>>().join(" ")
}
