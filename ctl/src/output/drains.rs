//! How far the drain of a node is, and what its tasks wait for.

use super::tasks;
use docker_core::task;
use proto::wire::{DesiredState, Task, TaskState};

/// How many tasks are told of one by one.
const TASKS_TOLD: usize = 10;

/// Returns the tasks that are still on their node, except proxies, which stay if no other node can run one.
pub fn left(mut tasks: Vec<Task>) -> Vec<Task> {
    let is_there = |state| (TaskState::Assigned..TaskState::Complete).contains(&state);
    let is_proxy = |task: &Task| task.spec.iter().flat_map(|spec| &spec.task).any(|spec| spec.edge);
    tasks.retain(|task| !is_proxy(task) && is_there(tasks::status(task).state()));
    tasks
}

/// How many there are.
pub fn count(node: &str, left: usize) -> String {
    match left {
        1 => format!("{node}: 1 task is left"),
        _ => format!("{node}: {left} tasks are left"),
    }
}

/// Whether all of them are to end, and nothing else is waited for.
pub fn are_stopping(left: &[Task]) -> bool {
    left.iter().all(is_stopping)
}

/// Why a node that is down is waited for no longer.
pub fn out_of_reach(node: &str) -> String {
    format!(
        "{node} is down: any tasks still running there are stopped when it returns; the cluster continues without it"
    )
}

/// What each of them waits for; `all` are the tasks of their services, on every node.
pub fn reasons(left: &[Task], all: &[Task]) -> String {
    let mut lines: Vec<String> = left
        .iter()
        .take(TASKS_TOLD)
        .map(|task| format!("  {} {}", task::name(task, true), reason(task, all)))
        .collect();
    if left.len() > TASKS_TOLD {
        lines.push(format!("  and {} more", left.len() - TASKS_TOLD));
    }
    lines.push("The drain continues in the background; --deadline limits its duration.".into());
    lines.join("\n")
}

fn is_stopping(task: &Task) -> bool {
    task.desired() > DesiredState::Running
}

fn reason(task: &Task, all: &[Task]) -> String {
    if is_stopping(task) {
        return "is being stopped".into();
    }
    let is_heir = |other: &&Task| {
        (&other.service_id, &other.slot) == (&task.service_id, &task.slot)
            && other.created_at > task.created_at
    };
    match all.iter().filter(is_heir).max_by_key(|other| other.created_at) {
        Some(heir) => {
            let status = tasks::status(heir);
            format!("stays until its replacement is running; replacement status: {}", status.message)
        }
        None => {
            "is waiting for more tasks of its service to run (--min-available, --update-parallelism)".into()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::fixtures;

    fn task(slot: &str, created_at: i64, state: TaskState, desired: DesiredState) -> Task {
        let mut task = fixtures::task("task", slot, state);
        task.created_at = created_at;
        task.set_desired(desired);
        task
    }

    #[test]
    fn what_has_ended_or_has_no_node_is_not_left() {
        use TaskState::*;
        let states = [Pending, Assigned, Running, Complete, Shutdown, Failed];
        let all = states.map(|state| task("1", 0, state, DesiredState::Running));
        assert_eq!(
            left(all.into()).iter().map(|task| tasks::status(task).state()).collect::<Vec<_>>(),
            [Assigned, Running]
        );
    }

    #[test]
    fn a_proxy_is_not_waited_for() {
        let mut proxy = task("1", 0, TaskState::Running, DesiredState::Running);
        proxy.spec.get_or_insert_default().task.get_or_insert_default().edge = true;
        assert!(left(vec![proxy]).is_empty());
    }

    #[test]
    fn each_task_says_what_it_waits_for() {
        let stopping = task("1", 0, TaskState::Running, DesiredState::Shutdown);
        let replaced = task("2", 0, TaskState::Running, DesiredState::Running);
        let waiting = task("3", 0, TaskState::Running, DesiredState::Running);
        let mut heir = task("2", 5, TaskState::Pending, DesiredState::Running);
        heir.status.as_mut().unwrap().message = "no suitable node".into();
        let left = [stopping, replaced, waiting];
        assert!(are_stopping(&left[..1]) && !are_stopping(&left));
        let said = reasons(&left, &[&left[..], &[heir]].concat());
        assert_eq!(
            said,
            "  web.1 is being stopped\n  web.2 stays until its replacement is running; replacement status: no suitable node\n  \
             web.3 is waiting for more tasks of its service to run (--min-available, --update-parallelism)\n\
             The drain continues in the background; --deadline limits its duration."
        );
    }
}
