//! The replicated records of alerts. These rules run when an entry is applied, so they belong to the feature level.

use proto::model::{
    Name, Timestamp,
    alert::{ChannelSpec, Incident, Notification, NotificationKind},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

/// How many resolved alerts are kept.
pub(crate) const HISTORY_MAX: usize = 200;
/// How many messages a channel queues before it drops the oldest.
pub(crate) const OUTBOX_MAX: usize = 64;

/// Alerts, their channels and silences.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Alerts {
    revision: u64,
    /// By name.
    pub channels: BTreeMap<Name, Channel>,
    pub(crate) thresholds: Thresholds,
    pub(crate) silences: Vec<Silence>,
    /// Firing and resolved alerts, by ID.
    pub(crate) records: BTreeMap<String, Arc<Alert>>,
}

/// Percentages. Zero selects the default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Thresholds {
    pub(crate) disk: u32,
    pub(crate) memory: u32,
    pub(crate) cpu: u32,
    pub(crate) errors: u32,
}

/// A channel and its deliveries.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Channel {
    /// The receiver.
    pub spec: Arc<ChannelSpec>,
    /// Undelivered messages, oldest first.
    pub outbox: VecDeque<Arc<Notification>>,
    /// The cause of the last attempt's failure, or empty.
    pub(crate) error: String,
    pub(crate) delivered_at: Timestamp,
    pub(crate) dropped: u64,
    /// The IDs of the alerts whose recovery the channel is owed, each with the time of its last message.
    pub(crate) announced: BTreeMap<String, Timestamp>,
}

/// An incident that has fired. Effects have records too, because a stack's channel gets them without their cause.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Alert {
    pub(crate) id: String,
    /// As it was when it fired.
    pub(crate) incident: Incident,
    /// The ID of the alert that this one is reported under.
    pub(crate) cause: Option<String>,
    pub(crate) started_at: Timestamp,
    /// When it first fired as critical.
    pub(crate) critical_at: Option<Timestamp>,
    /// A notice stays unresolved while health reports it, which prevents a second message.
    pub(crate) resolved_at: Option<Timestamp>,
}

/// Suppresses problems and notices.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Silence {
    /// A name or an alert's ID. Empty for everything.
    pub(crate) target: String,
    /// The stack patterns of its author. Objects of different kinds can have the same name.
    pub(crate) stacks: Vec<String>,
    pub(crate) until: Timestamp,
}

/// A part of [`Change::ChangeAlerts`](crate::state::Change::ChangeAlerts).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum AlertChange {
    /// Adds a channel.
    AddChannel(Arc<ChannelSpec>),
    /// Removes a channel with its outbox.
    RemoveChannel(Name),
    /// Replaces the thresholds.
    SetThresholds(Thresholds),
    /// Replaces the silences.
    SetSilences(Vec<Silence>),
    /// Adds or replaces an alert.
    PutAlert(Arc<Alert>),
    /// Queues a message for a channel.
    Enqueue(Name, Arc<Notification>),
    /// Records the outcome of a delivery.
    RecordAttempt {
        /// The channel.
        channel: Name,
        /// The ID of the message that leaves the outbox: delivered, or dropped if there is an error.
        dequeue: Option<String>,
        /// The cause of the failure, or empty.
        error: String,
        /// When the attempt ended.
        at: Timestamp,
    },
}

impl Alert {
    pub(crate) fn is_notice(&self) -> bool {
        !self.incident.occurrence.is_empty()
    }
}

impl Alerts {
    /// Returns whether nothing is firing or queued.
    pub fn is_idle(&self) -> bool {
        self.firing().next().is_none() && self.channels.values().all(|channel| channel.outbox.is_empty())
    }

    /// Returns the channel with this spec, unless it was removed or replaced.
    pub fn channel(&self, spec: &ChannelSpec) -> Option<&Channel> {
        self.channels.get(&spec.name).filter(|channel| *channel.spec == *spec)
    }

