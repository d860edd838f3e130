//! The services that can have canary steps: those whose old and new tasks can run side by side.

use crate::state::{State, derived::volume_binding::single_writer_sources};
use proto::model::{Problems, RolloutOrder, ServiceMode, ServiceSpec, field_path::UPDATE_CANARY_STEPS};

/// Rejects steps whose weights could not hold.
pub(super) fn check(state: &State, spec: &ServiceSpec) -> Result<(), Problems> {
    const NEED: &str = "steps run the old and the new tasks side by side";
    let has_steps = !spec.update.canary_steps.is_empty();
    let own = state.followers_of(spec);
    let joined = state.owner_of(spec).filter(|it| !it.spec.update.canary_steps.is_empty()).map(|_| spec);
    let mut followers = own.iter().map(|it| &*it.spec).filter(|_| has_steps).chain(joined);
    let message = if let Some(follower) = followers.find(|it| is_single(it)) {
        format!(
            "{NEED}, but two tasks of service {} would share a volume, port or address: remove the steps of its owner",
            follower.name
        )
    } else if !has_steps {
        return Ok(());
    } else if !state.has_gradual_releases() {
        "steps need a final upgrade: run `shoal swarm upgrade --finalize`".to_owned()
    } else if !matches!(spec.mode, ServiceMode::Replicated { .. }) {
        "steps need a replicated service: remove them, or change the mode".to_owned()
    } else if let Some(volume) = single_writer_sources(spec).next() {
        format!(
            "{NEED}, and both would write to {volume}: remove the steps, or set the label shoal.shared=true"
        )
    } else if spec.host_ports().next().is_some() {
        format!("{NEED}, and both would bind a host-mode port: remove the steps, or the port")
    } else if spec.update.order != RolloutOrder::StartFirst {
        format!("{NEED}: remove the steps, or set the update order to start-first")
    } else {
        return Ok(());
    };
    Err(Problems::one(UPDATE_CANARY_STEPS, message))
}

/// Returns whether a follower cannot have two tasks in a slot.
fn is_single(spec: &ServiceSpec) -> bool {
    single_writer_sources(spec).next().is_some()
        || spec.host_ports().next().is_some()
        || spec.task.has_fixed_address()
        || spec.task.container.confinement.mac_address.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{ServiceBuilder, TestHarness, service};

    #[test]
    fn steps_need_tasks_that_can_overlap() {
        let web = || service("web").order(RolloutOrder::StartFirst).update(|it| it.canary_steps = vec![5]);
        let check =
            |web: ServiceBuilder| check(&TestHarness::new().state, &web.build()).map_err(|it| it.to_string());
        assert_eq!(check(web()), Ok(()));
        for (web, cause) in [
            (web().global(), "a replicated service"),
            (web().volume("data"), "would write to data"),
            (web().host_port(81), "host-mode port"),
            (web().order(RolloutOrder::StopFirst), "start-first"),
        ] {
            assert!(check(web).unwrap_err().contains(cause), "{cause}");
        }
    }

    #[test]
    fn steps_need_followers_that_can_overlap_too() {
        let web = service("web").route("shop.test", 80).order(RolloutOrder::StartFirst);
        let (with_steps, writer) =
            (web.clone().update(|it| it.canary_steps = vec![5]), service("log").joins("web").volume("logs"));
        let mut harness = TestHarness::new();
        harness.create(with_steps.clone());
        assert!(
            check(&harness.state, &writer.clone().build())
                .unwrap_err()
                .to_string()
                .contains("of service log")
        );
        let mut harness = TestHarness::new();
        harness.create(web);
        harness.create(writer);
        assert!(
            check(&harness.state, &with_steps.build()).unwrap_err().to_string().contains("of service log")
        );
    }
}
