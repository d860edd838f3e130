//! Container names and IDs: a container belongs to its task and has the task's ID.

use crate::task::{full_name, name, service_name};
use proto::wire::{DesiredState, Task, TaskState, TaskStatus};

/// Whether a task has, or had, a container.
pub fn has_container(task: &Task) -> bool {
    let has_run = |status: &TaskStatus| status.running_at.is_some() || status.exit_code.is_some();
    runs(task) || task.status.as_ref().is_some_and(has_run)
}

/// Whether a container is its node's own, and of no service: its task has no place in one.
pub fn is_own(task: &Task) -> bool {
    task.slot.is_empty()
}

/// Whether a task's container runs.
pub fn runs(task: &Task) -> bool {
    let state = task.status.as_ref().map(|status| status.state()).unwrap_or_default();
    matches!(state, TaskState::Starting | TaskState::Running)
}

/// The shortest beginning of an id that stands for it. Ids are letters as well: a shorter one may be the name of something
/// else that clients look for among containers first.
const PREFIX_MIN: usize = 4;

/// Finds the task whose container has this name: an id or the beginning of one, `SERVICE.SLOT.ID`, or `SERVICE.SLOT`.
pub fn find<'a>(tasks: &'a [Task], wanted: &str) -> Option<&'a Task> {
    let wanted = wanted.strip_prefix('/').unwrap_or(wanted);
    let by_id = tasks.iter().find(|task| task.id == wanted || full_name(task) == wanted);
    let newest_of_slot = || {
        let of_slot = tasks.iter().filter(|task| name(task, true) == wanted);
        of_slot.max_by_key(|task| (is_wanted(task), task.created_at))
    };
    let by_prefix = || {
        let mut begin = tasks.iter().filter(|task| is_prefix(wanted) && task.id.starts_with(wanted));
        begin.next().filter(|_| begin.next().is_none())
    };
    by_id.or_else(newest_of_slot).or_else(by_prefix)
}

/// The same, where a service stands for the first of its tasks that runs.
pub fn find_or_first<'a>(tasks: &'a [Task], wanted: &str) -> Option<&'a Task> {
    let of_service = tasks.iter().filter(|task| service_name(task) == wanted && is_wanted(task));
    let first = of_service.min_by_key(|task| (task.slot.parse::<u64>().unwrap_or(0), task.created_at));
    first.or_else(|| find(tasks, wanted))
}

/// Whether a text may stand for an id that it begins.
pub fn is_prefix(text: &str) -> bool {
    text.len() >= PREFIX_MIN && !text.contains('.')
}

fn is_wanted(task: &Task) -> bool {
    runs(task) && task.desired() <= DesiredState::Running
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::ServiceSpec;

    fn task(id: &str, slot: &str, state: TaskState) -> Task {
        let spec = ServiceSpec { name: "web".into(), ..Default::default() };
        Task {
            id: id.into(),
            slot: slot.into(),
            spec: Some(spec),
            desired: DesiredState::Running.into(),
            status: Some(TaskStatus { state: state.into(), ..Default::default() }),
            ..Default::default()
        }
    }

    #[test]
    fn a_container_is_found_by_all_that_people_call_it() {
        let tasks = [
            task("abcde1", "1", TaskState::Failed),
            task("abcdf2", "1", TaskState::Running),
            task("xyzxyz", "2", TaskState::Running),
        ];
        let id = |task: Option<&Task>| task.map(|task| task.id.clone()).unwrap_or_default();
        for (name, expected) in
            [("web.1", "abcdf2"), ("web.1.abcde1", "abcde1"), ("/abcde1", "abcde1"), ("xyzx", "xyzxyz")]
        {
            assert_eq!(id(find(&tasks, name)), expected, "{name}");
        }
        for name in ["xyz", "abcd", "web.3", "web", ""] {
            assert_eq!(id(find(&tasks, name)), "", "{name}");
        }
        assert_eq!(id(find_or_first(&tasks, "web")), "abcdf2");
    }
}
