//! Which snapshot a restore takes, and what it warns about.

use super::*;
use crate::{backups::retention::DAY, requests::data, state::records::volumes::Owner};
use proto::model::{BackupMode, Id};

impl Cluster {
    /// Takes tomorrow's scheduled snapshot, and returns its ID.
    fn next_day(&mut self, size_bytes: u64) -> String {
        self.harness.now = self.harness.now + DAY;
        while let Some(started) = self.start_due() {
            match self.operation(started).kind.name() {
                "snapshot" => self.store_as(started, &Snapshot { size_bytes, ..Snapshot::default() }),
                _ => self.finish(started, None),
            }
        }
        self.set().snapshots[0].id.clone()
    }

    fn warnings(&mut self, kind: Kind) -> Vec<String> {
        start(&self.harness.state, None, &request_for(kind), self.harness.now, &mut self.ids)
            .unwrap()
            .warnings
    }
}

#[test]
fn the_snapshot_before_a_sudden_loss_is_reported_kept_and_named_until_it_is_restored() {
    let mut cluster = Cluster::with(db());
    cluster.set_policy(DATA, "@daily,keep=2d");
    cluster.next_day(60_000_000);
    let good = cluster.next_day(30_000_000);
    assert_eq!((cluster.status().notice, cluster.warnings(restore_on(""))), (None, vec![]));
    cluster.next_day(0);
    let notice = cluster.status().notice.unwrap().message;
    assert_eq!(notice, format!("it has lost most of its 30MB; snapshot {good} from before is kept"));
    (0..5).for_each(|_| _ = cluster.next_day(1000));
    assert_eq!(cluster.status().notice, None);
    let (state, set) = (&cluster.harness.state, cluster.set());
    let expired = expired(state, &set, destinations(state, &set)[0], cluster.harness.now);
    assert!(expired.len() == 4 && !expired.contains(&good), "{expired:?}");
    assert!(cluster.warnings(restore_on(""))[0].ends_with(&format!("use --snapshot {good}")));

    let restore =
        cluster.start(Kind::Restore(request::Restore { snapshot: good, ..Default::default() })).unwrap();
    cluster.complete(restore);
    assert_eq!(cluster.set().loss, None);
}

#[test]
fn a_later_loss_replaces_an_old_one_but_a_continued_deletion_does_not() {
    let mut cluster = Cluster::with(db());
    cluster.set_policy(DATA, "@daily");
    let first = cluster.next_day(900_000_000);
    cluster.next_day(90_000_000);
    cluster.next_day(9_000_000);
    assert_eq!(cluster.set().loss.unwrap().snapshot, first);
    let second = cluster.next_day(9_000_000);
    cluster.next_day(0);
    assert_eq!(cluster.set().loss.unwrap().snapshot, second);
}

#[test]
fn a_restore_names_the_last_snapshot_of_data_that_was_given_up_until_the_volume_outgrows_it() {
    let mut cluster = Cluster::with(db());
    cluster.set_policy(DATA, "@daily");
    let good = cluster.next_day(500);
    cluster.lose(id(1));
    let left = data::leave(&cluster.harness.state, &cluster.harness.service(cluster.db), None).unwrap();
    cluster.harness.apply(&left);
    cluster.harness.run_for(MINUTE);
    assert_ne!(cluster.next_day(400), good);
    let warnings = cluster.warnings(restore_on(""));
    assert!(warnings[0].contains("was given up") && warnings[0].ends_with(&good), "{warnings:?}");
    assert_eq!(cluster.status().notice, None);
    cluster.next_day(600);
    assert_eq!(cluster.warnings(restore_on("")), [""; 0]);
}

