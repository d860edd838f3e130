//! Policies, conversions, and operations on replicated volumes.

use super::*;
use crate::{
    state::records::{
        backups::{self as records, OperationId, Snapshot},
        volumes::Storage,
    },
    testing::stack,
};
use proto::{
    model::{BindOptions, MountKind},
    wire::{StartVolumeOperationRequest, start_volume_operation_request::Kind},
};

impl Cluster {
    fn start(&mut self, kind: Kind) -> OperationId {
        let request =
            StartVolumeOperationRequest { volume: DATA.into(), kind: Some(kind), ..Default::default() };
        let planned =
            backups::start(&self.harness.state, None, &request, self.harness.now, &mut self.ids).unwrap();
        self.harness.apply(&planned.transaction);
        planned.operation.id
    }

    fn take_snapshot(&mut self) {
        let (operation, now) = (self.start(Kind::Snapshot(Default::default())), self.harness.now);
        let set = self.harness.state.backups().sets_named(DATA).next().unwrap().id;
        self.harness.apply(&backups::update_set(&self.harness.state, set, |set| {
            set.add_snapshot(
                Snapshot { id: "first".into(), ..Default::default() },
                records::Location::Node(id(3)),
            );
        }));
        self.harness.apply(&backups::finish(&self.harness.state, operation, None, Vec::new(), now).unwrap());
    }
}

#[test]
fn volumes_that_are_mounted_together_convert_with_one_stop_and_back() {
    let mut cluster = Cluster::with(db().volume("shop_wal"));
    assert_eq!(cluster.set(DATA, true).unwrap(), [DATA, "shop_wal"]);
    cluster.assert_in_sync(1, 2);
    assert_eq!(cluster.harness.tasks(cluster.db).len(), 2);
    assert_eq!(standby_services(&cluster.harness.state, id(2)).len(), 1);
    assert!(matches!(cluster.set("shop_wal", false), Err(BackupError::MixedReplication { .. })));
    cluster.set(DATA, false).unwrap();
    assert_eq!((cluster.group(), cluster.runs_on()), (None, Some(1)));
}

#[test]
fn groups_merge_when_their_volumes_are_mounted_together() {
    let mut cluster = Cluster::replicated(db());
    let other = cluster.harness.create(service("other").volume("logs").constraint("node.hostname==node-1"));
    cluster.settle();
    cluster.harness.remove(other);
    cluster.settle();
    cluster.set("logs", true).unwrap();
    assert_eq!(cluster.harness.state.backups().replication.groups.len(), 2);
    cluster.harness.create_unchecked(service("both").volume(DATA).volume("logs"));
    cluster.settle();
    assert_eq!((cluster.group().unwrap().volumes.len(), cluster.listed().state()), (2, Health::InSync));
}

#[test]
fn a_host_directory_outside_the_project_needs_its_own_policy() {
    let options = BindOptions { create_source: true, ..Default::default() };
    let mut cluster = Cluster::with(db().mount(MountKind::Bind { source: "/media".into(), options }));
    cluster.set("", true).unwrap();
    assert!(cluster.listed().problem.contains("--replication on /media"));
    cluster.set("/media", true).unwrap();
    assert_eq!(cluster.harness.state.volume("/media", id(1)).unwrap().storage, Storage::Moved);
    cluster.lose(1);
    cluster.recover(1);
    cluster.assert_in_sync(2, 1);
}

#[test]
fn an_unmounted_volume_stays_until_it_is_removed() {
    let mut cluster = Cluster::with(db());
    cluster.set("", true).unwrap();
    cluster.harness.remove(cluster.db);
    cluster.settle();
    assert_eq!(cluster.listed().state(), Health::InSync);
    cluster.fault = Some(VolumeReport { location: Some(Location::Missing), ..Default::default() });
    cluster.settle();
    assert_eq!((cluster.group(), cluster.harness.state.volume(DATA, id(1))), (None, None));
}

#[test]
fn the_device_grows_into_reserved_space() {
    let mut cluster = Cluster::replicated(db());
    cluster.wanted_bytes = 4 << 30;
    cluster.settle();
    assert_eq!(cluster.group().unwrap().device_bytes, 4 << 30);
}

#[test]
fn a_restore_in_place_waits_until_the_volume_has_left() {
    let mut cluster = Cluster::replicated(db());
    cluster.take_snapshot();
    let (restore, now) = (cluster.start(Kind::Restore(Default::default())), cluster.harness.now);
    assert!(backups::advance(&cluster.harness.state, restore, records::Phase::Running, now).is_err());
    for phase in [records::Phase::Running, records::Phase::Stopping, records::Phase::Switching] {
        cluster.settle();
        assert_eq!(cluster.group(), None);
        cluster.harness.apply(&backups::advance(&cluster.harness.state, restore, phase, now).unwrap());
    }
    cluster.harness.apply(&backups::switch(&cluster.harness.state, restore, &[], now).unwrap());
    cluster.settle();
    cluster.assert_in_sync(1, 2);
}

#[test]
fn a_move_fails_if_the_volume_cannot_leave() {
    let mut cluster = Cluster::replicated(db());
    let moving = cluster.start(Kind::Relocate(Default::default()));
    cluster.fault = Some(VolumeReport { error: Some("disk full".into()), ..Default::default() });
    cluster.settle();
    let error = cluster.harness.state.backups().operation(moving).unwrap().error.clone();
    assert!(error.unwrap().contains("disk full"));
    assert_eq!(cluster.listed().state(), Health::InSync);
}

#[test]
fn snapshots_follow_a_failover_without_a_recorded_loss() {
    let mut cluster = Cluster::replicated(db());
    cluster.take_snapshot();
    cluster.lose(1);
    let set = cluster.harness.state.backups().sets_named(DATA).next().unwrap();
    assert_eq!((set.node, set.loss.is_some(), set.snapshots[0].is_pinned), (id(2), false, false));
}

#[test]
fn replication_that_cannot_work_is_rejected() {
    let mut pinned = Cluster::with(db().constraint("node.hostname==node-1"));
    assert!(matches!(pinned.set(DATA, true), Err(BackupError::NoFailover { .. })));
    let mut cluster = Cluster::with(db());
    assert!(matches!(cluster.set("typo", true), Err(BackupError::NoVolume(_))));
    cluster.reports.entry(id(1)).or_default().unsupported = Some("install drbd-utils".into());
    assert!(cluster.set(DATA, true).unwrap_err().to_string().contains("install drbd-utils"));
    cluster.harness.edit_node(id(6), |node| node.manager = None);
    assert_eq!(cluster.set("", true), Err(BackupError::TooFewManagers(2)));
}

#[test]
fn an_unchanged_declaration_needs_no_reports_and_an_omitted_one_warns() {
    let mut cluster = Cluster::with(db());
    let (spec, policies) = (stack("shop").service(db()).build(), [(DATA.to_owned(), true)].into());
    let declared = declare_policies(&cluster.harness.state, &cluster.reports, None, &spec, &policies);
    cluster.harness.apply(&declared.unwrap().0);
    let (state, none) = (&cluster.harness.state, Reports::new());
    assert!(declare_policies(state, &none, None, &spec, &policies).unwrap().0.changes.is_empty());
    assert_eq!(declare_policies(state, &none, None, &spec, &Default::default()).unwrap().1.len(), 1);
}
