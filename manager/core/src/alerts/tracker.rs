//! Decides when incidents fire and resolve.

use super::{Timing, derive_id, is_active, messages};
use crate::state::{
    State,
    records::alerts::{Alert, AlertChange, Alerts},
};
use proto::model::{Timestamp, alert::Incident};
use std::{collections::BTreeMap, sync::Arc};

/// The limit of one evaluation's transitions of each kind, which bounds its transaction. The rest follow in the next.
pub(super) const BATCH_MAX: usize = 50;
const EFFECTS_MAX: usize = 20;
const REASON_CHARS_MAX: usize = 500;

/// The timers of one leadership. A new leader restarts them, which can postpone a transition but never repeats one.
#[derive(Debug)]
pub struct Tracker {
    timing: Timing,
    /// By [`key_of`].
    tracked: BTreeMap<String, Tracked>,
}

/// An incident that is pending or firing.
#[derive(Debug)]
struct Tracked {
    incident: Incident,
    since: Timestamp,
    absent_since: Option<Timestamp>,
    critical_since: Option<Timestamp>,
    /// The key of its cause.
    cause: Option<String>,
    /// When `cause` last changed.
    cause_since: Timestamp,
}

/// The unresolved alerts, by [`key_of`].
type Firing<'a> = BTreeMap<String, &'a Alert>;

impl Tracker {
    /// Returns a tracker that has observed nothing.
    pub fn new(timing: Timing) -> Self {
        Self { timing, tracked: BTreeMap::new() }
    }

    /// Returns whether no incident is pending or firing.
    pub fn is_idle(&self) -> bool {
        self.tracked.is_empty()
    }

    /// Takes all current incidents, and returns the transitions and their messages. If these are not committed, the next
    /// call returns them again.
    pub fn evaluate(&mut self, state: &State, incidents: &[Incident], now: Timestamp) -> Vec<AlertChange> {
        if !is_active(state) {
            return Vec::new();
        }
        let firing: Firing = state.alerts().firing().map(|alert| (key_of(&alert.incident), alert)).collect();
        self.observe(&firing, incidents, now);
        let changed = [self.fire(state, &firing, now), self.notice(state), self.resolve(&firing, now)];
        let mut changes: Vec<_> =
            changed.into_iter().flatten().map(|alert| AlertChange::PutAlert(Arc::new(alert))).collect();
        let mut after = state.alerts().clone();
        after.apply(&changes);
        changes.extend(messages::decide(state, &after, self, now));
        changes
    }

    /// Returns an alert's incident if the last evaluation found it.
    pub(super) fn current(&self, alert: &Alert) -> Option<&Incident> {
        let tracked = self.tracked.get(&key_of(&alert.incident))?;
        tracked.absent_since.is_none().then_some(&tracked.incident)
    }

    fn observe(&mut self, firing: &Firing, incidents: &[Incident], now: Timestamp) {
        let mut present: BTreeMap<String, (&Incident, Option<String>)> = BTreeMap::new();
        for incident in incidents {
            present.insert(key_of(incident), (incident, None));
            // A notice has no recovery, so it cannot stand for its effects.
            let cause = incident.occurrence.is_empty().then(|| key_of(incident));
            for effect in &incident.effects {
                present.entry(key_of(effect)).or_insert_with(|| (effect, cause.clone()));
            }
        }
        for key in firing.keys().chain(present.keys()) {
            self.tracked.entry(key.clone()).or_insert_with(|| Tracked {
                incident: Incident::default(),
                since: now,
                absent_since: None,
                critical_since: None,
                cause: None,
                cause_since: now,
            });
        }
        let gap = self.timing.gap();
        self.tracked.retain(|key, tracked| {
            // The clock may have been set back.
            (tracked.since, tracked.cause_since) = (tracked.since.min(now), tracked.cause_since.min(now));
            let Some((incident, cause)) = present.remove(key) else {
                let absent_since = tracked.absent_since.unwrap_or(now).min(now);
                tracked.absent_since = Some(absent_since);
                return firing.contains_key(key) || now.since(absent_since) < gap;
            };
            if tracked.absent_since.take().is_some_and(|since| now.since(since) >= gap) {
                (tracked.since, tracked.critical_since) = (now, None);
            }
            if tracked.cause != cause {
                (tracked.cause, tracked.cause_since) = (cause, now);
            }
            tracked.critical_since =
                incident.is_critical.then_some(tracked.critical_since.unwrap_or(now).min(now));
            tracked.incident = bounded(incident);
            true
        });
    }

    fn present(&self) -> impl Iterator<Item = (&String, &Tracked)> {
        self.tracked.iter().filter(|(_, tracked)| tracked.absent_since.is_none())
    }

