//! Makes the copies that snapshots lack, and replaces damaged repositories. restic runs on the leader's node.

use super::{driver::Driver, repositories::describe};
use crate::clock::Clock;
use manager_core::{
    backups,
    state::records::backups::{BackupSet, Location, OperationVolume},
};
use proto::wire::repository_step::{Kind as Action, List, Replicate};
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Code, Status};
use tracing::warn;

/// How many snapshots one restic process copies. Each batch is recorded, and the first is only the newest snapshot.
const BATCH_MAX: usize = 16;
/// After this time no batch is started, so that the volume's next snapshot gets its turn.
const COPY_TIME_MAX: Duration = Duration::from_secs(600);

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
                // The damage may be in either repository. The next maintenance replaces the one that fails a full check.
                if status.code() == Code::DataLoss && self.check(&set, from, true).await.is_ok() {
                    let _ = self.check(&*self.set(volume)?, to, true).await;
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

    /// Fills the next generation with each snapshot that any repository can supply, and switches to it. A retry resumes.
    async fn replace(&self, set: &BackupSet, location: Location) -> Result<(), Status> {
        let place = describe(&self.state(), location);
        self.show(format!("replacing the damaged repository of {} {place}", set.name));
        let generation = set.generation(location);
        let successor = self.leader.repository_of(set, location, generation + 1)?;
        let done = self.act(successor.clone(), Action::List(List {})).await?;
        for snapshot in &set.snapshots {
            if !snapshot.locations.contains(&location) || done.iter().any(|it| it.id == snapshot.id) {
                continue;
            }
            for source in backups::sources(&self.state(), set, snapshot, self.leader.steps.me()) {
                let from = Some(self.leader.repository(set, source)?);
                let copy = Action::Replicate(Replicate { from, snapshots: vec![snapshot.id.clone()] });
                match self.act(successor.clone(), copy).await {
                    Ok(_) => break,
                    Err(status) if matches!(status.code(), Code::DataLoss | Code::NotFound) => {}
                    Err(status) => return Err(status),
                }
            }
        }
        let (listed, now) = (self.act(successor, Action::List(List {})).await?, Clock::wall());
        self.record(set, location, &|set| set.replace_repository(location, generation, &listed, now)).await?;
        let cause = set.damaged.iter().find(|(it, _)| *it == location).map(|(_, cause)| cause);
        warn!(volume = %set.name, %place, cause, "damaged repository replaced");
        Ok(())
    }
}
