//! The result of all checks.

use crate::{
    NodeLoss, Observed,
    causes::LostNodes,
    checks::{backups, certificates, channels, images, nodes, replication, routes, services, sources},
    encryption,
    incidents::{self, Group},
    notices,
    problem::{Check, Harm, Object, Problem},
};
use proto::wire::Incident;
use serde::Serialize;

pub(crate) const BACKUPS: &str = "Backups";
const IMAGES: &str = "Images";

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
    /// Also `None` without replicated volumes.
    replication: Option<Check>,
    /// Also `None` if the cluster stores no images.
    images: Option<Check>,
    /// Also `None` without routes.
    routes: Option<Check>,
    /// Also `None` if no stack follows a repository.
    sources: Option<Check>,
    /// Also `None` while encryption is off.
    encryption: Option<Check>,
    /// Also `None` without channels.
    alerts: Option<Check>,
    pub(crate) volumes: Vec<backups::Volume>,
    pub(crate) incidents: Vec<Group>,
    #[serde(serialize_with = "incidents::serialize")]
    pub(crate) notices: Vec<Incident>,
    /// The subjects of the nodes whose absence is planned, and causes no alert yet.
    #[serde(skip)]
    rebooting: std::collections::BTreeSet<String>,
    /// What the loss of each node would cost; `None` without a forecast.
    pub node_loss: Option<NodeLoss>,
}

/// One check of `shoal status`.
#[derive(Debug, Clone)]
pub struct HealthCheck {
    /// Quorum, Nodes, Services, Rollouts, Certificates, Backups, Replication, Images, Routes, Sources, Encryption or Alerts.
    pub title: &'static str,
    /// Such as `3 of 3 ready`.
    pub summary: String,
    /// The name of each affected object, and the reason.
    pub problems: Vec<(String, String)>,
}

impl Status {
    /// Checks a cluster that has quorum.
    pub fn of(observed: &Observed, now_ms: i64) -> Self {
        let lost = LostNodes::of(observed, now_ms);
        let status = Self {
            nodes: Some(nodes::check(observed, now_ms)),
            services: Some(services::check(observed, &lost, now_ms)),
            rollouts: Some(services::rollouts(observed)),
            certificates: Some(certificates::check(observed, now_ms)),
            backups: backups::check(&observed.backups, &observed.nodes, &lost),
            replication: replication::check(observed, &lost, now_ms),
            images: images::check(&observed.images, &lost),
            routes: routes::check(observed, &lost),
            sources: sources::check(observed, now_ms),
            encryption: encryption::check(observed),
            alerts: channels::check(&observed.channels),
            volumes: backups::volumes(&observed.backups),
            notices: notices::of(observed, now_ms),
            rebooting: nodes::rebooting(observed, now_ms),
            node_loss: NodeLoss::of(observed, now_ms),
            ..Self::with_only(nodes::quorum(&observed.nodes))
        };
        status.grouped()
    }

    /// Describes a cluster whose managers do not respond, for the given reason.
    pub fn without_quorum(reason: &str) -> Self {
        let summary = "lost: tasks keep running, but the cluster cannot be read or changed".to_owned();
        let problem =
            Object::cluster("managers", "nodes").problem(Harm::Outage, reason.into(), "journalctl -u shoal");
        Self::with_only(Check::new(summary, vec![problem])).grouped()
    }

    /// Returns all problems, grouped under their causes, the most harmful first.
    pub fn incidents(&self) -> Vec<Incident> {
        self.incidents.iter().map(Group::to_wire).collect()
    }

    /// Returns the incidents without expected states such as a progressing release, followed by recent single events.
    pub fn alerts(&self) -> Vec<Incident> {
        let is_planned = |it: &Problem| {
            it.cause.iter().chain([&it.object.subject()]).any(|it| self.rebooting.contains(it))
        };
        let groups = incidents::group(self.problems().filter(|it| it.alerts && !is_planned(it)).collect());
        groups.iter().map(Group::to_wire).chain(self.notices.iter().cloned()).collect()
    }

    /// Returns the checks that have run.
    pub fn health_checks(&self) -> Vec<HealthCheck> {
        let checks = self.titled().filter_map(|(title, check)| {
            let check = check?;
            let problems =
                displayed(title, check).iter().map(|it| (it.name.clone(), it.description())).collect();
            Some(HealthCheck { title, summary: check.summary.clone(), problems })
        });
        checks.collect()
    }

    fn with_only(quorum: Check) -> Self {
        Self {
            healthy: false,
            quorum,
            nodes: None,
            services: None,
            rollouts: None,
            certificates: None,
            backups: None,
            replication: None,
            images: None,
            routes: None,
            sources: None,
            encryption: None,
            alerts: None,
            volumes: Vec::new(),
            incidents: Vec::new(),
            notices: Vec::new(),
            rebooting: Default::default(),
            node_loss: None,
        }
    }

    fn grouped(self) -> Self {
        let incidents = incidents::group(self.problems().collect());
        Self { healthy: incidents.is_empty(), incidents, ..self }
    }

    fn problems(&self) -> impl Iterator<Item = Problem> {
        self.titled().filter_map(|(title, check)| Some(displayed(title, check?))).flatten()
    }

    /// Returns the checks that apply to the cluster, in display order.
    pub(crate) fn titled(&self) -> impl Iterator<Item = (&'static str, Option<&Check>)> {
        let optional = [
            (BACKUPS, self.backups.as_ref()),
            ("Replication", self.replication.as_ref()),
            (IMAGES, self.images.as_ref()),
            ("Routes", self.routes.as_ref()),
            ("Sources", self.sources.as_ref()),
            ("Encryption", self.encryption.as_ref()),
            ("Alerts", self.alerts.as_ref()),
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

fn displayed(title: &str, check: &Check) -> Vec<Problem> {
    if title == IMAGES { images::merged(&check.problems) } else { check.problems.clone() }
}
