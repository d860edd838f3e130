//! Logins of registries: those of a service are kept beside its spec, and the cluster has some for all services, so that no task
//! is replaced for them and nobody sees them.

use crate::state::{Change, Expect, ObjectId, State, Transaction};
use proto::{
    convert::{ImageReferenceError, check_image_reference, registry_of},
    image_reference::CLUSTER_REGISTRY,
    model::{Cluster, Name, RegistryLogin, Service, SharedLogin, Timestamp},
};
use std::collections::BTreeMap;

/// The most registries that the cluster has logins for: all of them are written whenever one is.
const SHARED_MAX: usize = 100;

/// Says why the cluster can't have a login, or lose one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SharedLoginError {
    /// Not the name of a registry.
    #[error(transparent)]
    Registry(#[from] ImageReferenceError),
    /// The cluster's own registry.
    #[error("{CLUSTER_REGISTRY} is the cluster's own registry, and nodes need no credentials for it")]
    Internal,
    /// Nobody would ask.
    #[error("registry credentials require a username and a password or token")]
    Empty,
    /// There is none.
    #[error("the cluster has no credentials for registry {0}: see `shoal registry ls`")]
    NotFound(String),
    /// There is no room.
    #[error("the cluster has reached the limit of credentials for {SHARED_MAX} registries: remove some")]
    TooMany,
    /// It is being made.
    #[error("the cluster is initializing; try again")]
    NoCluster,
}

/// Gives all services a login, in place of the one that there was for its registry.
pub fn share(state: &State, login: RegistryLogin, now: Timestamp) -> Result<Transaction, SharedLoginError> {
    let cluster = state.cluster().ok_or(SharedLoginError::NoCluster)?;
    let image = format!("{}/any", login.registry);
    check_image_reference(&image)?;
    if registry_of(&image) != login.registry {
        return Err(ImageReferenceError::Host(login.registry).into());
    }
    if login.registry == CLUSTER_REGISTRY {
        return Err(SharedLoginError::Internal);
    }
    if login.username.is_empty() || login.password.is_empty() {
        return Err(SharedLoginError::Empty);
    }
    let mut changed = Cluster::clone(cluster);
    changed.registry_logins.insert(login.registry.clone(), SharedLogin { login, updated_at: now });
    if changed.registry_logins.len() > SHARED_MAX {
        return Err(SharedLoginError::TooMany);
    }
    Ok(Transaction::of_cluster(changed, now))
}

/// Forgets the login for a registry.
pub fn unshare(state: &State, registry: &str, now: Timestamp) -> Result<Transaction, SharedLoginError> {
    let mut changed = Cluster::clone(state.cluster().ok_or(SharedLoginError::NoCluster)?);
    if changed.registry_logins.remove(registry).is_none() {
        return Err(SharedLoginError::NotFound(registry.chars().take(80).collect()));
    }
    Ok(Transaction::of_cluster(changed, now))
}

