//! The stored form of releases.

use super::volume_operations::OperationId;
use proto::model::{
    Name, NetworkId, Payload, PayloadId, PersonId, RegistryLogin, StackSpec, TaskId, Timestamp,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The number of releases that a stack keeps, besides the last successful one. Changing it needs a new feature level.
const RELEASES_MAX: usize = 10;

/// A deployment or rollback of a stack. Only `progress` changes after it has started.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Release {
    /// Its number within the stack, from 1.
    pub number: u64,
    /// When it started.
    pub created_at: Timestamp,
    /// Who started it, and why.
    pub origin: Origin,
    /// How it is applied.
    pub options: Options,
    /// For a rollback, the release that it restores.
    pub restores: Option<u64>,
    /// The requested stack.
    pub spec: Arc<StackSpec>,
    /// The ID and version of each of `spec.payloads`.
    pub payloads: Vec<Option<(PayloadId, u64)>>,
    /// The names of `spec.networks` by ID.
    pub networks: BTreeMap<NetworkId, Name>,
    /// Registry credentials by service.
    pub logins: BTreeMap<Name, RegistryLogin>,
    /// The services that run again even if their spec is unchanged.
    pub reruns: BTreeSet<Name>,
    /// The tasks of steps that were running when it started. Its updates wait for them.
    pub awaited_tasks: BTreeSet<TaskId>,
    /// How far it has come.
    pub progress: Progress,
    /// The automatic snapshot that its updates wait for. Needs feature level 15.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<OperationId>,
    /// The stack's services that `spec` lacks, and that kept running. Needs feature level 15.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub left_over: BTreeSet<Name>,
    /// The services that it prunes. Needs feature level 15.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub pruned: BTreeSet<Name>,
}

/// Who started a release, and why.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The user; `None` for a manager's local socket.
    pub user: Option<(PersonId, Name)>,
    /// The Git commit of the source.
    pub commit: String,
    /// The user's description.
    pub message: String,
    /// The ID of the stack's snapshot from just before. Needs feature level 14.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub snapshot: String,
}

/// How a release is applied.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Options {
    /// Whether updates wait for dependencies, and steps are retried and limited. Clients before 0.3 expect neither.
    pub is_ordered: bool,
    /// Whether objects that are not in the spec are removed.
    pub prune: bool,
    /// Whether a failure restores the last successful release.
    pub rollback_on_failure: bool,
    /// Whether running steps are replaced instead of awaited.
    pub cancel_running: bool,
}

/// How far a release has come.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The services that it changes, and those that an earlier release left unfinished.
    pub services: BTreeMap<Name, Phase>,
    /// When and how it ended.
    pub end: Option<(Timestamp, Outcome)>,
    /// The check of the stack's routes, if they have traffic. Needs feature level 14.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub route_check: Option<RouteCheck>,
}

/// The stage of a release's check for 5xx responses on the routes of its stack.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RouteCheck {
    /// It starts when every service is done.
    Pending,
    /// Every service was done at this time, and responses are being counted.
    Counting(Timestamp),
    /// No route's share of errors has risen.
    Passed,
    /// The share of errors has risen, which fails the release.
    Failed {
        /// The changed service to report.
        service: Name,
        /// The cause, for users.
        reason: String,
    },
}

/// How far one service of a release has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// It has its old spec. Once the release has ended, the update is withdrawn.
    Waiting,
    /// It has the release's spec.
    Applied {
        /// Its revision with that spec.
        revision: u64,
        /// Since when its tasks may start; `None` while a new service waits for its dependencies.
        since: Option<Timestamp>,
        /// Since when all its tasks are ready.
        ready_since: Option<Timestamp>,
    },
    /// It has converged or completed.
    Done,
}

/// How a release ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// Every service is done.
    Succeeded,
    /// A service failed.
    Failed(Failure),
    /// A newer release started first.
    Superseded,
}

/// Why a release failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// The service that failed.
    pub service: Name,
    /// The cause, for users.
    pub reason: String,
    /// Its last failed task.
    pub task: Option<TaskId>,
    /// The release that `rollback_on_failure` started.
    pub rolled_back_by: Option<u64>,
}

impl Release {
    /// Returns whether it has not ended.
    pub fn is_running(&self) -> bool {
        self.progress.end.is_none()
    }

    /// Returns whether it ended with success.
    pub fn has_succeeded(&self) -> bool {
        matches!(self.progress.end, Some((_, Outcome::Succeeded)))
    }

    /// Returns whether the check of the stack's routes has failed.
    pub fn has_broken_routes(&self) -> bool {
        matches!(self.progress.route_check, Some(RouteCheck::Failed { .. }))
    }

    /// Returns whether a service's update waits, or was withdrawn.
    pub fn withholds(&self, service: &Name) -> bool {
        self.progress.services.get(service) == Some(&Phase::Waiting)
    }
}

/// The releases of one stack.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct History {
    /// Oldest first. Only the last one can be running.
    pub releases: Vec<Arc<Release>>,
    /// The secrets and configs of these releases that `--prune` removed.
    pub pruned: BTreeMap<PayloadId, Arc<Payload>>,
}

impl History {
    /// Adds a release, which supersedes a running one, and drops the oldest.
    pub(crate) fn add(&mut self, release: Release) {
        if let Some(running) = self.releases.last_mut().filter(|last| last.is_running()) {
            Arc::make_mut(running).progress.end = Some((release.created_at, Outcome::Superseded));
        }
        let last_good = self.releases.iter().rfind(|it| it.has_succeeded()).map(|it| it.number);
        self.releases.push(Arc::new(release));
        let oldest = self.releases[self.releases.len().saturating_sub(RELEASES_MAX)].number;
        self.releases.retain(|it| it.number >= oldest || Some(it.number) == last_good);
        let mut pruned = std::mem::take(&mut self.pruned);
        pruned.retain(|&id, _| self.versions_of(id).next().is_some());
        self.pruned = pruned;
    }

    /// Returns the versions of a secret or config that a rollback can restore.
    pub(crate) fn versions_of(&self, payload: PayloadId) -> impl Iterator<Item = u64> {
        let all = self.releases.iter().flat_map(|release| release.payloads.iter().flatten());
        all.filter(move |(id, _)| *id == payload).map(|&(_, version)| version)
    }
}
