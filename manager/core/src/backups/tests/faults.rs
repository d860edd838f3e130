//! Seeded histories of a move or a restore, with a fault before each of the driver's steps in turn.

use super::*;
use crate::{
    reconcile::Reconciler,
    state::{State, records::backups::OperationKind},
};
use proto::model::{IdSource, NodeState};
use std::collections::BTreeMap;

/// The steps of [`Run::drive`] in an operation without faults.
const STEPS: u32 = 6;
const SEEDS: u32 = 3;

#[derive(Debug, Clone, Copy)]
enum Fault {
    NodeDown(u128),
    NewLeader,
    StepFails,
    Cancel,
    TaskCrashes,
}

/// A cluster with a model of its disks. A copy's content is the number of the last write to it.
struct Run {
    cluster: Cluster,
    operation: OperationId,
    reconciler: Reconciler,
    disks: BTreeMap<NodeId, u32>,
    staged: Option<u32>,
    /// What a running task must find.
    expected: u32,
    /// Whether this leader has run the step of the current phase.
    has_run_step: bool,
}

#[test]
fn no_fault_runs_two_copies_or_a_stale_or_empty_one_or_holds_the_service() {
    let mut random = TrialIds::default();
    let faults = [
        Fault::NodeDown(1),
        Fault::NodeDown(2),
        Fault::NewLeader,
        Fault::StepFails,
        Fault::Cancel,
        Fault::TaskCrashes,
    ];
    for kind in [move_to("node-2"), restore_on("node-2")] {
        for fault in faults {
            for (steps, seed) in (0..=STEPS).flat_map(|steps| (0..SEEDS).map(move |seed| (steps, seed))) {
                println!("{kind:?}: {fault:?} after {steps} steps, seed {seed}");
                let mut run = Run::new(kind.clone());
                run.interleave(steps, &mut random);
                run.inject(fault);
                run.interleave(STEPS, &mut random);
                run.heal();
                let operation = run.cluster.operation(run.operation);
                assert!(operation.is_finished());
                if matches!(fault, Fault::NewLeader | Fault::TaskCrashes) {
                    assert_eq!(operation.error, None);
                }
                let home = id(if operation.error.is_some() { 1 } else { 2 });
                assert_eq!(run.cluster.runs_on(), Ok(home));
                assert_eq!(run.disks, BTreeMap::from([(home, run.expected)]));
            }
        }
    }
}

impl Run {
    fn new(kind: Kind) -> Self {
        let mut cluster = Cluster::with(db());
        cluster.take_snapshot();
        let (operation, reconciler) = (cluster.start(kind).unwrap(), Reconciler::default());
        Self {
            cluster,
            operation,
            reconciler,
            disks: [(id(1), 0)].into(),
            staged: None,
            expected: 0,
            has_run_step: false,
        }
    }

    /// Runs the reconciler, the agents and the driver in random order, until the driver has taken some steps.
    fn interleave(&mut self, mut steps: u32, random: &mut TrialIds) {
        for _ in 0..1000 {
            match random.next_bits().count_ones() % 3 {
                0 => self.reconcile(),
                1 => self.run_tasks(),
                _ if steps == 0 => return,
                _ => steps -= u32::from(self.drive()),
            }
        }
        panic!("the operation is stuck");
    }

    fn reconcile(&mut self) {
        let harness = &mut self.cluster.harness;
        harness.now = harness.now + Duration::from_secs(2);
        harness.hear_all();
        let liveness = harness.liveness.clone();
        harness.decide(|state, now, ids| self.reconciler.pass(state, now, ids, &liveness));
    }

    /// Lets the agents act, and the running task read and write its volume.
    fn run_tasks(&mut self) {
        let harness = &mut self.cluster.harness;
        harness.agents_obey();
        let running = harness.state.tasks().filter(|task| task.status.state == TaskState::Running);
        let nodes = Vec::from_iter(
            running.filter_map(|task| task.node).filter(|node| !harness.offline.contains(node)),
        );
        assert!(nodes.len() <= 1, "two tasks are running");
        for node in nodes {
            assert_eq!(
                self.disks.insert(node, self.expected + 1),
                Some(self.expected),
                "empty or stale data"
            );
            self.expected += 1;
        }
    }

    /// Takes the leader's next step. Returns false if it has to wait.
    fn drive(&mut self) -> bool {
        let operation = self.cluster.operation(self.operation);
        let (harness, is_move) = (&mut self.cluster.harness, operation.kind == OperationKind::Move);
        let [source_is_up, target_is_up] = [1, 2].map(|node| !harness.offline.contains(&id(node)));
        let next = |phase| advance(&harness.state, operation.id, phase, harness.now);
        let transition = match (operation.phase, self.has_run_step) {
            (Phase::Finished | Phase::Storing, _) => return true,
            (Phase::Queued, _) => next(Phase::Running),
            (Phase::Running, _) => next(Phase::Stopping),
            (Phase::Stopping, false) => {
                self.has_run_step =
                    has_stopped(&harness.state, &operation) && target_is_up && (source_is_up || !is_move);
                self.staged = self.has_run_step.then_some(if is_move { self.disks[&id(1)] } else { 0 });
                return self.has_run_step;
            }
            (Phase::Stopping, true) => next(Phase::Switching),
            (Phase::Switching, false) => {
                self.disks.extend(self.staged.take_if(|_| target_is_up).map(|content| (id(2), content)));
                self.has_run_step = target_is_up;
                return target_is_up;
            }
            (Phase::Switching, true) => {
                if !is_move {
                    self.expected = 0;
                }
                switch(&harness.state, operation.id, &[], harness.now)
            }
        };
        harness.apply(&transition.unwrap());
        self.has_run_step = false;
        true
    }

    fn inject(&mut self, fault: Fault) {
        let harness = &mut self.cluster.harness;
        match fault {
            Fault::NodeDown(node) => _ = harness.offline.insert(id(node)),
            Fault::NewLeader => {
                harness.state = State::from_image(harness.state.to_image()).unwrap();
                (self.reconciler, self.has_run_step) = (Reconciler::default(), false);
            }
            Fault::StepFails => self.cluster.finish(self.operation, Some("disk full")),
            Fault::Cancel => {
                let canceled = cancel(&harness.state, self.operation, harness.now);
                harness.apply(&canceled.unwrap_or_default());
            }
            Fault::TaskCrashes => {
                for task in harness
                    .tasks(self.cluster.db)
                    .iter()
                    .filter(|task| task.status.state == TaskState::Running)
                {
                    harness.report(task, TaskState::Failed);
                }
            }
        }
    }

    /// Brings the nodes back, and retires the old copies.
    fn heal(&mut self) {
        for node in std::mem::take(&mut self.cluster.harness.offline) {
            self.cluster.harness.edit_node(node, |node| node.status.state = NodeState::Ready);
        }
        for _ in 0..12 {
            self.reconcile();
            self.run_tasks();
        }
        let (state, now) = (self.cluster.harness.state.clone(), self.cluster.harness.now);
        for old in due_retirements(&state, now) {
            let is_kept = self.disks.remove(&old.node).is_some();
            self.cluster.harness.apply(&record_renamed(&state, old, is_kept, now));
        }
    }
}
