//! The list of the events that the leader remembers.

use crate::{
    api::Api,
    page::{Page, ServiceTab, TaskTab},
    ui::{
        self, Context,
        list::{List, Row, table},
    },
};
use maud::{Html, html};
use proto::wire::{ClusterEvent, WatchEventsRequest};
use tonic::Status;

const LIST: List<4> = List {
    noun: "events",
    columns: ["Object", "Event", "Details", "Time"],
    hint: ("Changes appear here as they happen. To follow them in a terminal:", "shoal events"),
};

pub struct Entry {
    key: String,
    at_ms: i64,
    event: ClusterEvent,
}

pub async fn load(api: &Api, cx: &Context) -> Result<Html, Status> {
    let entries = fetch(api).await?;
    let keywords =
        |Entry { event, .. }: &Entry| [name(event), &event.r#type, &event.action, &details(event)].join(" ");
    Ok(html! {
        (cx.heading("Recent changes in the cluster.", ui::nothing()))
        (LIST.view(cx, &entries, keywords, |entry| row(cx, entry)))
    })
}

/// Returns the past events, the newest first.
pub async fn fetch(api: &Api) -> Result<Vec<Entry>, Status> {
    // The first message has the leader's time. With this machine's, the next stream would end early or late.
    let greeting =
        api.watch_events(WatchEventsRequest::default()).await?.message().await?.unwrap_or_default();
    let mut past = api
        .watch_events(WatchEventsRequest { since: Some(0), until: Some(greeting.at), ..Default::default() })
        .await?;
    let mut entries = Vec::new();
    while let Some(batch) = past.message().await? {
        for (index, event) in batch.events.into_iter().enumerate() {
            entries.push(Entry {
                key: format!("{}-{}-{index}", batch.version, batch.at),
                at_ms: batch.at,
                event,
            });
        }
    }
    entries.reverse();
    Ok(entries)
}

/// Renders the first `count` events, if there are any.
pub fn summary(cx: &Context, entries: &[Entry], count: usize) -> Html {
    let rows = entries.iter().take(count).map(|entry| row(cx, entry));
    if entries.is_empty() { ui::nothing() } else { ui::section("Latest events", table(LIST.columns, rows)) }
}

/// Returns the object's name, without the task ID that ends a container's.
fn name(event: &ClusterEvent) -> &str {
    let name = event.attributes.get("name").unwrap_or(&event.id);
    name.strip_suffix(&event.id).and_then(|rest| rest.strip_suffix('.')).unwrap_or(name)
}

/// Formats the attributes, without those that only identify the object.
fn details(event: &ClusterEvent) -> String {
    let is_identity = |key: &str| matches!(key, "name" | "image") || key.starts_with("com.docker.");
    let attributes = event.attributes.iter().filter(|(key, _)| !is_identity(key));
    let mut pairs: Vec<_> = attributes.map(|(key, value)| format!("{key}={value}")).collect();
    pairs.sort();
    pairs.join(" ")
}

fn row(cx: &Context, Entry { key, at_ms, event }: &Entry) -> Row<4> {
    let name = name(event);
    let object = match event.r#type.as_str() {
        _ if event.action == "remove" => ui::text(name),
        "service" => ui::link(&Page::service(name), name),
        "node" => ui::link(&Page::Node(event.id.clone()), name),
        // An ended task may be gone, but its service still has its lines.
        "container" if let Some((service, _)) = name.rsplit_once('.').filter(|_| event.action != "start") => {
            ui::link(&Page::Service(service.to_owned(), ServiceTab::Logs), name)
        }
        "container" => ui::link(&Page::Task(event.id.clone(), TaskTab::Overview), name),
        _ => ui::text(name),
    };
    let action = html! { span.muted { (event.r#type) } " " (event.action) };
    Row(key.clone(), [object, action, ui::code(&details(event)), cx.time(*at_ms)])
}
