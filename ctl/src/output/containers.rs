//! The list of a node's containers, as `docker ps` has it.

use super::{
    listing::{Listing, Row},
    ports, quote, sizes, times,
};
use docker_core::container::{
    list::{command, image, status},
    parts::KnownContainer,
};
use gotmpl::Value;
use proto::wire::ContainerSize;
use std::collections::HashMap;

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
        ("LocalVolumes", "LOCAL VOLUMES"),
        ("Size", "SIZE"),
    ],
    table: "{{.ID}}\t{{.Image}}\t{{.Command}}\t{{.RunningFor}}\t{{.Status}}\t{{.Ports}}\t{{.Names}}",
    quiet: "{{.ID}}",
};

/// The table of `--size`.
pub const SIZE_TABLE: &str = "table {{.ID}}\t{{.Image}}\t{{.Command}}\t{{.RunningFor}}\t{{.Status}}\t{{.Ports}}\t{{.Names}}\t{{.Size}}";

/// The maximum length of a command in a table.
const COMMAND_CHARS: usize = 20;

/// How cells are formatted.
#[derive(Debug, Clone, Copy)]
pub struct Style {
    /// Whether IDs and commands are truncated.
    pub shorten: bool,
    /// Whether a port on all addresses shows `0.0.0.0` instead of `*`.
    pub docker_addresses: bool,
}

/// Returns a row for each container. `sizes` has those that were measured, by ID.
pub fn rows(
    containers: &[KnownContainer],
    sizes: &HashMap<String, ContainerSize>,
    style: Style,
    now_ms: i64,
) -> Vec<Row> {
    let size = |known: &KnownContainer| sizes.get(known.id()).copied().unwrap_or_default();
    containers.iter().map(|known| row(known, size(known), style, now_ms)).collect()
}

fn row(known: &KnownContainer, size: ContainerSize, style: Style, now_ms: i64) -> Row {
    let task = known.task();
    let command = command(known);
    let command = if style.shorten { quote::shorten(&command, COMMAND_CHARS) } else { command };
    let labels: Vec<String> = known.labels().iter().map(|(key, value)| format!("{key}={value}")).collect();
    let mounts = known.mounts();
    let sources: Vec<&str> = mounts.iter().map(|mount| mount.shown()).collect();
    let networks: Vec<String> = known.endpoints().into_keys().collect();
    let text = |text: String| Value::from(text);
    Row::from([
        ("ID", text(quote::id(&known.long_id(), style.shorten))),
        ("Image", text(image(&task))),
        ("Command", text(quote::go_quoted(&command))),
        ("RunningFor", text(times::ago(task.created_at, now_ms))),
        ("CreatedAt", text(times::go_text(task.created_at))),
        ("Status", text(status(known, now_ms))),
        ("State", Value::from(known.state_name())),
        ("Ports", text(port_cell(known, style))),
        ("Names", text(known.name())),
        ("Labels", text(labels.join(","))),
        ("Mounts", text(sources.join(","))),
        ("Networks", text(networks.join(","))),
        ("LocalVolumes", text(mounts.iter().filter(|mount| mount.is_volume()).count().to_string())),
        ("Size", text(size_cell(size))),
    ])
}

/// Lists the published ports, then those that are only exposed.
fn port_cell(known: &KnownContainer, style: Style) -> String {
    let mut published = ports::in_words(&known.published_ports());
    if style.docker_addresses {
        published = published.replace("*:", "0.0.0.0:");
    }
    let exposed = known.ports().into_iter().filter(|port| port.public.is_none());
    let exposed = ports::exposed(exposed.map(|port| (port.protocol, port.private)).collect());
    [published, exposed].into_iter().filter(|cell| !cell.is_empty()).collect::<Vec<_>>().join(", ")
}

fn size_cell(size: ContainerSize) -> String {
    let writable = sizes::decimal(size.writable_bytes);
    match size.root_bytes {
        0 => writable,
        root => format!("{writable} (virtual {})", sizes::decimal(root)),
    }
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
        let shown = render(
            &LISTING,
            &format,
            rows(&found, &HashMap::new(), Style { shorten: true, docker_addresses: false }, 62_000),
        )
        .unwrap();
        assert_eq!(
            shown,
            "abcdefghijkl \"sleep 5\" Up About a minute web\n\
             abcdefghijkl \"sleep 5\" Exited (3) About a minute ago web.1.abcdefghijklmnopqrstuvwxy\n"
        );
    }
}
