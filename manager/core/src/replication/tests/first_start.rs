//! A conversion never interrupts the initialization of a volume.

use super::*;

const NEW: &str = "blog_data";

impl Cluster {
    fn create_blog(&mut self) -> ServiceId {
        let blog = self.harness.create(service("blog").volume(NEW));
        self.settle();
        blog
    }

    /// Returns how many tasks of a service have started, and whether its volume is on a device.
    fn starts(&self, service: ServiceId) -> (usize, bool) {
        let mut groups = self.harness.state.backups().replication.groups.values();
        (
            self.harness.tasks(service).iter().filter(|task| task.status.running_at.is_some()).count(),
            groups.any(|group| group.volumes.get(NEW) == Some(&Stage::Inside)),
        )
    }
}

#[test]
fn a_new_volume_is_converted_before_its_first_task_starts() {
    let mut cluster = Cluster::with(db());
    cluster.set("", true).unwrap();
    let blog = cluster.create_blog();
    assert_eq!(cluster.starts(blog), (1, true));
    assert_eq!(cluster.harness.state.volumes_named(NEW).count(), 1);
}

#[test]
fn a_first_task_starts_in_the_end_if_the_conversion_fails() {
    let mut cluster = Cluster::with(db());
    cluster.set("", true).unwrap();
    cluster.fault = Some(VolumeReport { error: Some("disk full".into()), ..Default::default() });
    let blog = cluster.create_blog();
    cluster.wait(2 * MINUTE);
    assert_eq!(cluster.starts(blog), (0, false));
    cluster.wait(2 * MINUTE);
    assert_eq!(cluster.starts(blog), (1, false));
}

#[test]
fn a_first_task_that_already_runs_gets_a_minute() {
    let mut cluster = Cluster::with(db());
    let blog = cluster.create_blog();
    cluster.set(NEW, true).unwrap();
    assert_eq!(cluster.starts(blog), (1, false));
    cluster.wait(MINUTE);
    assert_eq!(cluster.starts(blog), (2, true));
}
