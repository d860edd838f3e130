//! Changes the mode of a stack's service. The slots of two modes have nothing in common, so a new service takes the name.

use super::{
    port_access,
    route::Claims,
    service,
    stack::{Action, NewIds, StackObject, Work},
};
use crate::{routes, state::Change, updater};
use proto::{
    model::{Problems, Service, ServiceSpec, StackSpec, field_path::MODE},
    wire::ErrorObject,
};
use std::sync::Arc;

impl Work {
    /// Removes `present`, and creates a service with `spec`.
    pub(super) fn replace_service(
        &mut self,
        stack: &StackSpec,
        present: &Service,
        spec: &ServiceSpec,
        ids: &NewIds,
    ) -> Option<()> {
        let subject = ErrorObject::new("service", &spec.name);
        if let Some(mount) =
            present.spec.task.container.mounts.iter().find(|it| it.kept_anonymous().is_some())
        {
            let message = format!(
                "the mode cannot change, because the anonymous volume at {} belongs to a slot: copy its data to a named volume \
                 first, or remove the service with `shoal service rm {}`",
                mount.target, spec.name
            );
            self.problems.0.extend(Problems::one(MODE.labeled(""), message).within(&subject).0);
            return None;
        }
        let mut after = routes::with_stack_label_routes(&self.scratch, stack, spec.clone());
        self.problems
            .take_within(&subject, port_access::resolve(&self.scratch, Some(&present.spec), &mut after))?;
        self.take(Ok::<_, Problems>(service::remove(present, self.now)), &subject);
        let id = *ids.services.get(&spec.name)?;
        let mut created = service::create_with(&self.scratch, id, after.clone(), Claims::Deferred, self.now);
        for change in created.iter_mut().flat_map(|it| &mut it.changes) {
            if let Change::PutService(new) = change {
                new.registry_login.clone_from(&present.registry_login);
                // A rollout monitors the new tasks, and makes the proxies hold requests until one serves.
                new.rollout = (!spec.mode.is_job()).then(|| updater::first_rollout(self.now));
            }
        }
        let object =
            StackObject::Service { before: Some(present.spec.clone()), after: Some(Arc::new(after)) };
        self.take_located(created, &subject).then(|| self.note(&spec.name, Action::Update, object))
    }
}
