//! The snapshots and restores of a stack whose database is on the first node, and whose uploads are on the second.

use super::*;
use crate::{backups::retention::HOUR, state::records::backups::Part, testing::stack};
use proto::{
    model::{BackupMode, NodeState},
    wire::start_stack_operation_request::{Kind as StackKind, Restore, Snapshot as StackSnapshot},
};

const UPLOADS: &str = "shop_uploads";

fn shop() -> Cluster {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    harness.deploy(stack("shop").service(db()), false).unwrap();
    harness.settle();
    harness.add(node(2));
    let web = service("shop_web").volume(UPLOADS).constraint("node.hostname!=node-1");
    harness.deploy(stack("shop").service(db()).service(web), false).unwrap();
    harness.settle();
    (3..=4).for_each(|number| _ = harness.add(node(number)));
    let db = harness.state.service_named(&"shop_db".parse().unwrap()).unwrap().id;
    let mut cluster = Cluster { harness, ids: TrialIds::default(), db };
    cluster.set_policy("", "off");
    cluster
}

fn restore(edit: impl FnOnce(&mut Restore)) -> StackKind {
    let mut options = Restore::default();
    edit(&mut options);
    StackKind::Restore(options)
}

fn snapshots(planned: &Planned) -> Vec<(&str, &str)> {
    let mut all =
        Vec::from_iter(planned.operation.volumes.iter().map(|it| (it.name.as_str(), it.snapshot.as_str())));
    all.sort_unstable();
    all
}

impl Cluster {
    fn plan(&mut self, user: Option<&User>, stack: &str, kind: StackKind) -> Result<Planned, BackupError> {
        let request =
            wire::StartStackOperationRequest { stack: stack.into(), kind: Some(kind), ..Default::default() };
        start_for_stack(&self.harness.state, user, &request, self.harness.now, &mut self.ids)
    }

    fn start_stack(&mut self, stack: &str, kind: StackKind) -> OperationId {
        let planned = self.plan(None, stack, kind).unwrap();
        self.harness.apply(&planned.transaction);
        planned.operation.id
    }

    /// Takes a snapshot of the stack a minute from now, and returns its ID.
    fn snapshot_stack(&mut self) -> String {
        self.harness.run_for(MINUTE);
        let started = self.start_stack("shop", StackKind::Snapshot(StackSnapshot {}));
        self.store(started);
        self.operation(started).volumes[0].snapshot.clone()
    }

    fn begin_switch(&mut self, id: OperationId) {
        for phase in [Phase::Running, Phase::Stopping, Phase::Switching] {
            self.advance(id, phase).unwrap();
            self.harness.run_for(Duration::from_secs(1));
        }
    }

    fn is_running(&self, service: &str) -> bool {
        let id = self.harness.state.service_named(&service.parse().unwrap()).unwrap().id;
        self.harness.live(id).iter().any(|task| task.status.state == TaskState::Running)
    }

    /// Starts all snapshots that are due, and returns the volumes of each.
    fn due_snapshots(&mut self) -> Vec<(OperationId, Vec<String>)> {
        let started = Vec::from_iter(std::iter::from_fn(|| self.start_due()));
        started.into_iter().map(|id| (id, self.operation(id).names().map(str::to_owned).collect())).collect()
    }
}

#[test]
fn a_snapshot_keeps_each_mode_skips_off_and_stops_only_the_tasks_of_mode_stop() {
    let mut cluster = shop();
    cluster.set_policy(UPLOADS, "@daily,mode=stop");
    let started = cluster.start_stack("shop", StackKind::Snapshot(StackSnapshot {}));
    let operation = cluster.operation(started);
    let part = |node, mode| Some(Part { source: id(node), target: id(node), mode: Some(mode) });
    assert_eq!(
        Vec::from_iter(operation.volumes.iter().map(|it| it.part)),
        [part(1, BackupMode::Freeze), part(2, BackupMode::Stop)]
    );
    for phase in [Phase::Running, Phase::Stopping] {
        cluster.advance(started, phase).unwrap();
    }
    cluster.harness.run_for(Duration::from_secs(5));
    assert_eq!(["shop_db", "shop_web"].map(|it| cluster.is_running(it)), [true, false]);
    cluster.advance(started, Phase::Storing).unwrap();
    cluster.store(started);

    cluster.set_policy(UPLOADS, "off");
    let planned = cluster.plan(None, "shop", StackKind::Snapshot(StackSnapshot {})).unwrap();
    assert_eq!(Vec::from_iter(planned.operation.names()), [DATA]);
    cluster.lose(id(1));
    let rejected = cluster.plan(None, "shop", StackKind::Snapshot(StackSnapshot {})).unwrap_err();
    assert_eq!(rejected, BackupError::NodeDown("node-1".into()));
}

