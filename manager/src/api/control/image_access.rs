//! Verifies at their registries that a user who is limited to stacks may pull the external images of a request.

use super::ControlService;
use futures::future::try_join_all;
use manager_core::authz::{RegistryCheck, RequestedImage, registry_check};
use proto::model::{Name, RegistryLogin, ServiceSpec};
use std::collections::{BTreeMap, BTreeSet};
use tonic::Status;

/// The number of images of one request that are checked at once.
const CONCURRENT_CHECKS_MAX: usize = 8;

/// Returns the image of a spec. `logins` has the request's credentials by service.
pub(super) fn requested_image(spec: &ServiceSpec, logins: &BTreeMap<Name, RegistryLogin>) -> RequestedImage {
    let (service, image) = (spec.name.to_string(), spec.task.container.image.clone());
    RequestedImage { service, image, login: logins.get(&spec.name).cloned() }
}

impl ControlService {
    /// Publishes the images that are local to the manager that received the request, and authorizes the others.
    pub(super) async fn admit_images(&self, images: Vec<RequestedImage>) -> Result<(), Status> {
        let Some(author) = self.store.author() else { return Ok(()) };
        let references: BTreeSet<String> = images.iter().map(|it| it.image.clone()).collect();
        self.images.publish(author, references).await?;
        let Some(user) = &author.person else { return Ok(()) };
        let checks: BTreeSet<RegistryCheck> = {
            let state = self.store.latest();
            images.iter().filter_map(|image| registry_check(user, &state, image)).collect()
        };
        for batch in Vec::from_iter(checks).chunks(CONCURRENT_CHECKS_MAX) {
            let pending: Vec<_> = batch.iter().map(|check| self.check_at_registry(check)).collect();
            try_join_all(pending).await?;
        }
        Ok(())
    }

    async fn check_at_registry(&self, check: &RegistryCheck) -> Result<(), Status> {
        self.registries.check_access(check).await.map_err(|cause| {
            Status::permission_denied(format!(
                "cannot verify your access to image {} ({cause}): a user who is limited to stacks can run an external image \
                 only if its registry serves it; check the name, pass --with-registry-auth, or push it to shoal.internal/STACK/",
                check.image
            ))
        })
    }
}
