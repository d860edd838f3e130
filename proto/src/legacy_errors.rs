//! Recognizes errors that have no typed reason, as those of Shoal 0.1 and 0.2, by their text.
//!
//! This is the only file that may match Shoal's own messages. Its strings are those of the releases, so they never change.

use crate::{
    model::{Problem, Problems, RolloutReason, TaskReason, TaskState, TaskStatus},
    wire::{self, ContainerRefusal, EncryptionStatus, ErrorObject, ErrorReason},
};
use tonic::{Code, Status};

/// Returns the reason of a status without details.
pub(crate) fn status_reason(status: &Status) -> ErrorReason {
    const PREFIXES: &[(Code, &str, ErrorReason)] = &[
        (Code::Unavailable, "the cluster has no leader", ErrorReason::NoLeader),
        (Code::Unavailable, "cannot reach the cluster's leader", ErrorReason::NoLeader),
        (Code::Unavailable, "cannot connect to the cluster's leader", ErrorReason::NoLeader),
    ];
    PREFIXES
        .iter()
        .find(|(code, prefix, _)| status.code() == *code && status.message().starts_with(prefix))
        .map_or(ErrorReason::Unspecified, |(_, _, reason)| *reason)
}

/// Returns the rejected fixed addresses and aliases in an `ApplyStack` status without details.
pub fn stack_conflicts(status: &Status) -> Problems {
    let conflict = |line: &str| {
        let (service, error) = line.strip_prefix("service ")?.split_once(": ")?;
        let (field, cause) = error.split_once(": ")?;
        let (reason, value) = match field {
            "ipv4_address" => (ErrorReason::AddressUnavailable, ""),
            "--network" => (ErrorReason::AliasConflict, cause.strip_prefix("alias `")?.split_once('`')?.0),
            _ => return None,
        };
        let object = Some(ErrorObject::new("service", service));
        Some(Problem { reason, object, value: value.to_owned(), ..Problem::new(field, cause) })
    };
    Problems(status.message().lines().filter_map(conflict).collect())
}

const PULLING: &str = "pulling image ";
const PULL_FAILED: &str = "is not on this node and cannot be pulled";

/// Returns the reason of a task's status, also if it was reported or stored below feature level 13.
pub fn task_reason(status: &TaskStatus) -> Option<TaskReason> {
    let error = status.error.as_deref().unwrap_or_default();
    status.reason.or_else(|| task_reason_in(status.state, &status.message, error))
}

/// Like [`task_reason`], for clients.
pub fn wire_task_reason(status: &wire::TaskStatus) -> Option<TaskReason> {
    let reason: Option<TaskReason> = status.reason().into();
    reason.or_else(|| task_reason_in(status.state.try_into().ok()?, &status.message, &status.error))
}

/// Ordinary statuses of current nodes have no reason either, so an unknown text must give `None`.
fn task_reason_in(state: TaskState, message: &str, error: &str) -> Option<TaskReason> {
    let has_any = |phrases: &[&str]| phrases.iter().any(|phrase| message.contains(phrase));
    match state {
        TaskState::Preparing | TaskState::Ready if message.starts_with(PULLING) => {
            Some(TaskReason::PullingImage)
        }
        TaskState::Ready if has_any(&["waiting for ", "waits for "]) => Some(TaskReason::WaitingForTask),
        TaskState::Running if has_any(&["cannot ", "network"]) => Some(TaskReason::ConnectFailed),
        _ => error.contains(PULL_FAILED).then_some(TaskReason::PullFailed),
    }
}

/// Returns the reason of a rollout's failure, also below feature level 13. The message quotes the status of a task.
pub fn rollout_reason(reason: Option<RolloutReason>, message: &str) -> Option<RolloutReason> {
    let is_pull = || message.contains(PULL_FAILED) || message.contains(&format!(": {PULLING}"));
    reason.or_else(|| is_pull().then_some(RolloutReason::PullFailed))
}

/// Returns the number of leading entries of `waiting` that delay a change of encryption.
pub fn encryption_obstacles(status: &EncryptionStatus) -> usize {
    match status.obstacles {
        Some(count) => count as usize,
        None => status.waiting.iter().take_while(|line| !line.starts_with("not waiting for")).count(),
    }
}

/// Returns whether a copy failed because the file system is read-only.
pub fn is_read_only(refused: &ContainerRefusal) -> bool {
    refused.read_only || refused.reason.contains("Read-only file system")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Timestamp;

    #[test]
    fn task_statuses_of_the_releases_are_recognized_and_a_reason_needs_no_text() {
        use {TaskReason::*, TaskState::*};
        for (state, text, reason) in [
            (Preparing, "pulling image web:1: 2 of 5 layers", Some(PullingImage)),
            (Preparing, "preparing volumes and network", None),
            (Ready, "waits for db.1 to end, which has port 80/tcp", Some(WaitingForTask)),
            (Ready, "waiting for db.1 to stop writing to volume data", Some(WaitingForTask)),
            (Ready, "prepared", None),
            (Running, "cannot start the container's DNS server", Some(ConnectFailed)),
            (Running, "started, though the container is not listening on any port yet", None),
            (Rejected, "image `web:1` is not on this node and cannot be pulled: timeout", Some(PullFailed)),
            (Rejected, "cannot use image `web:1`", None),
        ] {
            for (text, sent) in [(text, None), ("reworded", reason)] {
                let mut status = TaskStatus { state, reason: sent, ..TaskStatus::new(Timestamp(0)) };
                match state {
                    Rejected => status.error = Some(text.into()),
                    _ => status.message = text.into(),
                }
                assert_eq!(
                    [task_reason(&status), wire_task_reason(&(&status).into())],
                    [reason; 2],
                    "{status:?}"
                );
            }
        }
    }

    #[test]
    fn a_rollout_that_failed_to_pull_is_recognized_by_its_reason_or_its_released_text() {
        let pull = Some(RolloutReason::PullFailed);
        assert_eq!(rollout_reason(pull, "reworded"), pull);
        assert_eq!(rollout_reason(None, "task x: image `a` is not on this node and cannot be pulled"), pull);
        assert_eq!(rollout_reason(None, "which is not running after 600s: pulling image a"), pull);
        assert_eq!(rollout_reason(None, "update canceled by request"), None);
    }

    #[test]
    fn a_read_only_file_system_is_recognized_by_its_flag_or_its_released_text() {
        let check = |text: &str, read_only| {
            is_read_only(&ContainerRefusal { reason: text.into(), code: 126, read_only })
        };
        assert!(check("reworded", true));
        assert!(check("cannot write `/a`: Read-only file system (os error 30)", false));
        assert!(!check("invalid archive", false));
    }
}
