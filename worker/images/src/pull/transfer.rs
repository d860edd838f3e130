//! The course of a pull: manifest, config, layers, and at last the name.

use std::sync::Arc;

use futures::{StreamExt, TryFutureExt, TryStreamExt};
use proto::{blocking, image_reference::CLUSTER_REGISTRY};
use tracing::info;

use super::download::download;
use super::flight::Flights;
use super::progress::{LayerState, Reporter};
use super::registry::Registry;
use super::{PullError, PullNames, PullOptions, peer_download};
use crate::cluster::{BlobOrigin, CatalogEntry, ClusterHandle};
use crate::disk::scratch::Scratch;
use crate::rules::config::{self, ParsedConfig};
use crate::rules::digest::Digest;
use crate::rules::document::{self, ContentKind, Descriptor, Document, DocumentError, MAX_NESTING, Manifest};
use crate::rules::index::{Layer, Needs, TagOrigin};
use crate::rules::layout;
use crate::rules::platform::Platform;
use crate::rules::recipe::{Part, Recipe};
use crate::rules::reference::Reference;
use crate::store::StoreError;
use crate::store::core::Core;
use crate::store::image::Image;
use crate::unpack::limits::Surplus;

/// How many layers come in at once: enough to fill a line, few enough not to annoy a registry.
const LAYERS_AT_ONCE: usize = 3;

/// Is a pull under way.
struct Pull {
    core: Arc<Core>,
    flights: Arc<Flights>,
    registry: Registry,
    peers: Option<(ClusterHandle, BlobOrigin)>,
    catalog_entry: Option<CatalogEntry>,
    scratch: Workplace,
    progress: Reporter,
    reference: Reference,
    kind: ContentKind,
    platform: Platform,
    names: PullNames,
    surplus: Surplus,
}

/// Owns the scratch folder together with the work on disk that uses it; it goes with the last of them.
struct Workplace(Option<Arc<Scratch>>);

impl Workplace {
    fn share(&self) -> Arc<Scratch> {
        self.0.clone().expect("only drop takes it")
    }
}

impl Drop for Workplace {
    fn drop(&mut self) {
        let scratch = self.0.take();
        // Emptying the folder blocks, and a dropped future is dropped on an async thread.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn_blocking(move || drop(scratch));
        }
    }
}

/// Pulls an image; dropping the future at any point leaves whole blobs and layers, and parts of blobs for the next pull.
pub(crate) async fn pull(
    core: Arc<Core>,
    flights: Arc<Flights>,
    reference: Reference,
    options: PullOptions,
    progress: Reporter,
) -> Result<Image, PullError> {
    let registry = Registry::of(&reference, &options);
    let catalog_entry = catalog_entry(&reference, &options).await?;
    let origin = BlobOrigin {
        reference: reference.clone(),
        in_catalog: catalog_entry.is_some(),
        auth: options.auth.clone(),
    };
    let peers = options.cluster.clone().map(|cluster| (cluster, origin));
    let begin = core.clone();
    let scratch = blocking(move || begin.begin().map_err(PullError::from)).await?;
    let scratch = Workplace(Some(Arc::new(scratch)));
    let (kind, surplus) = (options.kind, Surplus::default());
    let (platform, names) = (options.platform.unwrap_or_else(|| core.platform.clone()), options.names);
    Pull {
        core,
        flights,
        registry,
        peers,
        catalog_entry,
        scratch,
        progress,
        reference,
        kind,
        platform,
        names,
        surplus,
    }
    .run()
    .await
}

/// Returns the image's entry in the cluster's catalog, or `None` if it comes from an external registry.
async fn catalog_entry(
    reference: &Reference,
    options: &PullOptions,
) -> Result<Option<CatalogEntry>, PullError> {
    let entry = match (&options.cluster, options.catalog_entry) {
        (Some(_), Some(entry)) => Some(entry),
        _ if reference.registry() != CLUSTER_REGISTRY => return Ok(None),
        (Some(cluster), None) => cluster.find(reference).await?,
        (None, _) => None,
    };
    entry.map(Some).ok_or_else(|| PullError::NotInCluster { reference: Box::new(reference.clone()) })
}

