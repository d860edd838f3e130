//! Restores snapshots beside the volumes, from the first repository that works, and then switches to them.

use super::{
    checks,
    driver::Driver,
    repositories::describe,
    steps::{hostname, repository_step},
};
use manager_core::{
    backups,
    images::{access::is_manager, replication::is_up},
    state::{
        State, Transaction,
        records::backups::{BackupChange, BackupSet, Location, OperationId, OperationVolume, Phase},
    },
};
use proto::model::host_path::storage_name;
use proto::wire::{
    ResticRepository,
    repository_step::{Kind as Action, Replicate},
    volume_step::{Kind, Restore},
};
use tonic::{Code, Status};

impl Driver<'_> {
    pub(super) async fn restore(&self) -> Result<(), Status> {
        let operation = &self.operation;
        let (mut sets, mut bytes) = (Vec::new(), 0);
        for volume in &operation.volumes {
            let set = self.set(volume)?;
            bytes += set.snapshot(&volume.snapshot).map_or(0, |snapshot| snapshot.size_bytes);
            sets.push(set);
        }
        if operation.phase < Phase::Stopping {
            let probed = self.probe_target(bytes).await?;
            let hostname = hostname(&self.state(), operation.target);
            checks::restic(&hostname, &probed)?;
            // Without the source nothing runs, so a missing image must not keep the data from being restored.
            if operation.source != operation.target && is_up(&self.state(), operation.source) {
                self.pull_images().await?;
            }
            for (volume, set) in operation.volumes.iter().zip(&sets) {
                self.stage(volume, set).await?;
            }
        }
        if operation.phase < Phase::Switching {
            self.stop_tasks().await?;
        }
        let labels = sets.iter().map(|set| set.labels.clone()).collect();
        self.switch(labels).await
    }

    async fn stage(&self, volume: &OperationVolume, set: &BackupSet) -> Result<(), Status> {
        let snapshot = set.snapshot(&volume.snapshot);
        let sources = snapshot.map(|it| backups::sources(&self.state(), set, it, self.operation.target));
        let mut failures: Vec<String> = Vec::new();
        for location in sources.unwrap_or_default() {
            let Err(status) = self.stage_from(volume, set, location).await else {
                let notes: Vec<String> =
                    failures.iter().map(|it| format!("used another copy: {it}")).collect();
                return self.leader.commit(&|state| Ok(with_notes(state, self.operation.id, &notes))).await;
            };
            failures.push(self.failure("restore the snapshot of", set, location, &status));
            if status.code() == Code::DataLoss {
                let damage = Some(status.message().to_owned());
                self.record(set, location, &|set| set.record_check(location, damage.clone())).await?;
            }
        }
        Err(unreadable(&set.name, &volume.snapshot, &failures))
    }

    async fn stage_from(
        &self,
        volume: &OperationVolume,
        set: &BackupSet,
        from: Location,
    ) -> Result<(), Status> {
        let (target, snapshot) = (self.operation.target, volume.snapshot.clone());
        self.show(format!("restoring {} from its snapshot {}", set.name, describe(&self.state(), from)));
        let mut repository = self.leader.repository(set, from)?;
        if from == Location::Bucket && !is_manager(&self.state(), target) {
            let path = relay_path(self.operation.id, volume);
            let relay = ResticRepository { path, ..self.leader.repository(set, Location::Node(target))? };
            let replicate = Replicate { from: Some(repository), snapshots: vec![snapshot.clone()] };
            self.step(self.leader.steps.me(), repository_step(relay.clone(), Action::Replicate(replicate)))
                .await?;
            repository = relay;
        }
        let volume = self.operation.target_name(volume).to_owned();
        self.step(
            target,
            Kind::Restore(Restore { volume, repository: Some(repository), snapshot, ..Default::default() }),
        )
        .await
        .map(drop)
    }
}

/// Returns the transaction that adds notes to an operation, unless it has them.
fn with_notes(state: &State, id: OperationId, notes: &[String]) -> Transaction {
    let operation = state.backups().operation(id).filter(|it| !it.notes.ends_with(notes));
    let Some(mut operation) = operation.cloned() else { return Transaction::default() };
    operation.notes.extend_from_slice(notes);
    backups::transaction(vec![BackupChange::PutOperation(Box::new(operation))])
}

/// Returns the temporary repository through which a worker reads the bucket. Its regular one may be the damaged copy.
pub(super) fn relay_path(operation: OperationId, volume: &OperationVolume) -> String {
    format!("volumes/{}-{operation}", storage_name(&volume.name))
}

/// Returns the error for a snapshot that no repository has supplied.
pub(super) fn unreadable(volume: &str, snapshot: &str, failures: &[String]) -> Status {
    let causes = match failures {
        [] => format!("no reachable repository has snapshot {snapshot} of volume {volume}"),
        _ => failures.join("; "),
    };
    Status::failed_precondition(format!(
        "{causes}; list the snapshots with `shoal volume snapshot ls {volume}`"
    ))
}
