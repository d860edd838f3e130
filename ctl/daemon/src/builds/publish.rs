//! Tags and pushes a built image.

use super::names::Names;
use crate::{
    distribution::catalog::Actor,
    images::{cluster_push, of_store, push::of_push, registries::Registries, withdraw::withdraw},
    node::Node,
};
use builder::{Client, Progress};
use manager::clock::Clock;
use manager_core::{
    images::replication,
    state::{
        State,
        records::{
            catalog::{ImageName, is_internal},
            catalog_collection::PUSH_GRACE,
        },
    },
};
use proto::{model::Timestamp, wire};
use tonic::Status;
use worker_images::{BasicAuth, ImageId, ImageStore, PushState, PushStep, Reference};

/// Publishes the image of one build.
pub(super) struct Publisher<'a> {
    pub node: &'a Node,
    pub store: &'a ImageStore,
    pub actor: Actor,
    pub client: &'a Client,
}

impl Publisher<'_> {
    /// Returns the result without its `node` and `source_digest`.
    pub(super) async fn publish(&self, id: ImageId, names: &Names) -> Result<wire::BuildResult, Status> {
        if self.client.canceled().is_cancelled() {
            return Err(Status::cancelled("the build was canceled"));
        }
        let image_id = id.to_string();
        let image = self.store.resolve(&image_id).await.map_err(|error| of_store(&error))?;
        let image = image.ok_or_else(|| {
            Status::aborted(format!("image {id} was removed right after it was built: build it again"))
        })?;
        crate::images::events::emit(self.node, self.store, "create", id, None).await;
        let mut references = Vec::new();
        for tag in &names.tags {
            if !image.references.contains(tag) {
                self.store.tag(&image_id, tag).await.map_err(|error| of_store(&error))?;
            }
            crate::images::events::tagged(self.node, id, tag);
            references.push(tag.familiar());
        }
        for tag in names.tags.iter().filter(|_| names.push) {
            let progress = self.client.step(format!("pushing {}", tag.familiar())).await;
            let pushed = if is_internal(&tag.name()) {
                unless_canceled(self.client, self.push_to_cluster(id, tag)).await
            } else {
                unless_canceled(self.client, self.push_to_registry(tag, &progress)).await
            };
            end(progress, pushed).await?;
        }
        if let Some(repository) = &names.repository {
            let pinned = repository.at(image.manifest);
            let manager = self.node.snapshot().and_then(|snapshot| snapshot.manager);
            if !manager.is_some_and(|manager| is_stored(&manager.store().snapshot(), &pinned, Clock::wall()))
            {
                let progress = self.client.step(format!("pushing {}", repository.name())).await;
                let pushed = unless_canceled(self.client, self.push_to_cluster(id, &pinned)).await;
                end(progress, pushed).await?;
            } else if !image.references.contains(&pinned) {
                // A name with a digest makes the local copy collectable.
                self.store.tag(&image_id, &pinned).await.map_err(|error| of_store(&error))?;
            }
            references.push(pinned.to_string());
        }
        Ok(wire::BuildResult {
            image_id,
            digest: image.manifest.to_string(),
            references,
            ..Default::default()
        })
    }

    async fn push_to_cluster(&self, id: ImageId, name: &Reference) -> Result<(), Status> {
        cluster_push::push_image(self.node, self.store, self.actor, &id.to_string(), name).await.map(drop)
    }

    /// Only root falls back to the cluster's credentials, as in `image push`. Users get those for pulls alone.
    async fn push_to_registry(&self, tag: &Reference, progress: &Progress) -> Result<(), Status> {
        let login = self.client.credentials(tag.registry()).await?;
        let auth = login.map(|login| BasicAuth { username: login.username, password: login.password });
        let options = match (auth, self.actor.user) {
            (None, None) => Registries::of(self.node).options(tag, None),
            (auth, _) => Registries::of(self.node).options_as(auth),
        };
        let report = |blob: PushStep| {
            let sent = match blob.state {
                PushState::Pushing { sent } => sent,
                PushState::Pushed | PushState::Exists => blob.size,
            };
            progress.transfer(&blob.digest.to_string(), sent, blob.size);
        };
        self.store.push(tag, &options, report).await.map_err(|error| of_push(&error))?;
        withdraw(self.node, self.actor, tag).await
    }
}

/// Runs `work` until the client goes away.
async fn unless_canceled<T>(
    client: &Client,
    work: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let canceled = client.canceled();
    tokio::select! {
        result = work => result,
        () = canceled.cancelled() => Err(Status::cancelled("the build was canceled")),
    }
}

/// Ends a step with its result.
pub(super) async fn end<T>(progress: Progress, result: Result<T, Status>) -> Result<T, Status> {
    let error = result.as_ref().err().map(|status| status.message().to_owned()).unwrap_or_default();
    progress.end(wire::BuildStepEnd { error, ..Default::default() }).await;
    result
}

/// Whether the catalog has a copy of an image, and will keep it until a deployment can refer to it.
fn is_stored(state: &State, pinned: &Reference, now: Timestamp) -> bool {
    let Some(name) = ImageName::parse(&pinned.to_string()) else { return false };
    let Some((digest, stored)) = state.catalog().resolve(&name) else { return false };
    let is_in_use = || {
        let mut services = state.services().filter(|service| !service.removing);
        services.any(|service| ImageName::parse(&service.spec.task.container.image).as_ref() == Some(&name))
    };
    let is_kept = now.since(stored.pushed_at) < PUSH_GRACE / 2 || is_in_use();
    is_kept && replication::copies(state, &state.catalog().content(&name.repository, digest)) > 0
}