impl Pull {
    async fn run(self) -> Result<Image, PullError> {
        let (bytes, asked_digest, manifest) = self.manifest().await?;
        document::check_size("the config", manifest.config.size).map_err(|source| self.unusable(source))?;
        self.progress.start(&manifest.layers);
        let manifest_digest = Digest::of(&bytes);
        let documents = [manifest_digest, manifest.config.digest];
        self.need(Needs { blobs: documents.into(), ..Needs::default() }).await?;
        let config = self.config(&manifest.config).await?;
        self.core.check_platform(&self.reference.to_string(), &config.platform)?;
        let recipe = Recipe::new(manifest_digest, &manifest, &config.diff_ids);
        let recipe = recipe.map_err(|source| self.unusable(source))?;
        self.need(recipe.needs()).await?;
        // A large one at the bottom must not hold up those above it.
        let mut layers: Vec<(usize, Layer)> =
            futures::stream::iter(recipe.parts.clone().into_iter().enumerate())
                .map(|(nth, part)| self.layer(part).map_ok(move |layer| (nth, layer)))
                .buffer_unordered(LAYERS_AT_ONCE)
                .try_collect()
                .await?;
        layers.sort_unstable_by_key(|(nth, _)| *nth);
        let layers: Vec<Layer> = layers.into_iter().map(|(_, layer)| layer).collect();
        let (core, scratch, unpacked) = (self.core.clone(), self.scratch.share(), layers.clone());
        blocking(move || core.layers.ensure_fixup(&scratch, &unpacked).map_err(PullError::from)).await?;
        self.finish(bytes, asked_digest, recipe, layers).await
    }

    /// Gets the manifest for this node. Also returns the digest of what the name itself stands for, which is an
    /// index if there are several variants.
    async fn manifest(&self) -> Result<(Vec<u8>, Digest, Manifest), PullError> {
        let mut bytes = match self.catalog_entry {
            Some(entry) => self.catalog_manifest(entry.digest, entry.size).await?,
            None => self.external_manifest(None).await?,
        };
        let asked_digest = Digest::of(&bytes);
        for _ in 0..=MAX_NESTING {
            match document::parse_as(self.kind, &bytes).map_err(|source| self.unusable(source))? {
                Document::Manifest(manifest) => return Ok((bytes, asked_digest, *manifest)),
                Document::Index(variants) => {
                    self.keep_index(&bytes).await?;
                    let image = self.reference.to_string();
                    let chosen = layout::pick(&self.platform, &image, variants)?;
                    bytes = match self.catalog_entry {
                        Some(_) => self.catalog_manifest(chosen.digest, chosen.size).await?,
                        None => self.external_manifest(Some(chosen.digest)).await?,
                    };
                }
            }
        }
        Err(self.unusable(DocumentError::Nested))
    }

    /// Reads the manifest with a digest, or else that of the name. Other nodes come first if the name is pinned, so that a
    /// failover needs no registry.
    async fn external_manifest(&self, digest: Option<Digest>) -> Result<Vec<u8>, PullError> {
        if let (Some((cluster, origin)), Some(pinned)) = (&self.peers, self.reference.digest())
            && let Some(bytes) = cluster.manifest(origin, digest.unwrap_or(pinned)).await
        {
            return Ok(bytes);
        }
        self.registry.manifest(digest).await
    }

    /// Stores an index for other nodes, which verify a pinned name by it. It stays as long as a name has its digest.
    async fn keep_index(&self, bytes: &[u8]) -> Result<(), PullError> {
        if self.peers.is_none() {
            return Ok(());
        }
        self.need(Needs { blobs: [Digest::of(bytes)].into(), ..Needs::default() }).await?;
        let (core, scratch, bytes) = (self.core.clone(), self.scratch.share(), bytes.to_vec());
        blocking(move || core.blobs.put(&scratch, &bytes).map(drop).map_err(PullError::from)).await
    }

