//! The registry credentials that apply to an image.

use crate::state::State;
use proto::{
    convert::registry_of,
    model::{RegistryLogin, Service, Task},
};

/// Returns the credentials for a task's image.
pub fn login_for<'a>(state: &'a State, task: &Task) -> Option<&'a RegistryLogin> {
    login_of(state, state.service(task.service).map(AsRef::as_ref), &task.spec.task.container.image)
}

/// Returns the credentials for an image: the service's own, or else the cluster's.
pub fn login_of<'a>(
    state: &'a State,
    service: Option<&'a Service>,
    image: &str,
) -> Option<&'a RegistryLogin> {
    let registry = registry_of(image);
    let own = service.and_then(|service| service.registry_login.as_ref());
    let shared = || Some(&state.cluster()?.registry_logins.get(registry)?.login);
    own.filter(|login| login.registry == registry).or_else(shared)
}
