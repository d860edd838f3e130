//! Backups, restores and moves on a cluster of four nodes, where the stack `shop` has a database on the first.

mod automatic;
mod concurrency;
mod copies;
mod faults;
mod host_directories;
mod operations;
mod reboots;
mod restores;
mod snapshots;
mod stacks;

use super::*;
use crate::{
    scheduler::TrialIds,
    state::records::backups::{BackupSet, Operation, OperationId, Phase, Snapshot},
    testing::{ServiceBuilder, TestHarness, node, service},
};
use proto::{
    model::{Id, NodeId, ServiceId, TaskState, Timestamp, TokenDigest, User, UserRole},
    wire::{
        self,
        start_volume_operation_request::{self as request, Kind},
    },
};
use std::time::Duration;

const DATA: &str = "shop_data";
const MINUTE: Duration = Duration::from_secs(60);

struct Cluster {
    harness: TestHarness,
    ids: TrialIds,
    db: ServiceId,
}

fn id(node: u128) -> NodeId {
    NodeId::from_bits(node)
}

fn db() -> ServiceBuilder {
    service("shop_db").of_stack("shop").volume(DATA)
}

fn operator_of(stacks: &[&str]) -> User {
    User {
        id: Id::from_bits(1),
        name: "eve".parse().unwrap(),
        level: UserRole::Operator,
        stacks: stacks.iter().map(|it| it.parse().unwrap()).collect(),
        stack_prefixes: Default::default(),
        token: TokenDigest([7; 32]),
        expiry: None,
        created_at: Timestamp(0),
    }
}

fn move_to(node: &str) -> Kind {
    Kind::Relocate(request::Move { to_node: node.into() })
}

fn restore_on(node: &str) -> Kind {
    Kind::Restore(request::Restore { to_node: node.into(), ..Default::default() })
}

fn request_for(kind: Kind) -> wire::StartVolumeOperationRequest {
    wire::StartVolumeOperationRequest { volume: DATA.into(), kind: Some(kind), ..Default::default() }
}

impl Cluster {
    fn with(db: ServiceBuilder) -> Self {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let db = harness.create(db);
        harness.settle();
        (2..=4).for_each(|number| _ = harness.add(node(number)));
        let mut cluster = Self { harness, ids: TrialIds::default(), db };
        cluster.set_policy("", "off");
        cluster
    }

    fn start(&mut self, kind: Kind) -> Result<OperationId, BackupError> {
        let planned = start(&self.harness.state, None, &request_for(kind), self.harness.now, &mut self.ids)?;
        self.harness.apply(&planned.transaction);
        Ok(planned.operation.id)
    }

    /// Starts the operation that is due, if there is one.
    fn start_due(&mut self) -> Option<OperationId> {
        let Due::Now(due) = next_due(&self.harness.state, self.harness.now, &mut self.ids) else {
            return None;
        };
        self.harness.apply(&due);
        self.harness.state.backups().active().max_by_key(|it| it.sequence).map(|it| it.id)
    }

    fn operation(&self, id: OperationId) -> Operation {
        self.harness.state.backups().operation(id).unwrap().clone()
    }

    fn advance(&mut self, id: OperationId, phase: Phase) -> Result<(), BackupError> {
        self.harness.apply(&advance(&self.harness.state, id, phase, self.harness.now)?);
        Ok(())
    }

    fn finish(&mut self, id: OperationId, error: Option<&str>) {
        let finished =
            finish(&self.harness.state, id, error.map(str::to_owned), Vec::new(), self.harness.now);
        self.harness.apply(&finished.unwrap());
    }

    /// Runs a restore or move to its end.
    fn complete(&mut self, id: OperationId) {
        for phase in [Phase::Running, Phase::Stopping, Phase::Switching] {
            self.advance(id, phase).unwrap();
            self.harness.run_for(Duration::from_secs(1));
        }
        self.harness.apply(&switch(&self.harness.state, id, &[], self.harness.now).unwrap());
        self.harness.run_for(MINUTE);
    }

    /// Finishes a snapshot that has reached all its destinations.
    fn store(&mut self, id: OperationId) {
        self.store_as(id, &Snapshot::default());
    }

    /// Like [`Self::store`], with the size and mode of a template.
    fn store_as(&mut self, id: OperationId, template: &Snapshot) {
        for volume in self.operation(id).volumes {
            let (state, created_at) = (&self.harness.state, self.harness.now);
            let stored = update_set(state, volume.set.unwrap(), |set| {
                for location in destinations(state, set) {
                    set.add_snapshot(
                        Snapshot { id: volume.snapshot.clone(), created_at, ..template.clone() },
                        location,
                    );
                }
            });
            self.harness.apply(&stored);
        }
        self.finish(id, None);
    }

    fn take_snapshot(&mut self) {
        let id = self.start(Kind::Snapshot(Default::default())).unwrap();
        self.store(id);
    }

    fn set_policy(&mut self, volume: &str, policy: &str) {
        let set =
            set_policy(&self.harness.state, None, volume, Some(policy.parse().unwrap()), self.harness.now);
        self.harness.apply(&set.unwrap().0);
    }

    fn set(&self) -> BackupSet {
        self.harness.state.backups().sets_named(DATA).next().unwrap().clone()
    }

    fn edit_set(&mut self, edit: impl FnOnce(&mut BackupSet)) {
        self.harness.apply(&update_set(&self.harness.state, self.set().id, edit));
    }

    fn status(&self) -> wire::VolumeBackupStatus {
        list(&self.harness.state, None, &Default::default(), self.harness.now).volumes.remove(0)
    }

    fn lose(&mut self, node: NodeId) {
        self.harness.offline.insert(node);
        self.harness.run_for(MINUTE * 2);
    }

    /// Returns the node on which the database runs, or why it does not.
    fn runs_on(&self) -> Result<NodeId, String> {
        let task = self.harness.live(self.db).into_iter().max_by_key(|task| task.created_at).unwrap();
        task.node
            .filter(|_| task.status.state == TaskState::Running)
            .ok_or_else(|| task.status.message.to_string())
    }
}
