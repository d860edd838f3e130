//! Tasks that are moved to nodes which have fewer.

use super::listing::{Listing, Row};
use gotmpl::Value;
use proto::wire::{DesiredState, Task, TaskMove};
use std::collections::BTreeMap;

/// What a list of moves shows.
pub const LISTING: Listing = Listing {
    fields: &[("Task", "TASK"), ("From", "FROM"), ("To", "TO"), ("Order", "ORDER"), ("Reason", "REASON")],
    table: "{{.Task}}\t{{.From}}\t{{.To}}\t{{.Order}}\t{{.Reason}}",
    quiet: "{{.Task}}",
};

/// What is said where no task would be moved.
pub const NONE: &str = "Nothing to move: tasks are spread as evenly as constraints, capacity, volumes and --min-available allow.";

/// A row for each move, in the order in which they are made.
pub fn rows(moves: &[TaskMove]) -> Vec<Row> {
    let row = |one: &TaskMove| {
        Row::from([
            ("Task", Value::from(task(one))),
            ("From", Value::from(one.from.as_str())),
            ("To", Value::from(one.to.as_str())),
            ("Order", Value::from(if one.stops_first { "stop-first" } else { "start-first" })),
            ("Reason", Value::from(one.reason.as_str())),
        ])
    };
    moves.iter().map(row).collect()
}

/// A move in a line.
pub fn line(one: &TaskMove) -> String {
    format!("{}: {} -> {} ({})", task(one), one.from, one.to, one.reason)
}

fn task(one: &TaskMove) -> String {
    format!("{}.{}", one.service, one.slot)
}

/// Why tasks were stopped that others on better nodes have taken the place of, by their ids.
pub fn reasons(tasks: &[Task], hostnames: &BTreeMap<&str, &str>) -> BTreeMap<String, String> {
    let left = tasks.iter().filter_map(|heir| {
        let moved = heir.moved.as_ref()?;
        let is_before = |task: &&Task| {
            (&task.service_id, &task.slot, &task.node_id)
                == (&heir.service_id, &heir.slot, &moved.from_node_id)
                && task.created_at < heir.created_at
                && task.desired() > DesiredState::Running
        };
        let left = tasks.iter().filter(is_before).max_by_key(|task| task.created_at)?;
        let to = hostnames.get(heir.node_id.as_str()).copied().unwrap_or(&heir.node_id);
        Some((left.id.clone(), format!("moved to {to}: {}", moved.reason)))
    });
    left.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::fixtures;
    use proto::wire::{Moved, TaskState};

    #[test]
    fn a_task_that_was_stopped_for_a_better_place_says_so() {
        let old = fixtures::task("old", "1", TaskState::Shutdown);
        let other = fixtures::task("other", "2", TaskState::Running);
        let mut new = fixtures::task("new", "1", TaskState::Running);
        (new.created_at, new.node_id) = (old.created_at + 1, "node2".into());
        let reason = "w1 had 4 of the tasks of web and w2 none".to_owned();
        new.moved = Some(Moved { from_node_id: old.node_id.clone(), at: new.created_at, reason });
        let tasks = [new, old.clone(), other];
        let expected = "moved to w2: w1 had 4 of the tasks of web and w2 none".to_owned();
        assert_eq!(reasons(&tasks, &[("node2", "w2")].into()), [(old.id, expected)].into());
    }
}
