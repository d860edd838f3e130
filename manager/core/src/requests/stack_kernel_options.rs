//! Decides when Compose keys such as `cpuset` take effect.
//!
//! Version 0.2 ignored them. A file that has them must therefore deploy during an upgrade, and replace no task afterward.
//! The client warns about the services that do not get their options.

use crate::state::State;
use proto::model::{Service, ServiceSpec, StackService, StackSpec, cluster::VOLUMES_LEVEL};

/// Removes the options from the services that have none yet, unless all nodes support them. Returns whether they do.
pub(super) fn drop_unsupported(state: &State, stack: &mut StackSpec) -> bool {
    let mut nodes = state.nodes().filter_map(|node| node.description.as_ref());
    if state.cluster().is_some_and(|cluster| cluster.feature_level >= VOLUMES_LEVEL)
        && nodes.all(|node| node.feature_level >= VOLUMES_LEVEL)
    {
        return true;
    }
    for StackService { spec, .. } in &mut stack.services {
        if !state.service_named(&spec.name).is_some_and(|service| has_options(&service.spec)) {
            spec.task.container.kernel = None;
        }
    }
    false
}

/// Removes a service's first options if they alone would replace its tasks, unless the user is known to have edited them.
/// `recorded` is the service in the previous deployment, if that recorded the options.
pub(super) fn defer(spec: &mut ServiceSpec, present: &Service, recorded: Option<&StackService>) {
    let is_edited = recorded.is_some_and(|it| it.spec.task.container.kernel != spec.task.container.kernel);
    if is_edited || has_options(&present.spec) || present.revisions.iter().any(|it| has_options(&it.spec)) {
        return;
    }
    let options = spec.task.container.kernel.take();
    if spec.needs_new_tasks(&present.spec) {
        spec.task.container.kernel = options;
    }
}

fn has_options(spec: &ServiceSpec) -> bool {
    spec.task.container.kernel.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{ServiceBuilder, TestHarness, node, service, stack};

    /// Deploys the service, and returns whether it got its options.
    fn deploy(harness: &mut TestHarness, web: ServiceBuilder) -> bool {
        harness.deploy(stack("shop").service(web), false).unwrap();
        has_options(&harness.state.service_named(&"web".parse().unwrap()).unwrap().spec)
    }

    #[test]
    fn options_from_before_an_upgrade_wait_for_an_edit() {
        let web = || service("web").cpuset("0");
        for edited in [web().image("other:2"), web().cpuset("1")] {
            let mut harness = TestHarness::new();
            let id = harness.add(node(1));
            for level in [VOLUMES_LEVEL - 1, VOLUMES_LEVEL, VOLUMES_LEVEL] {
                harness.edit_node(id, |node| node.description.as_mut().unwrap().feature_level = level);
                assert!(!deploy(&mut harness, web()));
            }
            assert!(deploy(&mut harness, edited));
        }
    }

    #[test]
    fn an_added_option_applies_at_once_and_again_after_a_rollback() {
        let mut harness = TestHarness::new();
        assert!(!deploy(&mut harness, service("web")));
        assert!(deploy(&mut harness, service("web").cpuset("0")));
        harness.rollback(harness.state.service_named(&"web".parse().unwrap()).unwrap().id);
        assert!(deploy(&mut harness, service("web").cpuset("0")));
    }
}
