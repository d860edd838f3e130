//! The health checks and wording that the CLI shares with the dashboard.

use super::status::observe;
use crate::{
    client::Client,
    output::{
        fits, stack_changes,
        status::{Status, backup_problem},
        tasks, times,
    },
};
use proto::wire::{ListVolumeBackupsResponse, NodeFit, ServiceSpec, Task, VolumeBackupStatus};
use tonic::transport::Channel;
use web::wording::{BackupProblem, HealthCheck, Wording};

/// The dashboard's [`Wording`].
#[derive(Debug)]
pub struct CliWording;

#[tonic::async_trait]
impl Wording for CliWording {
    async fn health(&self, channel: Channel) -> Result<Vec<HealthCheck>, tonic::Status> {
        let observed = observe(&Client::for_cluster(channel)).await?;
        Ok(Status::of(&observed, times::now_ms()).health_checks())
    }

    fn backup_problem(
        &self,
        listed: &ListVolumeBackupsResponse,
        volume: &VolumeBackupStatus,
        is_lost: bool,
    ) -> Option<BackupProblem> {
        backup_problem(listed, volume, is_lost)
    }

    fn task_reason(&self, task: &Task) -> String {
        tasks::reason(task)
    }

    fn fit_reason(&self, fit: &NodeFit) -> String {
        fits::reason(fit)
    }

    fn spec_diff(&self, before: &ServiceSpec, after: &ServiceSpec) -> Vec<String> {
        stack_changes::spec_diff(Some(before), Some(after))
            .unwrap_or_else(|error| vec![format!("~ cannot compare the specs: {error}")])
    }
}
