//! The body and signature of a generic webhook, as specified by Standard Webhooks.

use super::text::{self, rfc3339};
use base64::{Engine, engine::general_purpose::STANDARD};
use proto::model::alert::{Incident, Notification, NotifiedAlert};
use ring::hmac;
use serde_json::{Value, json};

/// Returns the body. Receivers depend on its fields, which `docs/reference/monitoring.md` lists.
pub(super) fn body(notification: &Notification) -> Value {
    let incident = |incident: &Incident| {
        json!({
            "subject": incident.subject,
            "name": incident.name,
            "stack": incident.stack,
            "reason": incident.reason,
            "command": incident.command,
            "critical": incident.is_critical,
            "url": text::link(notification, incident),
        })
    };
    let alert = |alert: &NotifiedAlert| {
        let mut value = incident(&alert.incident);
        value["id"] = json!(alert.id);
        value["started_at"] = json!(rfc3339(alert.started_at));
        value["resolved_at"] = json!(alert.resolved_at.map(rfc3339));
        value["effects"] = Value::Array(alert.incident.effects.iter().map(incident).collect());
        value
    };
    let alerts: Vec<Value> = notification.alerts.iter().map(alert).collect();
    json!({
        "type": format!("alert.{}", text::label(notification.kind).to_lowercase()),
        "timestamp": rfc3339(notification.at),
        "data": { "title": text::title(notification), "cluster": notification.cluster, "alerts": alerts },
    })
}

/// Returns the value of `webhook-signature`.
pub(super) fn signature(key: &[u8], id: &str, unix_seconds: u64, body: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, key);
    let tag = hmac::sign(&key, format!("{id}.{unix_seconds}.{body}").as_bytes());
    format!("v1,{}", STANDARD.encode(tag))
}
