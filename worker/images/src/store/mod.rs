//! The image store: the async edge around the work on disk.

pub mod catalog;
pub(crate) mod core;
pub mod holds;
pub mod image;
mod reclaiming;
pub mod refreshing;
mod remote_lookup;
pub mod removing;
pub mod saving;
pub mod sharing;
pub mod staging;
pub(crate) mod usage;

use proto::blocking;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use self::catalog::CatalogError;
use self::core::Core;
use self::holds::{HeldImage, Hold};
use self::image::{DiskUsage, Image, ImageDetails, ImageSummary};
use self::refreshing::TagChecks;
use self::remote_lookup::LookupCache;
use self::removing::{Pruned, RemoveError, Removed};
use self::saving::SaveError;
use crate::disk::blobs::BlobError;
use crate::disk::fs::FsError;
use crate::load::{LoadCheck, LoadError, Loaded};
use crate::pull::flight::Flights;
use crate::pull::progress::PullProgress;
use crate::pull::push::{PushStep, Pushed, push};
use crate::pull::{PullError, PullOptions};
use crate::rules::config::{ConfigError, ImageConfig};
use crate::rules::digest::{DiffId, ImageId};
use crate::rules::index::TagOrigin;
use crate::rules::reference::Reference;
use crate::rules::removal::ImageUse;
use crate::unpack::limits::Limits;

