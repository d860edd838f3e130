//! The store without any async: the parts, and the lock that binds them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicUsize;

use tracing::warn;

use super::StoreError;
use super::catalog::Catalog;
use super::holds;
use super::image::{DiskUsage, Image, ImageDetails, ImageSummary};
use crate::disk::blobs::Blobs;
use crate::disk::fs::{FsError, create_private_folder, size_on_disk};
use crate::disk::layers::{LayerError, Layers};
use crate::disk::partial;
use crate::disk::reserve;
use crate::disk::scratch::{Scratch, StoreLock, sweep};
use crate::rules::config::{self, ImageConfig, ParsedConfig};
use crate::rules::digest::{Digest, ImageId};
use crate::rules::index::{Index, Layer, Needs, Record, TagOrigin};
use crate::rules::lookup::{self, Ambiguous, Target};
use crate::rules::platform::{self, Platform, PlatformError};
use crate::rules::recipe::{Part, Recipe};
use crate::rules::reference::Reference;
use crate::unpack::limits::{Allowance, Limits, Surplus};

/// Is an opened store.
#[derive(Debug)]
pub(crate) struct Core {
    pub root: PathBuf,
    pub blobs: Blobs,
    pub layers: Layers,
    pub catalog: Catalog,
    pub platform: Platform,
    pub limits: Limits,
    /// Holds that this daemon has released.
    pub releases: AtomicUsize,
}

impl Core {
    pub(crate) fn open(root: &Path, limits: Limits) -> Result<Self, StoreError> {
        create_private_folder(root)?;
        Scratch::prepare(root)?;
        holds::prepare(root)?;
        partial::prepare(root)?;
        let core = Self {
            root: root.to_owned(),
            blobs: Blobs::open(root)?,
            layers: Layers::open(root)?,
            catalog: Catalog::new(root),
            platform: Platform::of_this_cpu(),
            limits,
            releases: AtomicUsize::new(0),
        };
        sweep(root, &core.lock()?)?;
        reserve::keep(root);
        // Says at once if the index cannot be used.
        core.catalog.read()?;
        Ok(core)
    }

    pub(crate) fn lock(&self) -> Result<StoreLock, FsError> {
        StoreLock::take(&self.root)
    }

    pub(crate) fn scratch(&self, lock: &StoreLock) -> Result<Scratch, FsError> {
        Scratch::create(&self.root, lock)
    }

    /// Starts an operation that brings content in.
    pub(crate) fn begin(&self) -> Result<Scratch, FsError> {
        let lock = self.lock()?;
        self.scratch(&lock)
    }

    /// Keeps content from being collected while the operation runs; comes before looking what is there.
    pub(crate) fn need(&self, scratch: &Scratch, needs: &Needs) -> Result<(), FsError> {
        let lock = self.lock()?;
        scratch.need(&lock, needs)
    }

    /// Rejects an image for another OS, and warns about one for another architecture.
    pub(crate) fn check_platform(&self, image: &str, stated: &Platform) -> Result<(), PlatformError> {
        if !platform::check(&self.platform, image, stated)? {
            warn!(image, platform = %stated, node = %self.platform, "image platform does not match this node");
        }
        Ok(())
    }

    /// Unpacks a layer whose archive is in the store. All layers of the image have the same `surplus`.
    pub(crate) fn unpack(
        &self,
        scratch: &Scratch,
        part: &Part,
        surplus: &Surplus,
    ) -> Result<Layer, LayerError> {
        let (blob, diff_id, archive_size) = (part.blob.digest, part.diff_id, part.blob.size);
        // What a manifest says of its size may be wrong.
        let allowance = Allowance::new(self.blobs.size(blob)?, self.limits, surplus);
        let unpacked_size =
            self.layers.ensure(scratch, &self.blobs, blob, diff_id, &self.limits, allowance)?;
        Ok(Layer { blob, diff_id, archive_size, unpacked_size })
    }

    /// Makes images known whose content is all there; the names move from whatever had them before.
    pub(crate) fn commit(
        &self,
        scratch: &Scratch,
        images: Vec<(Recipe, Vec<Layer>, Vec<Reference>)>,
        origin: TagOrigin,
    ) -> Result<(), StoreError> {
        let lock = self.lock()?;
        let mut index = Index::clone(&*self.catalog.read()?);
        for (recipe, layers, names) in images {
            self.note_use(recipe.id);
            index.add(recipe.manifest, Record { id: recipe.id, layers }, &names);
            names.iter().for_each(|name| index.set_origin(name, origin));
        }
        Ok(self.catalog.replace(&lock, scratch, &index)?)
    }

