//! The health summary of `shoal status`.

mod checks;
mod ingress;
#[cfg(test)]
mod tests;

pub use checks::needs_tasks;

use super::quote;
use proto::wire::{
    CertificateValidity, EncryptionStatus, ListClusterImagesResponse, ListRoutesResponse, Node, Service, Task,
};
use serde::Serialize;
use std::fmt;
use web::wording::HealthCheck;

/// Problems printed per check, so that the summary fits on one screen. JSON has all of them.
const PROBLEMS_SHOWN: usize = 5;

/// The cluster objects that the summary is computed from.
#[derive(Debug, Default)]
pub struct Observed {
    /// The validity of the root CA certificate.
    pub root_ca: Option<CertificateValidity>,
    /// All nodes.
    pub nodes: Vec<Node>,
    /// All services.
    pub services: Vec<Service>,
    /// The tasks of the services that [`needs_tasks`] selects.
    pub tasks: Vec<Task>,
    /// The images that the cluster stores.
    pub images: ListClusterImagesResponse,
    /// The routes, with their certificates and proxies.
    pub routes: ListRoutesResponse,
    /// The state of data path encryption; `None` while it is off.
    pub encryption: Option<EncryptionStatus>,
}

/// The health of a cluster. Without quorum, the other checks cannot run and are `None`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Status {
    /// Whether every check passed.
    pub healthy: bool,
    quorum: Check,
    nodes: Option<Check>,
    services: Option<Check>,
    rollouts: Option<Check>,
    certificates: Option<Check>,
    /// Also `None` if the cluster stores no images.
    images: Option<Check>,
    /// Also `None` without routes.
    routes: Option<Check>,
    /// Also `None` while encryption is off.
    encryption: Option<Check>,
}

/// The result of checking one kind of object.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Check {
    healthy: bool,
    summary: String,
    problems: Vec<Problem>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Problem {
    /// The affected object.
    name: String,
    reason: String,
}

impl Check {
    fn new(summary: String, mut problems: Vec<Problem>) -> Self {
        problems.sort();
        Self { healthy: problems.is_empty(), summary, problems }
    }
}

impl Status {
    /// Checks a cluster that has quorum.
    pub fn of(observed: &Observed, now_ms: i64) -> Self {
        let quorum = checks::quorum(&observed.nodes);
        let nodes = checks::nodes(&observed.nodes, now_ms);
        let services = checks::services(&observed.services, &observed.tasks);
        let rollouts = checks::rollouts(&observed.services);
        let certificates = checks::certificates(observed.root_ca, &observed.nodes, now_ms);
        let certificates = ingress::add_certificates(certificates, &observed.routes, now_ms);
        let images = checks::images(&observed.images);
        let routes = ingress::routes(&observed.routes);
        let encryption = observed.encryption.as_ref().map(ingress::wireguard);
        let healthy = [&quorum, &nodes, &services, &rollouts, &certificates]
            .into_iter()
            .chain(&images)
            .chain(&routes)
            .chain(&encryption)
            .all(|check| check.healthy);
        Self {
            healthy,
            quorum,
            nodes: Some(nodes),
            services: Some(services),
            rollouts: Some(rollouts),
            certificates: Some(certificates),
            images,
            routes,
            encryption,
        }
    }

    /// Describes a cluster whose managers do not respond, for the given reason.
    pub fn without_quorum(reason: &str) -> Self {
        let summary = "lost: tasks keep running, but the cluster cannot be read or changed".to_owned();
        let quorum = Check::new(summary, vec![Problem { name: "managers".into(), reason: reason.into() }]);
        Self {
            healthy: false,
            quorum,
            nodes: None,
            services: None,
            rollouts: None,
            certificates: None,
            images: None,
            routes: None,
            encryption: None,
        }
    }

    /// Returns the checks that have run, for the dashboard.
    pub fn health_checks(&self) -> Vec<HealthCheck> {
        let checks = self.titled().filter_map(|(title, check)| {
            let Check { summary, problems, .. } = check?;
            let problems = problems.iter().map(|it| (it.name.clone(), it.reason.clone())).collect();
            Some(HealthCheck { title, summary: summary.clone(), problems })
        });
        checks.collect()
    }

    /// Returns the checks that apply to the cluster, in display order.
    fn titled(&self) -> impl Iterator<Item = (&'static str, Option<&Check>)> {
        let optional = [
            ("Images", self.images.as_ref()),
            ("Routes", self.routes.as_ref()),
            ("Encryption", self.encryption.as_ref()),
        ];
        let in_use = optional.into_iter().filter(|(_, check)| check.is_some());
        let always = [
            ("Quorum", Some(&self.quorum)),
            ("Nodes", self.nodes.as_ref()),
            ("Services", self.services.as_ref()),
            ("Rollouts", self.rollouts.as_ref()),
            ("Certificates", self.certificates.as_ref()),
        ];
        always.into_iter().chain(in_use)
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (title, check) in self.titled() {
            let Some(check) = check else {
                writeln!(f, "{title:<14}unknown")?;
                continue;
            };
            let verdict = if check.healthy { "ok" } else { "PROBLEM" };
            writeln!(f, "{title:<14}{verdict:<9}{}", quote::one_line(&check.summary))?;
            for Problem { name, reason } in check.problems.iter().take(PROBLEMS_SHOWN) {
                writeln!(f, "  {}", quote::one_line(&format!("{name}: {reason}")))?;
            }
            if check.problems.len() > PROBLEMS_SHOWN {
                writeln!(f, "  and {} more; --format json lists all", check.problems.len() - PROBLEMS_SHOWN)?;
            }
        }
        Ok(())
    }
}
