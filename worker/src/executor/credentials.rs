//! Memory-only store of registry credentials for the images of this node's tasks.

use proto::{
    model::{RegistryLogin, TaskId},
    wire,
};
use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};
use worker_images::{BasicAuth, Reference};

/// The logins that came with tasks.
#[derive(Debug, Default)]
pub(crate) struct CredentialStore(Mutex<BTreeMap<TaskId, RegistryLogin>>);

impl CredentialStore {
    /// Takes the logins out of assignments, and forgets those of tasks that are not this node's any more.
    pub(crate) fn take(&self, told: &mut wire::Assignments) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if told.full {
            known.clear();
        }
        known.retain(|task, _| !told.remove.iter().any(|gone| gone.parse() == Ok(*task)));
        for task in &mut told.put {
            if let (Some(login), Ok(id)) = (task.registry_login.take(), task.id.parse()) {
                known.insert(id, login.into());
            }
        }
    }

    /// Who asks for a task's image; nobody in particular if the login is another registry's.
    pub(crate) fn of(&self, task: TaskId, image: &Reference) -> Option<BasicAuth> {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let login = known.get(&task).filter(|login| login.registry == image.registry())?;
        Some(BasicAuth { username: login.username.clone(), password: login.password.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_is_told_to_its_own_registry_only_and_forgotten_with_the_task() {
        let task = TaskId::from_bits(7);
        let login = wire::RegistryLogin {
            registry: "r.example:5000".into(),
            username: "eve".into(),
            password: "hunter2".into(),
        };
        let put = wire::Task { id: task.to_string(), registry_login: Some(login), ..Default::default() };
        let mut told = wire::Assignments { full: true, put: vec![put], ..Default::default() };
        let logins = CredentialStore::default();
        logins.take(&mut told);
        assert_eq!(told.put[0].registry_login, None);
        let of = |image: &str| logins.of(task, &image.parse().unwrap()).map(|auth| auth.username);
        assert_eq!(of("r.example:5000/app:1").as_deref(), Some("eve"));
        assert_eq!((of("app:1"), of("r.example/app:1")), (None, None));
        logins.take(&mut wire::Assignments { remove: vec![task.to_string()], ..Default::default() });
        assert_eq!(of("r.example:5000/app:1"), None);
    }
}