/// Gives services, by name, the logins for their images: those that a transaction changes, and others that have another one.
/// A service that is not named keeps what it has.
pub fn give(state: &State, transaction: &mut Transaction, logins: &BTreeMap<Name, RegistryLogin>) {
    let mut rest = logins.clone();
    for change in &mut transaction.changes {
        if let Change::PutService(service) = change
            && let Some(login) = rest.remove(&service.spec.name)
        {
            service.registry_login = Some(login);
        }
    }
    for (name, login) in rest {
        let Some(service) = state.service_named(&name) else { continue };
        if service.registry_login.as_ref() != Some(&login) {
            transaction
                .expect
                .push(Expect { object: ObjectId::Service(service.id), version: service.version });
            let service = Service { registry_login: Some(login), ..Service::clone(service) };
            transaction.changes.push(Change::PutService(Box::new(service)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        queries::credentials::login_for,
        requests::service::update,
        testing::{TestHarness, node, service},
    };
    use proto::model::Timestamp;

    fn login(password: &str) -> RegistryLogin {
        let (registry, username) = ("r.example".to_owned(), "eve".to_owned());
        RegistryLogin { registry, username, password: password.to_owned() }
    }

    #[test]
    fn a_login_comes_beside_the_spec_and_replaces_no_task() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let web = harness.create(service("web").replicas(1));
        harness.settle();
        let tasks =
            |harness: &TestHarness| harness.state.tasks_of(web).map(|task| task.id).collect::<Vec<_>>();
        let before = tasks(&harness);
        for password in ["one", "two"] {
            let present = harness.state.service(web).unwrap().clone();
            let spec = (*present.spec).clone();
            let updated = update(&harness.state, &present, present.version, spec, Timestamp(1));
            let mut transaction = updated.unwrap();
            give(&harness.state, &mut transaction, &[(present.spec.name.clone(), login(password))].into());
            harness.state.apply(&transaction).unwrap();
            assert_eq!(harness.state.service(web).unwrap().registry_login, Some(login(password)));
            harness.settle();
            assert_eq!(tasks(&harness), before);
        }
        let mut alone = Transaction::default();
        let name = harness.state.service(web).unwrap().spec.name.clone();
        give(&harness.state, &mut alone, &[(name.clone(), login("two"))].into());
        assert!(alone.changes.is_empty(), "it has that one");
        give(&harness.state, &mut alone, &[(name, login("three"))].into());
        assert_eq!(alone.changes.len(), 1);
    }

    #[test]
    fn a_services_own_login_goes_before_the_clusters_and_neither_replaces_tasks() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let web = harness.create(service("web").image("r.example/app:1").replicas(1));
        harness.settle();
        let asks = |harness: &TestHarness| {
            let task = harness.state.tasks_of(web).next().unwrap();
            (task.id, login_for(&harness.state, task).map(|login| login.password.clone()))
        };
        let (task, nobody) = asks(&harness);
        assert_eq!(nobody, None);
        for password in ["one", "two"] {
            let shared = share(&harness.state, login(password), harness.now).unwrap();
            harness.apply(&shared);
            harness.settle();
            assert_eq!(asks(&harness), (task, Some(password.to_owned())));
        }
        let mut own = Transaction::default();
        let name = harness.service(web).spec.name.clone();
        give(&harness.state, &mut own, &[(name, login("own"))].into());
        harness.apply(&own);
        assert_eq!(asks(&harness), (task, Some("own".to_owned())));
        let gone = unshare(&harness.state, "r.example", harness.now).unwrap();
        harness.apply(&gone);
        let again = unshare(&harness.state, "r.example", harness.now);
        assert_eq!(again, Err(SharedLoginError::NotFound("r.example".to_owned())));
    }

    #[test]
    fn what_is_no_login_is_refused() {
        let harness = TestHarness::new();
        let refused = |harness: &TestHarness, login| share(&harness.state, login, harness.now).unwrap_err();
        for registry in ["", "example", "r.example/team", "index.docker.io", "https://r.example"] {
            let named = RegistryLogin { registry: registry.to_owned(), ..login("one") };
            assert!(matches!(refused(&harness, named), SharedLoginError::Registry(_)), "{registry}");
        }
        assert_eq!(refused(&harness, login("")), SharedLoginError::Empty);
        let internal = RegistryLogin { registry: CLUSTER_REGISTRY.to_owned(), ..login("one") };
        assert_eq!(refused(&harness, internal), SharedLoginError::Internal);
    }

    #[test]
    fn an_image_that_comes_back_has_the_login_of_its_own_registry_back() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let web = harness.create(service("web").image("r.example/app:1"));
        let update = |harness: &mut TestHarness, image: &str, login: RegistryLogin| {
            let present = harness.service(web);
            let mut spec = (*present.spec).clone();
            spec.task.container.image = image.to_owned();
            let mut transaction =
                update(&harness.state, &present, present.version, spec, harness.now).unwrap();
            give(&harness.state, &mut transaction, &[(present.spec.name.clone(), login)].into());
            harness.apply(&transaction);
            harness.settle();
        };
        update(&mut harness, "r.example/app:1", login("one"));
        let elsewhere = RegistryLogin { registry: "other.example".to_owned(), ..login("two") };
        update(&mut harness, "other.example/app:1", elsewhere.clone());
        harness.rollback(web);
        assert_eq!(harness.service(web).registry_login, Some(login("one")));
        harness.settle();
        harness.rollback(web);
        assert_eq!(harness.service(web).registry_login, Some(elsewhere));
    }
}
