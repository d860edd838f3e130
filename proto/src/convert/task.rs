//! Tasks and what is observed of them, as managers and agents exchange them.

use super::{
    bounds::TEXT_BYTES_MAX,
    error::{WireError, known, present, well_formed},
    generic_resource,
};
use crate::{
    model::{
        DesiredState, ExitStatus, HealthStatus, ServiceSpec, SlotKey, Task, TaskExtras, TaskReason,
        TaskState, TaskStatus, Timestamp, task::LAST_LINES_MAX,
    },
    wire,
};
use std::sync::Arc;

impl From<&Task> for wire::Task {
    fn from(task: &Task) -> Self {
        wire::Task { spec: Some(task.spec.as_ref().into()), ..task_in_brief(task) }
    }
}

/// A task with no more of its spec than the name.
pub fn task_in_brief(task: &Task) -> wire::Task {
    wire::Task {
        id: task.id.to_string(),
        version: task.version,
        created_at: task.created_at.0,
        service_id: task.service.to_string(),
        slot: task.slot.to_string(),
        spec: Some(wire::ServiceSpec { name: task.spec.name.to_string(), ..Default::default() }),
        task_version: task.task_version,
        node_id: task.node.map(|node| node.to_string()).unwrap_or_default(),
        desired: wire::DesiredState::from(task.desired).into(),
        start_after: task.start_after.map(|at| at.0),
        preempted_by: task.preempted_by.as_deref().map(wire::Preemptor::from),
        status: Some((&task.status).into()),
        addresses: task.addresses.iter().map(wire::NetworkAddress::from).collect(),
        connections: task.connections.iter().map(wire::TaskConnection::from).collect(),
        ports: Vec::new(),
        generic: generic_resource::to_wire(&task.generic),
        job_iteration: 0,
        health_grace: task.health_grace,
        moved: task.moved.as_deref().map(wire::Moved::from),
        required_volumes: task.required_volumes.to_vec(),
        owner_id: task.owner.map(|id| id.to_string()).unwrap_or_default(),
        registry_login: None,
    }
}

impl From<&TaskStatus> for wire::TaskStatus {
    fn from(status: &TaskStatus) -> Self {
        wire::TaskStatus {
            // The numbers are the same on both sides.
            state: status.state as i32,
            at: status.at.0,
            message: status.message.to_string(),
            error: status.error.as_deref().unwrap_or_default().to_owned(),
            exit_code: status.exit.map(|exit| exit.code),
            oom_killed: status.exit.is_some_and(|exit| exit.oom_killed),
            pid: status.pid,
            connections_version: status.connections_version,
            health: status.health.as_ref().map(|health| wire::HealthStatus {
                serial: health.serial,
                ready: health.ready,
                message: health.message.clone(),
                has_failed: health.has_failed,
            }),
            running_at: status.running_at.map(|at| at.0),
            last_lines: status.last_lines.to_vec(),
            oom_kills: status.oom_kills,
            reason: wire::TaskReason::from(status.reason).into(),
        }
    }
}

impl From<Option<TaskReason>> for wire::TaskReason {
    fn from(reason: Option<TaskReason>) -> Self {
        match reason {
            None => Self::Unspecified,
            Some(TaskReason::PullingImage) => Self::PullingImage,
            Some(TaskReason::PullFailed) => Self::PullFailed,
            Some(TaskReason::WaitingForTask) => Self::WaitingForTask,
            Some(TaskReason::ConnectFailed) => Self::ConnectFailed,
            Some(TaskReason::NotListening) => Self::NotListening,
        }
    }
}

impl From<wire::TaskReason> for Option<TaskReason> {
    fn from(reason: wire::TaskReason) -> Self {
        match reason {
            wire::TaskReason::Unspecified => None,
            wire::TaskReason::PullingImage => Some(TaskReason::PullingImage),
            wire::TaskReason::PullFailed => Some(TaskReason::PullFailed),
            wire::TaskReason::WaitingForTask => Some(TaskReason::WaitingForTask),
            wire::TaskReason::ConnectFailed => Some(TaskReason::ConnectFailed),
            wire::TaskReason::NotListening => Some(TaskReason::NotListening),
        }
    }
}

impl From<DesiredState> for wire::DesiredState {
    fn from(desired: DesiredState) -> Self {
        match desired {
            DesiredState::Ready => wire::DesiredState::Ready,
            DesiredState::Running => wire::DesiredState::Running,
            DesiredState::Shutdown => wire::DesiredState::Shutdown,
            DesiredState::Remove => wire::DesiredState::Remove,
        }
    }
}

impl From<wire::DesiredState> for DesiredState {
    fn from(desired: wire::DesiredState) -> Self {
        match desired {
            wire::DesiredState::Ready => DesiredState::Ready,
            wire::DesiredState::Running => DesiredState::Running,
            wire::DesiredState::Shutdown => DesiredState::Shutdown,
            wire::DesiredState::Remove => DesiredState::Remove,
        }
    }
}

impl TryFrom<wire::Task> for Task {
    type Error = WireError;

