//! Derives Docker's container events from changes to the node's task store.
//!
//! A service's task counts as running only when it is ready, so the executor emits its `start`.

use crate::{
    agent::LedgerChange,
    lifecycle::FinishedRun,
    own_task::{is_own, run_number},
};
use proto::model::{Task, TaskId, TaskState, TaskStatus};
use std::collections::BTreeMap;

/// An event of a container.
#[derive(Debug, Clone, PartialEq)]
pub struct OwnEvent {
    /// The container after the event.
    pub task: Task,
    /// Docker's name for the event.
    pub action: &'static str,
    /// The exit code, for `die`.
    pub exit_code: Option<i32>,
}

/// The last recorded task of each container.
#[derive(Debug, Default)]
pub struct OwnLives(BTreeMap<TaskId, Task>);

impl OwnLives {
    /// Starts from existing tasks, which cause no events.
    pub fn known(tasks: &[Task]) -> Self {
        Self(tasks.iter().map(|task| (task.id, task.clone())).collect())
    }

    /// Returns the events of a task store change, in order.
    pub fn change(&mut self, change: &LedgerChange) -> Vec<OwnEvent> {
        match change {
            LedgerChange::Put(task) => {
                let before = self.0.insert(task.id, task.as_ref().clone());
                actions(before.as_ref(), task).into_iter().map(|action| event(task, action)).collect()
            }
            LedgerChange::Remove(id) => self.0.remove(id).iter().map(|task| event(task, "destroy")).collect(),
        }
    }
}

/// Returns the attributes that every event of a container has: its labels, image and name.
pub fn attributes(task: &Task) -> BTreeMap<String, String> {
    let container = &task.spec.task.container;
    let mut attributes = container.labels.clone();
    attributes.insert("image".to_owned(), container.image.clone());
    if is_own(task) {
        attributes.insert("name".to_owned(), task.spec.name.to_string());
    } else {
        attributes.extend(
            task.swarm_labels()
                .into_iter()
                .chain([("name", task.name())])
                .map(|(key, value)| (key.to_owned(), value)),
        );
    }
    attributes
}

fn actions(before: Option<&Task>, task: &Task) -> Vec<&'static str> {
    let old = before.filter(|before| run_number(before) == run_number(task)).map(|before| &before.status);
    let new = &task.status;
    let is_new = |holds: fn(&TaskStatus) -> bool| holds(new) && !old.is_some_and(holds);
    let has_died = is_new(|status| exit_code(status).is_some());
    let actions = [
        ("create", before.is_none()),
        ("start", is_own(task) && is_new(|status| status.running_at.is_some())),
        (
            "health_status: healthy",
            is_new(|status| status.health.as_ref().is_some_and(|health| health.ready)),
        ),
        // A service's task reports failing probes while it is still starting, too.
        ("health_status: unhealthy", is_new(is_unhealthy) && (is_own(task) || new.running_at.is_some())),
        ("oom", new.killed_for_memory() > old.map_or(0, TaskStatus::killed_for_memory)),
        ("die", has_died),
        ("stop", has_died && !is_own(task) && new.state == TaskState::Shutdown),
    ];
    actions.into_iter().filter(|(_, has_happened)| *has_happened).map(|(action, _)| action).collect()
}

/// Whether a standalone container's probes have failed. While it is starting, it is not ready and has no message.
pub fn is_unhealthy(status: &TaskStatus) -> bool {
    status.health.as_ref().is_some_and(|health| !health.ready && !health.message.is_empty())
}

fn exit_code(status: &TaskStatus) -> Option<i32> {
    FinishedRun::of(status).map(|run| run.exit).or(status.exit).map(|exit| exit.code)
}

fn event(task: &Task, action: &'static str) -> OwnEvent {
    OwnEvent { task: task.clone(), action, exit_code: exit_code(&task.status).filter(|_| action == "die") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::own_task;
    use proto::{
        model::{ExitStatus, GenericResources, HealthStatus, NodeId, ServiceId, TaskState, Timestamp},
        testing,
    };

    #[test]
    fn each_run_of_a_standalone_container_and_each_task_has_events() {
        let spec = testing::sample(testing::task()).spec.as_ref().clone();
        let (id, node) = (TaskId::from_bits(1), NodeId::from_bits(2));
        let mut task = own_task::task((id, node), spec, Vec::new(), GenericResources::new(), Timestamp(5));
        let mut lives = OwnLives::default();
        let mut events = |change: LedgerChange| {
            let text = |event: OwnEvent| match event.exit_code {
                Some(code) => format!("{} {code}", event.action),
                None => event.action.to_owned(),
            };
            lives.change(&change).into_iter().map(text).collect::<Vec<_>>()
        };
        let put = |task: &Task| LedgerChange::Put(Box::new(task.clone()));
        assert_eq!(events(put(&task)), ["create"]);
        task.status = TaskStatus { state: TaskState::Running, running_at: Some(Timestamp(6)), ..task.status };
        assert_eq!(events(put(&task)), ["start"]);
        for (ready, message, expected) in [
            (false, "", vec![]),
            (true, "", vec!["health_status: healthy"]),
            (false, "one", vec!["health_status: unhealthy"]),
            (false, "two", vec![]),
        ] {
            task.status.health =
                Some(Box::new(HealthStatus { serial: 1, ready, message: message.into(), has_failed: false }));
            assert_eq!(events(put(&task)), expected);
        }
        task.status.oom_kills = 1;
        assert_eq!(events(put(&task)), ["oom"]);
        assert_eq!(events(put(&task)), [""; 0]);
        let exit = Some(ExitStatus { code: 137, oom_killed: true });
        task.status = TaskStatus { state: TaskState::Failed, exit, oom_kills: 2, ..task.status };
        assert_eq!(events(put(&task)), ["oom", "die 137"]);
        task.task_version += 1;
        task.status = TaskStatus { exit: None, health: None, oom_kills: 0, ..task.status };
        assert_eq!(events(put(&task)), ["start", "die 255"]);
        assert_eq!(events(LedgerChange::Remove(id)), ["destroy"]);

        let mut task =
            Task { service: ServiceId::from_bits(3), status: TaskStatus::new(Timestamp(7)), ..task };
        assert_eq!(events(put(&task)), ["create"]);
        (task.status.state, task.status.running_at) = (TaskState::Running, Some(Timestamp(8)));
        assert_eq!(events(put(&task)), [""; 0], "the executor emits its start");
        (task.status.state, task.status.exit) =
            (TaskState::Shutdown, Some(ExitStatus { code: 0, oom_killed: false }));
        assert_eq!(
            [events(put(&task)), events(LedgerChange::Remove(id))].concat(),
            ["die 0", "stop", "destroy"]
        );
    }
}
