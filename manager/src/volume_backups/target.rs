//! The steps on the target that moves and restores share: checks, images, and the switch to the new data.

use super::{checks, driver::Driver, of_backup, steps::hostname};
use crate::clock::Clock;
use futures::future::try_join_all;
use manager_core::{
    backups,
    queries::credentials::login_of,
    releases,
    state::{
        State,
        records::{
            backups::{OperationVolume, Phase},
            catalog::ImageName,
        },
    },
};
use proto::wire::{
    self, VolumeStepResult,
    volume_step::{Commit, Discard, Kind, Pull},
};
use proto::{backoff::Backoff, model::NodeId};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::sleep;
use tonic::{Code, Status};

const COMMIT_RETRY_DELAY: Duration = Duration::from_millis(500);
const COMMIT_RETRY_DELAY_MAX: Duration = Duration::from_secs(10);
/// How often a node may reject a commit, as it does while a stopped container still has the volume mounted.
const COMMIT_REJECTIONS_MAX: u32 = 5;

/// Returns the labels that a volume gets if it is new.
type Labels<'a> = dyn Fn(&OperationVolume) -> BTreeMap<String, String> + Sync + 'a;

impl Driver<'_> {
    /// Probes the target, which must be able to take volumes of `bytes` in total.
    pub(super) async fn probe_target(&self, bytes: u64) -> Result<VolumeStepResult, Status> {
        let operation = &self.operation;
        let hostname = hostname(&self.state(), operation.target);
        self.show(format!("checking node {hostname}"));
        let names =
            Vec::from_iter(operation.volumes.iter().map(|volume| operation.target_name(volume).to_owned()));
        let mut probed = self.leader.steps.probe(operation.target, names.clone()).await?;
        // A host directory is copied before it is overwritten.
        let overwritten =
            probed.volumes.iter().filter(|(name, _)| backups::overwrites(&self.state(), operation, name));
        let bytes = bytes + overwritten.map(|(_, volume)| volume.size_bytes).sum::<u64>();
        // A capture is only a cache, and on ext4 as large as its volume.
        if operation.phase == Phase::Queued
            && operation.source == operation.target
            && bytes > probed.free_bytes
        {
            self.step(operation.target, Kind::Discard(Discard { captures: self.names() })).await?;
            probed = self.leader.steps.probe(operation.target, names).await?;
        }
        if let Some(name) = operation.new_name().filter(|_| !probed.volumes.is_empty()) {
            return Err(Status::already_exists(format!(
                "volume {name} already exists on node {hostname}: choose another name"
            )));
        }
        checks::only_tasks(&hostname, &probed)?;
        // A resumed operation has already used some of the space.
        if operation.phase == Phase::Queued {
            checks::space(&hostname, &probed, bytes)?;
        }
        Ok(probed)
    }

    /// Makes the target fetch the images of the services that will move there.
    pub(super) async fn pull_images(&self) -> Result<(), Status> {
        let target = self.operation.target;
        for service in &backups::mounting_services(&self.state(), &self.operation) {
            let Some(pull) = pull_of(&self.state(), service) else { continue };
            self.show(format!("fetching the image of {service}"));
            let _grant = ImageName::parse(&pull.image)
                .map(|name| self.leader.steps.images.allow_prefetch(target, name.repository));
            self.step(target, Kind::Pull(pull)).await.map_err(|status| {
                Status::aborted(format!("cannot fetch the image of service {service}: {}", status.message()))
            })?;
        }
        Ok(())
    }

    /// Commits the complete staging directories, and finishes the operation.
    pub(super) async fn switch(&self, labels: &Labels<'_>) -> Result<(), Status> {
        self.show("switching to the new data".to_owned());
        self.advance(Phase::Switching).await?;
        let parts = self.parts();
        let kept = try_join_all(parts.iter().map(|part| part.commit_all(labels))).await?.concat();
        let switch = |state: &State| {
            releases::switch_data(state, self.operation.id, &kept, Clock::wall()).map_err(of_backup)
        };
        self.leader.commit(&switch).await
    }

    /// Commits the volumes of a part. Returns the volumes that have their replaced data.
    async fn commit_all(&self, labels: &Labels<'_>) -> Result<Vec<(NodeId, String)>, Status> {
        let (operation, mut kept) = (&self.operation, Vec::new());
        for volume in &operation.volumes {
            let commit = Commit {
                volume: operation.target_name(volume).to_owned(),
                keep_as: backups::replaced_name(operation, volume),
                in_place: backups::overwrites(&self.state(), operation, &volume.name),
                labels: labels(volume).into_iter().collect(),
                // An undo of the stack must be able to empty the volume again.
                keeps_empty: operation.stack.is_some() && operation.is_in_place(),
            };
            let is_kept = match operation.stack {
                Some(_) => Box::pin(self.roll_forward(volume, &commit)).await,
                None => self.commit_staging(&commit).await?.is_kept,
            };
            kept.extend(is_kept.then_some((operation.target, commit.keep_as)));
        }
        Ok(kept)
    }

    /// Repeats a commit until it succeeds or its node is removed, since the stack's other volumes may have switched.
    async fn roll_forward(&self, volume: &OperationVolume, commit: &Commit) -> bool {
        let (target, mut backoff) =
            (self.operation.target, Backoff::new(COMMIT_RETRY_DELAY, COMMIT_RETRY_DELAY_MAX));
        while self.state().node(target).is_some() {
            let mut status = match self.step(target, Kind::Commit(commit.clone())).await {
                Ok(result) => return result.is_kept,
                Err(status) => status,
            };
            // A node removes the staging directories that have waited for a day.
            if status.code() == Code::Aborted {
                status = self.stage(volume).await.err().unwrap_or(status);
            }
            self.show(format!("waiting to switch {}: {}", volume.name, status.message()));
            sleep(backoff.next_delay()).await;
        }
        false
    }

    /// Repeats a commit until its outcome is known. The reconciler ends the operation if the node stays away.
    async fn commit_staging(&self, commit: &Commit) -> Result<VolumeStepResult, Status> {
        let mut rejections = 0;
        loop {
            match self.step(self.operation.target, Kind::Commit(commit.clone())).await {
                Err(status) if matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded) => {}
                Err(_) if rejections < COMMIT_REJECTIONS_MAX => rejections += 1,
                result => return result,
            }
            sleep(COMMIT_RETRY_DELAY).await;
        }
    }
}

fn pull_of(state: &State, service: &str) -> Option<Pull> {
    let service = state.service_named(&service.parse().ok()?)?;
    let image = service.spec.task.container.image.clone();
    let registry_login = login_of(state, Some(service), &image).map(wire::RegistryLogin::from);
    Some(Pull { image, registry_login })
}
