//! Groups problems under their cause, and orders the groups by harm.

use crate::problem::{Harm, Problem};
use proto::wire::Incident;
use serde::{Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};

/// The problems of one incident.
#[derive(Debug)]
pub(crate) struct Group {
    pub cause: Problem,
    /// The worst first.
    pub effects: Vec<Problem>,
}

impl Group {
    pub fn harm(&self) -> Harm {
        self.effects.iter().map(|it| it.harm).fold(self.cause.harm, Harm::min)
    }

    pub fn to_wire(&self) -> Incident {
        let effects = self.effects.iter().map(Problem::to_wire).collect();
        Incident { is_critical: self.harm().is_critical(), effects, ..self.cause.to_wire() }
    }
}

pub(crate) fn group(problems: Vec<Problem>) -> Vec<Group> {
    // An object with a problem of its own keeps all its problems, so that a node that stays down hides nothing new.
    let independent: BTreeSet<String> =
        problems.iter().filter(|it| it.alerts && it.cause.is_none()).map(|it| it.object.subject()).collect();
    let causes: BTreeMap<String, String> =
        problems.iter().filter_map(|it| Some((it.object.subject(), it.cause.clone()?))).collect();
    let mut by_subject = BTreeMap::<String, Vec<Problem>>::new();
    for problem in problems {
        let own = problem.object.subject();
        let cause = causes.get(&own).filter(|_| !independent.contains(&own)).cloned();
        by_subject.entry(cause.unwrap_or(own)).or_default().push(problem);
    }
    let mut groups = Vec::new();
    for (subject, mut effects) in by_subject {
        effects.sort_by_key(|it| it.harm);
        let worst_own = effects.iter().position(|it| it.object.subject() == subject).unwrap_or(0);
        groups.push(Group { cause: effects.remove(worst_own), effects });
    }
    groups.sort_by_key(Group::harm);
    groups
}

/// An incident in `--format`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Fields<'a> {
    subject: &'a str,
    name: &'a str,
    stack: &'a str,
    reason: &'a str,
    command: &'a str,
    critical: bool,
    effects: Vec<Fields<'a>>,
}

fn fields(incident: &Incident) -> Fields<'_> {
    let Incident { subject, name, stack, reason, command, is_critical, effects, .. } = incident;
    Fields {
        subject,
        name,
        stack,
        reason,
        command,
        critical: *is_critical,
        effects: effects.iter().map(fields).collect(),
    }
}

pub(crate) fn serialize<S: Serializer>(incidents: &[Incident], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(incidents.iter().map(fields))
}

impl Serialize for Group {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let incident = self.to_wire();
        fields(&incident).serialize(serializer)
    }
}
