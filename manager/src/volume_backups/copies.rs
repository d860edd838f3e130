//! Makes the copies that snapshots lack, and replaces damaged repositories. restic runs on the leader's node.

use super::{driver::Driver, repositories::describe};
use crate::clock::Clock;
use manager_core::{
    backups,
    state::records::backups::{BackupSet, Location, OperationVolume, Snapshot},
};
use proto::wire::{
    ResticRepository,
    repository_step::{Check, Forget, Kind as Action, List, Replicate},
};
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Code, Status};
use tracing::warn;

/// How many snapshots one restic process copies. Each batch is recorded, and the first is only the newest snapshot.
const BATCH_MAX: usize = 16;
/// After this time no batch is started, so that the volume's next snapshot gets its turn.
const COPY_TIME_MAX: Duration = Duration::from_secs(600);
const CHECK_STRUCTURE: Action = Action::Check(Check { part: 0, parts: 1 });

impl Driver<'_> {
    /// Copies snapshots to the destinations that lack them, newest first. A failure ends the copies to one destination.
    pub(super) async fn make_missing_copies(&self, volume: &OperationVolume) -> Result<(), Status> {
        let (deadline, mut failed, mut served) = (Instant::now() + COPY_TIME_MAX, Vec::new(), Vec::new());
        while Instant::now() < deadline {
            let set = self.set(volume)?;
            let mut missing = backups::missing_copies(&self.state(), &set, Clock::wall());
            missing.retain(|copy| !failed.contains(&copy.to));
            let Some((from, to)) = missing.first().map(|copy| (copy.from, copy.to)) else { break };
            missing.retain(|copy| (copy.from, copy.to) == (from, to));
            missing.truncate(if served.contains(&to) { BATCH_MAX } else { 1 });
            served.push(to);
            self.show(format!("storing the snapshots of {} {}", set.name, describe(&self.state(), to)));
            let batch = missing.iter().map(|copy| copy.snapshot.clone()).collect();
            if let Err(status) = self.replicate(self.leader.steps.me(), &set, batch, from, to).await {
                failed.push(to);
                self.pending().errors.push(self.failure("store the snapshots of", &set, to, &status));
                // The damage is in one of the two repositories, which the next maintenance replaces.
                if status.code() == Code::DataLoss && self.check(&set, from, true).await.is_ok() {
                    self.record(&set, to, &|set| set.record_check(to, Some(status.message().to_owned())))
                        .await?;
                }
            }
        }
        Ok(())
    }

    /// Replaces each damaged repository that is reachable.
    pub(super) async fn replace_damaged(&self, volume: &OperationVolume) -> Result<(), Status> {
        let damaged = backups::replaceable(&self.state(), &*self.set(volume)?);
        for location in damaged {
            let set = self.set(volume)?;
            if let Err(status) = self.replace(&set, location).await {
                self.pending().errors.push(self.failure(
                    "replace the damaged repository of",
                    &set,
                    location,
                    &status,
                ));
            }
        }
        Ok(())
    }

    /// Fills the next generation with each snapshot that any repository can supply, and switches to it. If that fails or takes too
    /// long, the next maintenance resumes it.
    async fn replace(&self, set: &BackupSet, location: Location) -> Result<(), Status> {
        let place = describe(&self.state(), location);
        self.show(format!("replacing the damaged repository of {} {place}", set.name));
        let (generation, deadline) = (set.generation(location), Instant::now() + COPY_TIME_MAX);
        let successor = self.leader.repository_of(set, location, generation + 1)?;
        let done = self.act(successor.clone(), Action::List(List {})).await?;
        for snapshot in &set.snapshots {
            let is_due = snapshot.locations.contains(&location) && done.iter().all(|it| it.id != snapshot.id);
            // Only a run that has made progress yields, so that one of them completes.
            if is_due && self.salvage(set, snapshot, &successor).await? && Instant::now() >= deadline {
                return Ok(());
            }
        }
        let (listed, now) = (self.act(successor.clone(), Action::List(List {})).await?, Clock::wall());
        if !listed.is_empty()
            && let Err(status) = self.act(successor, CHECK_STRUCTURE).await
        {
            if status.code() == Code::DataLoss {
                self.delete(set, location, generation + 1).await?;
            }
            return Err(status);
        }
        self.record(set, location, &|set| set.replace_repository(location, generation, &listed, now)).await?;
        let cause = set.damaged.iter().find(|(it, _)| *it == location).map(|(_, cause)| cause);
        warn!(volume = %set.name, %place, cause, "damaged repository replaced");
        Ok(())
    }

    /// Copies a snapshot from the first repository that has all of it. Returns whether there was one.
    async fn salvage(
        &self,
        set: &BackupSet,
        snapshot: &Snapshot,
        to: &ResticRepository,
    ) -> Result<bool, Status> {
        let snapshots = vec![snapshot.id.clone()];
        let sources = backups::sources(&self.state(), set, snapshot, self.leader.steps.me());
        for source in sources {
            let copy =
                Replicate { from: Some(self.leader.repository(set, source)?), snapshots: snapshots.clone() };
            match self.act(to.clone(), Action::Replicate(copy)).await {
                Ok(_) if !set.is_damaged(source) => return Ok(true),
                Ok(_) => {}
                Err(status) if matches!(status.code(), Code::DataLoss | Code::NotFound) => continue,
                Err(status) => return Err(status),
            }
            // restic skips the data that the source's index lacks, and still succeeds.
            match self.act(to.clone(), CHECK_STRUCTURE).await {
                Err(status) if status.code() == Code::DataLoss => {}
                checked => return checked.map(|_| true),
            }
            self.act(to.clone(), Action::Forget(Forget { snapshots: snapshots.clone() })).await?;
        }
        Ok(false)
    }
}
