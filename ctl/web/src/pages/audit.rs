//! The audit log.

use crate::{
    api::Api,
    ui::{
        self, Context,
        list::{List, Row},
    },
};
use maud::{Html, html};
use proto::wire::{AuditRecord, ReadAuditRequest};
use std::collections::BTreeSet;
use tonic::Status;

const DAY_MS: i64 = 86_400_000;
const DAYS_DEFAULT: u32 = 7;
const DAYS_OFFERED: [u32; 4] = [1, DAYS_DEFAULT, 30, 365];

pub const LIST: List<5> = List {
    noun: "records",
    columns: ["Action", "Objects", "User", "From", "Time"],
    hint: ("Every change is recorded here. To read the log in a terminal:", "shoal swarm audit"),
};

pub async fn load(api: &Api, cx: &Context) -> Result<Html, Status> {
    let days = window_days(cx)?;
    let records = fetch(api, cx).await?;
    let keywords = |it: &AuditRecord| format!("{} {} {} {}", it.call, it.who, it.from, it.objects.join(" "));
    Ok(html! {
        (cx.heading("Changes to the cluster, and who made them.", ui::nothing()))
        (window_links(cx, days))
        (LIST.view(cx, &records, keywords, |record| row(cx, record)))
    })
}

/// Returns the length of the time window, from the parameter `days`.
pub fn window_days(cx: &Context) -> Result<u32, Status> {
    Ok(cx.params.number::<u32>("days")?.unwrap_or(DAYS_DEFAULT))
}

/// Renders the current time window, and links to others.
pub fn window_links(cx: &Context, current: u32) -> Html {
    let mut choices = BTreeSet::from(DAYS_OFFERED);
    choices.insert(current);
    let url = |days: u32| cx.params.clone().with("days", days).with("page", 1).url(&cx.page.url());
    html! {
        nav.tabs aria-label="Time window" {
            @for days in choices {
                a href=(url(days)) aria-current=[(days == current).then_some("true")] {
                    @if days == 1 { "Last day" } @else { "Last " (days) " days" }
                }
            }
        }
    }
}

/// Returns the records of the time window, the newest first.
pub async fn fetch(api: &Api, cx: &Context) -> Result<Vec<AuditRecord>, Status> {
    let since = Some(cx.now_ms - i64::from(window_days(cx)?) * DAY_MS);
    let mut batches = api.read_audit(ReadAuditRequest { since }).await?;
    let mut records = Vec::new();
    while let Some(batch) = batches.message().await? {
        records.extend(batch.records);
    }
    records.reverse();
    Ok(records)
}

pub fn row(cx: &Context, record: &AuditRecord) -> Row<5> {
    let cells = [
        ui::text(&record.call),
        ui::text(record.objects.join(", ")),
        ui::text(&record.who),
        ui::code(&record.from),
        cx.time(record.at),
    ];
    Row(record.number.to_string(), cells)
}

#[cfg(test)]
mod tests {
    use super::window_days;
    use crate::fixtures::context;
    use proto::wire::Level;

    #[test]
    fn the_window_is_a_week_unless_the_url_sets_it() {
        let days = ["", "days=30", "days=-1"].map(|query| window_days(&context(Level::Admin, query)).ok());
        assert_eq!(days, [Some(7), Some(30), None]);
    }
}
