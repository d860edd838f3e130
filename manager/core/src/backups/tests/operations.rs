//! Planning, holds and the switch.

use super::*;
use crate::{
    queries::ownership::is_own_volume,
    requests::{data, service::ServiceError},
    state::Refusal,
    volumes::{self, VolumeError},
};
use proto::model::{BindOptions, MountKind};

#[test]
fn volumes_move_together_without_a_counted_restart_and_the_old_copies_expire() {
    let mut cluster = Cluster::with(db().volume("shop_wal"));
    let moving = cluster.start(move_to("node-2")).unwrap();
    assert_eq!(Vec::from_iter(cluster.operation(moving).names()), [DATA, "shop_wal"]);
    cluster.complete(moving);
    assert_eq!(cluster.runs_on(), Ok(id(2)));
    assert_eq!(*cluster.harness.live(cluster.db)[0].required_volumes, [DATA, "shop_wal"]);
    assert!(cluster.harness.service(cluster.db).restarts.is_empty());

    let back = cluster.start(move_to("node-1")).unwrap();
    assert_eq!(cluster.advance(back, Phase::Running), Err(BackupError::WrongPhase));
    let now = cluster.harness.now;
    for old in cluster.harness.state.backups().retirements.clone() {
        cluster.harness.apply(&record_renamed(&cluster.harness.state, &old, true, now));
    }
    assert_eq!(
        [1, 2]
            .map(|days| now + retention::DAY * days)
            .map(|at| due_retirements(&cluster.harness.state, at).len()),
        [0, 2]
    );
    cluster.complete(back);
    assert_eq!(cluster.runs_on(), Ok(id(1)));
}

#[test]
fn a_target_must_be_able_to_run_the_services() {
    let mut cluster = Cluster::with(db().memory(1 << 30).constraint("node.hostname!=node-2"));
    cluster.harness.add(node(3).resources(4, 1 << 20));
    for unfit in ["node-2", "node-3"] {
        assert!(matches!(cluster.start(move_to(unfit)), Err(BackupError::Unfit { .. })), "{unfit}");
    }
    let chosen = cluster.start(move_to("")).unwrap();
    assert_eq!(cluster.operation(chosen).target, id(4));

    let path = MountKind::Bind {
        source: "/srv".into(),
        options: BindOptions { create_source: true, ..Default::default() },
    };
    assert!(matches!(Cluster::with(db().mount(path)).start(move_to("")), Err(BackupError::HostPath { .. })));
    assert!(matches!(Cluster::with(db().global()).start(move_to("")), Err(BackupError::PerNode { .. })));
}

#[test]
fn a_hold_blocks_assignments_and_other_requests_until_it_is_canceled() {
    let mut cluster = Cluster::with(db());
    let rival =
        start(&cluster.harness.state, None, &request_for(move_to("")), cluster.harness.now, &mut cluster.ids)
            .unwrap();
    let moving = cluster.start(move_to("node-2")).unwrap();
    assert!(matches!(cluster.harness.state.apply(&rival.transaction), Err(Refusal::Stale { .. })));
    cluster.advance(moving, Phase::Running).unwrap();
    cluster.advance(moving, Phase::Stopping).unwrap();
    assert_eq!(cluster.advance(moving, Phase::Switching), Err(BackupError::NotStopped(DATA.into())));
    cluster.harness.run_for(MINUTE);
    let (task, at) = (cluster.harness.live(cluster.db)[0].id, cluster.harness.now);
    cluster.harness.change(Change::AssignTask {
        task,
        node: id(1),
        at,
        addresses: Vec::new(),
        generic: Default::default(),
    });
    assert_eq!(cluster.runs_on(), Err("waiting for the move of volume shop_data".into()));

    assert!(matches!(cluster.start(move_to("node-3")), Err(BackupError::Busy(_))));
    let state = &cluster.harness.state;
    assert!(matches!(volumes::adopt(state, DATA, id(1), None), Err(VolumeError::Busy(_))));
    assert!(matches!(volumes::check_removal(state, DATA, id(2), true), Err(volumes::RemovalError::Busy(_))));
    assert!(matches!(
        data::leave(state, &cluster.harness.service(cluster.db), None),
        Err(ServiceError::VolumeBusy(_))
    ));
    let canceled = cancel(state, moving, at).unwrap();
    cluster.harness.apply(&canceled);
    cluster.harness.run_for(MINUTE);
    assert_eq!(cluster.runs_on(), Ok(id(1)));
}

/// Starts an operation, and checks that it stops the database and keeps it pending.
fn hold(cluster: &mut Cluster, kind: Kind) -> Operation {
    let started = cluster.start(kind).unwrap();
    cluster.advance(started, Phase::Running).unwrap();
    cluster.advance(started, Phase::Stopping).unwrap();
    assert!(!has_stopped(&cluster.harness.state, &cluster.operation(started)));
    cluster.harness.run_for(MINUTE);
    let operation = cluster.operation(started);
    assert!(has_stopped(&cluster.harness.state, &operation));
    assert_eq!(cluster.runs_on(), Err(format!("waiting for the {} of volume {DATA}", operation.kind.name())));
    operation
}

