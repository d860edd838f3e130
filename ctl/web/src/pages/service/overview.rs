//! A service's incidents, rollout, load, tasks and routes.

use crate::{
    api::Api,
    load::Load,
    objects::{image, is_autoscaled, service_name, service_stack},
    pages::{charts, jobs, routes, services, tasks},
    ui::{self, Context, Tone, format::sentence, incident, status},
};
use docker_core::words;
use maud::{Html, html};
use proto::wire::{
    ListNodesRequest, ListRoutesRequest, ListTasksRequest, RolloutStatus, Service, load_series::Kind,
};
use tonic::Status;

pub async fn load(api: &Api, cx: &Context, service: &Service, load: &Load) -> Result<Html, Status> {
    let (tasks, nodes, mut listed) = tokio::try_join!(
        api.list_tasks(ListTasksRequest {
            services: vec![service.id.clone()],
            brief: true,
            ..Default::default()
        }),
        api.list_nodes(ListNodesRequest {}),
        api.list_routes(ListRoutesRequest {}),
    )?;
    listed.routes.retain(|route| route.service_id == service.id);
    let explain = format!("shoal service explain {}", ui::format::shell_word(service_name(service)));
    Ok(html! {
        (incident::list(&cx.caller, &cx.incidents, &|part| incident::is_about_service(part, service_name(service))))
        @if let Some(status) = &service.rollout { (rollout(cx, status)) }
        @if let Some(job) = service.job.as_ref().filter(|job| !job.failure.is_empty()) {
            (ui::notice(Tone::Bad, sentence(&job.failure)))
        }
        (facts(cx, service))
        (charts::section(cx, load, Kind::Service, !listed.routes.is_empty()))
        (tasks::section(cx, Some(service), &tasks.tasks, &nodes.nodes, &explain))
        (jobs::runs(cx, service))
        (routes::section(&listed.routes))
        @if let Some(spec) = &service.spec { (ui::labels(&spec.labels)) }
    })
}

/// Renders a rollout, unless it was a successful update.
fn rollout(cx: &Context, rollout: &RolloutStatus) -> Html {
    let status::Health(tone, word) = status::rollout(rollout.state());
    let RolloutStatus { done, total, failed, .. } = *rollout;
    let body = html! {
        p { strong { (sentence(word)) } " · started " (cx.time(rollout.started_at)) }
        p { (sentence(&rollout.message)) }
        @if !rollout.message.contains(&rollout.cause) { p { "Cause: " (rollout.cause) } }
        @if tone < Tone::Good { (ui::meter(done.into(), total.into(), &format!("{done} of {total} done, {failed} failed"))) }
    };
    html! { @if tone != Tone::Good { div #rollout { (ui::notice(tone, body)) } } }
}

fn facts(cx: &Context, service: &Service) -> Html {
    let spec = service.spec.as_ref();
    let autoscaled = if is_autoscaled(service) { ", autoscaled" } else { "" };
    ui::facts(&[
        ("Tasks", services::task_meter(service)),
        ("Image", ui::code(image(spec))),
        ("Mode", html! { (words::mode(spec.and_then(|spec| spec.mode))) (autoscaled) }),
        ("Schedule", jobs::schedule(cx, service)),
        ("Stack", ui::stack_link(service_stack(service))),
        ("Ports", services::ports(service)),
        ("Revision", ui::text(service.revision)),
        ("Updated", cx.time(service.updated_at)),
    ])
}
