//! The nodes that can run another task of a service, and why the others cannot.

use crate::{
    api::Api,
    objects::service_name,
    page::Page,
    ui::{
        self, Context, Tone,
        format::{sentence, shell_word},
        list::{List, Row},
    },
};
use maud::{Html, html};
use proto::wire::{ExplainServiceRequest, NodeFit, Service};
use tonic::Status;

const LIST: List<5> = List {
    noun: "nodes",
    columns: ["Node", "Next task", "Reason", "Its tasks", "All tasks"],
    hint: ("Check the cluster's nodes:", "shoal node ls"),
};

pub async fn load(api: &Api, cx: &Context, service: &Service) -> Result<Html, Status> {
    let mut explained = api.explain_service(ExplainServiceRequest { service: service.id.clone() }).await?;
    explained.nodes.sort_by(|a, b| a.hostname.cmp(&b.hostname));
    let keywords = |fit: &NodeFit| format!("{} {}", fit.hostname, cx.wording.fit_reason(fit));
    Ok(html! {
        @if !explained.reason.is_empty() { (ui::notice(Tone::Warning, sentence(&explained.reason))) }
        (LIST.view(cx, &explained.nodes, keywords, |fit| row(cx, fit)))
        @if !explained.autoscaling.is_empty() {
            (ui::section("Autoscaling", html! { pre.card { (explained.autoscaling.join("\n")) } }))
        }
        (ui::command(&format!("shoal service explain {}", shell_word(service_name(service)))))
    })
}

fn row(cx: &Context, fit: &NodeFit) -> Row<5> {
    let name = if fit.hostname.is_empty() { &fit.node_id } else { &fit.hostname };
    let cells = [
        ui::link(&Page::Node(fit.node_id.clone()), name),
        if fit.reasons.is_empty() { Tone::Good.badge("Fits") } else { Tone::Bad.badge("Does not fit") },
        ui::text(cx.wording.fit_reason(fit)),
        ui::text(fit.tasks_of_service),
        ui::text(fit.tasks),
    ];
    Row(fit.node_id.clone(), cells)
}
