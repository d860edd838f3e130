//! Inputs that a container gets from its image and its node, other than networks: layers, users, mounts,
//! devices and secrets.

use super::{
    mounts::{self, Resolved},
    of_node,
    prepare::{Preparation, PrepareError},
    secret_mounts::{self, SecretMountsError},
};
use crate::blocking::blocking;
use std::path::PathBuf;
use worker_core::{
    cdi::{ContainerEdits, HeldDevice},
    health::Plan,
    oci_spec::{self, HostDevice, Identity, ImageConfig, OfNode, ResolvedMount},
};
use worker_images::{Hold, Image, StoreError};
use worker_runtime::{StagedMount, identify};

/// All of it.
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

impl<P: Fn(String) + Send + Sync> Preparation<'_, P> {
    /// Holds the image, and finds or makes the rest.
    pub(super) async fn furnish(&self, image: Image) -> Result<ContainerInputs, PrepareError> {
        let (image, Hold { layers, .. }) = self.held(image).await?;
        let plan = self.probes(image.config.healthcheck.clone())?;
        let plan = plan.map(|plan| plan.with_shell(&image.config.shell));
        let image_id = image.id.to_string();
        let config = image_config(image);
        let mut lower_dirs = layers.clone();
        lower_dirs.reverse();
        let identity = self.identity(&config, &lower_dirs).await?;
        let wanted = self.task.spec.clone();
        let look_up = move || of_node::look_up(&wanted.task.container.confinement, &wanted.task.io);
        let mut of_node = blocking(look_up).await?;
        let Resolved { mut mounts, staged } = self.mounts(&config, layers).await?;
        let (edits, devices, held) = self.devices(&identity).await?;
        of_node.devices.retain(|one| devices.iter().all(|described| described.path != one.path));
        of_node.devices.extend(devices);
        mounts.extend(oci_spec::cdi::mounts(&edits, &mounts));
        mounts.extend(self.payloads().await?);
        Ok(ContainerInputs {
            image_id,
            config,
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

    /// Has the image stay as long as the task needs it.
    async fn held(&self, mut image: Image) -> Result<(Image, Hold), PrepareError> {
        let mut was_removed = false;
        loop {
            match self.node.images.hold(image.id, &self.task.id.to_string()).await {
                Ok(hold) => return Ok((image, hold)),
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
        let container = &self.task.spec.task.container;
        let user = config.user_of(container).map(str::to_owned);
        let (groups, layers) = (container.groups.clone(), lower_dirs.to_vec());
        let found = blocking(move || identify(&layers, user.as_deref(), &groups)).await;
        found.map_err(|source| PrepareError::Identity { image: container.image.clone(), source })
    }

    async fn mounts(&self, config: &ImageConfig, layers: Vec<PathBuf>) -> Result<Resolved, PrepareError> {
        let (node, id, config) = (self.node.clone(), self.task.id, config.clone());
        let (spec, dir) = (self.task.spec.clone(), self.node.runtime.dir(id));
        let resolve = move || {
            mounts::resolve(
                &node.volumes,
                &node.bind_sources,
                &dir,
                id,
                &spec.task.container.mounts,
                &config,
                &layers,
            )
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
    async fn payloads(&self) -> Result<Vec<ResolvedMount>, PrepareError> {
        let lacking =
            self.node.payloads.known().borrow().lacks(self.task).map(|(kind, used)| (kind, &used.name));
        if let Some((kind, name)) = lacking {
            (self.progress)(format!("waiting for {kind} {name} from the managers"));
        }
        let files = self.node.payloads.files(self.task, &self.node.description);
        let files = self.unless_cancelled(files).await?.map_err(SecretMountsError::from)?;
        Ok(secret_mounts::write(self.node, self.task, files).await?)
    }
}

/// What the image says, in the words of the spec's rules.
fn image_config(image: Image) -> ImageConfig {
    let config = image.config;
    let given = |text: String| Some(text).filter(|text| !text.is_empty());
    ImageConfig {
        env: config.env,
        entrypoint: config.entrypoint,
        cmd: config.cmd,
        user: given(config.user),
        workdir: given(config.working_dir),
        stop_signal: config.stop_signal,
        labels: config.labels,
        volumes: config.volumes,
    }
}