#[test]
fn volumes_with_one_schedule_are_taken_together_and_separately_if_that_fails() {
    let mut cluster = shop();
    cluster.set_policy("", "@hourly");
    let together = cluster.due_snapshots();
    assert_eq!(Vec::from_iter(together.iter().map(|(_, names)| names.len())), [2]);
    cluster.finish(together[0].0, Some("the pause was too long"));
    assert_eq!(cluster.status().error, "");
    let separate = cluster.due_snapshots();
    assert_eq!(Vec::from_iter(separate.iter().map(|(_, names)| names.len())), [1, 1]);
    separate.iter().for_each(|(id, _)| cluster.store(*id));

    cluster.harness.now = cluster.harness.now + HOUR;
    let together = cluster.due_snapshots();
    assert_eq!(together[0].1, [DATA, UPLOADS]);
    cluster.store(together[0].0);
    let request = wire::ListVolumeBackupsRequest { stack: "shop".into(), ..Default::default() };
    let listed = list(&cluster.harness.state, None, &request, cluster.harness.now).stack_snapshots;
    assert_eq!(Vec::from_iter(listed.iter().map(|it| it.missing_volumes.len())), [0, 1, 1]);
}

#[test]
fn a_restore_takes_one_instant_and_passes_over_no_newer_snapshot_silently() {
    let mut cluster = shop();
    let (first, at) = (cluster.snapshot_stack(), cluster.harness.now);
    let second = cluster.snapshot_stack();
    for (kind, expected) in [
        (restore(|_| {}), &second),
        (restore(|it| it.at = Some(at.0 + 1000)), &first),
        (restore(|it| it.snapshot = first.clone()), &first),
    ] {
        let planned = cluster.plan(None, "shop", kind).unwrap();
        assert_eq!(snapshots(&planned), [(DATA, expected.as_str()), (UPLOADS, expected.as_str())]);
        assert_eq!(planned.warnings, [""; 0]);
    }
    let too_early = cluster.plan(None, "shop", restore(|it| it.at = Some(at.0 - 1000)));
    assert_eq!(too_early.unwrap_err(), BackupError::NoStackSnapshot("shop".into()));

    cluster.harness.run_for(MINUTE);
    cluster.take_snapshot();
    let planned = cluster.plan(None, "shop", restore(|_| {})).unwrap();
    assert_eq!(snapshots(&planned)[0], (DATA, second.as_str()));
    assert!(planned.warnings[0].starts_with("volume shop_data has the newer snapshot"));

    cluster.harness.run_for(HOUR);
    cluster.take_snapshot();
    assert!(matches!(cluster.plan(None, "shop", restore(|_| {})), Err(BackupError::StaleInstant { .. })));
    let newest = cluster.set().snapshots[0].id.clone();
    let planned = cluster.plan(None, "shop", restore(|it| it.snapshot = newest.clone())).unwrap();
    assert_eq!(snapshots(&planned), [(DATA, newest.as_str()), (UPLOADS, second.as_str())]);
    assert!(planned.warnings[0].starts_with("volume shop_uploads is restored from another instant"));

    cluster.edit_set(|set| set.snapshots[0].mode = BackupMode::Dump);
    assert!(matches!(
        cluster.plan(None, "shop", restore(|it| it.snapshot = newest)),
        Err(BackupError::StackDump { .. })
    ));
}