    /// Returns the alerts that begin or become critical, and the effects that have outlasted their cause.
    fn fire(&self, state: &State, firing: &Firing, now: Timestamp) -> Vec<Alert> {
        let lasting = self.present().filter(|(_, tracked)| tracked.incident.occurrence.is_empty());
        let due = lasting.filter_map(|(key, tracked)| {
            let since = match firing.get(key) {
                Some(alert) => {
                    let escalated = tracked.critical_since.filter(|_| alert.critical_at.is_none());
                    detached_since(state.alerts(), alert, tracked).into_iter().chain(escalated).min()?
                }
                None => tracked.since,
            };
            // What affects users or data waits only for the grouping time.
            let is_new = firing.get(key).is_none_or(|alert| alert.critical_at.is_none());
            Some((
                tracked.critical_since.filter(|_| is_new).unwrap_or(since + self.timing.delay),
                key.as_str(),
            ))
        });
        let alert_of = |key: &str| {
            let tracked = &self.tracked[key];
            let alert = firing.get(key).map_or_else(|| new_alert(state, tracked), |&known| known.clone());
            let critical_at = alert.critical_at.or(tracked.incident.is_critical.then_some(now));
            Alert { incident: tracked.incident.clone(), critical_at, ..alert }
        };
        let mut fired = BTreeMap::new();
        for key in self.group(due.collect(), now) {
            let cause = self.tracked[key].cause.as_deref();
            // A cause is often detected after its first effect. It fires early, so that both are one message.
            if let Some(cause) = cause.filter(|cause| !firing.contains_key(*cause)) {
                fired.insert(cause, alert_of(cause));
            }
            fired.insert(key, Alert { cause: cause.map(|cause| alert_of(cause).id), ..alert_of(key) });
        }
        fired.into_values().collect()
    }

    /// Returns the single events that have no record yet.
    fn notice(&self, state: &State) -> Vec<Alert> {
        let is_new = |new: &Incident| {
            let mut known = state.alerts().records.values().map(|alert| &alert.incident);
            !new.occurrence.is_empty()
                && !known.any(|it| it.occurrence == new.occurrence && it.subject == new.subject)
        };
        let new = self.present().filter(|(_, tracked)| is_new(&tracked.incident));
        new.take(BATCH_MAX).map(|(_, tracked)| new_alert(state, tracked)).collect()
    }

    fn resolve(&self, firing: &Firing, now: Timestamp) -> Vec<Alert> {
        let absent_since = |key: &str| self.tracked[key].absent_since;
        let due =
            firing.keys().filter_map(|key| Some((absent_since(key)? + self.timing.recovery(), key.as_str())));
        let keys = self.group(due.collect(), now).into_iter();
        keys.map(|key| Alert { resolved_at: absent_since(key), ..Alert::clone(firing[key]) }).collect()
    }

    /// Returns the keys that are due, once the first of them has waited for the grouping time.
    fn group<'a>(&self, mut due: Vec<(Timestamp, &'a str)>, now: Timestamp) -> Vec<&'a str> {
        due.sort_unstable();
        if due.first().is_none_or(|(first, _)| now < *first + self.timing.grouping()) {
            return Vec::new();
        }
        due.into_iter().filter(|(at, _)| *at <= now).map(|(_, key)| key).take(BATCH_MAX).collect()
    }
}

/// Returns the identity of an incident, which does not depend on its reason or cause.
fn key_of(incident: &Incident) -> String {
    format!("{} {}", incident.subject, incident.occurrence)
}

/// Returns since when an alert has not been explained by its recorded cause, if it has one.
fn detached_since(alerts: &Alerts, alert: &Alert, tracked: &Tracked) -> Option<Timestamp> {
    match alerts.records.get(alert.cause.as_ref()?).filter(|cause| cause.resolved_at.is_none()) {
        Some(cause) if tracked.cause == Some(key_of(&cause.incident)) => None,
        Some(_) => Some(tracked.cause_since.max(tracked.since)),
        None => Some(tracked.since),
    }
}

fn new_alert(state: &State, tracked: &Tracked) -> Alert {
    Alert {
        id: derive_id(state, &key_of(&tracked.incident)),
        incident: tracked.incident.clone(),
        cause: None,
        started_at: tracked.since,
        critical_at: None,
        resolved_at: None,
    }
}

fn bounded(incident: &Incident) -> Incident {
    Incident {
        reason: incident.reason.chars().take(REASON_CHARS_MAX).collect(),
        effects: incident.effects.iter().take(EFFECTS_MAX).map(bounded).collect(),
        ..incident.clone()
    }
}
