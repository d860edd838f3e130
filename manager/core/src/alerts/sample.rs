//! Sample data for tests, and for the golden files of feature level 13.

use super::{test_message, transaction};
use crate::{
    state::records::alerts::{Alert, AlertChange, Silence, Thresholds},
    testing::TestHarness,
};
use proto::model::alert::{ChannelKind, ChannelSpec, Incident, Notification, NotificationKind};
use std::sync::Arc;

pub(super) fn channel(name: &str, stacks: &[&str]) -> ChannelSpec {
    ChannelSpec {
        name: name.parse().unwrap(),
        kind: ChannelKind::Webhook,
        url: "https://alerts.example/hook".into(),
        stacks: stacks.iter().map(ToString::to_string).collect(),
        from: String::new(),
        to: Vec::new(),
        signing_secret: String::new(),
        ca_pem: String::new(),
    }
}

/// Returns an incident. Its stack is the part of its name before `_`.
pub(super) fn incident(subject: &str, effects: &[&str]) -> Incident {
    let name = subject.split_once('/').unwrap().1;
    Incident {
        subject: subject.into(),
        name: name.into(),
        stack: name.split_once('_').unwrap_or_default().0.into(),
        effects: effects.iter().map(|effect| incident(effect, &[])).collect(),
        ..Incident::default()
    }
}

/// Applies each kind of change, channel and message.
pub(crate) fn add(harness: &mut TestHarness) {
    use NotificationKind::{Notice, Problem, Resolved, Test};
    let (at, spec) = (harness.now, channel("webhook", &[]));
    let specs = ChannelKind::ALL.map(|kind| ChannelSpec { kind, ..channel(kind.as_str(), &["shop"]) });
    let mut changes = Vec::from(specs.map(|spec| AlertChange::AddChannel(Arc::new(spec))));
    for kind in [Test, Notice, Resolved, Problem] {
        let message = Notification { kind, ..test_message(&harness.state, &spec, at) };
        changes.push(AlertChange::Enqueue(spec.name.clone(), Arc::new(message)));
    }
    let incident = incident("node/w1", &["service/shop_web"]);
    let alert = Alert {
        id: "b".into(),
        incident,
        cause: Some("a".into()),
        started_at: at,
        critical_at: Some(at),
        resolved_at: Some(at),
    };
    changes.extend([
        AlertChange::PutAlert(Arc::new(alert)),
        AlertChange::RemoveChannel("slack".parse().unwrap()),
        AlertChange::SetThresholds(Thresholds { disk: 80, ..Thresholds::default() }),
        AlertChange::SetSilences(vec![Silence {
            target: "shop".into(),
            stacks: vec!["shop".into()],
            until: at,
        }]),
        AlertChange::RecordAttempt {
            channel: spec.name,
            dequeue: Some("1".into()),
            error: "HTTP 404".into(),
            at,
        },
    ]);
    harness.apply(&transaction(&harness.state, changes));
}
