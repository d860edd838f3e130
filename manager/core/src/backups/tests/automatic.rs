//! Automatic snapshots: their schedule, their retention, and how they give way.

use super::*;
use crate::{
    backups::retention::{DAY, HOUR},
    state::records::backups::{BackupChange, Location, OperationKind},
};
use proto::{model::mount_options::SHARED_LABEL, wire::Shortage};

fn automatic(db: ServiceBuilder) -> Cluster {
    let mut cluster = Cluster::with(db);
    cluster.harness.apply(&transaction(vec![BackupChange::SetPolicy { volume: None, policy: None }]));
    cluster
}

impl Cluster {
    /// Lets an hour pass, and runs what is due. Maintenance removes what has expired.
    fn run_hour(&mut self) -> Vec<OperationKind> {
        self.harness.now = self.harness.now + HOUR;
        let mut kinds = Vec::new();
        while let Some(id) = self.start_due() {
            let operation = self.operation(id);
            match operation.kind {
                OperationKind::Snapshot { .. } => {
                    let is_automatic = takes_automatic(&self.harness.state, &operation, DATA);
                    self.store_as(id, &Snapshot { is_automatic, ..Snapshot::default() });
                }
                _ => {
                    self.prune();
                    self.finish(id, None);
                }
            }
            kinds.push(operation.kind);
        }
        kinds
    }

    fn prune(&mut self) {
        for location in self.set().repositories {
            let gone = expired(&self.harness.state, &self.set(), location, self.harness.now);
            self.edit_set(|set| {
                set.snapshots.retain_mut(|it| {
                    it.locations.retain(|&at| at != location || !gone.contains(&it.id));
                    !it.locations.is_empty()
                });
            });
        }
    }
}

#[test]
fn a_day_of_hours_and_a_week_of_days_stay_and_so_does_what_a_user_took() {
    let mut cluster = automatic(db());
    cluster.take_snapshot();
    let taken = cluster.set().snapshots.remove(0);
    (0..10 * 24).for_each(|_| _ = cluster.run_hour());
    cluster.prune();
    let mut snapshots = cluster.set().snapshots;
    assert_eq!(snapshots.pop(), Some(taken));
    let within = |age| snapshots.iter().filter(|it| cluster.harness.now.since(it.created_at) < age).count();
    assert_eq!((within(DAY), within(DAY * 7 + HOUR)), (24, snapshots.len()));
    assert!((31..=32).contains(&snapshots.len()), "{}", snapshots.len());
    assert!(snapshots.iter().all(|it| it.locations.len() == 2));
}

#[test]
fn nothing_is_automatic_before_the_upgrade_is_final_or_with_off() {
    let mut cluster = automatic(db());
    cluster.harness.edit_cluster(|it| it.feature_level = 14);
    assert_eq!(cluster.run_hour(), []);
    let mut cluster = automatic(db());
    cluster.set_policy(DATA, "off");
    assert_eq!(cluster.run_hour(), []);
}

#[test]
fn a_volume_that_exceeds_its_pause_is_tried_less_often() {
    let mut cluster = automatic(db());
    let mut attempts = Vec::new();
    for hour in 0..15 {
        cluster.harness.now = cluster.harness.now + HOUR;
        if let Some(id) = cluster.start_due() {
            cluster.harness.apply(&record_overrun(&cluster.harness.state, id).unwrap());
            cluster.finish(id, Some("too long"));
            attempts.push(hour);
        }
    }
    assert_eq!((attempts, cluster.status().error.as_str()), (vec![0, 2, 6, 14], "too long"));
    cluster.take_snapshot();
    assert_eq!(cluster.run_hour().len(), 1);
}

#[test]
fn they_outlive_a_removed_volume_by_a_week() {
    let mut cluster = automatic(db());
    cluster.run_hour();
    cluster.harness.remove(cluster.db);
    cluster.harness.settle();
    cluster.harness.apply(&crate::volumes::forget(&cluster.harness.state, DATA, id(1)));
    let hours = (1..10 * 24).find(|_| {
        cluster.run_hour();
        cluster.harness.state.backups().sets.is_empty()
    });
    assert_eq!(hours, Some(8 * 24));
}

#[test]
fn the_oldest_give_way_first_and_the_newest_only_on_a_full_disk() {
    let mut cluster = automatic(db());
    cluster.take_snapshot();
    (0..3).for_each(|_| _ = cluster.run_hour());
    let location = cluster.set().repositories.pop_first().unwrap();
    let Location::Node(holder) = location else { panic!("there is no bucket") };
    let mut held_after = |shortage| {
        cluster.harness.apply(&evict(&cluster.harness.state, holder, shortage));
        assert!(
            evict(&cluster.harness.state, holder, shortage).changes.is_empty(),
            "it waits for the pruning"
        );
        cluster.prune();
        assert_eq!(missing_copies(&cluster.harness.state, &cluster.set(), cluster.harness.now), []);
        Vec::from_iter(cluster.set().snapshots.iter().map(|it| u8::from(it.locations.contains(&location))))
    };
    assert_eq!(held_after(Shortage::Budget), [1, 1, 0, 1]);
    assert_eq!(held_after(Shortage::Budget), [1, 0, 0, 1]);
    assert_eq!(held_after(Shortage::Reserve), [1, 0, 0, 1]);
    assert_eq!(held_after(Shortage::Critical), [0, 0, 0, 1]);
}

#[test]
fn a_policy_starts_with_a_snapshot_of_its_own() {
    let mut cluster = automatic(db());
    cluster.run_hour();
    cluster.harness.run_for(MINUTE);
    cluster.set_policy(DATA, "@yearly");
    assert_eq!([cluster.run_hour().len(), cluster.run_hour().len()], [1, 0]);
    assert!(!cluster.set().snapshots[0].is_automatic);
}

#[test]
fn off_fails_before_the_upgrade_is_final_if_it_changes_nothing() {
    let mut cluster = automatic(db());
    cluster.harness.edit_cluster(|it| it.feature_level = 14);
    let off = set_policy(&cluster.harness.state, None, "", Some("off".parse().unwrap()), cluster.harness.now);
    assert!(off.unwrap_err().to_string().contains("--finalize"));
}

#[test]
fn a_holder_that_is_down_is_not_replaced() {
    let mut cluster = automatic(db());
    cluster.harness.apply(&transaction(vec![BackupChange::SetStateHolder(Some(id(2)))]));
    let remove = |cluster: &Cluster| crate::backups::cluster_copy::set_holder(&cluster.harness.state, "");
    assert!(remove(&cluster).is_ok());
    cluster.lose(id(2));
    assert!(matches!(remove(&cluster), Err(BackupError::HolderDown(_))));
}

#[test]
fn the_first_snapshot_waits_for_every_writer() {
    let mut cluster = automatic(db());
    let second =
        cluster.harness.create(service("shop_web").of_stack("shop").label(SHARED_LABEL, "true").volume(DATA));
    cluster.harness.pass();
    let starting = cluster.harness.live(second).remove(0);
    cluster.harness.report(&starting, TaskState::Starting);
    cluster.harness.now = cluster.harness.now + MINUTE;
    assert_eq!(cluster.start_due(), None);
    cluster.harness.report(&starting, TaskState::Running);
    assert_eq!(cluster.start_due(), None);
    cluster.harness.now = cluster.harness.now + MINUTE;
    assert!(cluster.start_due().is_some());
}