#[test]
fn a_restore_leaves_a_node_that_is_down_and_an_undo_returns_all_volumes() {
    let mut cluster = shop();
    cluster.snapshot_stack();
    let undo = || restore(|it| it.undo = true);
    assert_eq!(cluster.plan(None, "shop", undo()).unwrap_err(), BackupError::NoStackUndo("shop".into()));
    let started = cluster.start_stack("shop", restore(|_| {}));
    cluster.begin_switch(started);
    let operation = cluster.operation(started);
    let kept = Vec::from_iter(
        operation.volumes.iter().map(|it| (operation.part_of(it).target, replaced_name(&operation, it))),
    );
    cluster.harness.apply(&switch(&cluster.harness.state, started, &kept, cluster.harness.now).unwrap());
    let undone = cluster.plan(None, "shop", undo()).unwrap().operation;
    assert_eq!(
        Vec::from_iter(
            undone.volumes.iter().map(|it| (it.part.unwrap().target, it.from_volume.clone().unwrap()))
        ),
        kept
    );

    cluster.lose(id(1));
    let started = cluster.start_stack("shop", restore(|_| {}));
    assert_eq!(cluster.operation(started).services, ["shop_db", "shop_web"]);
    cluster.complete(started);
    assert!(cluster.runs_on().is_ok_and(|node| node != id(1)) && cluster.is_running("shop_web"));
    assert!(cluster.harness.state.backups().is_retiring(DATA, id(1)));
}

#[test]
fn a_switch_waits_for_its_nodes_until_one_is_removed_or_another_restore_takes_over() {
    for outcome in ["returns", "removed", "superseded"] {
        let mut cluster = shop();
        cluster.snapshot_stack();
        let started = cluster.start_stack("shop", restore(|_| {}));
        cluster.begin_switch(started);
        assert!(matches!(cluster.plan(None, "shop", restore(|_| {})), Err(BackupError::Busy(_))));
        cluster.lose(id(1));
        cluster.harness.run_for(HOUR);
        let (state, now) = (&cluster.harness.state, cluster.harness.now);
        assert!(
            finish(state, started, Some("down".into()), Vec::new(), now).is_err()
                && cancel(state, started, now).is_err()
        );
        assert!(!cluster.is_running("shop_web"));
        let mut successor = None;
        match outcome {
            "returns" => {
                successor = Some(cluster.start_stack("shop", restore(|_| {})));
                cluster.harness.offline.clear();
                cluster.harness.edit_node(id(1), |node| node.status.state = NodeState::Ready);
            }
            "removed" => cluster.harness.remove_node(id(1)),
            _ => {
                let failed = cluster.start_stack("shop", restore(|_| {}));
                cluster.finish(failed, Some("disk full"));
                cluster.harness.run_for(MINUTE);
                assert!(!cluster.operation(started).is_finished() && !cluster.is_running("shop_web"));
                let second = cluster.start_stack("shop", restore(|_| {}));
                cluster.begin_switch(second);
                let (operation, now) = (cluster.operation(second), cluster.harness.now);
                let kept = [(id(2), replaced_name(&operation, &operation.volumes[1]))];
                cluster.harness.apply(&switch(&cluster.harness.state, second, &kept, now).unwrap());
                cluster.harness.run_for(MINUTE);
                let undo = cluster.plan(None, "shop", restore(|it| it.undo = true));
                assert_eq!(undo.unwrap_err(), BackupError::MixedUndo("shop".into()));
            }
        }
        if outcome != "superseded" {
            cluster
                .harness
                .apply(&switch(&cluster.harness.state, started, &[], cluster.harness.now).unwrap());
            cluster.harness.run_for(MINUTE);
        }
        assert!(successor.is_none_or(|it| cluster.operation(it).error.is_some()));
        assert_eq!(cluster.operation(started).error.is_none(), outcome == "returns");
        assert_eq!(
            ["shop_db", "shop_web"].map(|it| cluster.is_running(it)),
            [outcome != "removed", true],
            "{outcome}"
        );
    }
}

