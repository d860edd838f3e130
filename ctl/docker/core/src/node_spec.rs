//! Reading what a client decides about a node.

use crate::words;
use proto::{
    model::Problems,
    wire::{Availability, NodeSpec, Role},
};
use serde::Deserialize;
use std::collections::HashMap;

/// What `/nodes/{id}/update` is sent.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodeBody {
    labels: HashMap<String, String>,
    role: String,
    availability: String,
}

impl NodeBody {
    /// What is decided. Docker knows no deadline of a drain and no taints: the `present` ones stay.
    pub fn read(self, present: &NodeSpec) -> Result<NodeSpec, Problems> {
        let mut problems = Problems::default();
        let role = [Role::Worker, Role::Manager].into_iter().find(|role| words::role(*role) == self.role);
        if role.is_none() {
            problems.add("Role", format!("unknown role `{}`: use worker or manager", self.role));
        }
        let availability = availability(&self.availability, &mut problems);
        let is_drained = availability == Availability::Drain;
        problems.finish(NodeSpec {
            labels: self.labels,
            role: role.unwrap_or_default().into(),
            availability: availability.into(),
            drain_deadline_ms: present.drain_deadline_ms.filter(|_| is_drained),
            taints: present.taints.clone(),
        })
    }
}

/// Reads an availability; an empty one is `active`.
pub fn availability(word: &str, problems: &mut Problems) -> Availability {
    let known = [Availability::Active, Availability::Pause, Availability::Drain];
    match known.into_iter().find(|known| words::availability(*known) == word) {
        Some(availability) => availability,
        None if word.is_empty() => Availability::Active,
        None => {
            let why = format!("unknown availability `{word}`: use active, pause or drain");
            problems.add("Availability", why);
            Availability::Active
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::CLUSTER;

    #[test]
    fn a_drain_keeps_its_deadline_and_unknown_words_are_refused() {
        let present = NodeSpec { drain_deadline_ms: Some(7), ..Default::default() };
        let read = |json: &str| CLUSTER.decode::<NodeBody>(json.as_bytes()).unwrap().read(&present);
        let drained = read(r#"{"Labels":null,"Role":"manager","Availability":"drain"}"#).unwrap();
        assert_eq!((drained.role(), drained.drain_deadline_ms), (Role::Manager, Some(7)));
        let active = read(r#"{"Role":"worker","Availability":"active"}"#).unwrap();
        assert_eq!((active.availability(), active.drain_deadline_ms), (Availability::Active, None));
        let refused = read(r#"{"Role":"boss","Availability":"asleep"}"#).unwrap_err().to_string();
        assert!(refused.contains("`boss`") && refused.contains("`asleep`"), "{refused}");
    }
}
