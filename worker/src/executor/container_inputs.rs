//! Inputs that a container gets from its image and its node, other than networks: layers, users, mounts,
//! devices and secrets.

use super::{
    mounts::{self, MountRequest, ResolveError, Resolved, VolumeUse},
    of_node,
    pinned_image::PinnedImage,
    prepare::{Preparation, PrepareError},
    secret_mounts::{self, SecretMountsError},
};
use proto::{
    blocking,
    kept_volumes::unkept,
    model::{BindOptions, TaskReason, standalone::ContainerOptions},
};
use std::path::PathBuf;
use worker_core::{
    cdi::{ContainerEdits, HeldDevice},
    edge,
    health::Plan,
    oci_spec::{self, HostDevice, Identity, ImageConfig, OfNode, ResolvedMount, ResolvedSource},
    own_task::is_own,
};
use worker_images::{HeldImage, Image, StoreError};
use worker_runtime::{StagedMount, StagedOrigin, identify};

/// The image that a container starts from.
pub(super) enum ImageSource {
    /// One that it holds already.
    Pinned(Box<PinnedImage>),
    /// One that it still has to hold.
    Found(Box<Image>),
}

/// The inputs of one container.
pub(super) struct ContainerInputs {
    pub image_id: String,
    pub config: ImageConfig,
    /// The image's layers, the lowest first.
    pub lower_dirs: Vec<PathBuf>,
    /// How it is probed, if it is.
    pub plan: Option<Plan>,
    pub identity: Identity,
    pub of_node: OfNode,
    pub mounts: Vec<ResolvedMount>,
    /// Mounts that its shim is to make first.
    pub staged: Vec<StagedMount>,
    /// What the files of its devices say.
    pub edits: ContainerEdits,
    /// The devices that are its own.
    pub held: Vec<HeldDevice>,
}