#[test]
fn a_restore_in_place_holds_the_service_until_the_switch_and_keeps_the_replaced_data() {
    let mut cluster = Cluster::with(db());
    cluster.take_snapshot();
    let restore = hold(&mut cluster, restore_on(""));
    cluster.advance(restore.id, Phase::Switching).unwrap();
    cluster.harness.run_for(MINUTE);
    assert_eq!(cluster.runs_on(), Err("waiting for the restore of volume shop_data".into()));
    let kept = [(id(1), replaced_name(&restore, &restore.volumes[0]))];
    let switched = switch(&cluster.harness.state, restore.id, &kept, cluster.harness.now).unwrap();
    cluster.harness.apply(&switched);
    assert!(cluster.harness.state.volume(&kept[0].1, id(1)).is_some());
    assert!(cluster.harness.state.backups().retirements.is_empty());
    cluster.harness.run_for(MINUTE);
    assert_eq!(cluster.runs_on(), Ok(id(1)));
}

#[test]
fn a_snapshot_in_mode_stop_holds_the_service_until_the_capture_succeeds_or_fails() {
    let mut cluster = Cluster::with(db());
    cluster.set_policy(DATA, "@daily,mode=stop");
    for error in [Some("disk full"), None] {
        let snapshot = hold(&mut cluster, Kind::Snapshot(Default::default()));
        match error {
            Some(_) => cluster.finish(snapshot.id, error),
            None => cluster.advance(snapshot.id, Phase::Storing).unwrap(),
        }
        cluster.harness.run_for(MINUTE);
        assert_eq!(cluster.runs_on(), Ok(id(1)));
        assert!(cluster.harness.service(cluster.db).restarts.is_empty());
    }
}

#[test]
fn a_stuck_switch_times_out_and_retires_the_targets_copy() {
    let mut cluster = Cluster::with(db());
    let moving = cluster.start(move_to("node-2")).unwrap();
    for phase in [Phase::Running, Phase::Stopping, Phase::Switching] {
        cluster.advance(moving, phase).unwrap();
        cluster.harness.run_for(MINUTE);
    }
    assert_eq!(cancel(&cluster.harness.state, moving, cluster.harness.now), Err(BackupError::Switching));
    cluster.harness.run_for(MINUTE * 10);
    assert_eq!(cluster.runs_on(), Ok(id(1)));
    assert!(cluster.harness.state.backups().is_retiring(DATA, id(2)));
}

#[test]
fn a_task_whose_node_died_offers_the_restore_that_brings_back_all_its_volumes() {
    let mut cluster = Cluster::with(db().volume("shop_wal"));
    cluster.set_policy("", "@daily");
    cluster.take_snapshot();
    cluster.lose(id(1));
    assert!(cluster.runs_on().unwrap_err().contains("shoal volume restore --node NODE shop_data"));
    assert_eq!(cluster.start(restore_on("")), Err(BackupError::NodeDown("node-1".into())));
    cluster.harness.remove_node(id(1));
    cluster.harness.run_for(MINUTE);
    assert!(cluster.runs_on().unwrap_err().contains("shoal volume restore shop_data"));
    let restore = cluster.start(restore_on("")).unwrap();
    cluster.complete(restore);
    assert_eq!(cluster.runs_on(), Ok(cluster.set().node));
}

#[test]
fn a_restore_on_another_node_stops_the_task_that_was_kept_for_its_node() {
    let mut cluster = Cluster::with(db());
    cluster.take_snapshot();
    let old = cluster.harness.live(cluster.db)[0].id;
    let is_kept = |cluster: &Cluster| cluster.harness.state.task(old).unwrap().is_runnable();
    cluster.lose(id(1));
    assert!(is_kept(&cluster));
    let restore = cluster.start(restore_on("node-2")).unwrap();
    cluster.complete(restore);
    assert_eq!((is_kept(&cluster), cluster.runs_on()), (false, Ok(id(2))));
}

#[test]
fn a_restore_never_starts_a_task_with_one_of_its_volumes_empty() {
    let mut cluster = Cluster::with(db().volume("shop_wal"));
    cluster.take_snapshot();
    assert!(matches!(cluster.start(restore_on("node-2")), Err(BackupError::Apart { .. })));
    cluster.lose(id(1));
    assert!(matches!(cluster.start(restore_on("node-2")), Err(BackupError::Incomplete { .. })));
}

#[test]
fn snapshots_and_the_name_of_a_removed_volume_stay_with_their_stack() {
    let user = |stack: &str| operator_of(&[stack]);
    // The volume's name is in the namespace of `shop`.
    let mut cluster = Cluster::with(service("bank_db").of_stack("bank").volume(DATA));
    cluster.take_snapshot();
    cluster.harness.remove(cluster.db);
    cluster.harness.settle();
    cluster.harness.apply(&volumes::forget(&cluster.harness.state, DATA, id(1)));
    assert!(cluster.status().is_removed);
    let (state, now) = (&cluster.harness.state, cluster.harness.now);
    for (user, is_owner) in [(user("bank"), true), (user("shop"), false)] {
        assert_eq!(is_own_volume(&user, state, DATA), is_owner);
        let listed = list(state, Some(&user), &Default::default(), now);
        assert_eq!([listed.volumes.len(), listed.operations.len()], [usize::from(is_owner); 2]);
        assert_eq!(
            start(state, Some(&user), &request_for(restore_on("")), now, &mut cluster.ids).is_ok(),
            is_owner
        );
    }
    let beside = Kind::Restore(request::Restore { new_name: "shop_new".into(), ..Default::default() });
    let denied = start(state, Some(&user("bank")), &request_for(beside), now, &mut cluster.ids);
    assert_eq!(denied.unwrap_err(), BackupError::Denied("shop_new".into()));
}
