//! Access to repositories, for users and for nodes.

use super::tracker::Scope;
use crate::{
    queries::credentials::login_for,
    state::{
        State, checks_repositories,
        records::{
            catalog::ImageName,
            catalog_change::CatalogChange,
            project_archives::{self, used_by},
        },
    },
};
use proto::{
    image_reference::{CLUSTER_REGISTRY, to_component},
    model::{Name, NodeId, RegistryLogin, ServiceSpec, Task, TaskState, User, UserRole},
};
use std::{collections::BTreeSet, sync::Arc};

/// The number of a service's tasks that are searched for a node with their image.
const TASKS_SEARCHED_MAX: usize = 256;

/// The reason why a user may not use a repository.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum AccessDenied {
    #[error("{user} is a viewer, and changing images requires an operator")]
    ReadOnly { user: Name },
    #[error("repository {repository} is out of scope: {user} may only use {allowed}")]
    OutOfScope { user: Name, repository: String, allowed: String },
}

/// Checks that a user may read a repository. A user who is limited to stacks has `shoal.internal/STACK/` only.
pub fn check_read(user: &User, repository: &str) -> Result<(), AccessDenied> {
    let prefixes: Vec<String> = user
        .stacks
        .iter()
        .map(|stack| match user.stack_prefixes.contains(stack) {
            true => format!("{CLUSTER_REGISTRY}/{stack}"),
            false => format!("{CLUSTER_REGISTRY}/{}/", to_component(stack.as_str())),
        })
        .collect();
    // `shoal.internal/NAME` belongs to no stack, even if a pattern matches it.
    let is_in_stack = repository.matches('/').count() > 1;
    if prefixes.is_empty() || is_in_stack && prefixes.iter().any(|prefix| repository.starts_with(prefix)) {
        return Ok(());
    }
    let allowed = format!("names that start with {}", prefixes.join(" or "));
    Err(AccessDenied::OutOfScope { user: user.name.clone(), repository: repository.to_owned(), allowed })
}

/// Checks that a user may write to a repository.
pub fn check_write(user: &User, repository: &str) -> Result<(), AccessDenied> {
    if user.level < UserRole::Operator {
        return Err(AccessDenied::ReadOnly { user: user.name.clone() });
    }
    if project_archives::owner(repository).is_some_and(|stack| user.has_stack(stack)) {
        return Ok(());
    }
    check_read(user, repository)
}

/// Checks every repository that a user's change reads or writes.
pub fn check_change(user: &User, change: &CatalogChange) -> Result<(), AccessDenied> {
    if let CatalogChange::MountBlob { from, .. } = change {
        check_read(user, from)?;
    }
    change.repository().map_or(Ok(()), |repository| check_write(user, repository))
}

/// Whether a node is a manager, which may read the whole catalog.
pub fn is_manager(state: &State, node: NodeId) -> bool {
    state.node(node).is_some_and(|node| node.manager.is_some())
}

/// Whether a node may read a repository of the catalog. A worker needs a task that uses it.
pub fn node_may_read(state: &State, node: NodeId, repository: &str) -> bool {
    is_manager(state, node) || tasks_using(state, node, repository).next().is_some()
}

/// Returns the scope in which a node shares the blobs of an external image, if it has a task with these credentials for it.
pub fn external_scope(
    state: &State,
    node: NodeId,
    repository: &str,
    login: Option<RegistryLogin>,
) -> Option<Scope> {
    let has_task = tasks_using(state, node, repository).any(|task| login_for(state, task) == login.as_ref());
    has_task.then(|| Scope::External { repository: repository.to_owned(), login })
}

/// Returns some nodes that have run a pinned image which `node` needs, with the same credentials. Unlike the tracker's hints, they
/// are known after an election.
pub fn nodes_with_image(
    state: &State,
    node: NodeId,
    repository: &str,
    login: Option<&RegistryLogin>,
) -> BTreeSet<NodeId> {
    let needed = tasks_using(state, node, repository)
        .filter(|task| task.status.state < TaskState::Running && login_for(state, task) == login);
    let images: BTreeSet<&str> =
        needed.map(|task| task.spec.task.container.image.as_str()).filter(|it| it.contains('@')).collect();
    let has_image = |spec: &ServiceSpec| images.contains(spec.task.container.image.as_str());
    let services = state
        .services()
        .filter(|it| has_image(&it.spec) || it.previous.as_ref().is_some_and(|it| has_image(&it.spec)));
    let tasks = services.flat_map(|service| state.tasks_of(service.id).take(TASKS_SEARCHED_MAX));
    let has_run = |task: &&Arc<Task>| {
        task.status.running_at.is_some() && has_image(&task.spec) && login_for(state, task) == login
    };
    let is_checking = |node: &NodeId| {
        state
            .node(*node)
            .and_then(|it| it.description.as_ref())
            .is_some_and(|it| checks_repositories(it.feature_level))
    };
    tasks.filter(has_run).filter_map(|task| task.node).filter(is_checking).collect()
}

fn tasks_using<'a>(
    state: &'a State,
    node: NodeId,
    repository: &'a str,
) -> impl Iterator<Item = &'a Arc<Task>> {
    state.tasks_on(node).filter(move |task| {
        !task.status.state.is_terminal()
            && used_by(&task.spec)
                .chain(project_archives::sent_with(&task.spec))
                .chain(ImageName::parse(&task.spec.task.container.image))
                .any(|name| name.repository == repository)
    })
}
