//! One writer for a local volume with the label `shoal.anywhere`. It binds no slot, but a replacement may get the same node.

use crate::{
    queries::budget,
    state::{State, derived::volume_binding},
};
use proto::model::{Mount, MountKind, ServiceId, ServiceSpec, SlotKey, mount_options::ANYWHERE_LABEL};

/// Returns whether a task of `spec` could write to the same copy as the slot's current task, which must then stop first.
///
/// A budget that covers all replicas takes precedence: such services are valid, and stop-first could never update them.
pub(super) fn blocks_replacement(
    state: &State,
    service: ServiceId,
    slot: SlotKey,
    spec: &ServiceSpec,
) -> bool {
    let is_written = |volume: &str| {
        state
            .tasks_in(service, slot)
            .any(|task| task.is_runnable() && volume_binding::is_exclusive(&task.spec.task, volume))
    };
    spec.task.container.mounts.iter().filter_map(unbound_volume).any(is_written)
        && !budget::covers_all_replicas(spec)
}

fn unbound_volume(mount: &Mount) -> Option<&str> {
    let MountKind::Volume { options, .. } = &mount.kind else { return None };
    volume_binding::written(mount).filter(|_| options.says(ANYWHERE_LABEL) && !options.is_elsewhere())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};
    use proto::model::{DesiredState, RolloutOrder, VolumeOptions, mount_options::SHARED_LABEL};

    #[test]
    fn start_first_does_not_overlap_the_writers_of_an_unbound_volume() {
        let web = |name: &str, labels: &[&str]| {
            let labels = labels.iter().map(|&label| (label.to_owned(), "true".to_owned())).collect();
            let options = VolumeOptions { labels, ..VolumeOptions::default() };
            service("web")
                .mount(MountKind::Volume { name: Some(name.into()), options })
                .order(RolloutOrder::StartFirst)
        };
        for (case, web, running) in [
            ("replica", web("cache", &[ANYWHERE_LABEL]), 0),
            ("global", web("cache", &[ANYWHERE_LABEL]).global(), 0),
            ("shared", web("cache", &[ANYWHERE_LABEL, SHARED_LABEL]), 2),
            ("one for each task", web("cache-{{.Task.ID}}", &[ANYWHERE_LABEL]), 2),
            ("full budget", web("cache", &[ANYWHERE_LABEL]).min_available("1"), 2),
        ] {
            let mut harness = TestHarness::new();
            harness.add(node(1));
            let web = harness.create(web);
            harness.settle();
            harness.update_image(web, "app:2");
            harness.pass();
            let live = harness.live(web);
            assert_eq!(
                live.iter().filter(|it| it.desired == DesiredState::Running).count(),
                running,
                "{case}"
            );
        }
    }
}
