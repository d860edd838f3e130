//! The overview: the incidents that `shoal status` finds, then its checks, the nodes and the latest events.

use super::{events, node_loss, nodes::Fleet};
use crate::{
    api::Api,
    load::Load,
    page::Page,
    ui::{self, Context, Tone, format::sentence, incident},
};
use health::HealthCheck;
use maud::{Html, html};
use tonic::Status;

/// The number of nodes and of events.
const SHOWN: usize = 6;

pub async fn load(api: &Api, cx: &Context, load: &Load) -> Result<Html, Status> {
    let events =
        async { if cx.caller.may_open(&Page::Events) { events::fetch(api).await } else { Ok(Vec::new()) } };
    let (observed, fleet, events) =
        tokio::try_join!(health::observe_with_forecast(api.0.clone()), Fleet::fetch(api), events)?;
    let status = health::Status::of(&observed, cx.now_ms);
    let incidents = status.incidents();
    Ok(html! {
        (cx.heading("The health of the cluster and its applications.", super::deploy::button(cx, "")))
        @if incidents.is_empty() { (ui::notice(Tone::Good, html! { strong { "No problems." } " All checks pass." })) }
        (incident::list(&cx.caller, &incidents, &|_| true))
        div.checks { @for check in status.health_checks() { (tile(&check)) } }
        (fleet.summary(SHOWN, load))
        @if let Some(loss) = &status.node_loss { (node_loss::summary(loss)) }
        (events::summary(cx, &events, SHOWN))
    })
}

fn tile(check: &HealthCheck) -> Html {
    let badge =
        if check.problems.is_empty() { Tone::Good.badge("OK") } else { Tone::Warning.badge("Problem") };
    html! { a.card.check href=(list_of(check).url()) { strong { (check.title) } (badge) p { (sentence(&check.summary)) } } }
}

fn list_of(check: &HealthCheck) -> Page {
    match check.title {
        "Services" | "Rollouts" => Page::Services,
        "Certificates" => Page::Certificates,
        "Backups" | "Replication" => Page::Volumes,
        "Alerts" => Page::Alerts,
        "Sources" => Page::Stacks,
        "Images" => Page::Images,
        "Routes" => Page::Routes,
        _ => Page::Nodes,
    }
}
