//! The spec whose host access, networks and volumes a user may keep in a change of a service.

use crate::{
    queries::ownership::is_own,
    state::{ObjectId, State},
};
use proto::model::{Name, ServiceId, ServiceSpec, User, job::ONE_OFF_LABEL, stack::stack_of};

/// Returns the service's previous spec or, for a one-off job, that of its source, whose command the user could change anyway.
pub(super) fn spec<'a>(
    user: &User,
    before: &'a State,
    after: &State,
    id: ServiceId,
) -> Option<&'a ServiceSpec> {
    let (old, new) = (before.service(id).map(|it| &*it.spec), &*after.service(id)?.spec);
    // A one-off job that becomes an ordinary one keeps nothing.
    if old.is_some_and(|old| !old.is_one_off() || new.is_one_off()) {
        return old;
    }
    let name: Name = new.labels.get(ONE_OFF_LABEL).filter(|_| new.is_one_off())?.parse().ok()?;
    let source = before.service_named(&name)?;
    let grants = !source.spec.task.edge && !source.spec.is_one_off() && !source.removing;
    (grants && is_own(user, before, ObjectId::Service(source.id))).then_some(&*source.spec)
}

/// Returns the recorded specs of the service with this spec's name: the current one, and all targets of a rollback.
pub(super) fn history<'a>(state: &'a State, spec: &'a ServiceSpec) -> impl Iterator<Item = &'a ServiceSpec> {
    let own = state.service_named(&spec.name).into_iter().flat_map(|service| {
        let revisions = service.revisions.iter().map(|it| &*it.spec);
        revisions.chain(service.previous.as_ref().map(|it| &*it.spec)).chain([&*service.spec])
    });
    let stack = stack_of(&spec.labels).and_then(|name| state.stack_named(&name.parse().ok()?));
    let releases = stack.into_iter().flat_map(|stack| state.releases(stack.id));
    let released = releases.flat_map(|release| &release.spec.services).map(|it| &it.spec);
    own.chain(released).filter(|it| it.name == spec.name && !it.is_one_off())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        authz::tests::{creating, may, person},
        testing::{TestHarness, service},
    };
    use proto::model::{MountKind, UserRole};
    use std::time::Duration;

    #[test]
    fn a_one_off_job_inherits_host_access_only_from_a_service_of_the_user() {
        let bind = |path: &str| MountKind::Bind { source: path.into(), options: Default::default() };
        let mut harness = TestHarness::new();
        harness.create(service("shop_web").of_stack("shop").mount(bind("/shop")));
        harness.create(service("bank_web").of_stack("bank").mount(bind("/bank")));
        let allowed =
            [("shop_web", "/shop"), ("shop_web", "/bank"), ("bank_web", "/bank")].map(|(source, path)| {
                let job = service("shop_run").of_stack("shop").label(ONE_OFF_LABEL, source).mount(bind(path));
                let job = job.job(1, 1).bounded(|job| job.ttl = Some(Duration::from_secs(1)));
                may(&person(UserRole::Operator, &["shop"]), &harness.state, &creating(&harness, job)).is_ok()
            });
        assert_eq!(allowed, [true, false, false]);
    }
}