impl<P: Fn(String, Option<TaskReason>) + Send + Sync> Preparation<'_, P> {
    /// Returns the image that a standalone container or a restarted task holds, or else finds or pulls it. That of an
    /// edge proxy is empty.
    pub(super) async fn image_source(&self) -> Result<ImageSource, PrepareError> {
        if self.task.spec.task.edge {
            return Ok(ImageSource::Pinned(Box::default()));
        }
        if is_own(self.task) || self.is_restart() {
            if let Some(held) = self.held_image().await? {
                return Ok(ImageSource::Pinned(Box::new(PinnedImage::new(held.hold, held.config))));
            }
            // Its writable layer does not fit whichever image has the tag now.
            if is_own(self.task) && self.node.runtime.dir(self.task.id).path().exists() {
                return Err(PrepareError::ImageGone);
            }
        }
        Ok(ImageSource::Found(Box::new(self.image().await?)))
    }

    /// Holds the image, and finds or creates the other inputs. `options` are those of a standalone container.
    pub(super) async fn furnish(
        &self,
        image: ImageSource,
        options: Option<&ContainerOptions>,
    ) -> Result<ContainerInputs, PrepareError> {
        let image = match image {
            ImageSource::Pinned(image) => *image,
            ImageSource::Found(image) => self.hold(*image).await?,
        };
        let plan = self.probes(image.healthcheck.clone())?.map(|plan| plan.with_shell(&image.shell));
        let lower_dirs: Vec<PathBuf> = image.layers.iter().rev().cloned().collect();
        let identity = self.identity(&image.config, &lower_dirs).await?;
        let wanted = self.task.spec.clone();
        let look_up = move || of_node::look_up(&wanted.task.container.confinement, &wanted.task.io);
        let mut of_node = blocking(look_up).await?;
        let (usage, driver) = match options {
            Some(options) => (VolumeUse::Standalone, options.volume_driver.as_str()),
            None => (VolumeUse::ServiceTask, ""),
        };
        let Resolved { mut mounts, mut staged } = self.mounts(&image, usage, driver).await?;
        let (edits, devices, held) = self.devices(&identity).await?;
        of_node.devices.retain(|one| devices.iter().all(|described| described.path != one.path));
        of_node.devices.extend(devices);
        mounts.extend(oci_spec::cdi::mounts(&edits, &mounts));
        mounts.extend(self.payloads(&identity).await?);
        if self.task.spec.task.edge {
            mounts.push(self.proxy_sockets(&mut staged).await?);
        }
        Ok(ContainerInputs {
            image_id: image.id,
            config: image.config,
            lower_dirs,
            plan,
            identity,
            of_node,
            mounts,
            staged,
            edits,
            held,
        })
    }

    /// Returns the image that the task holds already.
    pub(super) async fn held_image(&self) -> Result<Option<HeldImage>, PrepareError> {
        let held = self.node.images.held(&self.task.id.to_string()).await;
        held.map_err(|source| PrepareError::Hold {
            image: self.task.spec.task.container.image.clone(),
            source,
        })
    }

    /// Keeps the image's content until the task is removed.
    pub(super) async fn hold(&self, mut image: Image) -> Result<PinnedImage, PrepareError> {
        let mut was_removed = false;
        loop {
            match self.node.images.hold(image.id, &self.task.id.to_string()).await {
                Ok(hold) => return Ok(PinnedImage::new(hold, image.config)),
                // It had to make room at that very moment.
                Err(StoreError::NotFound { .. }) if !was_removed => was_removed = true,
                Err(source) => {
                    let image = self.task.spec.task.container.image.clone();
                    return Err(PrepareError::Hold { image, source });
                }
            }
            image = self.image().await?;
        }
    }

    async fn identity(&self, config: &ImageConfig, lower_dirs: &[PathBuf]) -> Result<Identity, PrepareError> {
        if self.task.spec.task.edge {
            return Ok(edge::identity());
        }
        let container = &self.task.spec.task.container;
        let user = config.user_of(container).map(str::to_owned);
        let (groups, layers) = (container.groups.clone(), lower_dirs.to_vec());
        let found = blocking(move || identify(&layers, user.as_deref(), &groups)).await;
        found.map_err(|source| PrepareError::Identity { image: container.image.clone(), source })
    }

    /// Returns the mount through which an edge proxy reaches the daemon. It is staged like a bind mount, so that it is not
    /// idmapped: the run directory is on tmpfs, where that needs Linux 6.3.
    async fn proxy_sockets(&self, staged: &mut Vec<StagedMount>) -> Result<ResolvedMount, PrepareError> {
        let proxies = self.node.proxies.clone();
        let directory =
            blocking(move || proxies.create_directory()).await.map_err(PrepareError::ProxySockets)?;
        let path = self.node.runtime.dir(self.task.id).staged(staged.len());
        let BindOptions { propagation, recursion, .. } = BindOptions::default();
        let (at, origin) = (path.clone(), StagedOrigin::Path(directory));
        staged.push(StagedMount { at, origin, subpath: None, propagation, is_containers: false });
        let source = ResolvedSource::Bind { path, propagation, recursion };
        Ok(ResolvedMount { target: edge::SOCKET_DIRECTORY.to_owned(), read_only: true, source })
    }

    /// Finds or creates the sources of the task's mounts.
    pub(super) async fn mounts(
        &self,
        image: &PinnedImage,
        usage: VolumeUse,
        volume_driver: &str,
    ) -> Result<Resolved, PrepareError> {
        let (node, task, spec) = (self.node.clone(), self.task.id, self.task.spec.clone());
        let paths = unkept(&spec, image.config.uncovered_volumes(&spec.task.container.mounts));
        if usage == VolumeUse::ServiceTask && !paths.is_empty() {
            return Err(ResolveError::Unkept { paths: paths.join(", ") }.into());
        }
        let (config, layers, driver) = (image.config.clone(), image.layers.clone(), volume_driver.to_owned());
        let resolve = move || {
            let container = node.runtime.dir(task);
            let request = MountRequest {
                task,
                container: &container,
                mounts: &spec.task.container.mounts,
                image: &config,
                layers: &layers,
                usage,
                volume_driver: &driver,
            };
            mounts::resolve(&node.volumes, &node.bind_sources, &request)
        };
        Ok(blocking(resolve).await?)
    }

    /// What the container needs for the devices that are its own, and their files.
    async fn devices(
        &self,
        identity: &Identity,
    ) -> Result<(ContainerEdits, Vec<HostDevice>, Vec<HeldDevice>), PrepareError> {
        if self.task.generic.is_empty() {
            return Ok(Default::default());
        }
        let (devices, task) = (self.node.devices.clone(), self.task.clone());
        let owner = (identity.uid, identity.gid);
        blocking(move || -> Result<_, PrepareError> {
            let (edits, held) = devices.give(&task)?;
            let files = of_node::described(&edits, owner)?;
            Ok((edits, files, held))
        })
        .await
    }

    /// The secrets and configs, once the managers have told them.
    async fn payloads(&self, identity: &Identity) -> Result<Vec<ResolvedMount>, PrepareError> {
        let lacking =
            self.node.payloads.known().borrow().lacks(self.task).map(|(kind, used)| (kind, &used.name));
        if let Some((kind, name)) = lacking {
            (self.progress)(format!("waiting for {kind} {name} from the managers"), None);
        }
        let files = self.node.payloads.files(self.task, &self.node.description);
        let mut files = self.unless_cancelled(files).await?.map_err(SecretMountsError::from)?;
        for file in files.iter_mut().filter(|file| file.uid == proto::model::PayloadUse::CONTAINER_USER) {
            (file.uid, file.gid) = (identity.uid, identity.gid);
        }
        Ok(secret_mounts::write(self.node, self.task, files).await?)
    }
}