    pub(crate) fn find(&self, index: &Index, query: &str) -> Result<Option<Target>, StoreError> {
        lookup::find(index, query)
            .map_err(|Ambiguous(matches)| StoreError::Ambiguous { query: query.to_owned(), matches })
    }

    pub(crate) fn resolve(&self, query: &str) -> Result<Option<Image>, StoreError> {
        let index = self.catalog.read()?;
        let Some(target) = self.find(&index, query)? else { return Ok(None) };
        // Who asks may be about to hold it.
        self.note_use(target.id());
        self.image(&index, target.id())
    }

    /// Returns an image by its id.
    pub(crate) fn image(&self, index: &Index, id: ImageId) -> Result<Option<Image>, StoreError> {
        let found = index.image(id).zip(self.config(id)?);
        Ok(found.map(|((manifest, record), (parsed, _))| self.to_image(index, manifest, record, parsed)))
    }

    fn to_image(&self, index: &Index, manifest: Digest, record: &Record, parsed: ParsedConfig) -> Image {
        let layers = self.layers.to_mount(&record.layers);
        Image {
            id: record.id,
            manifest,
            references: index.names_of(record.id),
            config: parsed.config,
            layers: layers.into_iter().map(|diff_id| self.layers.path(diff_id)).collect(),
            platform: parsed.platform,
        }
    }

    /// Reads the config of an image, unless another daemon removed the image since the index was read.
    pub(super) fn config(&self, id: ImageId) -> Result<Option<(ParsedConfig, Vec<u8>)>, StoreError> {
        let read = || -> Result<_, StoreError> {
            let bytes = self.blobs.read(id.0)?;
            let parsed = config::parse(&bytes).map_err(|source| StoreError::Config { id, source })?;
            Ok((parsed, bytes))
        };
        match read() {
            Err(_) if self.catalog.read()?.image(id).is_none() => Ok(None),
            done => done.map(Some),
        }
    }

    pub(crate) fn list(&self) -> Result<Vec<ImageSummary>, StoreError> {
        let index = self.catalog.read()?;
        let (mut summaries, containers) = (Vec::new(), self.container_counts()?);
        for id in index.ids() {
            // What has a name can run as an image, whatever else it says of itself.
            let is_image = |config: &ParsedConfig| !config.is_plugin || !index.names_of(id).is_empty();
            if let Some((parsed, _)) = self.config(id)?.filter(|(parsed, _)| is_image(parsed)) {
                summaries.push(summary(&index, id, &parsed.config, &containers));
            }
        }
        Ok(summaries)
    }

    pub(crate) fn inspect(&self, query: &str) -> Result<Option<ImageDetails>, StoreError> {
        let index = self.catalog.read()?;
        let Some(target) = self.find(&index, query)? else { return Ok(None) };
        let (id, containers) = (target.id(), self.container_counts()?);
        let found = index.image(id).zip(self.config(id)?);
        Ok(found.map(|((manifest, record), (parsed, bytes))| ImageDetails {
            summary: summary(&index, id, &parsed.config, &containers),
            diff_ids: record.layers.iter().map(|layer| layer.diff_id).collect(),
            layer_sizes: record.layers.iter().map(|layer| layer.unpacked_size).collect(),
            image: self.to_image(&index, manifest, record, parsed),
            raw_config: String::from_utf8_lossy(&bytes).into_owned(),
        }))
    }

    pub(crate) fn disk_usage(&self) -> Result<DiskUsage, StoreError> {
        let free = nix::sys::statvfs::statvfs(&self.root);
        let free = free.map_err(FsError::at("check the free space of", &self.root))?;
        Ok(DiskUsage {
            blobs: size_on_disk(&self.root.join("blobs"))?,
            layers: size_on_disk(&self.root.join("layers"))?,
            scratch: size_on_disk(&self.root.join("tmp"))? + size_on_disk(&self.root.join("partial"))?,
            available: free.blocks_free() * free.fragment_size(),
        })
    }
}

fn summary(
    index: &Index,
    id: ImageId,
    config: &ImageConfig,
    containers: &BTreeMap<ImageId, u32>,
) -> ImageSummary {
    let (tags, digests) = index.names_of(id).into_iter().partition(|name| name.digest().is_none());
    let (size, unique_size) = index.sizes(id);
    ImageSummary {
        id,
        tags,
        digests,
        created: config.created.clone(),
        size,
        unique_size,
        labels: config.labels.clone(),
        containers: containers.get(&id).copied().unwrap_or(0),
    }
}
