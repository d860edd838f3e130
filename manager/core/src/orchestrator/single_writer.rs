//! A task stops before its replacement starts if both would write to the same data.

use crate::{
    state::{
        State,
        derived::{claims::named_sources, volume_binding::single_writer_sources},
    },
    volumes::pending_adoption,
};
use proto::model::{ServiceId, ServiceSpec, SlotKey};

/// Returns whether a task of `spec` could write to the same data as the slot's current task. An anonymous volume counts once it
/// is written.
pub(super) fn blocks_replacement(
    state: &State,
    service: ServiceId,
    slot: SlotKey,
    spec: &ServiceSpec,
) -> bool {
    let is_in_use = |source: &str| {
        state.dispensable_home(spec, slot, source).is_none()
            && state.tasks_in(service, slot).any(|task| named_sources(&task.spec).any(|(it, _)| it == source))
    };
    single_writer_sources(spec).any(is_in_use) || pending_adoption(state, spec, slot).is_some()
}

#[cfg(test)]
mod tests {
    use crate::testing::{TestHarness, node, service};
    use proto::model::{
        DesiredState, MountKind, RolloutOrder, VolumeDevice, VolumeOptions,
        mount_options::{ANYWHERE_LABEL, SHARED_LABEL},
    };

    #[test]
    fn start_first_overlaps_two_writers_only_if_their_data_is_shared() {
        let web = |mount| service("web").mount(mount).order(RolloutOrder::StartFirst);
        let volume = |name: &str, labels: &[&str], device| {
            let labels = labels.iter().map(|&label| (label.to_owned(), "true".to_owned())).collect();
            let options = VolumeOptions { labels, device, ..VolumeOptions::default() };
            web(MountKind::Volume { name: Some(name.into()), options })
        };
        let device = |kind: &str| {
            Some(VolumeDevice { kind: kind.into(), source: ":/a".into(), options: String::new() })
        };
        let bind = |source: &str| web(MountKind::Bind { source: source.into(), options: Default::default() });
        for (case, web, shares, running) in [
            ("replica", volume("cache", &[ANYWHERE_LABEL], None), false, 0),
            ("global", volume("cache", &[ANYWHERE_LABEL], None).global(), false, 0),
            ("shared", volume("cache", &[ANYWHERE_LABEL, SHARED_LABEL], None), false, 2),
            ("one for each task", volume("cache-{{.Task.ID}}", &[ANYWHERE_LABEL], None), false, 2),
            ("network mount", volume("nas", &[], device("nfs")), false, 0),
            ("tmpfs", volume("scratch", &[], device("tmpfs")), false, 2),
            ("host path", bind("/srv/db"), false, 0),
            ("shared host path", bind("/srv/db"), true, 2),
            ("socket", bind("/var/run/docker.sock"), false, 2),
        ] {
            let mut harness = TestHarness::new();
            harness.add(node(1));
            let web = harness.create(web);
            harness
                .update(web, |spec| spec.labels.extend(shares.then(|| (SHARED_LABEL.into(), "true".into()))));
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
