//! Takes a snapshot: captures the volumes, stores each in one repository, and copies it to the others.

use super::{
    checks,
    driver::Driver,
    hooks::Hook,
    repositories::describe,
    steps::{hostname, repository_step},
};
use crate::{clock::Clock, recovery::backup::BackupKey};
use futures::{
    StreamExt, TryStreamExt,
    future::{join_all, try_join_all},
    stream,
};
use manager_core::{
    backups,
    cluster::backups::set_key,
    images::access::is_manager,
    state::{
        State, Transaction,
        records::backups::{BackupSet, Location, OperationKind, OperationVolume, Phase, Snapshot},
    },
};
use proto::{
    model::{BackupMode, NodeId},
    wire::{
        self, ResticSnapshot, VolumeStepResult,
        repository_step::{Kind as Action, Replicate},
        volume_step::{Backup, Discard, Kind},
    },
};
use std::sync::Arc;
use tonic::{Code, Status};
use tracing::debug;

/// How many volumes of a node restic handles at once. It waits 200 ms for each lock.
const VOLUMES_AT_ONCE: usize = 4;

/// A volume's snapshot that one repository has.
struct Stored {
    snapshot: Snapshot,
    location: Location,
    /// The destinations that have not been tried.
    remaining: Vec<Location>,
}

