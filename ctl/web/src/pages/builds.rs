//! Recent builds from the audit log, and the build cache. The cluster stores no outcome or log of a build.

use super::audit;
use crate::{
    api::{self, Api},
    ui::{
        self, Context, Tone, format,
        list::{List, Row, table},
    },
};
use futures::future::join_all;
use maud::{Html, html};
use proto::wire::{BuildCacheRecord, ListBuildCacheRequest, ListStacksRequest};
use std::{cmp::Reverse, time::Duration};
use tonic::Status;

const BUILDS_SHOWN: usize = 10;
/// A builder that does not respond must not look like an outage of the cluster.
const CACHE_TIMEOUT: Duration = Duration::from_secs(3);
const CACHE: List<5> = List {
    noun: "cached steps",
    columns: ["Step", "Status", "Stack", "Size", "Last used"],
    hint: ("Build an image from a Dockerfile:", "shoal build --push -t shoal.internal/app:1 ."),
};

pub async fn load(api: &Api, cx: &Context) -> Result<Html, Status> {
    let days = audit::window_days(cx)?;
    let mut builds = if cx.caller.is_admin() { audit::fetch(api, cx).await? } else { Vec::new() };
    builds.retain(|record| record.call == "Build");
    let stacks = cache_scopes(api, &cx.caller.stacks).await?;
    let caches = join_all(stacks.into_iter().map(|stack| fetch_cache(api, stack))).await;
    let mut records: Vec<_> = caches.iter().flatten().flatten().collect();
    records.sort_by_key(|&record| (Reverse(record.last_used_at), &record.id));
    let recent =
        table(audit::LIST.columns, builds.iter().take(BUILDS_SHOWN).map(|record| audit::row(cx, record)));
    let cache = CACHE.view(cx, &records, |it| format!("{} {}", it.description, it.stack), |it| row(cx, it));
    let scope = if cx.caller.stacks.is_empty() { "this manager" } else { "your stacks" };
    Ok(html! {
        (cx.heading("Image builds, and the steps that later builds can reuse.", ui::nothing()))
        @for error in caches.iter().filter_map(|cache| cache.as_ref().err()) {
            (ui::notice(Tone::Warning, format!("Cannot list the build cache: {}", api::describe(error))))
        }
        @if cx.caller.is_admin() {
            (audit::window_links(cx, days))
            (ui::section("Recent builds", if builds.is_empty() { ui::detail("None in this period.") } else { recent }))
        }
        (ui::section(&format!("Build cache of {scope}"), cache))
    })
}

/// Returns the stacks whose caches are listed. The empty name selects this manager's whole cache.
async fn cache_scopes(api: &Api, own: &[String]) -> Result<Vec<String>, Status> {
    if own.iter().any(|stack| stack.ends_with('*')) {
        let deployed = api.list_stacks(ListStacksRequest {}).await?.stacks;
        return Ok(deployed.into_iter().filter_map(|stack| stack.spec).map(|spec| spec.name).collect());
    }
    Ok(if own.is_empty() { vec![String::new()] } else { own.to_vec() })
}

async fn fetch_cache(api: &Api, stack: String) -> Result<Vec<BuildCacheRecord>, Status> {
    let listed =
        tokio::time::timeout(CACHE_TIMEOUT, api.list_build_cache(ListBuildCacheRequest { stack })).await;
    Ok(listed.map_err(|_| Status::deadline_exceeded("the builder does not respond"))??.records)
}

fn row(cx: &Context, record: &BuildCacheRecord) -> Row<5> {
    let cells = [
        ui::code(&record.description),
        if record.in_use { Tone::Busy.badge("In use") } else { Tone::Neutral.badge("Cached") },
        ui::stack_link(&record.stack),
        ui::text(format::bytes(record.size_bytes)),
        cx.time(record.last_used_at),
    ];
    Row(format!("{}-{}", record.stack, record.id), cells)
}
