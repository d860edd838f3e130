//! The services that can have canary steps: those whose old and new tasks can run side by side.

use crate::state::{State, derived::volume_binding::single_writer_sources};
use proto::model::{Problems, RolloutOrder, ServiceMode, ServiceSpec, field_path::UPDATE_CANARY_STEPS};

/// Rejects steps whose weights could not hold.
pub(super) fn check(state: &State, spec: &ServiceSpec) -> Result<(), Problems> {
    const NEED: &str = "steps run the old and the new tasks side by side";
    let message = if spec.update.canary_steps.is_empty() {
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
}