impl Driver<'_> {
    pub(super) async fn snapshot(&self) -> Result<(), Status> {
        let (parts, phase) = (self.parts(), self.operation.phase);
        // The previous leader may have run `before` without `after`.
        let is_pending = |hook: &Hook| {
            phase == Phase::Running
                || phase == Phase::Stopping
                || phase == Phase::Storing && (hook.restarts() || hook.is_live())
        };
        self.pending().hooks = self.hooks().into_iter().filter(is_pending).collect();
        if phase == Phase::Running {
            self.run_after().await;
            // It may also have run neither, and then `after` can fail.
            self.pending().errors.clear();
        }
        self.leader.commit(&|state| Ok(ensure_key(state, self.leader.clock))).await?;
        let probes = try_join_all(parts.iter().map(Self::probe_source))
            .await
            .inspect_err(|status| self.note_overrun(status))?;
        for (part, probed) in parts.iter().zip(&probes) {
            checks::restic(&hostname(&self.state(), part.operation.source), probed)?;
        }

        let captured = if phase < Phase::Storing { Box::pin(self.capture(&parts)).await } else { Ok(0) };
        let created_at = if phase < Phase::Storing { Clock::wall() } else { self.operation.phase_since };
        self.run_after_of(|hook| !hook.restarts() && !hook.is_live()).await;
        let snapshot = Snapshot {
            created_at,
            pause_ms: captured.inspect_err(|status| self.note_overrun(status))?,
            is_pinned: !self.operation.is_scheduled || self.operation.precedes_release(),
            ..Snapshot::default()
        };
        self.advance(Phase::Storing).await?;
        self.run_after_of(|hook| !hook.is_live()).await;
        let storing = parts.iter().zip(&probes).map(|(part, probed)| part.store_all(&snapshot, probed));
        let stored = try_join_all(storing).await?;
        self.run_after().await;
        let distributing = parts.iter().zip(&stored).map(|(part, stored)| async move {
            let copies = Vec::from_iter(stored.iter().map(|(set, first)| part.distribute(set, first)));
            stream::iter(copies).buffer_unordered(VOLUMES_AT_ONCE).count().await
        });
        join_all(distributing).await;
        Ok(())
    }

    /// Stores the snapshot of each volume of a part in one repository.
    async fn store_all(
        &self,
        template: &Snapshot,
        probed: &VolumeStepResult,
    ) -> Result<Vec<(Arc<BackupSet>, Stored)>, Status> {
        let storing =
            Vec::from_iter(self.operation.volumes.iter().map(|it| self.store_one(it, template, probed)));
        let stored: Vec<_> = stream::iter(storing).buffered(VOLUMES_AT_ONCE).try_collect().await?;
        Ok(stored.into_iter().flatten().collect())
    }

    async fn store_one(
        &self,
        volume: &OperationVolume,
        template: &Snapshot,
        probed: &VolumeStepResult,
    ) -> Result<Option<(Arc<BackupSet>, Stored)>, Status> {
        let mode = self.operation.kind.mode().unwrap_or_default();
        let pause_ms = if mode == BackupMode::Freeze { template.pause_ms } else { 0 };
        // The schedule leaves this to maintenance, which backs off.
        if !self.operation.is_scheduled {
            Box::pin(self.replace_damaged(volume)).await?;
        }
        let set = self.set(volume)?;
        let is_automatic = backups::takes_automatic(&self.state(), &self.operation, &volume.name);
        let snapshot =
            Snapshot { id: volume.snapshot.clone(), mode, pause_ms, is_automatic, ..template.clone() };
        Ok(self.store(&set, snapshot, probed).await.map(|first| (set, first)))
    }

    /// Stores a snapshot in the first destination that works.
    async fn store(&self, set: &BackupSet, snapshot: Snapshot, probed: &VolumeStepResult) -> Option<Stored> {
        let mut remaining = backups::destinations(&self.state(), set);
        // A snapshot could reuse a damaged pack there.
        for location in remaining.extract_if(.., |location| set.is_damaged(*location)) {
            let status =
                Status::data_loss("its repository is damaged, and gets the snapshot once it is replaced");
            self.pending().errors.push(self.failure("back up", set, location, &status));
        }
        if let Some(known) = set.snapshot(&snapshot.id)
            && let Some(&location) = known.locations.first()
        {
            remaining.retain(|location| !known.locations.contains(location));
            return Some(Stored { snapshot: known.clone(), location, remaining });
        }
        let mut candidates = remaining.clone();
        if candidates.is_empty()
            || candidates.contains(&Location::Bucket) && !is_manager(&self.state(), self.operation.source)
        {
            // A worker has no credentials. If all holders fail, the bucket is reached through its own repository.
            let own = Location::Node(self.operation.source);
            candidates.retain(|location| ![Location::Bucket, own].contains(location));
            candidates.extend(Some(own).filter(|&own| !set.is_damaged(own)));
        }
        for location in candidates {
            remaining.retain(|other| *other != location);
            match self.back_up(set, location, snapshot.clone(), probed).await {
                Ok(snapshot) => return Some(Stored { snapshot, location, remaining }),
                Err(status) => {
                    self.note_overrun(&status);
                    self.pending().errors.push(self.failure("back up", set, location, &status));
                }
            }
        }
        None
    }

    fn note_overrun(&self, status: &Status) {
        self.pending().has_overrun |= status.code() == Code::ResourceExhausted;
    }

    async fn back_up(
        &self,
        set: &BackupSet,
        location: Location,
        snapshot: Snapshot,
        probed: &VolumeStepResult,
    ) -> Result<Snapshot, Status> {
        self.show(format!("storing {} {}", set.name, describe(&self.state(), location)));
        let backup = Backup {
            volume: set.name.clone(),
            repository: Some(self.leader.repository(set, location)?),
            snapshot: Some(ResticSnapshot {
                id: snapshot.id.clone(),
                created_at: snapshot.created_at.0,
                mode: wire::BackupMode::from(snapshot.mode).into(),
            }),
        };
        // The size of a dump is unknown, but no dump is automatic.
        let size_bytes = probed.volumes.get(&set.name).map_or(0, |it| it.size_bytes);
        let (expected, write) = (
            Snapshot { size_bytes, ..snapshot.clone() },
            self.step(self.operation.source, Kind::Backup(backup)),
        );
        let result = self.within_budget(set, &expected, location, write).await?;
        let snapshot =
            Snapshot { size_bytes: result.size_bytes, added_bytes: result.added_bytes, ..snapshot };
        let add = |set: &mut BackupSet| {
            set.labels = checks::labels(probed, &set.name);
            set.add_snapshot(snapshot.clone(), location);
        };
        self.record(set, location, &add).await?;
        Ok(snapshot)
    }

    /// Copies a snapshot to its remaining destinations concurrently.
    async fn distribute(&self, set: &BackupSet, first: &Stored) {
        self.show(format!("replicating {}", set.name));
        let mut copies = Vec::new();
        for &to in &first.remaining {
            // A holder never gets the password, and a worker never gets the bucket's credentials.
            let uses_bucket = [first.location, to].contains(&Location::Bucket);
            let node = if uses_bucket { self.leader.steps.me() } else { self.operation.source };
            copies.push(self.replicate(node, set, vec![first.snapshot.clone()], first.location, to));
        }
        let results = join_all(copies).await;
        for (result, &to) in results.into_iter().zip(&first.remaining) {
            let Err(status) = result else { continue };
            let (id, place) = (&first.snapshot.id, describe(&self.state(), first.location));
            let failure = self.failure("back up", set, to, &status);
            self.pending().errors.push(format!("{failure} (snapshot {id} is stored {place})"));
        }
    }

    /// Makes `node` copy snapshots between two repositories, and records them.
    pub(super) async fn replicate(
        &self,
        node: NodeId,
        set: &BackupSet,
        snapshots: Vec<Snapshot>,
        from: Location,
        to: Location,
    ) -> Result<(), Status> {
        let ids = snapshots.iter().map(|snapshot| snapshot.id.clone()).collect();
        let replicate = Replicate { from: Some(self.leader.repository(set, from)?), snapshots: ids };
        let write =
            self.step(node, repository_step(self.leader.repository(set, to)?, Action::Replicate(replicate)));
        self.within_budget(set, &snapshots[0], to, write).await?;
        let add = |set: &mut BackupSet| {
            for snapshot in &snapshots {
                set.add_snapshot(snapshot.clone(), to);
            }
        };
        self.record(set, to, &add).await
    }

    /// Frees the space of captures that no scheduled snapshot will reuse. Maintenance repeats it, after a failure or a policy change.
    pub(super) async fn discard_unused_captures(&self) {
        let is_unused = |volume: &&OperationVolume| {
            let policy = self.policy(&volume.name);
            policy.cron.is_none() || matches!(policy.mode, BackupMode::Live | BackupMode::Dump)
        };
        let captures: Vec<String> =
            self.operation.volumes.iter().filter(is_unused).map(|volume| volume.name.clone()).collect();
        if captures.is_empty()
            || self.operation.kind.switches()
            || self.operation.kind == OperationKind::Verify
        {
            return;
        }
        if let Err(status) = self.step(self.operation.source, Kind::Discard(Discard { captures })).await {
            debug!(operation = %self.operation.id, error = status.message(), "captures not discarded");
        }
    }
}

/// Creates the backup key, if the cluster has none.
fn ensure_key(state: &State, clock: Clock) -> Transaction {
    let keyless = state.cluster().filter(|cluster| cluster.backups.key.is_empty());
    let created = keyless.and_then(|_| set_key(state, clock.now(), BackupKey::new_secret()));
    created.unwrap_or_default()
}
