//! The output of `stack deploy --format json`.

use super::{releases, routes, services};
use crate::error::CliError;
use proto::wire::{
    ApplyStackResponse, ServiceSpec,
    release::State,
    stack_change::{Action, Kind},
};
use serde::Serialize;
use std::collections::BTreeSet;

/// The state of a deployment when the command ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum DeployOutcome {
    /// The stack has converged.
    Succeeded,
    /// A canary is held.
    AwaitingPromotion,
    /// The command did not wait for the end.
    Running,
    /// The deployment was rejected, did not converge, or has an unknown outcome.
    Failed,
    /// A newer release started.
    Superseded,
}

/// The result of a deployment.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Summary {
    release: Option<u64>,
    outcome: DeployOutcome,
    outcome_known: bool,
    error: Option<String>,
    rolled_back_by: Option<u64>,
    services: Vec<ServiceSummary>,
    #[serde(rename = "URLs")]
    urls: BTreeSet<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct ServiceSummary {
    name: String,
    image: String,
    changed: bool,
    withdrawn: bool,
}

impl Summary {
    /// Summarizes a deployment. `applied` has the last known state of the release, and is empty if nothing was applied.
    pub fn new(applied: &ApplyStackResponse, result: Result<DeployOutcome, &CliError>) -> Self {
        let release = applied.release.as_ref();
        let outcome = match &result {
            Ok(outcome) => *outcome,
            Err(_) if release.is_some_and(|it| it.state() == State::Superseded) => DeployOutcome::Superseded,
            Err(_) => DeployOutcome::Failed,
        };
        let specs = || applied.services.iter().filter_map(|service| service.spec.as_ref());
        Self {
            release: release.map(|release| release.number),
            outcome,
            outcome_known: !matches!(result, Err(CliError::OutcomeUnknown { .. })),
            error: result.err().map(CliError::report),
            rolled_back_by: release.and_then(releases::rolled_back_by),
            services: specs().map(|spec| service_summary(applied, spec)).collect(),
            urls: specs()
                .filter_map(|spec| spec.routes.as_ref())
                .flat_map(|it| &it.list)
                .map(routes::url)
                .collect(),
        }
    }
}

fn service_summary(applied: &ApplyStackResponse, spec: &ServiceSpec) -> ServiceSummary {
    let entry = applied.release.iter().flat_map(|release| &release.services).find(|it| it.name == spec.name);
    let change = applied.changes.iter().find(|it| it.kind() == Kind::Service && it.name == spec.name);
    ServiceSummary {
        name: spec.name.clone(),
        image: spec.task.as_ref().map(|task| services::image(task).to_owned()).unwrap_or_default(),
        changed: entry.is_some_and(|it| it.changed) || change.is_some_and(|it| it.action() != Action::None),
        withdrawn: entry.is_some_and(|it| it.withdrawn),
    }
}
