//! The list of a node's containers, as `docker ps` has it.

use super::{
    listing::{Listing, Row},
    ports, quote, times,
};
use docker_core::container::{
    list::{command, image, mounts, status},
    parts::{KnownContainer, labels, own_ports, slashed_name, state},
};
use gotmpl::Value;

/// What a list of containers shows.
pub const LISTING: Listing = Listing {
    fields: &[
        ("ID", "CONTAINER ID"),
        ("Image", "IMAGE"),
        ("Command", "COMMAND"),
        ("RunningFor", "CREATED"),
        ("CreatedAt", "CREATED AT"),
        ("Status", "STATUS"),
        ("State", "STATE"),
        ("Ports", "PORTS"),
        ("Names", "NAMES"),
        ("Labels", "LABELS"),
        ("Mounts", "MOUNTS"),
        ("Networks", "NETWORKS"),
    ],
    table: "{{.ID}}\t{{.Image}}\t{{.Command}}\t{{.RunningFor}}\t{{.Status}}\t{{.Ports}}\t{{.Names}}",
    quiet: "{{.ID}}",
};

/// Characters of a command in a table.
const COMMAND_CHARS: usize = 20;

/// The rows.
pub fn rows(containers: &[KnownContainer], shorten: bool, now_ms: i64) -> Vec<Row> {
    containers.iter().map(|known| row(known, shorten, now_ms)).collect()
}

fn row(known: &KnownContainer, shorten: bool, now_ms: i64) -> Row {
    let task = known.task();
    let command = command(known);
    let command = if shorten { quote::shorten(&command, COMMAND_CHARS) } else { command };
    let labels: Vec<String> = labels(&task).iter().map(|(key, value)| format!("{key}={value}")).collect();
    let ports: Vec<_> = own_ports(&task).cloned().collect();
    let mounts: Vec<String> = mounts(&task).iter().map(|mount| mount.shown().to_owned()).collect();
    let networks: Vec<String> = known.endpoints().into_keys().collect();
    let text = |text: String| Value::from(text);
    Row::from([
        ("ID", text(quote::id(&task.id, shorten))),
        ("Image", text(image(&task))),
        ("Command", text(quote::go_quoted(&command))),
        ("RunningFor", text(times::ago(task.created_at, now_ms))),
        ("CreatedAt", text(times::go_text(task.created_at))),
        ("Status", text(status(&task, now_ms))),
        ("State", Value::from(state(&task))),
        ("Ports", text(ports::in_words(&ports))),
        ("Names", text(slashed_name(&task).trim_start_matches('/').to_owned())),
        ("Labels", text(labels.join(","))),
        ("Mounts", text(mounts.join(","))),
        ("Networks", text(networks.join(","))),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::listing::{Format, render};
    use proto::wire::{ContainerProgram, LocalContainer, ServiceSpec, Task, TaskState, TaskStatus};

    fn known(slot: &str, state: TaskState) -> KnownContainer {
        let exit_code = (state == TaskState::Failed).then_some(3);
        let status = TaskStatus { state: state.into(), at: 2_000, exit_code, ..Default::default() };
        let spec = ServiceSpec { name: "web".into(), ..Default::default() };
        let task = Task {
            id: "abcdefghijklmnopqrstuvwxy".into(),
            slot: slot.into(),
            spec: Some(spec),
            status: Some(status),
            ..Default::default()
        };
        let program = ContainerProgram { args: vec!["sleep".into(), "5".into()], ..Default::default() };
        let container = LocalContainer { task: Some(task), program: Some(program), ..Default::default() };
        KnownContainer { container, ..Default::default() }
    }

    #[test]
    fn a_container_of_the_nodes_own_has_its_own_name_and_that_of_a_task_the_tasks() {
        let found = [known("", TaskState::Running), known("1", TaskState::Failed)];
        let format = Format::choose(&LISTING, Some("{{.ID}} {{.Command}} {{.Status}} {{.Names}}"), false);
        let shown = render(&LISTING, &format, rows(&found, true, 62_000)).unwrap();
        assert_eq!(
            shown,
            "abcdefghijkl \"sleep 5\" Up About a minute web\n\
             abcdefghijkl \"sleep 5\" Exited (3) About a minute ago web.1.abcdefghijklmnopqrstuvwxy\n"
        );
    }
}
