//! Lists of alerts, their channels and silences.

use super::{
    listing::{Listing, Row},
    quote, times,
};
use docker_core::times::rfc3339;
use gotmpl::Value;
use proto::wire::{Alert, AlertChannel, AlertSilence};

/// The fields of `alert ls`.
pub const LISTING: Listing = Listing {
    fields: &[
        ("ID", "ID"),
        ("Subject", "SUBJECT"),
        ("Name", "NAME"),
        ("Stack", "STACK"),
        ("State", "STATE"),
        ("Critical", "CRITICAL"),
        ("Started", "STARTED"),
        ("StartedAt", "STARTED AT"),
        ("ResolvedAt", "RESOLVED AT"),
        ("Reason", "REASON"),
        ("Command", "COMMAND"),
    ],
    table: "{{.ID}}\t{{.Subject}}\t{{.State}}\t{{.Started}}\t{{.Reason}}",
    quiet: "{{.ID}}",
};

/// The fields of `alert channel ls`.
pub const CHANNELS: Listing = Listing {
    fields: &[
        ("Name", "NAME"),
        ("Type", "TYPE"),
        ("Stacks", "STACKS"),
        ("From", "FROM"),
        ("To", "TO"),
        ("LastDelivery", "LAST DELIVERY"),
        ("Queued", "QUEUED"),
        ("Dropped", "DROPPED"),
        ("Error", "ERROR"),
    ],
    table: "{{.Name}}\t{{.Type}}\t{{.Stacks}}\t{{.LastDelivery}}\t{{.Queued}}\t{{.Dropped}}\t{{.Error}}",
    quiet: "{{.Name}}",
};

/// Returns the rows of the firing alerts and, if `all` is set, of the history.
pub fn rows(alerts: &[Alert], all: bool, now_ms: i64) -> Vec<Row> {
    let row = |alert: &Alert| {
        let incident = alert.incident.clone().unwrap_or_default();
        let state = match alert.resolved_at {
            _ if !incident.occurrence.is_empty() => "notice",
            0 if alert.is_silenced => "silenced",
            0 => "firing",
            _ => "resolved",
        };
        let resolved_at = if alert.resolved_at == 0 { String::new() } else { rfc3339(alert.resolved_at) };
        Row::from([
            ("ID", Value::from(alert.id.as_str())),
            ("Subject", Value::from(incident.subject)),
            ("Name", Value::from(incident.name)),
            ("Stack", Value::from(incident.stack)),
            ("State", Value::from(state)),
            ("Critical", Value::Bool(incident.is_critical)),
            ("Started", Value::from(times::ago(alert.started_at, now_ms))),
            ("StartedAt", Value::from(rfc3339(alert.started_at))),
            ("ResolvedAt", Value::from(resolved_at)),
            ("Reason", Value::from(incident.reason)),
            ("Command", Value::from(incident.command)),
        ])
    };
    alerts.iter().filter(|alert| all || alert.resolved_at == 0).map(row).collect()
}

/// Returns the rows of channels.
pub fn channel_rows(channels: &[AlertChannel], now_ms: i64) -> Vec<Row> {
    let row = |channel: &AlertChannel| {
        let delivered = match channel.delivered_at {
            0 => "never".to_owned(),
            at_ms => times::ago(at_ms, now_ms),
        };
        Row::from([
            ("Name", Value::from(channel.name.as_str())),
            ("Type", Value::from(channel.kind.as_str())),
            ("Stacks", Value::from(channel.stacks.join(","))),
            ("From", Value::from(channel.from.as_str())),
            ("To", Value::from(channel.to.join(","))),
            ("LastDelivery", Value::from(delivered)),
            ("Queued", Value::Int(channel.queued.into())),
            ("Dropped", Value::Int(i64::try_from(channel.dropped).unwrap_or(i64::MAX))),
            ("Error", Value::from(channel.error.as_str())),
        ])
    };
    channels.iter().map(row).collect()
}

/// Describes an active silence.
pub fn silence(silence: &AlertSilence, now_ms: i64) -> String {
    let scope = match silence.target.as_str() {
        "" => "All alerts".to_owned(),
        target => format!("Alerts for {}", quote::escaped(target)),
    };
    format!("{scope} are silenced, and resume {}.", times::ahead(silence.until, now_ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::listing::{Format, render};
    use proto::wire::Incident;

    #[test]
    fn the_history_is_listed_only_on_request() {
        let event = Incident { occurrence: "7".into(), ..Default::default() };
        let alerts = [
            Alert::default(),
            Alert { is_silenced: true, ..Default::default() },
            Alert { is_silenced: true, resolved_at: 1, ..Default::default() },
            Alert { incident: Some(event), resolved_at: 1, ..Default::default() },
        ];
        let format = Format::Template("{{.State}}".into());
        let states = |all| render(&LISTING, &format, rows(&alerts, all, 0)).unwrap();
        assert_eq!(states(false), "firing\nsilenced\n");
        assert_eq!(states(true), "firing\nsilenced\nresolved\nnotice\n");
    }

    #[test]
    fn a_failing_channel_shows_its_queue_and_error() {
        let channel = AlertChannel {
            name: "ops".into(),
            kind: "ntfy".into(),
            queued: 2,
            error: "timeout".into(),
            ..Default::default()
        };
        let table =
            render(&CHANNELS, &Format::choose(&CHANNELS, None, false), channel_rows(&[channel], 0)).unwrap();
        let cells: Vec<_> = table.lines().nth(1).unwrap().split_whitespace().collect();
        assert_eq!(cells, ["ops", "ntfy", "never", "2", "0", "timeout"]);
    }
}
