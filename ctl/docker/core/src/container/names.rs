//! Container names and IDs: a container belongs to its task and its ID starts with the task's.

use crate::{
    container::parts::KnownContainer,
    task::{full_name, name, service_name},
};
use proto::wire::{DesiredState, Task, TaskState, TaskStatus};
use proto::{container_id::task_id, model::stack::CONTAINER_NAME_LABEL};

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

/// A failed container lookup.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LookupError {
    /// No container has the name, the ID or the ID prefix.
    #[error("No such container: {0}")]
    Missing(String),
    /// Several IDs start with the prefix.
    #[error("No such container: {0} is a prefix of multiple IDs; use a longer prefix")]
    Ambiguous(String),
}

/// Finds a container as Docker does: by its ID, its name, or a unique ID prefix of any length. `SERVICE.SLOT` is the
/// newest container in that slot, and so is the `container_name` of a service.
pub fn resolve<'a>(all: &'a [KnownContainer], wanted: &str) -> Result<&'a KnownContainer, LookupError> {
    let bare = wanted.strip_prefix('/').unwrap_or(wanted);
    let containers = || all.iter().filter(|known| known.is_standalone() || has_container(known.task_ref()));
    let id = task_id(bare);
    let exact = containers().find(|known| known.id() == id);
    let named = || containers().find(|known| known.name() == bare);
    let newest_in_slot = || {
        containers()
            .filter(|known| !known.is_standalone() && name(known.task_ref(), true) == bare)
            .max_by_key(|known| (is_wanted(known.task_ref()), known.task_ref().created_at))
    };
    let by_container_name = || {
        let task = by_container_name(containers().map(KnownContainer::task_ref), bare)?;
        containers().find(|known| known.id() == task.id)
    };
    if let Some(known) = exact.or_else(named).or_else(newest_in_slot).or_else(by_container_name) {
        return Ok(known);
    }
    let mut by_prefix = containers().filter(|known| !bare.is_empty() && known.id().starts_with(bare));
    match (by_prefix.next(), by_prefix.next()) {
        (Some(known), None) => Ok(known),
        (Some(_), Some(_)) => Err(LookupError::Ambiguous(wanted.to_owned())),
        (None, _) => Err(LookupError::Missing(wanted.to_owned())),
    }
}

/// Finds a task by its ID or a prefix of it, as `SERVICE.SLOT.ID` or `SERVICE.SLOT`, or by its `container_name`.
pub fn find<'a>(tasks: &'a [Task], wanted: &str) -> Option<&'a Task> {
    let wanted = wanted.strip_prefix('/').unwrap_or(wanted);
    let by_id = tasks.iter().find(|task| task.id == task_id(wanted) || full_name(task) == wanted);
    let newest_of_slot = || {
        let of_slot = tasks.iter().filter(|task| name(task, true) == wanted);
        of_slot.max_by_key(|task| (is_wanted(task), task.created_at))
    };
    let by_prefix = || {
        let mut begin = tasks.iter().filter(|task| is_prefix(wanted) && task.id.starts_with(wanted));
        begin.next().filter(|_| begin.next().is_none())
    };
    by_id.or_else(newest_of_slot).or_else(|| by_container_name(tasks.iter(), wanted)).or_else(by_prefix)
}

/// The same, where a service stands for the first of its tasks that runs.
pub fn find_or_first<'a>(tasks: &'a [Task], wanted: &str) -> Option<&'a Task> {
    let of_service = tasks.iter().filter(|task| service_name(task) == wanted && is_wanted(task));
    let first = of_service.min_by_key(|task| (task.slot.parse::<u64>().unwrap_or(0), task.created_at));
    first.or_else(|| find(tasks, wanted))
}

/// Returns the `container_name` of a task's service, as of the task's creation.
pub fn container_name(task: &Task) -> Option<&str> {
    task.spec.as_ref()?.labels.get(CONTAINER_NAME_LABEL).map(String::as_str)
}

/// Returns the current task with a `container_name`, unless several services have it.
fn by_container_name<'a>(tasks: impl Iterator<Item = &'a Task>, wanted: &str) -> Option<&'a Task> {
    let mut named: Vec<&Task> = tasks.collect();
    // Any user can choose the name, so it must not hide a short ID.
    if wanted.len() >= 12 && named.iter().any(|task| task.id.starts_with(wanted)) {
        return None;
    }
    named.retain(|task| container_name(task) == Some(wanted));
    let best = named.iter().max_by_key(|task| (is_wanted(task), task.created_at))?;
    named.iter().all(|task| service_name(task) == service_name(best) || !runs(task)).then_some(best)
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
    fn a_name_wins_over_an_id_prefix_and_a_prefix_may_have_any_length() {
        let standalone = |id: &str, name: &str| {
            let spec = ServiceSpec { name: name.into(), ..Default::default() };
            let task = Task { id: id.into(), spec: Some(spec), ..Default::default() };
            let container = proto::wire::LocalContainer { task: Some(task), ..Default::default() };
            KnownContainer { container, ..Default::default() }
        };
        let all = [standalone("db12", "web"), standalone("da34", "cache"), standalone("f567", "db")];
        for (wanted, id) in [("db", "f567"), ("db1", "db12"), ("f", "f567"), ("/web", "db12")] {
            assert_eq!(resolve(&all, wanted).map(KnownContainer::id), Ok(id), "{wanted}");
        }
        assert_eq!(resolve(&all, "d").unwrap_err(), LookupError::Ambiguous("d".into()));
        for wanted in ["", "x", "web."] {
            assert_eq!(resolve(&all, wanted).unwrap_err(), LookupError::Missing(wanted.into()));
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
