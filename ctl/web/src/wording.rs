//! The interface to the CLI's health checks and wording, so that both describe a cluster alike.

use proto::wire::{ListVolumeBackupsResponse, NodeFit, ServiceSpec, Task, VolumeBackupStatus};
use std::fmt;
use tonic::{Status, transport::Channel};

/// One check of `shoal status`.
#[derive(Debug, Clone)]
pub struct HealthCheck {
    /// Quorum, Nodes, Services, Rollouts, Certificates, Backups, Images, Routes or Encryption.
    pub title: &'static str,
    /// Such as `3 of 3 ready`.
    pub summary: String,
    /// The name of each affected object, and the reason.
    pub problems: Vec<(String, String)>,
}

/// A problem with a volume's backups, or one that they can solve.
#[derive(Debug, Clone)]
pub struct BackupProblem {
    /// The cause, with the age of the last good snapshot.
    pub reason: String,
    /// The command that solves it.
    pub command: Option<String>,
}

impl fmt::Display for BackupProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)?;
        self.command.iter().try_for_each(|command| write!(f, "; run '{command}'"))
    }
}

/// The descriptions that the dashboard shares with the CLI.
#[tonic::async_trait]
pub trait Wording: Send + Sync {
    /// Runs the checks of `shoal status` as the channel's user.
    async fn health(&self, channel: Channel) -> Result<Vec<HealthCheck>, Status>;

    /// Returns the problem that `shoal status` reports for a volume. `is_lost` is whether its node was removed.
    fn backup_problem(
        &self,
        listed: &ListVolumeBackupsResponse,
        volume: &VolumeBackupStatus,
        is_lost: bool,
    ) -> Option<BackupProblem>;

    /// Returns why a task is waiting, is not ready or has failed; empty otherwise.
    fn task_reason(&self, task: &Task) -> String;

    /// Returns the REASON column of `shoal service explain`.
    fn fit_reason(&self, fit: &NodeFit) -> String;

    /// Returns a line for each changed field, as `shoal stack diff` does. Each starts with `+`, `-` or `~`.
    fn spec_diff(&self, before: &ServiceSpec, after: &ServiceSpec) -> Vec<String>;
}
