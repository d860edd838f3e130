//! Finds the image of a task: the local one, a newer one under the same tag, or one that has to be pulled.

use super::prepare::{Preparation, PrepareError};
use proto::{error_chain::Chain, model::PULLING_IMAGE};
use tracing::warn;
use worker_core::own_task::is_own;
use worker_images::{Image, LayerState, PullOptions, PullProgress, Reference};

impl<P: Fn(String) + Send + Sync> Preparation<'_, P> {
    /// Returns the task's image, and pulls it if it is missing.
    ///
    /// For the task of a service, a tag that came from a registry is checked first, with the local image as the
    /// fallback. A standalone container uses the local image, as with Docker's `--pull missing`.
    pub(super) async fn image(&self) -> Result<Image, PrepareError> {
        let image = &self.task.spec.task.container.image;
        let local = self.node.images.resolve(image).await;
        let local = local.map_err(|source| PrepareError::Resolve { image: image.clone(), source })?;
        match (local, image.parse::<Reference>()) {
            (Some(local), Ok(tag)) if !is_own(self.task) => Ok(self.refresh(&tag).await?.unwrap_or(local)),
            (Some(local), _) => Ok(local),
            (None, Ok(reference)) => self.pull(&reference).await,
            (None, Err(source)) => Err(PrepareError::Reference { image: image.clone(), source }),
        }
    }

    /// Returns the new image of a tag that has moved in its registry.
    async fn refresh(&self, tag: &Reference) -> Result<Option<Image>, PrepareError> {
        let options = self.pull_options(tag);
        let refresh = self.node.images.refresh(tag, &options, self.progress_reporter());
        Ok(self.unless_cancelled(refresh).await?.unwrap_or_else(|error| {
            warn!(task = %self.task.id, image = %tag, error = %Chain(&error), "cannot update tag; using the local image");
            None
        }))
    }

    async fn pull(&self, reference: &Reference) -> Result<Image, PrepareError> {
        let image = &self.task.spec.task.container.image;
        (self.progress)(format!("{PULLING_IMAGE} {image}"));
        let options = self.pull_options(reference);
        let pull = self.node.images.pull(reference, &options, self.progress_reporter());
        self.unless_cancelled(pull)
            .await?
            .map_err(|source| PrepareError::Pull { image: image.clone(), source })
    }

    fn pull_options(&self, reference: &Reference) -> PullOptions {
        PullOptions { auth: self.node.registry_logins.of(self.task.id, reference), ..self.node.pull.clone() }
    }

    /// Returns a callback that updates the task's status message whenever a layer is complete.
    fn progress_reporter(&self) -> impl FnMut(&PullProgress) + Send {
        let image = &self.task.spec.task.container.image;
        let mut reported = None;
        move |progress: &PullProgress| {
            let done = progress.layers.iter().filter(|layer| layer.state == LayerState::Done).count();
            let total = progress.layers.len();
            if reported.replace((done, total)) != Some((done, total)) && total > 0 {
                (self.progress)(format!("{PULLING_IMAGE} {image}: {done} of {total} layers"));
            }
        }
    }
}