#[test]
fn a_clone_matches_keys_and_mounts_needs_both_stacks_and_leaves_the_source_alone() {
    let mut cluster = shop();
    let taken = cluster.snapshot_stack();
    let clone = || restore(|it| it.from_stack = "shop".into());
    assert_eq!(cluster.plan(None, "staging", clone()).unwrap_err(), BackupError::NoStack("staging".into()));
    let staging = |uploads: &str| {
        stack("staging")
            .service(service("staging_db").volume("staging_data"))
            .service(service("staging_web").volume(uploads))
    };
    cluster.harness.deploy(staging(UPLOADS), false).unwrap();
    cluster.harness.settle();
    assert!(matches!(cluster.plan(None, "staging", clone()), Err(BackupError::SharedVolume { .. })));
    cluster.harness.deploy(staging("own-name"), false).unwrap();
    cluster.harness.run_for(MINUTE);

    let denied = cluster.plan(Some(&operator_of(&["staging"])), "staging", clone()).unwrap_err();
    assert_eq!(denied, BackupError::StackDenied("shop".into()));
    let planned = cluster.plan(Some(&operator_of(&["staging", "shop"])), "staging", clone()).unwrap();
    assert_eq!(snapshots(&planned), [("own-name", taken.as_str()), ("staging_data", taken.as_str())]);
    assert_eq!(planned.operation.services, ["staging_db", "staging_web"]);
    cluster.harness.apply(&planned.transaction);
    let removal = cluster.start(Kind::Remove(request::Remove { snapshots: Vec::new(), all: true }));
    assert!(matches!(removal, Err(BackupError::Busy(_))));
    cluster.take_snapshot();
    let source = cluster.set();
    cluster.complete(planned.operation.id);
    assert_eq!(cluster.set(), source);
}

#[test]
fn a_node_that_is_down_does_not_keep_the_leftovers_of_the_others() {
    let mut cluster = shop();
    let started = cluster.start_stack("shop", StackKind::Snapshot(StackSnapshot {}));
    cluster.advance(started, Phase::Running).unwrap();
    cluster.lose(id(1));
    for (node, left) in [(2, vec![id(1)]), (1, vec![])] {
        cluster.harness.apply(&record_discarded(&cluster.harness.state, started, id(node)));
        assert_eq!(Vec::from_iter(nodes_with_leftovers(&cluster.operation(started))), left);
    }
}

#[test]
fn a_busy_volume_delays_the_others_only_briefly() {
    let mut cluster = shop();
    cluster.set_policy("", "@hourly");
    let first = cluster.start_due().unwrap();
    cluster.store(first);
    cluster.start(Kind::Verify(request::Verify {})).unwrap();
    let due = policy_of(&cluster.harness.state, DATA, id(1)).unwrap().next(cluster.harness.now).unwrap();
    cluster.harness.now = due + MINUTE;
    assert_eq!(cluster.due_snapshots(), []);
    cluster.harness.now = due + 2 * MINUTE;
    assert_eq!(cluster.due_snapshots()[0].1, [UPLOADS]);
}

#[test]
fn a_snapshot_names_the_data_that_it_leaves_out_and_fails_if_that_is_all() {
    let mut cluster = shop();
    cluster.harness.deploy(stack("report").service(service("report_job").volume(DATA)), false).unwrap();
    cluster.harness.settle();
    let rejected = cluster.plan(None, "report", StackKind::Snapshot(StackSnapshot {})).unwrap_err();
    assert!(
        rejected.kind() == ErrorKind::Precondition && rejected.to_string().contains("shop_data is left out"),
        "{rejected}"
    );
}

#[test]
fn a_restore_is_rejected_if_one_volume_has_lost_its_snapshots() {
    let mut cluster = shop();
    let taken = cluster.snapshot_stack();
    cluster.edit_set(|set| set.snapshots.clear());
    let rejected = cluster.plan(None, "shop", restore(|_| {})).unwrap_err();
    assert_eq!(rejected, BackupError::InstantLost { volume: DATA.into(), id: taken });
}

#[test]
fn a_restore_that_lacks_a_volume_is_rejected() {
    let mut cluster = shop();
    cluster.take_snapshot();
    let error = cluster.plan(None, "shop", restore(|_| {})).unwrap_err().to_string();
    assert!(error.contains(UPLOADS) && error.contains("pass --partial"), "{error}");
}