    /// Returns the changes that give a private copy the channels and silences of `source`.
    pub fn follow_settings(&self, source: &Self) -> Vec<AlertChange> {
        let removed = self.channels.values().filter(|it| source.channel(&it.spec).is_none());
        let added = source.channels.values().filter(|it| self.channel(&it.spec).is_none());
        let mut changes: Vec<_> =
            removed.map(|it| AlertChange::RemoveChannel(it.spec.name.clone())).collect();
        changes.extend(added.map(|it| AlertChange::AddChannel(it.spec.clone())));
        if self.silences != source.silences {
            changes.push(AlertChange::SetSilences(source.silences.clone()));
        }
        changes
    }

    pub(crate) fn is_unused(&self) -> bool {
        self.revision == 0
    }

    pub(crate) fn revision(&self) -> u64 {
        self.revision
    }

    pub(crate) fn firing(&self) -> impl Iterator<Item = &Alert> {
        self.records.values().map(Arc::as_ref).filter(|alert| alert.resolved_at.is_none())
    }

    pub(crate) fn cause_of(&self, alert: &Alert) -> Option<&Alert> {
        self.records.get(alert.cause.as_ref()?).map(Arc::as_ref)
    }

    pub(crate) fn apply(&mut self, changes: &[AlertChange]) {
        self.revision += 1;
        for change in changes {
            match change {
                AlertChange::AddChannel(spec) => {
                    self.channels.insert(spec.name.clone(), Channel::new(spec.clone()));
                }
                AlertChange::RemoveChannel(name) => _ = self.channels.remove(name),
                AlertChange::SetThresholds(thresholds) => self.thresholds = *thresholds,
                AlertChange::SetSilences(silences) => self.silences.clone_from(silences),
                AlertChange::PutAlert(alert) => _ = self.records.insert(alert.id.clone(), alert.clone()),
                AlertChange::Enqueue(channel, message) => {
                    if let Some(channel) = self.channels.get_mut(channel) {
                        channel.enqueue(message.clone());
                    }
                }
                AlertChange::RecordAttempt { channel, dequeue, error, at } => {
                    if let Some(channel) = self.channels.get_mut(channel) {
                        channel.record_attempt(dequeue.as_deref(), error, *at);
                    }
                }
            }
        }
        self.trim_history();
    }

    fn trim_history(&mut self) {
        let is_owed = |id: &str| self.channels.values().any(|channel| channel.announced.contains_key(id));
        let closed = self.records.values().filter(|alert| !is_owed(&alert.id));
        let mut closed: Vec<_> = closed.filter_map(|it| Some((it.resolved_at?, it.id.clone()))).collect();
        closed.sort_unstable();
        for (_, id) in closed.iter().rev().skip(HISTORY_MAX) {
            self.records.remove(id);
        }
    }
}

impl Channel {
    fn new(spec: Arc<ChannelSpec>) -> Self {
        Self {
            spec,
            outbox: VecDeque::new(),
            error: String::new(),
            delivered_at: Timestamp(0),
            dropped: 0,
            announced: BTreeMap::new(),
        }
    }

    fn enqueue(&mut self, message: Arc<Notification>) {
        for alert in &message.alerts {
            match message.kind {
                NotificationKind::Problem => _ = self.announced.insert(alert.id.clone(), message.at),
                NotificationKind::Resolved => _ = self.announced.remove(&alert.id),
                NotificationKind::Notice | NotificationKind::Test => {}
            }
        }
        self.outbox.push_back(message);
        if self.outbox.len() > OUTBOX_MAX {
            self.outbox.pop_front();
            self.dropped += 1;
        }
    }

    fn record_attempt(&mut self, dequeue: Option<&str>, error: &str, at: Timestamp) {
        let queued = self.outbox.len();
        self.outbox.retain(|message| Some(message.id.as_str()) != dequeue);
        error.clone_into(&mut self.error);
        if error.is_empty() {
            (self.delivered_at, self.dropped) = (at, 0);
        } else if self.outbox.len() < queued {
            self.dropped += 1;
        }
    }
}
