//! Who may silence what, and which alerts a silence matches.

use super::{AlertError, listing::is_within};
use crate::{
    queries::ownership::is_own_volume,
    state::{
        State,
        derived::nodes::name_of,
        records::alerts::{Alert, AlertChange, Alerts, Silence},
    },
};
use proto::model::{Name, Service, Timestamp, User, alert::covers, stack::stack_of};
use std::time::Duration;

const DURATION_MAX: Duration = Duration::from_secs(365 * 24 * 3600);
const SILENCES_MAX: usize = 256;

/// Silences a target, or ends its silence if `until` is not after `now`. An empty target is everything.
pub fn silence(
    state: &State,
    user: Option<&User>,
    target: &str,
    until: Timestamp,
    now: Timestamp,
) -> Result<Vec<AlertChange>, AlertError> {
    let stacks = user.map(User::stack_patterns).unwrap_or_default();
    let active = state.alerts().silences.iter().filter(|it| it.until > now).cloned();
    let (replaced, mut kept): (Vec<_>, Vec<_>) =
        active.partition(|it| it.target == target && is_within(&it.stacks, &stacks));
    if until <= now {
        return if replaced.is_empty() {
            Err(AlertError::NoSilence)
        } else {
            Ok(vec![AlertChange::SetSilences(kept)])
        };
    }
    if target.is_empty() && !stacks.is_empty() {
        return Err(AlertError::LimitedUser);
    }
    if !target.is_empty() && !is_known_target(state, user, target) {
        return Err(AlertError::NoTarget(target.chars().take(80).collect()));
    }
    if until.since(now) > DURATION_MAX {
        return Err(AlertError::SilenceTooLong);
    }
    if kept.len() >= SILENCES_MAX {
        return Err(AlertError::TooManySilences(SILENCES_MAX));
    }
    kept.push(Silence { target: target.to_owned(), stacks, until });
    Ok(vec![AlertChange::SetSilences(kept)])
}

/// Returns whether a target names an object or a firing alert that a user can see.
pub(super) fn is_known_target(state: &State, user: Option<&User>, target: &str) -> bool {
    let stacks = user.map(User::stack_patterns).unwrap_or_default();
    let names_service = |service: &Service| {
        let stack = stack_of(&service.spec.labels).unwrap_or_default();
        covers(&stacks, stack)
            && (stack == target || service.spec.name.as_str() == target || serves(service, target))
    };
    state.services().any(|service| names_service(service))
        || (stacks.is_empty() && state.nodes().any(|node| name_of(node) == target))
        || (state.volumes_named(target).next().is_some()
            && user.is_none_or(|it| is_own_volume(it, state, target)))
        || state.alerts().firing().any(|it| covers(&stacks, &it.incident.stack) && names(state, target, it))
}

/// Returns whether a silence matches an alert or its firing cause.
pub(super) fn is_silenced(state: &State, alerts: &Alerts, alert: &Alert, now: Timestamp) -> bool {
    let cause = alerts.cause_of(alert).filter(|cause| cause.resolved_at.is_none());
    alerts.silences.iter().filter(|silence| silence.until > now).any(|silence| {
        let is_match =
            |it: &Alert| covers(&silence.stacks, &it.incident.stack) && names(state, &silence.target, it);
        // A limited user's silence must not extend to the effects on other stacks.
        is_match(alert) || (covers(&silence.stacks, &alert.incident.stack) && cause.is_some_and(is_match))
    })
}

fn names(state: &State, target: &str, alert: &Alert) -> bool {
    let incident = &alert.incident;
    let service = incident.subject.strip_prefix("service/").and_then(|name| name.parse::<Name>().ok());
    target.is_empty()
        || [&alert.id, &incident.subject, &incident.name, &incident.stack]
            .map(String::as_str)
            .contains(&target)
        || service.and_then(|name| state.service_named(&name)).is_some_and(|service| serves(service, target))
}

fn serves(service: &Service, host: &str) -> bool {
    service.spec.routes.iter().any(|route| route.host.as_str() == host)
}
