//! Checks the security options of services against the permissions in the cluster's settings.

use super::service::ServiceError;
use crate::state::State;
use proto::{
    image_reference::Parts,
    model::{Permission, Service, ServiceSpec, field_path::Field, permission::words},
};
use std::collections::BTreeSet;

/// Refuses a spec that asks for what the cluster does not let it have. What a service has already is not asked for
/// again by a change that leaves its tasks as they are, such as that of its scale.
pub(super) fn check(
    state: &State,
    present: Option<&Service>,
    spec: &ServiceSpec,
) -> Result<(), ServiceError> {
    if present.is_some_and(|service| service.spec.task.runs_as(&spec.task)) {
        return Ok(());
    }
    if is_swarm_cronjob(&spec.task.container.image.to_string()) {
        return Err(ServiceError::SwarmCronjob);
    }
    Ok(check_allowed(state, spec.task.container.needs())?)
}

fn is_swarm_cronjob(image: &str) -> bool {
    Parts::split(image).name.rsplit('/').next() == Some("swarm-cronjob")
}

/// Says that the cluster does not let its containers be confined less in some way.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{options}: not allowed by the cluster settings: omit it, or run `{command}` first")]
pub struct NotAllowed {
    /// What asks for it.
    options: String,
    /// What would allow it.
    command: String,
}

impl NotAllowed {
    /// Returns the field of the first option.
    pub(super) fn field(&self) -> Option<Field> {
        Field::of_flag(&self.options)
    }
}

/// Refuses options that need a permission which the cluster does not give.
pub(super) fn check_allowed(
    state: &State,
    needs: impl Iterator<Item = (Permission, &'static str)>,
) -> Result<(), NotAllowed> {
    let allowed = state.cluster().map(|cluster| cluster.spec.allowed.clone()).unwrap_or_default();
    let (lacking, options): (BTreeSet<Permission>, Vec<&str>) =
        needs.filter(|(permission, _)| !allowed.contains(permission)).unzip();
    if lacking.is_empty() {
        return Ok(());
    }
    // The list that is given replaces the present one.
    let command =
        format!("shoal swarm update --allow {}", words(&allowed.union(&lacking).copied().collect()));
    Err(NotAllowed { options: options.join(", "), command })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        requests::service::create,
        testing::{ServiceBuilder, TestHarness, node, service, stack},
        updater::GoBack,
    };
    use proto::model::{Confinement, ServiceId};

    fn allow(harness: &mut TestHarness, allowed: &[Permission]) {
        harness.edit_cluster(|cluster| cluster.spec.allowed = allowed.iter().copied().collect());
    }

    #[test]
    fn swarm_cronjob_is_rejected() {
        let state = TestHarness::new().state;
        for (image, is_rejected) in [
            ("crazymax/swarm-cronjob:1", true),
            ("host:5000/swarm-cronjob", true),
            ("swarm-cronjob/job", false),
        ] {
            let checked = check(&state, None, &service("cron").image(image).build());
            assert_eq!(matches!(checked, Err(ServiceError::SwarmCronjob)), is_rejected, "{image}");
        }
    }

    fn privileged() -> ServiceBuilder {
        service("open").confined(Confinement { privileged: true, ..Default::default() })
    }

    #[test]
    fn the_command_that_would_allow_a_service_keeps_what_is_allowed() {
        let mut harness = TestHarness::new();
        allow(&mut harness, &[Permission::Unconfined]);
        let spec =
            service("open").confined(Confinement { privileged: true, host_pid: true, ..Default::default() });
        let refused = create(&harness.state, ServiceId::from_bits(9), spec.build(), harness.now).unwrap_err();
        let expected = "--privileged, --pid host: not allowed by the cluster settings: omit it, or run \
                        `shoal swarm update --allow host-namespaces,privileged,unconfined` first";
        assert_eq!(refused.to_string(), expected);
    }

    #[test]
    fn a_service_that_is_not_allowed_any_more_runs_on_and_can_be_scaled() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        allow(&mut harness, &[Permission::Privileged]);
        let id = harness.create(privileged());
        harness.settle();
        allow(&mut harness, &[]);
        harness.scale(id, 2);
        harness.fail_one(id);
        harness.settle();
        assert_eq!(harness.live(id).len(), 2);
        let present = harness.service(id);
        let mut spec = ServiceSpec::clone(&present.spec);
        spec.task.container.image = "other".into();
        let refused = check(&harness.state, Some(&present), &spec);
        assert!(matches!(refused, Err(ServiceError::NotAllowed(_))), "{refused:?}");
    }

    #[test]
    fn a_spec_that_is_not_allowed_any_more_is_not_brought_back() {
        let mut harness = TestHarness::new();
        allow(&mut harness, &[Permission::Privileged]);
        let id = harness.create(privileged());
        harness.update(id, |spec| spec.task.container.confinement.privileged = false);
        allow(&mut harness, &[]);
        let refused = harness.go_back(id, GoBack::default()).unwrap_err();
        assert!(refused.contains("--allow privileged"), "{refused}");
        allow(&mut harness, &[Permission::Privileged]);
        assert_eq!(harness.go_back(id, GoBack::default()), Ok(()));
    }

    #[test]
    fn a_stack_is_refused_as_its_services_are() {
        let mut harness = TestHarness::new();
        let refused = harness.deploy(stack("shop").service(privileged()), false).unwrap_err();
        assert!(
            refused.contains("service open: --privileged") && refused.contains("--allow privileged"),
            "{refused}"
        );
    }
}
