//! The list of stacks, and the page of one.

use super::{deploy, logs, releases, routes, services, stack_data};
use crate::{
    actions::{Action, Kind},
    api::Api,
    objects::service_stack,
    page::Page,
    ui::{
        self, Context, Tone, incident,
        list::{List, Row},
        status::{self, Health},
    },
};
use maud::{Markup, html};
use proto::wire::{
    GetStackRequest, ListRoutesRequest, ListServicesRequest, ListStacksRequest, Service, Stack,
};
use std::collections::HashMap;
use tonic::Status;

const LIST: List<5> = List {
    noun: "stacks",
    columns: ["Name", "Status", "Services", "Tasks", "Updated"],
    hint: ("Deploy a Compose file:", "shoal stack deploy -c compose.yaml app"),
};

pub async fn load(api: &Api, cx: &Context) -> Result<Markup, Status> {
    let (mut listed, all) =
        tokio::try_join!(api.list_stacks(ListStacksRequest {}), api.list_services(ListServicesRequest {}))?;
    listed.stacks.sort_by(|a, b| name(a).cmp(name(b)));
    let mut by_stack = HashMap::<&str, Vec<&Service>>::new();
    for service in &all.services {
        by_stack.entry(service_stack(service)).or_default().push(service);
    }
    let members = |stack: &Stack| by_stack.get(name(stack)).map_or(&[][..], Vec::as_slice);
    let keywords = |stack: &Stack| format!("{} {}", name(stack), health(cx, stack, members(stack)).1);
    Ok(html! {
        (cx.heading("Applications that are deployed from Compose files.", deploy::button(cx, "")))
        (LIST.view(cx, &listed.stacks, keywords, |stack| row(cx, stack, members(stack))))
    })
}

pub async fn load_one(api: &Api, cx: &Context, stack: &str) -> Result<Markup, Status> {
    let (stack, all, mut listed, history, backups) = tokio::try_join!(
        api.get_stack(GetStackRequest { stack: stack.to_owned() }),
        api.list_services(ListServicesRequest {}),
        api.list_routes(ListRoutesRequest {}),
        releases::list(api, stack),
        super::volumes::backups(api, stack),
    )?;
    let name = name(&stack);
    let members: Vec<_> = all.services.iter().filter(|service| service_stack(service) == name).collect();
    listed.routes.retain(|route| route.stack == name);
    let buttons = html! {
        @if cx.caller.may_change(name) { (Action::new(Kind::RemoveStack, name).button()) (deploy::button(cx, name)) }
    };
    Ok(html! {
        (ui::object_heading(&Page::Stacks, name, health(cx, &stack, &members).badge(), buttons))
        (cx.tabs(&[(Page::Stack(name.to_owned()), "Overview"), (Page::StackLogs(name.to_owned()), "Logs")]))
        @if cx.page.log_target().is_some() {
            (logs::view(cx))
        } @else {
            (incident::list(&cx.caller, &cx.incidents, &|part| part.stack == name))
            (ui::section("Services", services::list(cx, members)))
            (routes::section(&listed.routes))
            (stack_data::sections(cx, name, &backups))
            (releases::section(cx, name, &history))
        }
    })
}

fn name(stack: &Stack) -> &str {
    stack.spec.as_ref().map_or(&stack.id, |spec| &spec.name)
}

/// Returns the status of the worst service. A stack is down only if nothing of it runs.
fn health(cx: &Context, stack: &Stack, members: &[&Service]) -> Health {
    match members.iter().map(|service| status::checked_service(service, &cx.incidents)).min() {
        _ if stack.removing => Health(Tone::Busy, "removing"),
        Some(Health(Tone::Bad, _)) if members.iter().any(|it| it.running_tasks > 0) => {
            Health(Tone::Warning, "degraded")
        }
        worst => worst.unwrap_or(Health(Tone::Neutral, "no services")),
    }
}

fn row(cx: &Context, stack: &Stack, members: &[&Service]) -> Row<5> {
    let running = members.iter().map(|service| u64::from(service.running_tasks)).sum();
    let desired = members.iter().map(|service| u64::from(status::expected_tasks(service))).sum();
    let cells = [
        ui::stack_link(name(stack)),
        health(cx, stack, members).badge(),
        ui::text(members.len()),
        ui::meter(running, desired, &format!("{running}/{desired}")),
        html! { @if stack.updated_at > 0 { (cx.time(stack.updated_at)) } },
    ];
    Row(name(stack).to_owned(), cells)
}
