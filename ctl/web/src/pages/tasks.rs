//! The list of tasks on the page of a service or node.

use crate::{
    objects::{image, node_name, task_name, task_state},
    page::{Page, ServiceTab, TaskTab},
    ui::{
        self, Context, Tone,
        icon::Icon,
        list::{ACTIONS, List, Row},
        status,
    },
};
use docker_core::task::service_name;
use maud::{Html, html};
use proto::wire::{DesiredState, Node, Service, Task, TaskState};
use std::cmp::Reverse;

/// Renders the current tasks by slot, and then the replaced ones, the newest first. `command` is for the empty state.
pub fn section(
    cx: &Context,
    service: Option<&Service>,
    tasks: &[Task],
    nodes: &[Node],
    command: &str,
) -> Html {
    let mut tasks: Vec<&Task> = tasks.iter().collect();
    tasks.sort_by_cached_key(|&task| {
        let replaced = is_replaced(task).then_some(Reverse(task.created_at));
        (replaced, service_name(task), task.slot.len(), &task.slot)
    });
    let list = List {
        noun: "tasks",
        columns: ["Task", "Status", "Node", "ID", "Since", ACTIONS],
        hint: ("To see why:", command),
    };
    let keywords = |task: &&Task| {
        format!(
            "{} {} {} {}",
            task_name(task),
            task.id,
            status::task(task, nodes).1,
            node_name(nodes, &task.node_id)
        )
    };
    let has_old_tasks =
        |it: &&Service| tasks.iter().any(|task| !is_replaced(task) && task.task_version != it.task_version);
    let updated = service.filter(has_old_tasks);
    let version =
        |task: &Task| updated.filter(|_| !is_replaced(task)).map(|it| version(it, task)).unwrap_or_default();
    ui::section("Tasks", list.view(cx, &tasks, keywords, |task| row(cx, task, nodes, &version(task))))
}

/// Describes the version of a task while its service has several. The task's own page has the image of an earlier one.
fn version(service: &Service, task: &Task) -> String {
    match task.task_version == service.task_version {
        true => format!("Revision {}: {}", service.revision, image(service.spec.as_ref())),
        false => "Not updated yet".to_owned(),
    }
}

fn is_replaced(task: &Task) -> bool {
    task.desired() > DesiredState::Running
}

fn row(cx: &Context, task: &Task, nodes: &[Node], version: &str) -> Row<6> {
    let (name, state, health) = (task_name(task), task_state(task), status::task(task, nodes));
    let page = |tab| Page::Task(task.id.clone(), tab);
    let shortcut = |tab, icon: Icon, label: String| html! { a.icon-button href=(page(tab).url()) aria-label=(label) title=(label) { (icon) } };
    let cells = [
        html! { a.muted[is_replaced(task)] href=(page(TaskTab::Overview).url()) { (name) } (ui::detail(version)) },
        html! { (health.badge()) (ui::detail(&health::task_reason(task))) },
        placement(task, nodes),
        ui::code(&format!("{:.12}", task.id)),
        cx.time(task.status.as_ref().map_or(task.created_at, |status| status.at)),
        html! {
            @if state == TaskState::Running && health.0 != Tone::Bad && cx.caller.is_operator() {
                (shortcut(TaskTab::Terminal, Icon::Terminal, format!("Terminal in {name}")))
            }
            @if state >= TaskState::Starting { (shortcut(TaskTab::Logs, Icon::Lines, format!("Logs of {name}"))) }
        },
    ];
    Row(task.id.clone(), cells)
}

/// Links to a task's node, or to the explanation of why it has none.
pub fn placement(task: &Task, nodes: &[Node]) -> Html {
    if task.node_id.is_empty() && !is_replaced(task) {
        ui::link(&Page::Service(service_name(task).to_owned(), ServiceTab::Placement), "Why none?")
    } else {
        ui::link(&Page::Node(task.node_id.clone()), node_name(nodes, &task.node_id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{SCRIPT, context, service, text};
    use proto::wire::{Level, TaskStatus};

    fn view(role: Level, state: TaskState, message: &str) -> Html {
        let status = Some(TaskStatus { state: state.into(), message: message.into(), ..Default::default() });
        let task = Task { slot: "1".into(), spec: service("db").spec, status, ..Default::default() };
        section(&context(role, ""), None, &[task], &[], "")
    }

    #[test]
    fn a_pending_task_shows_its_reason_as_text() {
        assert!(
            text(view(Level::Viewer, TaskState::Pending, "no memory"))
                .ends_with("db.1 Pending no memory Why none? now")
        );
        assert!(!view(Level::Viewer, TaskState::Pending, SCRIPT).into_string().contains("<script"));
    }

    #[test]
    fn a_canary_is_marked_and_a_task_on_a_dead_node_is_not_running() {
        use proto::wire::{NodeState, NodeStatus};
        let task = |(node, task_version): (&str, u64)| Task {
            slot: task_version.to_string(),
            node_id: node.into(),
            task_version,
            spec: service("db").spec,
            status: Some(TaskStatus { state: TaskState::Running.into(), ..Default::default() }),
            ..Default::default()
        };
        let status = Some(NodeStatus { state: NodeState::Down.into(), ..Default::default() });
        let nodes = [Node { id: "w1".into(), status, ..Default::default() }];
        let db = Service { revision: 5, task_version: 2, ..service("db") };
        let view =
            section(&context(Level::Operator, ""), Some(&db), &[("w1", 1), ("w2", 2)].map(task), &nodes, "");
        assert_eq!(view.clone().into_string().matches("aria-label=\"Terminal").count(), 1);
        let shown = text(view);
        assert!(
            shown.contains("db.1 Not updated yet Node down w1")
                && shown.contains("db.2 Revision 5: Running w2"),
            "{shown}"
        );
    }

    #[test]
    fn a_viewer_is_offered_no_terminal() {
        let has_terminal =
            |role| view(role, TaskState::Running, "").into_string().contains("Terminal in db.1");
        assert_eq!([Level::Viewer, Level::Operator].map(has_terminal), [false, true]);
    }
}
