//! Tasks and what is observed of them.

use super::{cluster::generic_resources, id, service::service_spec, timestamp};
use crate::model::{
    DesiredState, ExitStatus, HealthStatus, Moved, Preemptor, SlotKey, Task, TaskExtras, TaskReason,
    TaskState, TaskStatus, task::LAST_LINES_MAX,
};
use proptest::{collection, option, prelude::*, sample::select};
use std::sync::Arc;

/// Any task.
pub fn task() -> impl Strategy<Value = Task> {
    let object = (id(), any::<u64>(), timestamp());
    let place = (id(), slot(), option::of(id()));
    let moved =
        (id(), timestamp(), "\\PC{0,20}").prop_map(|(from, at, reason)| Box::new(Moved { from, at, reason }));
    let wanted = (
        desired(),
        option::of(timestamp()),
        generic_resources(),
        (option::of(preemptor()), option::of(moved)),
    );
    (object, place, service_spec().boxed(), any::<u64>(), wanted, task_status()).prop_map(
        |(
            (id, version, created_at),
            (service, slot, node),
            spec,
            task_version,
            (desired, start_after, generic, (preempted_by, moved)),
            status,
        )| Task {
            id,
            version,
            created_at,
            service,
            slot,
            spec: Arc::new(spec),
            task_version,
            node,
            desired,
            status,
            addresses: Vec::new(),
            unusual: TaskExtras {
                start_after,
                preempted_by: preempted_by.map(Box::new),
                connections: Default::default(),
                generic: generic.into(),
                moved,
                preflight: false,
                health_grace: false,
                required_volumes: Default::default(),
                owner: None,
            }
            .into(),
        },
    )
}

/// Any status, also ones that no task reaches, such as a process id in `New`.
pub fn task_status() -> impl Strategy<Value = TaskStatus> {
    let exit = (any::<i32>(), any::<bool>()).prop_map(|(code, oom_killed)| ExitStatus { code, oom_killed });
    let reasons = vec![
        TaskReason::PullingImage,
        TaskReason::PullFailed,
        TaskReason::WaitingForTask,
        TaskReason::ConnectFailed,
        TaskReason::NotListening,
    ];
    let ended = (option::of("\\PC{1,20}"), option::of(exit), option::of(select(reasons)));
    let health = ("\\PC{0,20}", any::<u64>(), any::<bool>());
    let health = health.prop_map(|(message, serial, ready)| HealthStatus {
        serial,
        ready,
        message,
        has_failed: false,
    });
    let place = (option::of(any::<u32>()), any::<u64>(), option::of(health));
    let past = (option::of(timestamp()), collection::vec("\\PC{0,20}", 0..=LAST_LINES_MAX), any::<u32>());
    (select(TaskState::ALL.to_vec()), timestamp(), "\\PC{0,20}", ended, place, past).prop_map(
        |(
            state,
            at,
            message,
            (error, exit, reason),
            (pid, connections_version, health),
            (running_at, last_lines, oom_kills),
        )| TaskStatus {
            state,
            at,
            message: message.into(),
            error: error.map(Into::into),
            exit,
            pid,
            connections_version,
            health: health.map(Box::new),
            running_at,
            last_lines: last_lines.into(),
            oom_kills,
            reason,
        },
    )
}

fn preemptor() -> impl Strategy<Value = Preemptor> {
    (id(), "[a-z]{1,8}\\.[1-9]").prop_map(|(task, name)| Preemptor { task, name })
}

fn slot() -> impl Strategy<Value = SlotKey> {
    prop_oneof![(1..=u32::MAX).prop_map(SlotKey::Replica), id().prop_map(SlotKey::Node)]
}

fn desired() -> impl Strategy<Value = DesiredState> {
    select(vec![DesiredState::Ready, DesiredState::Running, DesiredState::Shutdown, DesiredState::Remove])
}
