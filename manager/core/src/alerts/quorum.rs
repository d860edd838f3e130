//! Which manager reports a lost quorum, and what it keeps across a restart.

use crate::state::{
    State,
    derived::nodes::name_of,
    records::alerts::{AlertChange, Alerts},
};
use proto::model::{
    NodeId,
    alert::{Incident, Notification, NotificationKind, NotifiedAlert},
};
use std::{collections::BTreeSet, sync::Arc};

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

/// Returns the changes that rebuild the firing alerts and the deliveries in a state that has only the channels. They
/// contain no credentials, and are empty once the recovery is delivered.
pub fn checkpoint(alerts: &Alerts) -> Vec<AlertChange> {
    let mut changes: Vec<_> =
        alerts.firing().map(|alert| AlertChange::PutAlert(Arc::new(alert.clone()))).collect();
    for (name, channel) in &alerts.channels {
        for (id, &at) in &channel.announced {
            // Only a queued problem marks an alert as announced, so a placeholder passes through the outbox.
            let placeholder = Notification {
                id: id.clone(),
                kind: NotificationKind::Problem,
                at,
                cluster: String::new(),
                dashboard_url: String::new(),
                alerts: vec![NotifiedAlert { id: id.clone(), ..NotifiedAlert::default() }],
            };
            changes.extend([
                AlertChange::Enqueue(name.clone(), Arc::new(placeholder)),
                AlertChange::RecordAttempt {
                    channel: name.clone(),
                    dequeue: Some(id.clone()),
                    error: String::new(),
                    at,
                },
            ]);
        }
        changes.extend(channel.outbox.iter().map(|it| AlertChange::Enqueue(name.clone(), it.clone())));
    }
    changes
}