/// Says why the store cannot answer.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// There is no such image.
    #[error("image `{query}` not found in the store: load or pull it first")]
    NotFound {
        /// What was asked for.
        query: String,
    },
    /// The beginning of several ids.
    #[error("image ID prefix `{query}` is ambiguous, use a longer prefix: {}", list(matches))]
    Ambiguous {
        /// What was asked for.
        query: String,
        /// The ids that begin with it.
        matches: Vec<ImageId>,
    },
    /// A name for a hold that cannot be a file's name.
    #[error(
        "invalid hold owner `{owner}`: expected 1 to 128 letters, digits, `-`, `_` or `.`, not starting with `.`"
    )]
    Owner {
        /// What was given.
        owner: String,
    },
    /// A layer was removed by other means than this store.
    #[error("layer {layer} of image {id} is missing from the image store: load or pull the image again")]
    LayerMissing {
        /// The image.
        id: ImageId,
        /// The layer.
        layer: DiffId,
    },
    /// A hold holds something else.
    #[error("hold `{path}` is corrupt: remove it if its container no longer exists")]
    HoldDamaged {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        #[source]
        source: serde_json::Error,
    },
    /// The config of an image cannot be used.
    #[error("cannot use image {id}")]
    Config {
        /// The image.
        id: ImageId,
        /// What is wrong.
        #[source]
        source: ConfigError,
    },
    /// The index cannot be used.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    /// A blob cannot be used.
    #[error(transparent)]
    Blob(#[from] BlobError),
    /// The operating system refused.
    #[error(transparent)]
    Fs(#[from] FsError),
    /// The async runtime ended while work on disk was waiting for a thread.
    #[error("the daemon is shutting down")]
    ShuttingDown,
}

fn list(ids: &[ImageId]) -> String {
    let ids: Vec<String> = ids.iter().map(ImageId::to_string).collect();
    ids.join(", ")
}

/// Keeps the images of this host. Clones share one store; other processes may share its folder too.
#[derive(Clone)]
pub struct ImageStore {
    core: Arc<Core>,
    flights: Arc<Flights>,
    tag_checks: Arc<TagChecks>,
    lookups: Arc<LookupCache>,
}

impl ImageStore {
    /// Opens the store in `root`, creating it if need be and removing what crashed processes left.
    pub async fn open(root: &Path) -> Result<Self, StoreError> {
        Self::open_with(root, Limits::default()).await
    }

    /// Opens the store in `root` with other limits for what a single archive may unpack to.
    pub async fn open_with(root: &Path, limits: Limits) -> Result<Self, StoreError> {
        let root = root.to_owned();
        let core = blocking(move || Core::open(&root, limits)).await?;
        Ok(Self {
            core: Arc::new(core),
            flights: Arc::default(),
            tag_checks: Arc::default(),
            lookups: Arc::default(),
        })
    }

    /// Loads the images of a docker-archive or OCI layout tar, plain or compressed by gzip or zstd.
    ///
    /// All of them become known at once, or none. A load whose future is dropped still runs to its end.
    pub async fn load(&self, archive: impl Read + Send + 'static) -> Result<Vec<Loaded>, LoadError> {
        self.run(move |core| core.load(archive)).await
    }

    /// Loads an archive for a user with limited rights. No name is visible before `check` has accepted all images, and the
    /// archive must contain every layer, so that it cannot refer to those of other users.
    pub async fn load_checked(
        &self,
        archive: impl Read + Send + 'static,
        check: LoadCheck,
    ) -> Result<Vec<Loaded>, LoadError> {
        self.run(move |core| core.load_checked(archive, Some(check))).await
    }

    /// Loads the images of an OCI layout that lies unpacked in a folder.
    pub async fn load_layout(&self, folder: &Path) -> Result<Vec<Loaded>, LoadError> {
        let folder = folder.to_owned();
        self.run(move |core| core.load_layout(&folder)).await
    }

    /// Pulls an image from its registry, for this node's platform, and gives it the names it was asked for by.
    ///
    /// The manifest is always asked for, so a moved tag is noticed; content that is there is not fetched again.
    /// Callers that ask for the same at the same time share one transfer. It ends when all of them are dropped; the next one goes
    /// on at the byte.
    pub async fn pull(
        &self,
        reference: &Reference,
        options: &PullOptions,
        progress: impl FnMut(&PullProgress) + Send,
    ) -> Result<Image, Arc<PullError>> {
        self.flights.pull(self.core.clone(), reference, options, progress).await
    }

    /// Finds an image by name, id, or unambiguous beginning of its id.
    pub async fn resolve(&self, query: &str) -> Result<Option<Image>, StoreError> {
        let query = query.to_owned();
        self.run(move |core| core.resolve(&query)).await
    }

    /// Lists all images, in the order of their ids.
    pub async fn list(&self) -> Result<Vec<ImageSummary>, StoreError> {
        self.run(Core::list).await
    }

    /// Tells everything about an image that [`ImageStore::resolve`] would find.
    pub async fn inspect(&self, query: &str) -> Result<Option<ImageDetails>, StoreError> {
        let query = query.to_owned();
        self.run(move |core| core.inspect(&query)).await
    }

    /// Removes a name, or an image with its last name, by the rules of `docker image rm`.
    ///
    /// `in_use` tells what this daemon's containers do with an image; it is called under the store's lock and
    /// must not call the store. A hold of any other daemon counts as a stopped container: `force` overrides
    /// it, and the layers stay until it is released.
    pub async fn remove(
        &self,
        query: &str,
        force: bool,
        in_use: impl Fn(ImageId) -> ImageUse + Send + 'static,
    ) -> Result<Removed, RemoveError> {
        let query = query.to_owned();
        self.run(move |core| core.remove(&query, force, &in_use)).await
    }

    /// Removes the unused images that have no tag, or `all` unused images. `in_use` is as in [`ImageStore::remove`].
    pub async fn prune(
        &self,
        all: bool,
        in_use: impl Fn(ImageId) -> ImageUse + Send + 'static,
    ) -> Result<Pruned, StoreError> {
        self.prune_matching(all, |_| true, in_use).await
    }

    /// Prunes like [`ImageStore::prune`], but only the images whose config `matches`.
    pub async fn prune_matching(
        &self,
        all: bool,
        matches: impl Fn(&ImageConfig) -> bool + Send + 'static,
        in_use: impl Fn(ImageId) -> ImageUse + Send + 'static,
    ) -> Result<Pruned, StoreError> {
        self.run(move |core| core.prune(all, &matches, &in_use)).await
    }

    /// Removes what no image needs, and then images that nothing uses until so many bytes are free, those first that were used
    /// longest ago.
    ///
    /// Those stay that a hold needs, that were pulled or used a moment ago, and that were loaded from an archive: these can't
    /// be pulled again.
    pub async fn make_room(&self, bytes: u64, now: SystemTime) -> Result<Pruned, StoreError> {
        self.run(move |core| core.make_room(bytes, now)).await
    }

    /// The folder of the store.
    pub fn root(&self) -> &Path {
        &self.core.root
    }

    /// Writes images, by names or ids, to an archive that [`ImageStore::load`] and `docker load` read.
    pub async fn save(
        &self,
        queries: Vec<String>,
        archive: impl Write + Send + 'static,
    ) -> Result<(), SaveError> {
        self.run(move |core| core.save(&queries, archive)).await
    }

    /// Sends an image to the registry of its name, telling of each of its parts.
    pub async fn push(
        &self,
        name: &Reference,
        options: &PullOptions,
        tell: impl FnMut(PushStep) + Send,
    ) -> Result<Pushed, PullError> {
        let query = name.to_string();
        let image = self.run(move |core| core.sending(&query)).await?;
        push(name, options, &image, tell).await?;
        let (name, id, manifest) = (name.clone(), image.id, image.digest);
        self.run(move |core| core.record_push(&name, id, manifest, TagOrigin::Registry)).await?;
        Ok(Pushed { id, manifest, size: image.manifest.len() as u64 })
    }

    /// Gives an image a further name, which moves from whatever had it before.
    pub async fn tag(&self, query: &str, name: &Reference) -> Result<(), StoreError> {
        let (query, name) = (query.to_owned(), name.clone());
        self.run(move |core| core.tag(&query, &name)).await
    }

    /// Keeps the layers of an image for `owner`, usually a container's id, until it releases them.
    ///
    /// A hold is durable: it outlasts this daemon, as containers do. Holding again replaces the former hold.
    pub async fn hold(&self, id: ImageId, owner: &str) -> Result<Hold, StoreError> {
        let owner = owner.to_owned();
        self.run(move |core| core.hold(id, &owner)).await
    }

    /// Returns the image that `owner` holds, even if it has been removed by force. `None` if there is no hold, or if an
    /// earlier version has collected the config.
    pub async fn held(&self, owner: &str) -> Result<Option<HeldImage>, StoreError> {
        let owner = owner.to_owned();
        self.run(move |core| core.held(&owner)).await
    }

    /// Ends a hold, if there is one, and collects what only it kept.
    pub async fn release(&self, owner: &str) -> Result<(), StoreError> {
        let owner = owner.to_owned();
        self.run(move |core| core.release(&owner)).await
    }

    /// Lists the holds of all daemons, so that one can release those of containers it no longer has.
    pub async fn holds(&self) -> Result<Vec<Hold>, StoreError> {
        self.run(Core::holds).await
    }

    /// Tells how much of the disk the store takes.
    pub async fn disk_usage(&self) -> Result<DiskUsage, StoreError> {
        self.run(Core::disk_usage).await
    }

    async fn run<T, E>(&self, work: impl FnOnce(&Core) -> Result<T, E> + Send + 'static) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<StoreError> + Send + 'static,
    {
        let core = self.core.clone();
        blocking(move || work(&core)).await
    }
}
