//! Stores an image that adds one layer to a base image, or that has only this layer.

use crate::{BuildError, export::write_layout, files::Packed};
use build_core::{
    cache::Blob,
    image::{self, Addition},
};
use proto::{blocking, error_chain::compact_chain};
use serde_json::{Map, Value};
use std::{fs, io, path::Path};
use worker_images::{Digest, ImageId, ImageStore, LoadError};

/// An image without its new layer.
#[derive(Default)]
pub(crate) struct NewImage {
    /// The whole config of the base image, or only the platform if there is none.
    pub base: Map<String, Value>,
    /// The descriptors in the base image's manifest.
    pub base_layers: Vec<Value>,
    /// The `config` object.
    pub config: Map<String, Value>,
    pub author: String,
    pub comment: String,
    pub created_by: String,
}

impl NewImage {
    /// Stores the image without a name. `pack` writes the layer to the file that it is given, and may block.
    pub(crate) async fn store(
        self,
        store: &ImageStore,
        pack: impl FnOnce(&Path) -> Result<Packed, BuildError> + Send + 'static,
    ) -> Result<ImageId, BuildError> {
        let staging = store.staging_dir().await.map_err(BuildError::other)?;
        let (staging, id) = blocking(move || {
            let partial = staging.path().join("layer");
            let packed = pack(&partial)?;
            let id = self.write(staging.path(), &partial, packed).map_err(BuildError::other)?;
            Ok((staging, id))
        })
        .await?;
        let loaded = store.load_layout(staging.path()).await;
        tokio::task::spawn_blocking(move || drop(staging));
        match loaded {
            Ok(_) => Ok(id),
            Err(error @ (LoadError::Store(_) | LoadError::Missing { .. })) => Err(BuildError::other(error)),
            Err(error) => Err(BuildError::Invalid(compact_chain(&error))),
        }
    }

    /// Writes an OCI layout, which omits the layers of the base image.
    fn write(self, layout: &Path, layer: &Path, packed: Packed) -> io::Result<ImageId> {
        let blobs = layout.join("blobs/sha256");
        fs::create_dir_all(&blobs)?;
        fs::rename(layer, blobs.join(hex::encode(packed.digest)))?;
        let blob =
            Blob { diff_id: packed.diff_id, digest: packed.digest, size: packed.size, max_modified_at: None };
        let created = Some(jiff::Timestamp::now().to_string());
        let additions = [Addition { created_by: &self.created_by, created, blob: Some(blob) }];

        let inherited = ["architecture", "history", "os", "os.features", "os.version", "variant"];
        let mut planned = self.base.clone();
        planned.retain(|field, _| inherited.contains(&field.as_str()));
        planned.insert("config".into(), self.config.into());
        let mut config: Value = serde_json::from_slice(&image::config(planned, &self.base, &additions))?;
        for (field, value) in [("author", &self.author), ("comment", &self.comment)] {
            if value.is_empty() {
                continue;
            }
            config[field] = value.as_str().into();
            if let Some(entry) = config["history"].as_array_mut().and_then(|history| history.last_mut()) {
                entry[field] = value.as_str().into();
            }
        }
        let config = config.to_string().into_bytes();
        let id = ImageId(Digest::of(&config));
        let manifest = image::manifest((&id.0.to_string(), config.len()), &self.base_layers, &additions);
        write_layout(layout, &config, &manifest)?;
        Ok(id)
    }
}
