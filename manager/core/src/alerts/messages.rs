//! Compares the alerts with what each channel has been sent, and queues the difference.

use super::{
    Tracker, cluster_id, derive_id,
    listing::{is_top_level, visible_part},
    silences::is_silenced,
    tracker::BATCH_MAX,
};
use crate::state::{
    State,
    records::alerts::{Alert, AlertChange, Alerts, Channel},
};
use proto::model::{
    Timestamp,
    alert::{ChannelKind, ChannelSpec, Incident, Notification, NotificationKind, NotifiedAlert},
};
use std::{sync::Arc, time::Duration};

const REMINDER_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// The limit of effects in one message.
const EFFECTS_MAX: usize = 50;

/// Returns at most one message of each kind for each channel. `alerts` has the transitions that `state` lacks.
pub(super) fn decide(state: &State, alerts: &Alerts, tracker: &Tracker, now: Timestamp) -> Vec<AlertChange> {
    let mut changes = Vec::new();
    for channel in alerts.channels.values().filter(|it| it.spec.kind != ChannelKind::Heartbeat) {
        let (spec, own_subject) = (&channel.spec, subject_of(&channel.spec));
        let (mut resolved, mut problems, mut notices) = (Vec::new(), Vec::new(), Vec::new());
        for alert in channel.announced.keys().filter_map(|id| alerts.records.get(id)) {
            if alert.resolved_at.is_some() {
                // Its effects may outlast it.
                let incident = Incident { effects: Vec::new(), ..alert.incident.clone() };
                resolved.push(notified(alert, incident));
            }
        }
        for alert in alerts.firing().filter(|alert| is_due(state, channel, alert, now)) {
            // A channel would get the report of its own failure only after the failure has ended.
            if let Some(incident) = tracker.current(alert)
                && incident.subject != own_subject
                && is_top_level(alerts, alert, &spec.stacks)
                && !is_silenced(state, alerts, alert, now)
                && let Some(incident) = visible_part(incident, &spec.stacks)
            {
                let list = if alert.is_notice() { &mut notices } else { &mut problems };
                list.push(notified(alert, incident));
            }
        }
        for (kind, list) in [
            (NotificationKind::Resolved, resolved),
            (NotificationKind::Problem, problems),
            (NotificationKind::Notice, notices),
        ] {
            if !list.is_empty() {
                let message = message(state, spec, kind, list, now);
                changes.push(AlertChange::Enqueue(spec.name.clone(), Arc::new(message)));
            }
        }
    }
    changes
}

/// Returns the message of `alert channel test`.
pub fn test_message(state: &State, channel: &ChannelSpec, now: Timestamp) -> Notification {
    let incident = Incident {
        subject: subject_of(channel),
        name: channel.name.to_string(),
        reason: "this channel receives alerts".to_owned(),
        ..Incident::default()
    };
    let alert = NotifiedAlert { id: "test".to_owned(), started_at: now, resolved_at: None, incident };
    message(state, channel, NotificationKind::Test, vec![alert], now)
}

/// Records a delivery's outcome, unless it changes nothing. `dequeue` is the ID of a message that gets no further attempt.
pub fn record_attempt(
    state: &State,
    spec: &ChannelSpec,
    dequeue: Option<&str>,
    error: &str,
    at: Timestamp,
) -> Vec<AlertChange> {
    if state.alerts().channel(spec).is_none_or(|channel| dequeue.is_none() && channel.error == error) {
        return Vec::new();
    }
    let (channel, dequeue) = (spec.name.clone(), dequeue.map(str::to_owned));
    vec![AlertChange::RecordAttempt { channel, dequeue, error: error.to_owned(), at }]
}

/// Records that only some recipients got a message. It counts as delivered, and the channel shows the error.
pub fn record_partial_delivery(
    state: &State,
    spec: &ChannelSpec,
    id: &str,
    error: &str,
    at: Timestamp,
) -> Vec<AlertChange> {
    // The second change finds the message dequeued, and so does not count it as dropped.
    ["", error].into_iter().flat_map(|error| record_attempt(state, spec, Some(id), error, at)).collect()
}

fn subject_of(channel: &ChannelSpec) -> String {
    format!("channel/{}", channel.name)
}

fn is_due(before: &State, channel: &Channel, alert: &Alert, now: Timestamp) -> bool {
    if alert.is_notice() {
        return !before.alerts().records.contains_key(&alert.id);
    }
    channel.announced.get(&alert.id).is_none_or(|at| {
        now.since(*at) >= REMINDER_INTERVAL
            || (Some(*at) < alert.critical_at && alert.critical_at <= Some(now))
    })
}

fn notified(alert: &Alert, incident: Incident) -> NotifiedAlert {
    NotifiedAlert {
        id: alert.id.clone(),
        started_at: alert.started_at,
        resolved_at: alert.resolved_at,
        incident,
    }
}

fn message(
    state: &State,
    channel: &ChannelSpec,
    kind: NotificationKind,
    mut alerts: Vec<NotifiedAlert>,
    now: Timestamp,
) -> Notification {
    alerts.sort_by_cached_key(|alert| (!alert.incident.is_critical, alert.incident.subject.clone()));
    alerts.truncate(BATCH_MAX);
    let mut room = EFFECTS_MAX;
    for alert in &mut alerts {
        alert.incident.effects.truncate(room);
        room -= alert.incident.effects.len();
    }
    let dashboard = state.cluster().and_then(|cluster| cluster.spec.edge.dashboard.as_ref());
    // The version alone is ambiguous, because a manager without quorum advances its private copy of the state.
    let ids: Vec<&str> = alerts.iter().map(|alert| alert.id.as_str()).collect();
    let digest = derive_id(state, &format!("{} {kind:?} {}", channel.name, ids.join(" ")));
    Notification {
        id: format!("{}-{digest}", state.version()),
        kind,
        at: now,
        cluster: cluster_id(state),
        dashboard_url: dashboard.map(|site| format!("https://{}", site.host)).unwrap_or_default(),
        alerts,
    }
}
