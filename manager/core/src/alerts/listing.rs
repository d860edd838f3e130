//! The part of the alerts that a user or channel sees.

use super::silences::{is_known_target, is_silenced};
use crate::state::{
    State,
    records::alerts::{Alert, Alerts, Channel},
};
use proto::{
    model::{
        Timestamp, User,
        alert::{ChannelSpec, Incident, covers},
    },
    wire,
};
use std::cmp::Reverse;

/// Lists the alerts, channels and silences of a user's stacks.
pub fn list(state: &State, user: Option<&User>, now: Timestamp) -> wire::ListAlertsResponse {
    let (all, stacks) = (state.alerts(), user.map(User::stack_patterns).unwrap_or_default());
    let top_level = all.records.values().filter(|alert| is_top_level(all, alert, &stacks));
    let mut alerts: Vec<_> =
        top_level.filter_map(|alert| describe_alert(state, alert, &stacks, now)).collect();
    alerts.sort_by_key(|alert| Reverse(alert.started_at));
    let channels = all.channels.values().filter(|channel| is_within(&channel.spec.stacks, &stacks));
    let silences = all.silences.iter().filter(|it| it.until > now).filter(|it| {
        it.target.is_empty() || is_within(&it.stacks, &stacks) || is_known_target(state, user, &it.target)
    });
    wire::ListAlertsResponse {
        alerts,
        channels: channels.map(describe_deliveries).collect(),
        silences: silences
            .map(|it| wire::AlertSilence { target: it.target.clone(), until: it.until.0 })
            .collect(),
    }
}

/// Describes a channel without its credentials.
pub fn describe_channel(spec: &ChannelSpec) -> wire::AlertChannel {
    wire::AlertChannel {
        name: spec.name.to_string(),
        kind: spec.kind.to_string(),
        stacks: spec.stacks.clone(),
        from: spec.from.clone(),
        to: spec.to.clone(),
        ..Default::default()
    }
}

fn describe_deliveries(channel: &Channel) -> wire::AlertChannel {
    wire::AlertChannel {
        delivered_at: channel.delivered_at.0,
        error: channel.error.clone(),
        queued: u32::try_from(channel.outbox.len()).unwrap_or(u32::MAX),
        dropped: channel.dropped,
        ..describe_channel(&channel.spec)
    }
}

fn describe_alert(state: &State, alert: &Alert, stacks: &[String], now: Timestamp) -> Option<wire::Alert> {
    let mut incident = alert.incident.clone();
    // Effects can begin after their cause has fired.
    for effect in state.alerts().records.values().filter(|it| it.cause.as_ref() == Some(&alert.id)) {
        if incident.effects.iter().all(|known| known.subject != effect.incident.subject) {
            incident.effects.push(effect.incident.clone());
        }
    }
    let resolved_at = if alert.is_notice() { Some(alert.started_at) } else { alert.resolved_at };
    Some(wire::Alert {
        id: alert.id.clone(),
        incident: Some(visible_part(&incident, stacks)?.into()),
        started_at: alert.started_at.0,
        resolved_at: resolved_at.unwrap_or_default().0,
        is_silenced: resolved_at.is_none() && is_silenced(state, state.alerts(), alert, now),
    })
}

/// Returns whether an alert has no cause that is visible with these stack patterns.
pub(super) fn is_top_level(alerts: &Alerts, alert: &Alert, stacks: &[String]) -> bool {
    alerts.cause_of(alert).is_none_or(|cause| !covers(stacks, &cause.incident.stack))
}

/// Returns an incident of these stacks without its effects on others.
pub(super) fn visible_part(incident: &Incident, stacks: &[String]) -> Option<Incident> {
    let effects = incident.effects.iter().filter(|effect| covers(stacks, &effect.stack)).cloned();
    covers(stacks, &incident.stack).then(|| Incident { effects: effects.collect(), ..incident.clone() })
}

/// Returns whether the stack patterns `outer` include everything that `inner` does.
pub(super) fn is_within(inner: &[String], outer: &[String]) -> bool {
    outer.is_empty() || (!inner.is_empty() && inner.iter().all(|pattern| covers(outer, pattern)))
}
