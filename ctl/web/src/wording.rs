//! The interface to the CLI's health checks and wording, so that both describe a cluster alike.

use proto::wire::{NodeFit, ServiceSpec, Task};
use tonic::{Status, transport::Channel};

/// One check of `shoal status`.
#[derive(Debug, Clone)]
pub struct HealthCheck {
    /// Quorum, Nodes, Services, Rollouts, Certificates, Images, Routes or Encryption.
    pub title: &'static str,
    /// Such as `3 of 3 ready`.
    pub summary: String,
    /// The name of each affected object, and the reason.
    pub problems: Vec<(String, String)>,
}

/// The descriptions that the dashboard shares with the CLI.
#[tonic::async_trait]
pub trait Wording: Send + Sync {
    /// Runs the checks of `shoal status` as the channel's user.
    async fn health(&self, channel: Channel) -> Result<Vec<HealthCheck>, Status>;

    /// Returns why a task is waiting, is not ready or has failed; empty otherwise.
    fn task_reason(&self, task: &Task) -> String;

    /// Returns the REASON column of `shoal service explain`.
    fn fit_reason(&self, fit: &NodeFit) -> String;

    /// Returns a line for each changed field, as `shoal stack diff` does. Each starts with `+`, `-` or `~`.
    fn spec_diff(&self, before: &ServiceSpec, after: &ServiceSpec) -> Vec<String>;
}
