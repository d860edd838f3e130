//! Replication on three workers with fake devices. The stack `shop` has a database on the first, and the managers are drained.

mod conversions;
mod failover;
mod first_start;

use super::*;
use crate::{
    backups::BackupError,
    scheduler::TrialIds,
    testing::{ServiceBuilder, TestHarness, node, service},
};
use proto::{
    model::{ServiceId, TaskState},
    wire::{ReplicatedVolume, replicated_volume::State as Health},
};
use replication_core::{
    group::{Conversion, Stage},
    messages::{FilesReport, GroupReport, Location, VolumeReport},
    pair::{AttachId, Claim, Fenced, Phase, Status, Uuids},
};
use std::time::Duration;

const DATA: &str = "shop_data";
const MINUTE: Duration = Duration::from_secs(60);
const FENCED: Claim = Claim::Fenced(Fenced {
    attach: AttachId(1),
    is_up_to_date: true,
    uuids: Some(Uuids { current: 2, bitmap: 0 }),
    has_waited: true,
});

struct Cluster {
    harness: TestHarness,
    reports: Reports,
    ids: TrialIds,
    db: ServiceId,
    /// Replaces the report of every volume.
    fault: Option<VolumeReport>,
    wanted_bytes: u64,
}

fn id(node: u128) -> NodeId {
    NodeId::from_bits(node)
}

fn db() -> ServiceBuilder {
    service("shop_db").of_stack("shop").volume(DATA)
}

impl Cluster {
    fn with(db: ServiceBuilder) -> Self {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let db = harness.create(db);
        harness.settle();
        harness.run_for(MINUTE);
        (2..=3).for_each(|number| _ = harness.add(node(number)));
        for number in 4..=6 {
            let manager = harness.add(node(number).manager());
            harness.drain(manager);
        }
        let reports = (1..=3).map(|node| (id(node), Default::default())).collect();
        Self { harness, reports, ids: TrialIds::default(), db, fault: None, wanted_bytes: 0 }
    }

    fn replicated(db: ServiceBuilder) -> Self {
        let mut cluster = Self::with(db);
        cluster.set(DATA, true).unwrap();
        cluster
    }

    fn set(&mut self, volume: &str, enabled: bool) -> Result<Vec<String>, BackupError> {
        let (transaction, response) =
            set_policy(&self.harness.state, &self.reports, None, volume, Some(enabled), self.harness.now)?;
        self.harness.apply(&transaction);
        self.settle();
        Ok(response.volumes)
    }

    /// Runs to a fixed point. No time passes.
    fn settle(&mut self) {
        for _ in 0..100 {
            self.harness.run_for(Duration::ZERO);
            for node in (1..=3).map(id).filter(|node| !self.harness.offline.contains(node)) {
                for group in groups_on(&self.harness.state, node) {
                    let report = self.report(group, node);
                    self.reports.entry(node).or_default().groups.insert(group.id, report);
                }
            }
            if !self.step() {
                return;
            }
        }
        panic!("replication does not settle: {:?}", self.group());
    }

    fn step(&mut self) -> bool {
        let transactions = decide(&self.harness.state, &self.reports, self.harness.now, &mut self.ids);
        for transaction in &transactions {
            self.harness.apply(transaction);
            assert!(self.harness.state.clone().apply(transaction).is_err(), "it has no guard");
        }
        !transactions.is_empty()
    }

    fn report(&self, group: &Group, node: NodeId) -> GroupReport {
        let (pair, is_primary) = (group.pair, group.pair.primary.node == node);
        let is_connected = matches!(pair.phase, Phase::Joining(_) | Phase::InSync(_))
            && pair.members().all(|it| !self.harness.offline.contains(&it.node));
        let claim = match (is_primary, is_connected) {
            (true, true) => Claim::Mirrored,
            (true, false) if pair.phase == Phase::Alone => Claim::Serving,
            (true, false) => Claim::Isolated,
            (false, true) => Claim::None,
            (false, false) => FENCED,
        };
        let volumes = group.volumes.iter().map(|(name, stage)| {
            let location = match stage {
                Stage::Entering(Conversion::Copying | Conversion::Stopping)
                | Stage::Leaving(Conversion::Switching) => Location::Directory,
                _ => Location::Device,
            };
            let report = VolumeReport { location: Some(location), is_copied: true, ..Default::default() };
            (name.clone(), self.fault.clone().unwrap_or(report))
        });
        let files = FilesReport {
            revision: group.revision(),
            volumes: volumes.collect(),
            wanted_bytes: self.wanted_bytes,
        };
        GroupReport {
            group: group.clone(),
            status: Status { epoch: pair.epoch, claim, suspect: None },
            image_bytes: group.image_bytes,
            synced_percent: None,
            round_trip_us: None,
            files: is_primary.then_some(files),
            is_disposed: group.former.contains_key(&node),
            error: None,
        }
    }

    fn wait(&mut self, span: Duration) {
        self.harness.run_for(span);
        self.settle();
    }

    fn lose(&mut self, node: u128) {
        self.harness.offline.insert(id(node));
        self.wait(MINUTE);
    }

    fn recover(&mut self, node: u128) {
        self.harness.offline.remove(&id(node));
        self.wait(MINUTE);
    }

    fn group(&self) -> Option<&Group> {
        self.harness.state.backups().replication.groups.values().next()
    }

    fn members(&self) -> Vec<u128> {
        self.group().unwrap().pair.members().map(|it| it.node.bits()).collect()
    }

    fn listed(&self) -> ReplicatedVolume {
        let volumes = list(&self.harness.state, &self.reports, None, self.harness.now).volumes;
        volumes.into_iter().find(|it| it.name == DATA).unwrap()
    }

    fn runs_on(&self) -> Option<u128> {
        let task = self.harness.live(self.db).into_iter().max_by_key(|task| task.created_at)?;
        task.node.filter(|_| task.status.state == TaskState::Running).map(|node| node.bits())
    }

    #[track_caller]
    fn assert_in_sync(&self, primary: u128, standby: u128) {
        let listed = self.listed();
        assert_eq!((listed.state(), listed.problem.as_str()), (Health::InSync, ""));
        assert_eq!((self.members(), self.runs_on()), (vec![primary, standby], Some(primary)));
    }
}
