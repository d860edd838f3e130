//! Which manager reports a lost quorum.

use crate::{cluster::membership::name_of, state::State};
use proto::model::{NodeId, alert::Incident};
use std::collections::BTreeSet;

/// Returns the incident that a manager without quorum reports, given its private copy of the state. Of managers that
/// reach each other, the one with the lowest ID reports. One that has begun continues, or it would report a recovery.
pub fn quorum_incident(state: &State, me: NodeId, reachable: &BTreeSet<NodeId>) -> Option<Incident> {
    let has_begun = state.alerts().firing().next().is_some();
    let name = name_of(state.node(me)?);
    (has_begun || reachable.iter().all(|other| me <= *other)).then(|| Incident {
        subject: "cluster/quorum".to_owned(),
        reason: format!(
            "manager {name} has lost quorum; without it, tasks keep running, but none is replaced and no other alert is sent"
        ),
        name: "quorum".to_owned(),
        command: "shoal status".to_owned(),
        is_critical: true,
        ..Incident::default()
    })
}