#[test]
fn a_restore_names_the_other_volumes_of_a_task_and_never_prefers_their_files_to_a_newer_dump() {
    let mut cluster = Cluster::with(db().volume("shop_wal"));
    cluster.set_policy("", "@daily");
    let both = cluster.next_day(0);
    assert!(cluster.warnings(restore_on(""))[0].ends_with(&format!("restore --snapshot {both} shop_wal")));

    cluster.lose(id(1));
    let (state, created_at) = (&cluster.harness.state, cluster.harness.now);
    let dumped = update_set(state, state.backups().sets_named("shop_wal").next().unwrap().id, |set| {
        let dump = Snapshot { id: "dump".into(), created_at, mode: BackupMode::Dump, ..Snapshot::default() };
        set.add_snapshot(dump, destinations(state, set)[0]);
    });
    cluster.harness.apply(&dumped);
    assert!(matches!(cluster.start(restore_on("node-2")), Err(BackupError::Incomplete { .. })));
}

#[test]
fn a_restored_state_is_outdated_until_its_next_snapshot() {
    let mut cluster = Cluster::with(db());
    let is_outdated = |cluster: &Cluster| !outdated_sets(&cluster.harness.state, None, DATA).is_empty();
    cluster.take_snapshot();
    assert!(!is_outdated(&cluster));
    cluster.harness.now = cluster.harness.now + MINUTE;
    let since = Some(cluster.harness.now);
    cluster.harness.edit_cluster(|it| it.generation.since = since);
    assert!(is_outdated(&cluster));
    cluster.take_snapshot();
    assert!(!is_outdated(&cluster));
}

#[test]
fn an_undo_copies_what_the_last_restore_replaced() {
    let mut cluster = Cluster::with(db());
    let undo = || Kind::Restore(request::Restore { undo: true, ..Default::default() });
    cluster.take_snapshot();
    assert_eq!(cluster.start(undo()), Err(BackupError::NothingReplaced(DATA.into())));
    let mut kept = None;
    for kind in [restore_on(""), undo(), undo()] {
        let started = cluster.start(kind).unwrap();
        let operation = cluster.operation(started);
        assert_eq!(operation.volumes[0].from_volume, kept);
        for phase in [Phase::Running, Phase::Stopping, Phase::Switching] {
            cluster.advance(started, phase).unwrap();
            cluster.harness.run_for(MINUTE);
        }
        kept = Some(replaced_name(&operation, &operation.volumes[0]));
        cluster.harness.apply(
            &switch(&cluster.harness.state, started, &[(id(1), kept.clone().unwrap())], cluster.harness.now)
                .unwrap(),
        );
    }
}

#[test]
fn an_undelete_returns_the_volume_and_its_service_to_the_moved_from_copy() {
    let mut cluster = Cluster::with(db());
    let undelete = || Kind::Undelete(request::Undelete {});
    assert_eq!(cluster.start(undelete()), Err(BackupError::NothingRetired(DATA.into())));
    let moved = cluster.start(move_to("node-2")).unwrap();
    cluster.complete(moved);
    let old = cluster.harness.state.backups().retirements[0].clone();
    cluster.harness.apply(&record_renamed(&cluster.harness.state, &old, true, cluster.harness.now));
    let started = cluster.start(undelete()).unwrap();
    assert_eq!(cluster.operation(started).volumes[0].from_volume, Some(old.keep_as));
    cluster.complete(started);
    assert_eq!(cluster.runs_on(), Ok(id(1)));
}

#[test]
fn a_copy_for_another_stack_may_take_the_name_of_its_removed_volume() {
    let mut cluster = Cluster::with(db());
    cluster.take_snapshot();
    let owner = Owner::Stack("staging".into());
    let removed = BackupSet {
        id: Id::from_bits(99),
        version: 0,
        name: "staging_data".into(),
        owner: owner.clone(),
        ..cluster.set()
    };
    cluster.harness.apply(&transaction(vec![BackupChange::PutSet(Box::new(removed))]));
    let copy = |stack: &str| {
        Kind::Restore(request::Restore {
            new_name: "staging_data".into(),
            stack: stack.into(),
            ..Default::default()
        })
    };
    assert_eq!(cluster.start(copy("")), Err(BackupError::NameReserved("staging_data".into())));
    let started = cluster.start(copy("staging")).unwrap();
    cluster.complete(started);
    assert_eq!(cluster.harness.state.volume("staging_data", id(1)).unwrap().owner, owner);
}
