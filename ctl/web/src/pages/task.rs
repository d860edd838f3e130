//! The pages of one task.

use super::{logs, tasks};
use crate::{
    api::Api,
    http::assets,
    objects::{image, task_name},
    page::{Page, TaskTab},
    ui::{self, Context, format::sentence, status},
};
use docker_core::{task::service_name, words};
use maud::{Html, html};
use proto::wire::{GetTaskRequest, ListNodesRequest, Node, Task};
use tonic::Status;

pub async fn load(api: &Api, cx: &Context, id: &str, tab: TaskTab) -> Result<Html, Status> {
    let (task, listed) = tokio::try_join!(
        api.get_task(GetTaskRequest { task: id.to_owned() }),
        api.list_nodes(ListNodesRequest {})
    )?;
    let body = match tab {
        TaskTab::Overview => overview(cx, &task, &listed.nodes),
        TaskTab::Logs => logs::view(cx),
        TaskTab::Terminal => terminal(&task),
    };
    Ok(html! {
        (ui::object_heading(&Page::service(service_name(&task)), &task_name(&task), status::task(&task, &listed.nodes).badge(), ui::nothing()))
        (cx.tabs(&TaskTab::ALL.map(|(tab, _, title)| (Page::Task(id.to_owned(), tab), title))))
        (body)
    })
}

fn overview(cx: &Context, task: &Task, nodes: &[Node]) -> Html {
    let (reported, reason) = (task.status.clone().unwrap_or_default(), health::task_reason(task));
    let addresses: Vec<&str> = task.addresses.iter().map(|address| address.ipv4.as_str()).collect();
    let facts = [
        ("ID", ui::code(&task.id)),
        ("Node", tasks::placement(task, nodes)),
        ("Image", ui::code(image(task.spec.as_ref()))),
        ("Desired state", ui::text(words::desired(task.desired()))),
        ("Addresses", ui::code(&addresses.join(" "))),
        ("Exit code", reported.exit_code.map(ui::text).unwrap_or_default()),
        ("Created", cx.time(task.created_at)),
    ];
    html! {
        @if !reason.is_empty() { (ui::notice(status::task(task, nodes).0, sentence(&reason))) }
        (ui::facts(&facts))
        @if !reported.last_lines.is_empty() {
            (ui::section("Last output", html! { pre.card { (reported.last_lines.join("\n")) } }))
        }
    }
}

fn terminal(task: &Task) -> Html {
    html! {
        section #shell hx-morph-skip {
            link rel="stylesheet" href=(assets::url("vendor/xterm/xterm.css"));
            div.toolbar {
                p #terminal-status .muted role="status" { "Connecting…" }
                button #reconnect .button type="button" { "New shell" }
            }
            div.console { div #terminal {} }
        }
        (ui::command(&format!("shoal exec -it {} sh", task.id)))
    }
}
