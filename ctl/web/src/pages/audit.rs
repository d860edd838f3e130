//! The audit log.

use crate::{
    api::Api,
    ui::{
        self, Context,
        list::{List, Row},
    },
};
use maud::{Markup, html};
use proto::wire::{AuditRecord, ReadAuditRequest};
use tonic::Status;

pub const LIST: List<5> = List {
    noun: "records",
    columns: ["Action", "Objects", "User", "From", "Time"],
    hint: ("Every change is recorded here. To read the log in a terminal:", "shoal swarm audit"),
};

pub async fn load(api: &Api, cx: &Context) -> Result<Markup, Status> {
    let records = fetch(api).await?;
    let keywords = |it: &AuditRecord| format!("{} {} {} {}", it.call, it.who, it.from, it.objects.join(" "));
    Ok(html! {
        (cx.heading("Changes to the cluster, and who made them.", ui::nothing()))
        (LIST.view(cx, &records, keywords, |record| row(cx, record)))
    })
}

/// Returns the records, the newest first.
pub async fn fetch(api: &Api) -> Result<Vec<AuditRecord>, Status> {
    let mut batches = api.read_audit(ReadAuditRequest { since: None }).await?;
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
