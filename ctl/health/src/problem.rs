//! What a check finds.

use crate::observed::{service_name, stack_of};
use docker_core::node::hostname;
use proto::wire::{Incident, Node, Service};
use serde::{Serialize, Serializer, ser::SerializeStruct};

/// The result of checking one kind of object.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Check {
    pub healthy: bool,
    pub summary: String,
    pub problems: Vec<Problem>,
    /// Risks that the user has chosen, or that only another server removes. They fail nothing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notices: Vec<String>,
}

impl Check {
    pub fn new(summary: String, mut problems: Vec<Problem>) -> Self {
        problems.sort_by(|a, b| (&a.name, &a.reason).cmp(&(&b.name, &b.reason)));
        Self { healthy: problems.is_empty(), summary, problems, notices: Vec::new() }
    }
}

/// The consequence of a problem, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Harm {
    /// Data is unavailable. A restore also fixes the services that wait for it.
    Data,
    /// Users are affected.
    Outage,
    /// A node is lost.
    NodeLoss,
    /// Something works only in part.
    Degraded,
    /// A later failure is more likely, or would be worse.
    Risk,
    /// An operation is in progress.
    Progress,
}

impl Harm {
    pub fn is_critical(self) -> bool {
        self <= Self::Outage
    }
}

/// What a problem belongs to. The problems of one object are one incident.
#[derive(Debug, Clone)]
pub(crate) struct Object {
    pub kind: &'static str,
    pub name: String,
    pub stack: String,
    /// A path in the dashboard.
    pub page: String,
}

impl Object {
    pub fn new(kind: &'static str, name: &str, stack: &str, page: &str) -> Self {
        Self { kind, name: name.to_owned(), stack: stack.to_owned(), page: page.to_owned() }
    }

    pub fn cluster(part: &str, page: &str) -> Self {
        Self::new("cluster", part, "", page)
    }

    pub fn node(node: &Node) -> Self {
        Self::new("node", hostname(node), "", &format!("nodes/{}", node.id))
    }

    pub fn service(service: &Service) -> Self {
        let name = service_name(service);
        Self::new("service", name, stack_of(service), &format!("services/{name}"))
    }

    pub fn subject(&self) -> String {
        format!("{}/{}", self.kind, self.name)
    }

    pub fn problem(&self, harm: Harm, reason: String, command: &str) -> Problem {
        Problem {
            object: self.clone(),
            name: self.name.clone(),
            harm,
            reason,
            command: command.to_owned(),
            advice: None,
            cause: None,
            alerts: harm != Harm::Progress,
            restore_from: String::new(),
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Problem {
    pub object: Object,
    /// The object, or its affected part.
    pub name: String,
    pub harm: Harm,
    pub reason: String,
    /// The next step; empty if the reason includes it.
    pub command: String,
    /// The next step in words, where it is a fix or a choice.
    pub advice: Option<String>,
    /// The subject of the lost node that explains the problem.
    pub cause: Option<String>,
    pub alerts: bool,
    /// The ID of the failed node, if a restore of this volume solves the problem.
    pub restore_from: String,
}

impl Problem {
    pub fn named(self, name: &str) -> Self {
        Self { name: name.to_owned(), ..self }
    }

    pub fn advise(self, advice: &str) -> Self {
        Self { advice: Some(advice.to_owned()), ..self }
    }

    /// Marks the command as the fix.
    pub fn advise_command(self) -> Self {
        Self { advice: Some(format!("run '{}'", self.command)), ..self }
    }

    pub fn caused_by(self, node: Option<&Node>) -> Self {
        Self { cause: node.map(|node| Object::node(node).subject()), ..self }
    }

    pub fn alerts_if(self, alerts: bool) -> Self {
        Self { alerts, ..self }
    }

    /// Returns the reason with the advice.
    pub fn description(&self) -> String {
        match &self.advice {
            Some(advice) => format!("{}; {advice}", self.reason),
            None => self.reason.clone(),
        }
    }

    pub fn to_wire(&self) -> Incident {
        Incident {
            subject: self.object.subject(),
            name: self.name.clone(),
            stack: self.object.stack.clone(),
            reason: self.reason.clone(),
            command: self.command.clone(),
            is_critical: self.harm.is_critical(),
            page: self.object.page.clone(),
            restore_from: self.restore_from.clone(),
            ..Default::default()
        }
    }
}

impl Serialize for Problem {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("Problem", 2)?;
        fields.serialize_field("Name", &self.name)?;
        fields.serialize_field("Reason", &self.description())?;
        fields.end()
    }
}
