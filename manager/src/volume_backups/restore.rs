//! Restores snapshots beside the volumes, from the first repository that works or from a replaced copy, and then switches to them.

use super::{
    checks,
    driver::Driver,
    repositories::describe,
    steps::{hostname, repository_step},
};
use futures::future::try_join_all;
use manager_core::{
    backups,
    images::{access::is_manager, replication::is_up},
    state::{
        State, Transaction,
        records::{
            backups::{BackupChange, BackupSet, Location, OperationId, OperationVolume, Phase},
            volumes::Owner,
        },
    },
};
use proto::model::{host_path::storage_name, stack::STACK_LABEL};
use proto::wire::{
    ResticRepository,
    repository_step::{Kind as Action, Replicate},
    volume_step::{Kind, Restore},
};
use std::collections::BTreeMap;
use tonic::{Code, Status};

impl Driver<'_> {
    pub(super) async fn restore(&self) -> Result<(), Status> {
        let (parts, phase) = (self.parts(), self.operation.phase);
        if phase < Phase::Stopping {
            for part in &parts {
                part.check_target(&parts).await?;
            }
            try_join_all(parts.iter().map(Self::stage_all)).await?;
        }
        if phase < Phase::Switching {
            self.stop_tasks().await?;
        }
        // A volume that is brought back gets the labels of its retired copy.
        let mut retired = BTreeMap::new();
        for volume in self.operation.volumes.iter().filter(|_| self.operation.stack.is_none()) {
            let Some(from) = &volume.from_volume else { continue };
            let probed = self.leader.steps.probe(self.operation.target, vec![from.clone()]).await?;
            retired.insert(&volume.name, checks::labels(&probed, from));
        }
        self.switch(&|volume| retired.get(&volume.name).cloned().unwrap_or_else(|| self.labels(volume))).await
    }

    /// Checks that the target of a part can take its volumes, and those that it gets from other parts.
    async fn check_target(&self, parts: &[Self]) -> Result<(), Status> {
        let (operation, mut bytes, mut overwritten) = (&self.operation, 0, BTreeMap::new());
        for part in parts.iter().filter(|it| it.operation.target == operation.target) {
            for volume in &part.operation.volumes {
                let size = part.size(volume).await?;
                bytes += size;
                if backups::overwrites(&self.state(), &part.operation, &volume.name) {
                    overwritten.insert(volume.name.clone(), size);
                }
            }
        }
        let probed = self.probe_target(bytes).await?;
        checks::directories(&hostname(&self.state(), operation.target), &probed, &overwritten)?;
        if operation.volumes.iter().any(|volume| volume.from_volume.is_none()) {
            checks::restic(&hostname(&self.state(), operation.target), &probed)?;
        }
        // Without the source nothing runs, so a missing image must not keep the data from being restored.
        if operation.source != operation.target && is_up(&self.state(), operation.source) {
            self.pull_images().await?;
        }
        Ok(())
    }

    async fn stage_all(&self) -> Result<(), Status> {
        for volume in &self.operation.volumes {
            self.stage(volume).await?;
        }
        Ok(())
    }

    /// Fills the staging directory of a volume, unless that has been committed.
    pub(super) async fn stage(&self, volume: &OperationVolume) -> Result<(), Status> {
        match &volume.from_volume {
            Some(from) => self.stage_copy(volume, from).await,
            None => self.stage_snapshot(volume, &*self.set(volume)?).await,
        }
    }

    /// Returns the size of the data that a volume gets.
    async fn size(&self, volume: &OperationVolume) -> Result<u64, Status> {
        let Some(from) = &volume.from_volume else {
            return Ok(self
                .set(volume)?
                .snapshot(&volume.snapshot)
                .map_or(0, |snapshot| snapshot.size_bytes));
        };
        let probed = self.leader.steps.probe(self.operation.target, vec![from.clone()]).await?;
        checks::only_tasks(&hostname(&self.state(), self.operation.target), &probed)?;
        Ok(probed.volumes.get(from).map_or(0, |it| it.size_bytes))
    }

    /// Returns the labels that a volume gets if it is new. A copy for another stack must not name the original's.
    fn labels(&self, volume: &OperationVolume) -> BTreeMap<String, String> {
        let Ok(set) = self.set(volume) else { return BTreeMap::new() };
        match &volume.owner {
            Owner::Stack(stack) if volume.owner != set.owner => {
                [(STACK_LABEL.to_owned(), stack.clone())].into()
            }
            _ => set.labels.clone(),
        }
    }

    async fn stage_copy(&self, volume: &OperationVolume, from: &str) -> Result<(), Status> {
        self.show(format!("copying {from}"));
        let copy =
            Restore { volume: volume.name.clone(), from_volume: from.to_owned(), ..Default::default() };
        self.step(self.operation.target, Kind::Restore(copy)).await.map(drop)
    }

    async fn stage_snapshot(&self, volume: &OperationVolume, set: &BackupSet) -> Result<(), Status> {
        let snapshot = set.snapshot(&volume.snapshot);
        let sources = snapshot.map(|it| backups::sources(&self.state(), set, it, self.operation.target));
        let mut failures: Vec<String> = Vec::new();
        for location in sources.unwrap_or_default() {
            let Err(status) = self.stage_from(volume, set, location).await else {
                let notes: Vec<String> =
                    failures.iter().map(|it| format!("used another copy: {it}")).collect();
                return self.leader.commit(&|state| Ok(with_notes(state, self.operation.id, &notes))).await;
            };
            // The users of a clone may not know the source's name.
            let place = describe(&self.state(), location);
            failures.push(format!(
                "cannot restore the snapshot of volume {} {place}: {}",
                volume.name,
                status.message()
            ));
            if status.code() == Code::DataLoss {
                let damage = Some(status.message().to_owned());
                self.record(set, location, &|set| set.record_check(location, damage.clone())).await?;
            }
        }
        Err(unreadable(&volume.name, &volume.snapshot, &failures))
    }

    async fn stage_from(
        &self,
        volume: &OperationVolume,
        set: &BackupSet,
        from: Location,
    ) -> Result<(), Status> {
        let (target, snapshot) = (self.operation.target, volume.snapshot.clone());
        self.show(format!("restoring {} from its snapshot {}", volume.name, describe(&self.state(), from)));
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