    fn try_from(wire: wire::Task) -> Result<Self, WireError> {
        let node = Some(wire.node_id).filter(|id| !id.is_empty());
        let owner = Some(wire.owner_id).filter(|id| !id.is_empty());
        let unusual = TaskExtras {
            start_after: wire.start_after.map(Timestamp),
            preempted_by: wire.preempted_by.map(TryInto::try_into).transpose()?.map(Box::new),
            connections: wire.connections.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
            generic: generic_resource::from_wire(wire.generic)?.into(),
            required_volumes: wire.required_volumes.into(),
            moved: wire.moved.map(|moved| moved.try_into().map(Box::new)).transpose()?,
            preflight: false,
            health_grace: wire.health_grace,
            owner: owner.map(|id| well_formed("owner_id", id.parse())).transpose()?,
        };
        Ok(Task {
            id: well_formed("id", wire.id.parse())?,
            version: wire.version,
            created_at: Timestamp(wire.created_at),
            service: well_formed("service_id", wire.service_id.parse())?,
            slot: well_formed("slot", SlotKey::try_from(wire.slot))?,
            spec: Arc::new(well_formed("spec", ServiceSpec::try_from(present("spec", wire.spec)?))?),
            task_version: wire.task_version,
            node: node.map(|id| well_formed("node_id", id.parse())).transpose()?,
            desired: known::<wire::DesiredState>("desired", wire.desired)?.into(),
            status: present("status", wire.status)?.try_into()?,
            addresses: wire.addresses.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
            unusual: unusual.into(),
        })
    }
}

impl TryFrom<wire::TaskStatus> for TaskStatus {
    type Error = WireError;

    fn try_from(wire: wire::TaskStatus) -> Result<Self, WireError> {
        if wire.oom_killed && wire.exit_code.is_none() {
            return Err(WireError::Missing { field: "exit_code" });
        }
        let reason = wire.reason().into();
        Ok(TaskStatus {
            state: well_formed("state", TaskState::try_from(wire.state))?,
            at: Timestamp(wire.at),
            message: shortened(wire.message).into(),
            error: Some(shortened(wire.error)).filter(|error| !error.is_empty()).map(Into::into),
            exit: wire.exit_code.map(|code| ExitStatus { code, oom_killed: wire.oom_killed }),
            pid: wire.pid,
            connections_version: wire.connections_version,
            health: wire.health.map(|health| {
                let message = shortened(health.message);
                Box::new(HealthStatus {
                    serial: health.serial,
                    ready: health.ready,
                    message,
                    has_failed: health.has_failed,
                })
            }),
            running_at: wire.running_at.map(Timestamp),
            last_lines: wire.last_lines.into_iter().take(LAST_LINES_MAX).map(shortened).collect(),
            oom_kills: wire.oom_kills,
            reason,
        })
    }
}

/// Truncates a string from a node, because managers keep it.
pub(super) fn shortened(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_task_comes_back_from_the_wire_unchanged(task in testing::task()) {
            prop_assert_eq!(Task::try_from(wire::Task::from(&task)).unwrap(), task);
        }
    }

    fn any_task() -> wire::Task {
        wire::Task::from(&testing::sample(testing::task()))
    }

    #[test]
    fn a_malformed_task_is_refused_with_the_field_named() {
        let spec = wire::ServiceSpec::default();
        for (task, field) in [
            (wire::Task { id: "x".into(), ..any_task() }, "id"),
            (wire::Task { service_id: String::new(), ..any_task() }, "service_id"),
            (wire::Task { slot: "first".into(), ..any_task() }, "slot"),
            (wire::Task { node_id: "x".into(), ..any_task() }, "node_id"),
            (wire::Task { spec: None, ..any_task() }, "spec"),
            (wire::Task { spec: Some(spec), ..any_task() }, "spec"),
            (wire::Task { desired: 99, ..any_task() }, "desired"),
            (wire::Task { status: None, ..any_task() }, "status"),
        ] {
            let error = Task::try_from(task).unwrap_err().to_string();
            assert!(error.starts_with(&format!("field `{field}`")), "{field}: {error}");
        }
    }

    #[test]
    fn an_unknown_state_and_a_kill_without_an_end_are_refused() {
        let unknown = wire::TaskStatus { state: 1, ..Default::default() };
        assert!(matches!(TaskStatus::try_from(unknown), Err(WireError::Malformed { field: "state", .. })));
        let killed = wire::TaskStatus { oom_killed: true, ..Default::default() };
        assert!(matches!(TaskStatus::try_from(killed), Err(WireError::Missing { field: "exit_code" })));
    }

    #[test]
    fn states_have_the_same_numbers_on_both_sides() {
        for state in TaskState::ALL {
            let wire = wire::TaskState::try_from(state as i32).unwrap();
            assert_eq!(wire.as_str_name(), format!("TASK_STATE_{}", state.as_str().to_uppercase()));
        }
    }

    #[test]
    fn a_status_with_the_reason_of_a_newer_node_is_accepted() {
        let status = wire::TaskStatus { reason: 99, ..Default::default() };
        assert_eq!(TaskStatus::try_from(status).unwrap().reason, None);
    }
}
