//! Verifies repositories, applies retention and removes snapshots. restic runs on the leader's node.

use super::{driver::Driver, repositories::describe, steps::repository_step};
use crate::clock::Clock;
use manager_core::{
    backups,
    state::records::backups::{BackupSet, Location, OperationKind},
};
use proto::wire::{
    ResticSnapshot,
    repository_step::{Check, Forget, Kind as Action, List},
};
use tonic::{Code, Status};

impl Driver<'_> {
    /// Checks each repository. Maintenance reads a part of the data, and then prunes those that passed.
    pub(super) async fn maintain(&self) -> Result<(), Status> {
        let is_verify = self.operation.kind == OperationKind::Verify;
        for volume in &self.operation.volumes {
            let set = self.set(volume)?;
            let reachable = backups::maintainable(&self.state(), &set);
            let mut intact = Vec::new();
            for &location in &set.repositories {
                if !reachable.contains(&location) {
                    // Otherwise the set would count as verified although nothing was read.
                    if reachable.is_empty() {
                        self.pending().errors.push(self.failure(
                            "verify",
                            &set,
                            location,
                            &out_of_reach(location),
                        ));
                    }
                    continue;
                }
                match self.check(&set, location, is_verify || !set.damaged.is_empty()).await {
                    Ok(()) => intact.push(location),
                    Err(status) => {
                        self.pending().errors.push(self.failure("verify", &set, location, &status))
                    }
                }
            }
            if is_verify {
                continue;
            }
            for (location, _) in &set.damaged {
                if reachable.contains(location) && !intact.contains(location) {
                    self.rebuild(&*self.set(volume)?, *location, &intact).await?;
                }
            }
            for location in intact {
                let set = self.set(volume)?;
                let expired = backups::expired(&self.state(), &set, location, Clock::wall());
                if let Err(status) = self.forget(&set, location, expired).await {
                    self.pending().errors.push(self.failure(
                        "prune the snapshots of",
                        &set,
                        location,
                        &status,
                    ));
                }
            }
        }
        Ok(())
    }

    /// Replaces a holder's damaged repository, if one that was just read in full has all of its snapshots.
    async fn rebuild(&self, set: &BackupSet, damaged: Location, intact: &[Location]) -> Result<(), Status> {
        let mut held = set.snapshots.clone();
        held.retain(|snapshot| snapshot.locations.contains(&damaged));
        let from = intact.iter().copied().find(|from| held.iter().all(|it| it.locations.contains(from)));
        let Some(from) = from.filter(|_| damaged != Location::Bucket) else { return Ok(()) };
        self.clear(set, damaged).await?;
        if held.is_empty() {
            return Ok(());
        }
        self.replicate(self.leader.steps.me(), set, held, from, damaged).await
    }

    /// Removes snapshots from each repository that has them.
    pub(super) async fn remove(&self, snapshots: &[String], all: bool) -> Result<(), Status> {
        for volume in &self.operation.volumes {
            let set = self.set(volume)?;
            let reachable = backups::maintainable(&self.state(), &set);
            for &location in &set.repositories {
                let mut held = held_in(&set, location);
                held.retain(|id| all || snapshots.contains(id));
                let result = match (all, reachable.contains(&location)) {
                    (false, _) if held.is_empty() => continue,
                    (_, false) => Err(out_of_reach(location)),
                    (true, true) => self.clear(&set, location).await,
                    (false, true) => self.forget(&set, location, held).await,
                };
                if let Err(status) = result {
                    self.pending().errors.push(self.failure(
                        "remove the snapshots of",
                        &set,
                        location,
                        &status,
                    ));
                }
            }
        }
        Ok(())
    }

    /// Compares a repository's snapshots with the recorded ones, checks its data, and records both results.
    async fn check(&self, set: &BackupSet, location: Location, reads_all: bool) -> Result<(), Status> {
        self.show(format!("verifying {} {}", set.name, describe(&self.state(), location)));
        let (part, parts) = if reads_all { (1, 1) } else { backups::check_part(Clock::wall()) };
        let mut listed = self.act(set, location, Action::List(List {})).await;
        if listed.as_ref().is_ok_and(|snapshots| !snapshots.is_empty()) {
            listed = self.act(set, location, Action::Check(Check { part, parts })).await.and(listed);
        }
        let update = |set: &mut BackupSet| match &listed {
            Ok(snapshots) => {
                set.reconcile(location, snapshots);
                if reads_all {
                    set.record_check(location, None);
                }
            }
            Err(status) if status.code() == Code::DataLoss => {
                set.record_check(location, Some(status.message().to_owned()));
            }
            Err(_) => {}
        };
        self.record(set, location, &update).await?;
        let listed = listed?;
        match held_in(set, location).into_iter().find(|id| listed.iter().all(|snapshot| snapshot.id != *id)) {
            Some(id) => Err(Status::data_loss(format!(
                "snapshot {id} has disappeared: take a new one with `shoal volume snapshot create {}`",
                set.name
            ))),
            None => Ok(()),
        }
    }

    async fn forget(&self, set: &BackupSet, location: Location, ids: Vec<String>) -> Result<(), Status> {
        if ids.is_empty() {
            return Ok(());
        }
        self.show(format!("removing snapshots of {} {}", set.name, describe(&self.state(), location)));
        let remaining = self.act(set, location, Action::Forget(Forget { snapshots: ids.clone() })).await?;
        self.record(set, location, &|set| set.reconcile(location, &remaining)).await?;
        if remaining.iter().any(|snapshot| ids.contains(&snapshot.id)) {
            return Err(Status::permission_denied("they are still there: check the permission to delete"));
        }
        Ok(())
    }

    /// Deletes a holder's repository, or all snapshots of the bucket's.
    async fn clear(&self, set: &BackupSet, location: Location) -> Result<(), Status> {
        match location {
            Location::Node(holder) => self.leader.steps.delete_repository(holder, set.repository()).await?,
            Location::Bucket => {
                let listed = self.act(set, location, Action::List(List {})).await?;
                let ids = listed.into_iter().map(|snapshot| snapshot.id).collect();
                self.forget(set, location, ids).await?;
            }
        }
        self.record(set, location, &|set| set.remove_repository(location)).await
    }

    async fn act(
        &self,
        set: &BackupSet,
        location: Location,
        action: Action,
    ) -> Result<Vec<ResticSnapshot>, Status> {
        let step = repository_step(self.leader.repository(set, location)?, action);
        Ok(self.step(self.leader.steps.me(), step).await?.snapshots)
    }
}

/// Returns the IDs of the snapshots that are recorded in a repository.
fn held_in(set: &BackupSet, location: Location) -> Vec<String> {
    let held = set.snapshots.iter().filter(|snapshot| snapshot.locations.contains(&location));
    held.map(|snapshot| snapshot.id.clone()).collect()
}

fn out_of_reach(location: Location) -> Status {
    Status::failed_precondition(match location {
        Location::Node(_) => "the node is down: try again when it is back, or run `shoal node rm`",
        Location::Bucket => "the bucket is read-only in standby, which `shoal swarm backup resume` ends",
    })
}
