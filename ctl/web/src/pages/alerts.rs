//! Firing and past alerts, silences and channels.

use crate::{
    api::Api,
    ui::{
        self, Context, Tone,
        format::{self, shell_word},
        incident,
        list::{List, Row, table},
        status::Health,
    },
};
use docker_core::times::in_words;
use maud::{Html, html};
use proto::wire::{Alert, AlertChannel, AlertSilence, Incident, ListAlertsRequest, ListAlertsResponse};
use std::time::Duration;
use tonic::Status;

const LIST: List<5> = List {
    noun: "alerts",
    columns: ["Object", "Status", "Reason", "Started", "Duration"],
    hint: ("A problem becomes an alert when it lasts. List the current problems:", "shoal status"),
};
const CREATE_CHANNEL: &str = "shoal alert channel create --type slack --url-stdin ops";

pub async fn load(api: &Api, cx: &Context) -> Result<Html, Status> {
    let body = view(cx, api.list_alerts(ListAlertsRequest {}).await?);
    Ok(html! { (cx.heading("Lasting problems, now and in the past.", ui::nothing())) (body) })
}

fn view(cx: &Context, mut listed: ListAlertsResponse) -> Html {
    listed.alerts.sort_by_key(|alert| alert.resolved_at != 0);
    let channels = listed.channels.iter().map(|it| channel(cx, it));
    html! {
        @if listed.channels.is_empty() && cx.caller.is_admin() {
            (ui::notice(Tone::Neutral, html! { p { "Alerts are not sent until you create a channel:" } (ui::command(CREATE_CHANNEL)) }))
        }
        @for it in &listed.silences { (silence(cx, it)) }
        (LIST.view(cx, &listed.alerts, keywords, |alert| row(cx, alert)))
        @if !listed.channels.is_empty() {
            (ui::section("Channels", table(["Name", "Status", "Type", "Stacks", "Last delivery"], channels)))
        }
    }
}

fn is_notice(alert: &Alert) -> bool {
    alert.incident.as_ref().is_some_and(|incident| !incident.occurrence.is_empty())
}

fn state(alert: &Alert) -> Health {
    match alert.resolved_at {
        _ if is_notice(alert) => Health(Tone::Neutral, "notice"),
        0 if alert.is_silenced => Health(Tone::Neutral, "silenced"),
        0 => Health(alert.incident.as_ref().map_or(Tone::Warning, incident::tone), "firing"),
        _ => Health(Tone::Good, "resolved"),
    }
}

fn keywords(alert: &Alert) -> String {
    let mut words = vec![alert.id.as_str(), state(alert).1];
    for part in alert.incident.iter().flat_map(incident::parts) {
        words.extend([part.subject.as_str(), part.stack.as_str(), part.reason.as_str()]);
    }
    words.join(" ")
}

fn row(cx: &Context, alert: &Alert) -> Row<5> {
    let (cause, is_firing) = (alert.incident.clone().unwrap_or_default(), alert.resolved_at == 0);
    let end = if is_firing { cx.now_ms } else { alert.resolved_at };
    // The alert has the text of its start, whose advice may do harm by now.
    let is_same = |it: &&Incident| incident::parts(it).any(|part| part.subject == cause.subject);
    let current = cx.incidents.iter().find(is_same).filter(|_| is_firing && !is_notice(alert));
    let cells = [
        incident::name(&cause),
        state(alert).badge(),
        html! {
            (incident::explanation(current.unwrap_or(&cause), current.is_some() || is_notice(alert), &|_| ui::nothing()))
            @if is_firing && current.is_none() && !is_notice(alert) {
                (ui::detail("The checks no longer find this problem. The alert ends if it stays away."))
            }
        },
        html! { (cx.time(alert.started_at)) p.detail { (format::minute(alert.started_at)) " UTC" } },
        html! { @if !is_notice(alert) { (in_words(Duration::from_millis(end.abs_diff(alert.started_at)))) } },
    ];
    Row(alert.id.clone(), cells)
}

fn silence(cx: &Context, silence: &AlertSilence) -> Html {
    let (scope, argument) = match silence.target.as_str() {
        "" => ("all alerts", "--all".to_owned()),
        target => (target, shell_word(target)),
    };
    let end = ui::command(&format!("shoal alert silence --end {argument}"));
    ui::notice(
        Tone::Neutral,
        html! { p { "The silence of " (scope) " ends " (cx.time(silence.until)) "." } (end) },
    )
}

fn channel(cx: &Context, channel: &AlertChannel) -> Row<5> {
    let badge = match channel.delivered_at {
        _ if !channel.error.is_empty() => Tone::Bad.badge("Failing"),
        0 => Tone::Neutral.badge("Unused"),
        _ => Tone::Good.badge("OK"),
    };
    let cells = [
        ui::text(&channel.name),
        html! {
            (badge) (ui::detail(&channel.error))
            @if channel.queued > 0 || channel.dropped > 0 { p.detail { (channel.queued) " queued, " (channel.dropped) " dropped" } }
        },
        ui::text(&channel.kind),
        if channel.stacks.is_empty() { ui::text("All") } else { ui::text(channel.stacks.join(", ")) },
        html! { @if channel.delivered_at > 0 { (cx.time(channel.delivered_at)) } },
    ];
    Row(format!("channel-{}", channel.name), cells)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{self, context, text};
    use proto::wire::Level;

    #[test]
    fn firing_alerts_come_first_and_only_they_have_a_next_step() {
        let alerts = [("w2", 180_000), ("w1", 0)].map(|(name, resolved_at)| Alert {
            incident: Some(fixtures::incident("node", name)),
            resolved_at,
            ..Default::default()
        });
        let listed = ListAlertsResponse { alerts: alerts.into(), ..Default::default() };
        let cleared = text(view(&context(Level::Viewer, ""), listed.clone()));
        assert!(cleared.contains("no longer find") && !cleared.contains("shoal node ps"), "{cleared}");
        let cx = Context { incidents: vec![fixtures::incident("node", "w1")], ..context(Level::Viewer, "") };
        let shown = text(view(&cx, listed));
        assert!(shown.contains("Duration w1 Firing Down shoal node ps w1"), "{shown}");
        assert!(shown.ends_with("w2 Resolved Down now Jan 1 00:00 UTC 3 minutes"), "{shown}");
    }
}
