//! The list of stacks, and the page of one.

use super::{deploy, follow, logs, releases, routes, services, stack_data, stack_source};
use crate::{
    actions::{Action, Kind, WITH_VOLUMES},
    api::Api,
    objects::service_stack,
    page::Page,
    ui::{
        self, Context, Tone, incident,
        list::{List, Row},
        status::{self, Health},
    },
};
use maud::{Html, html};
use proto::wire::{
    GetStackRequest, ListRoutesRequest, ListServicesRequest, ListStacksRequest, Service, Stack, StackSource,
    StackSpec,
};
use std::collections::HashMap;
use tonic::{Code, Status};

const LIST: List<6> = List {
    noun: "stacks",
    columns: ["Name", "Status", "Services", "Tasks", "Source", "Updated"],
    hint: ("Deploy a Compose file:", "shoal stack deploy -c compose.yaml app"),
};

pub async fn load(api: &Api, cx: &Context) -> Result<Html, Status> {
    let (mut listed, all, sources) = tokio::try_join!(
        api.list_stacks(ListStacksRequest {}),
        api.list_services(ListServicesRequest {}),
        health::stack_sources(api.0.clone()),
    )?;
    for source in &sources {
        if !listed.stacks.iter().any(|stack| name(stack) == source.stack) {
            listed.stacks.push(undeployed(source));
        }
    }
    let source = |stack: &Stack| sources.iter().find(|source| source.stack == name(stack));
    listed.stacks.sort_by(|a, b| name(a).cmp(name(b)));
    let mut by_stack = HashMap::<&str, Vec<&Service>>::new();
    for service in &all.services {
        by_stack.entry(service_stack(service)).or_default().push(service);
    }
    let members = |stack: &Stack| by_stack.get(name(stack)).map_or(&[][..], Vec::as_slice);
    let keywords = |stack: &Stack| format!("{} {}", name(stack), health(cx, stack, members(stack)).1);
    Ok(html! {
        (cx.heading("Applications that are deployed from Compose files.", html! { (follow::button(cx, "", follow::LABEL)) (deploy::button(cx, "")) }))
        (LIST.view(cx, &listed.stacks, keywords, |stack| row(cx, stack, members(stack), source(stack))))
    })
}

pub async fn load_one(api: &Api, cx: &Context, stack: &str) -> Result<Html, Status> {
    let (found, source, all) = tokio::join!(
        api.get_stack(GetStackRequest { stack: stack.to_owned() }),
        stack_source::get(api, stack),
        api.list_services(ListServicesRequest {}),
    );
    let (source, all) = (source?, all?);
    let stack = match (found, &source) {
        (Err(error), Some(source)) if error.code() == Code::NotFound => undeployed(source),
        (found, _) => found?,
    };
    let (name, is_deployed) = (name(&stack), !stack.id.is_empty());
    let source = source.unwrap_or_else(|| StackSource { stack: name.to_owned(), ..Default::default() });
    let members: Vec<_> = all.services.iter().filter(|service| service_stack(service) == name).collect();
    let buttons = html! {
        @if cx.caller.may_change(name) {
            (Action::new(Kind::RemoveStack, name).with_value(if source.template.is_some() { WITH_VOLUMES } else { "" }).button())
            (Action::new(Kind::SyncStack, name).button_if(source.git.is_some() && source.template.is_none()))
            (deploy::button(cx, name))
        }
    };
    let badges = html! { @if source.template.is_none() { (health(cx, &stack, &members).badge()) } (stack_source::badge(&source)) };
    let heading = ui::object_heading(&Page::Stacks, name, badges, buttons);
    let tabs = [
        (Page::Stack as fn(String) -> Page, "Overview"),
        (Page::StackSource, "Source"),
        (Page::StackLogs, "Logs"),
    ];
    let content = if !is_deployed || matches!(cx.page, Page::StackSource(_)) {
        stack_source::view(cx, &source)
    } else if cx.page.log_target().is_some() {
        logs::view(cx)
    } else {
        overview(api, cx, name, members).await?
    };
    Ok(html! {
        (heading)
        @if is_deployed { (cx.tabs(&tabs.map(|(page, title)| (page(name.to_owned()), title)))) }
        (content)
    })
}

async fn overview(api: &Api, cx: &Context, name: &str, members: Vec<&Service>) -> Result<Html, Status> {
    let (mut listed, history, backups) = tokio::try_join!(
        api.list_routes(ListRoutesRequest {}),
        releases::list(api, name),
        super::volumes::backups(api, name),
    )?;
    listed.routes.retain(|route| route.stack == name);
    Ok(html! {
        (incident::list(&cx.caller, &cx.incidents, &|part| part.stack == name))
        (ui::section("Services", services::list(cx, members)))
        (routes::section(&listed.routes))
        (stack_data::sections(cx, name, &backups))
        (releases::section(cx, name, &history))
    })
}

/// Returns a placeholder, without an ID, for a stack that has only a source so far.
fn undeployed(source: &StackSource) -> Stack {
    Stack { spec: Some(StackSpec { name: source.stack.clone(), ..Default::default() }), ..Default::default() }
}

fn name(stack: &Stack) -> &str {
    stack.spec.as_ref().map_or(&stack.id, |spec| &spec.name)
}

/// Returns the status of the worst service. A stack is down only if nothing of it runs.
fn health(cx: &Context, stack: &Stack, members: &[&Service]) -> Health {
    match members.iter().map(|service| status::checked_service(service, &cx.incidents)).min() {
        _ if stack.id.is_empty() => Health(Tone::Neutral, "not deployed"),
        _ if stack.removing => Health(Tone::Busy, "removing"),
        Some(Health(Tone::Bad, _)) if members.iter().any(|it| it.running_tasks > 0) => {
            Health(Tone::Warning, "degraded")
        }
        worst => worst.unwrap_or(Health(Tone::Neutral, "no services")),
    }
}

fn row(cx: &Context, stack: &Stack, members: &[&Service], source: Option<&StackSource>) -> Row<6> {
    let running = members.iter().map(|service| u64::from(service.running_tasks)).sum();
    let desired = members.iter().map(|service| u64::from(status::expected_tasks(service))).sum();
    let cells = [
        ui::stack_link(name(stack)),
        html! { @if source.is_none_or(|it| it.template.is_none()) { (health(cx, stack, members).badge()) } },
        ui::text(members.len()),
        ui::meter(running, desired, &format!("{running}/{desired}")),
        source.map(stack_source::badge).unwrap_or_default(),
        html! { @if stack.updated_at > 0 { (cx.time(stack.updated_at)) } },
    ];
    Row(name(stack).to_owned(), cells)
}
