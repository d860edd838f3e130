//! The health summary of `shoal status`.

mod backups;
mod checks;
mod ingress;
#[cfg(test)]
mod tests;

pub use backups::backup_problem;
pub use checks::needs_tasks;

use super::quote;
use proto::wire::{
    CertificateValidity, EncryptionStatus, ListClusterImagesResponse, ListRoutesResponse,
    ListVolumeBackupsResponse, Node, Service, Task,
};
use serde::Serialize;
use std::{collections::BTreeMap, fmt};
use web::wording::HealthCheck;

/// Problems printed per check, so that the summary fits on one screen. JSON has all of them.
const PROBLEMS_SHOWN: usize = 5;
const VOLUMES_SHOWN: usize = 5;

const BACKUPS: &str = "Backups";
const IMAGES: &str = "Images";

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
    /// The volumes, with their newest good snapshots.
    pub backups: ListVolumeBackupsResponse,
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
    /// Also `None` if the cluster has neither data nor a bucket.
    backups: Option<Check>,
    /// Also `None` if the cluster stores no images.
    images: Option<Check>,
    /// Also `None` without routes.
    routes: Option<Check>,
    /// Also `None` while encryption is off.
    encryption: Option<Check>,
    volumes: Vec<backups::Volume>,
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

    /// Returns the names and reasons to display. Images with the same reason are merged, because one failed node affects all.
    fn displayed_problems(&self, title: &str) -> Vec<(String, String)> {
        if title != IMAGES {
            return self.problems.iter().map(|it| (it.name.clone(), it.reason.clone())).collect();
        }
        let mut by_reason = BTreeMap::<&str, Vec<&str>>::new();
        self.problems.iter().for_each(|it| by_reason.entry(&it.reason).or_default().push(&it.name));
        let merged = by_reason.into_iter().map(|(reason, names)| match names[..] {
            [name] => (name.to_owned(), reason.to_owned()),
            _ => (format!("{} images", names.len()), reason.to_owned()),
        });
        merged.collect()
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
        let backups = backups::check(&observed.backups, &observed.nodes);
        let images = checks::images(&observed.images);
        let routes = ingress::routes(&observed.routes);
        let encryption = observed.encryption.as_ref().map(ingress::wireguard);
        let healthy = [&quorum, &nodes, &services, &rollouts, &certificates]
            .into_iter()
            .chain(&backups)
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
            backups,
            images,
            routes,
            encryption,
            volumes: backups::volumes(&observed.backups),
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
            backups: None,
            images: None,
            routes: None,
            encryption: None,
            volumes: Vec::new(),
        }
    }

    /// Returns the checks that have run, for the dashboard.
    pub fn health_checks(&self) -> Vec<HealthCheck> {
        let checks = self.titled().filter_map(|(title, check)| {
            let check = check?;
            Some(HealthCheck {
                title,
                summary: check.summary.clone(),
                problems: check.displayed_problems(title),
            })
        });
        checks.collect()
    }

    /// Returns the checks that apply to the cluster, in display order.
    fn titled(&self) -> impl Iterator<Item = (&'static str, Option<&Check>)> {
        let optional = [
            (BACKUPS, self.backups.as_ref()),
            (IMAGES, self.images.as_ref()),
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
            if title == BACKUPS {
                for volume in self.volumes.iter().take(VOLUMES_SHOWN) {
                    writeln!(f, "{:23}{}", "", quote::one_line(&volume.line))?;
                }
                if self.volumes.len() > VOLUMES_SHOWN {
                    let more = self.volumes.len() - VOLUMES_SHOWN;
                    writeln!(f, "{:23}and {more} more; 'shoal volume ls --cluster' lists all", "")?;
                }
            }
            let problems = check.displayed_problems(title);
            for (name, reason) in problems.iter().take(PROBLEMS_SHOWN) {
                writeln!(f, "  {}", quote::one_line(&format!("{name}: {reason}")))?;
            }
            if problems.len() > PROBLEMS_SHOWN {
                writeln!(f, "  and {} more; --format json lists all", problems.len() - PROBLEMS_SHOWN)?;
            }
        }
        Ok(())
    }
}