    /// Reads a manifest of the cluster's catalog, which nodes exchange like any other blob.
    async fn catalog_manifest(&self, digest: Digest, size: u64) -> Result<Vec<u8>, PullError> {
        document::check_size("the manifest", size).map_err(|source| self.unusable(source))?;
        self.need(Needs { blobs: [digest].into(), ..Needs::default() }).await?;
        self.fetch(&Descriptor {
            media_type: String::new(),
            digest,
            size,
            annotations: None,
            platform: None,
        })
        .await?;
        let core = self.core.clone();
        Ok(blocking(move || core.blobs.read(digest).map_err(StoreError::from)).await?)
    }

    async fn config(&self, descriptor: &Descriptor) -> Result<ParsedConfig, PullError> {
        self.fetch(descriptor).await?;
        let (core, digest) = (self.core.clone(), descriptor.digest);
        let bytes = blocking(move || core.blobs.read(digest).map_err(StoreError::from)).await?;
        config::parse(&bytes)
            .map_err(|source| PullError::Config { reference: Box::new(self.reference.clone()), source })
    }

    /// Brings in one layer and unpacks it.
    async fn layer(&self, part: Part) -> Result<Layer, PullError> {
        let digest = part.blob.digest;
        self.fetch(&part.blob).await?;
        self.progress.report(digest, LayerState::Unpacking);
        let (core, scratch, surplus) = (self.core.clone(), self.scratch.share(), self.surplus.clone());
        let layer = blocking(move || core.unpack(&scratch, &part, &surplus).map_err(PullError::from)).await?;
        self.progress.report(digest, LayerState::Done);
        Ok(layer)
    }

    /// Downloads a blob unless it is in the store, or another pull is just bringing it there.
    async fn fetch(&self, blob: &Descriptor) -> Result<(), PullError> {
        let _turn = self.flights.turn(blob.digest).await;
        if self.core.blobs.has(blob.digest) {
            return Ok(());
        }
        let report = |received, from_peer| self.progress.received(blob.digest, received, from_peer);
        let (core, scratch, registry) = (&self.core, self.scratch.share(), &self.registry);
        match &self.peers {
            Some(peers) => peer_download::download(core, scratch, peers, registry, blob, report).await,
            None => download(core, scratch, registry, blob, |received| report(received, false)).await,
        }
    }

    async fn need(&self, needs: Needs) -> Result<(), PullError> {
        let (core, scratch) = (self.core.clone(), self.scratch.share());
        blocking(move || core.need(&scratch, &needs).map_err(PullError::from)).await
    }

    /// Makes the image known, by the name that was asked for and by the digest that it stood for.
    async fn finish(
        self,
        manifest: Vec<u8>,
        asked_digest: Digest,
        recipe: Recipe,
        layers: Vec<Layer>,
    ) -> Result<Image, PullError> {
        let id = recipe.id;
        let names = match (self.kind, self.names) {
            // Services would run a named plugin as an image. A hold keeps it.
            (ContentKind::Plugin, _) | (_, PullNames::None) => Vec::new(),
            (_, PullNames::Manifest) => vec![self.reference.at(recipe.manifest)],
            (_, PullNames::Requested) => vec![self.reference.at(asked_digest), self.reference.clone()],
        };
        let (core, scratch) = (self.core.clone(), self.scratch.share());
        let origin = match self.catalog_entry {
            Some(_) => TagOrigin::Cluster(asked_digest),
            None => TagOrigin::Registry(asked_digest),
        };
        let image = blocking(move || {
            core.blobs.put(&scratch, &manifest)?;
            core.commit(&scratch, vec![(recipe, layers, names)], origin)?;
            let index = core.catalog.read()?;
            core.image(&index, id)
        });
        let image = image.await?.ok_or(PullError::Vanished { id })?;
        info!(reference = %self.reference, %id, "image pulled");
        Ok(image)
    }

    fn unusable(&self, source: DocumentError) -> PullError {
        PullError::Document { reference: Box::new(self.reference.clone()), source }
    }
}
