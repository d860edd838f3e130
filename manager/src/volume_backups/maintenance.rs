//! Verifies repositories, applies retention and removes snapshots. restic runs on the leader's node.

use super::{driver::Driver, repositories::describe, steps::repository_step};
use crate::clock::Clock;
use manager_core::{
    backups,
    state::records::backups::{BackupSet, Location, OperationKind, OperationVolume},
};
use proto::wire::{
    ResticRepository, ResticSnapshot,
    repository_step::{Check, Forget, Kind as Action, List},
};
use tonic::{Code, Status};
use tracing::warn;

impl Driver<'_> {
    /// Checks each repository. Maintenance then restores the missing copies, and prunes the repositories that passed.
    pub(super) async fn maintain(&self) -> Result<(), Status> {
        self.leader.checked_days().retain(|(set, _), _| self.state().backups().set(*set).is_some());
        for volume in &self.operation.volumes {
            let intact = self.check_all(volume).await?;
            if self.operation.kind == OperationKind::Maintenance {
                self.replace_damaged(volume).await?;
                self.make_missing_copies(volume).await?;
                self.prune(volume, intact).await?;
            }
        }
        Ok(())
    }

    /// Returns the repositories that pass their check. Maintenance skips those that are known to be damaged.
    async fn check_all(&self, volume: &OperationVolume) -> Result<Vec<Location>, Status> {
        let (set, is_verify) = (self.set(volume)?, self.operation.kind == OperationKind::Verify);
        let reachable = backups::maintainable(&self.state(), &set);
        let mut intact = Vec::new();
        for &location in &set.repositories {
            let result = match reachable.contains(&location) {
                true if set.is_damaged(location) && !is_verify => continue,
                true => self.check(&*self.set(volume)?, location, is_verify).await,
                // Otherwise the set would count as verified although nothing was read.
                false if reachable.is_empty() => Err(out_of_reach(location)),
                false => continue,
            };
            match result {
                Ok(()) => intact.push(location),
                // The repository is replaced next. Until then, its damage is the volume's error.
                Err(_) if !is_verify && self.set(volume)?.is_damaged(location) => {}
                Err(status) => self.pending().errors.push(self.failure("verify", &set, location, &status)),
            }
        }
        Ok(intact)
    }

    /// Removes expired snapshots, and the repositories that were replaced long enough ago.
    async fn prune(&self, volume: &OperationVolume, intact: Vec<Location>) -> Result<(), Status> {
        for location in intact {
            let set = self.set(volume)?;
            let expired = backups::expired(&self.state(), &set, location, Clock::wall());
            if let Err(status) = self.forget(&set, location, expired).await {
                self.pending().errors.push(self.failure("prune the snapshots of", &set, location, &status));
            }
        }
        let set = self.set(volume)?;
        for (location, generation) in backups::obsolete(&self.state(), &set, Clock::wall()) {
            match self.delete(&set, location, generation).await {
                Ok(()) => {
                    self.record(&set, location, &|set| set.record_deleted(location, generation)).await?
                }
                Err(status) => self.pending().errors.push(self.failure(
                    "delete the replaced repository of",
                    &set,
                    location,
                    &status,
                )),
            }
        }
        Ok(())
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
    pub(super) async fn check(
        &self,
        set: &BackupSet,
        location: Location,
        reads_all: bool,
    ) -> Result<(), Status> {
        self.show(format!("verifying {} {}", set.name, describe(&self.state(), location)));
        let (repository, now) = (self.leader.repository(set, location)?, Clock::wall());
        let backups::CheckPart { day: today, part, parts } =
            backups::CheckPart::of(&self.state(), location, now);
        // Maintenance may run many times a day, and providers bill each download.
        let has_read = self.leader.checked_days().get(&(set.id, location)) == Some(&today);
        let check = if reads_all {
            Check { part: 1, parts: 1 }
        } else {
            Check { part: if has_read { 0 } else { part }, parts }
        };
        let mut listed = self.act(repository.clone(), Action::List(List {})).await;
        if listed.as_ref().is_ok_and(|snapshots| !snapshots.is_empty()) {
            listed = self.act(repository, Action::Check(check)).await.and(listed);
        }
        // An interrupted run may have removed these without recording it.
        let expired = backups::expired(&self.state(), set, location, now);
        let update = |set: &mut BackupSet| match &listed {
            Ok(snapshots) => {
                set.record_destroyed(location, snapshots, &expired, now);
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
        self.leader.checked_days().insert((set.id, location), today);
        let has_vanished =
            |id: &String| !expired.contains(id) && listed.iter().all(|snapshot| snapshot.id != *id);
        match held_in(set, location).into_iter().find(has_vanished) {
            Some(id) => Err(Status::data_loss(format!(
                "snapshot {id} has disappeared: check that nothing else deletes files there, such as a lifecycle rule"
            ))),
            None => Ok(()),
        }
    }

    async fn forget(&self, set: &BackupSet, location: Location, ids: Vec<String>) -> Result<(), Status> {
        if ids.is_empty() {
            return Ok(());
        }
        self.show(format!("removing snapshots of {} {}", set.name, describe(&self.state(), location)));
        let forget = Action::Forget(Forget { snapshots: ids.clone() });
        let remaining = self.act(self.leader.repository(set, location)?, forget).await?;
        self.record(set, location, &|set| set.reconcile(location, &remaining)).await?;
        if remaining.iter().any(|snapshot| ids.contains(&snapshot.id)) {
            return Err(Status::permission_denied("they are still there: check the permission to delete"));
        }
        Ok(())
    }

    /// Deletes all generations at a location, including a successor that is incomplete.
    async fn clear(&self, set: &BackupSet, location: Location) -> Result<(), Status> {
        for generation in 0..=set.generation(location) + usize::from(set.is_damaged(location)) {
            self.delete(set, location, generation).await?;
        }
        self.record(set, location, &|set| set.remove_repository(location)).await
    }

    /// Deletes a holder's repository, or all snapshots of the bucket's.
    pub(super) async fn delete(
        &self,
        set: &BackupSet,
        location: Location,
        generation: usize,
    ) -> Result<(), Status> {
        let path = set.repository_path(generation);
        if let Location::Node(holder) = location {
            return self.leader.steps.delete_repository(holder, path).await;
        }
        let repository = self.leader.repository_of(set, location, generation)?;
        let listed = self.act(repository.clone(), Action::List(List {})).await?;
        let snapshots = listed.into_iter().map(|snapshot| snapshot.id).collect();
        match self.act(repository, Action::Forget(Forget { snapshots })).await {
            // No retry can prune it.
            Err(status) if status.code() == Code::DataLoss && generation != set.generation(location) => {
                warn!(
                    path,
                    error = status.message(),
                    "cannot prune a replaced repository; delete it from the bucket"
                );
                Ok(())
            }
            result => result.map(drop),
        }
    }

    /// Runs a step on a repository, and returns the snapshots of its result.
    pub(super) async fn act(
        &self,
        repository: ResticRepository,
        action: Action,
    ) -> Result<Vec<ResticSnapshot>, Status> {
        Ok(self.step(self.leader.steps.me(), repository_step(repository, action)).await?.snapshots)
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
