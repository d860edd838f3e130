//! Sample values for tests.

use crate::{
    caller::Caller,
    page::Page,
    params::Params,
    ui::Context,
    wording::{BackupProblem, HealthCheck, Wording},
};
use proptest::test_runner::{Config, RngSeed};
use proto::wire::{
    Level, ListVolumeBackupsResponse, NodeFit, Service, ServiceSpec, Task, VolumeBackupStatus,
};
use std::sync::Arc;
use tonic::{Status, transport::Channel};

pub const SCRIPT: &str = "\"><script>alert(1)</script>";

struct Verbatim;

#[tonic::async_trait]
impl Wording for Verbatim {
    async fn health(&self, _: Channel) -> Result<Vec<HealthCheck>, Status> {
        Ok(Vec::new())
    }

    fn backup_problem(
        &self,
        _: &ListVolumeBackupsResponse,
        volume: &VolumeBackupStatus,
        _: bool,
    ) -> Option<BackupProblem> {
        let command = Some(format!("shoal volume restore {}", volume.name));
        volume.is_unreachable.then(|| BackupProblem { reason: volume.error.clone(), command })
    }

    fn task_reason(&self, task: &Task) -> String {
        task.status.clone().unwrap_or_default().message
    }

    fn fit_reason(&self, fit: &NodeFit) -> String {
        fit.reasons.join("; ")
    }

    fn spec_diff(&self, before: &ServiceSpec, after: &ServiceSpec) -> Vec<String> {
        vec![format!("~ {} to {}", before.name, after.name)]
    }
}

pub fn seeded() -> Config {
    Config { rng_seed: RngSeed::Fixed(1), ..Config::default() }
}

pub fn context(role: Level, query: &str) -> Context {
    Context {
        page: Page::Services,
        params: Params::parse(query.as_bytes()),
        caller: Caller { name: "eve".into(), role, stacks: Vec::new() },
        now_ms: 0,
        wording: Arc::new(Verbatim),
    }
}

pub fn service(name: &str) -> Service {
    Service { spec: Some(ServiceSpec { name: name.into(), ..Default::default() }), ..Default::default() }
}

/// Returns the text of markup, with one space in place of tags.
pub fn text(markup: maud::Markup) -> String {
    let parts = markup.0.split('<').filter_map(|part| Some(part.split_once('>')?.1));
    parts.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}
