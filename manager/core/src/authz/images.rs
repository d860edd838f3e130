//! The images that a user who is limited to stacks may run.
//!
//! A node has one image store for all stacks, and runs a stored image without credentials. So the leader authorizes the reference
//! when it enters a spec.

use crate::{
    images::access,
    queries::{credentials::login_of, find, ownership::is_own},
    state::{
        ObjectId, State,
        records::catalog::{ImageName, is_internal},
    },
};
use proto::{
    convert::{check_image_reference, registry_of},
    image_reference::{Parts, canonical_name},
    model::{RegistryLogin, User},
};

/// The image that a request sets on a service.
#[derive(Debug, Clone)]
pub struct RequestedImage {
    /// The name or ID of the service, which need not exist.
    pub service: String,
    /// The unvalidated reference.
    pub image: String,
    /// The credentials in the request.
    pub login: Option<RegistryLogin>,
}

/// An image that its registry must serve before a request is accepted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RegistryCheck {
    /// The reference.
    pub image: String,
    /// The credentials that the service's tasks would pull with.
    pub login: Option<RegistryLogin>,
}

/// Returns the check that an external image needs, unless a service of the user already runs its repository. An image that was
/// published from a manager has no registry and no owner. Other rules cover internal names, IDs and invalid references.
pub fn registry_check(user: &User, state: &State, requested: &RequestedImage) -> Option<RegistryCheck> {
    let image = requested.image.as_str();
    if user.stacks.is_empty() {
        return None;
    }
    let is_published =
        |image: &str| ImageName::parse(image).is_some_and(|name| state.catalog().resolve(&name).is_some());
    let wanted = repository(image);
    if check_image_reference(image).is_err()
        || may_be_id(image)
        || is_internal(&wanted)
        || is_published(image)
    {
        return None;
    }
    let is_own_service = |id| is_own(user, state, ObjectId::Service(id));
    let mut running =
        state.services().filter(|it| is_own_service(it.id)).map(|it| it.spec.task.container.image.as_str());
    if running.any(|image| repository(image) == wanted && !is_published(image)) {
        return None;
    }
    let service = find::service(state, &requested.service).ok().filter(|it| is_own_service(it.id));
    let given = requested.login.as_ref().filter(|login| login.registry == registry_of(image));
    let login = given.or_else(|| login_of(state, service.map(AsRef::as_ref), image)).cloned();
    Some(RegistryCheck { image: image.to_owned(), login })
}

/// Describes an image that a limited user may not set, whatever its registry allows.
pub(super) fn foreign(user: &User, image: &str) -> Option<String> {
    if may_be_id(image) {
        return Some(format!("image {image} (it can match any image's ID: write NAME:TAG)"));
    }
    let name = repository(image);
    (is_internal(&name) && access::check_read(user, &name).is_err())
        .then(|| format!("image {name} (its name must start with `shoal.internal/STACK/`)"))
}

/// Whether a node would look up a reference as an image ID or a prefix of one. The result differs by node, so it has no owner.
fn may_be_id(image: &str) -> bool {
    let digits = image.strip_prefix("sha256:").unwrap_or(image);
    !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn repository(image: &str) -> String {
    canonical_name(Parts::split(image).name)
}
