//! What a daemon that starts finds of the containers it had before.

use crate::{
    executor::{containers_of, task_files::TaskFiles},
    ledger::{Holding, Ledger, LedgerError, OwnTask},
};
use proto::{
    error_chain::Chain,
    model::{ExitStatus, Task, TaskId, TaskState},
};
use std::collections::{BTreeMap, BTreeSet};
use tracing::{error, info, warn};
use worker_core::{
    agent::{NODE_RESTARTED, RecoveredContainer},
    own_task::is_own,
    tables::Tables,
};
use worker_network::Adopted;
use worker_runtime::{ExitRecord, Outcome, Running, Runtime, RuntimeError};

/// What was found.
#[derive(Default)]
pub(crate) struct Recovered {
    /// The ledger's tasks.
    pub tasks: Vec<Task>,
    /// Those of them that are the node's own.
    pub own: BTreeMap<TaskId, OwnTask>,
    /// What there is of each.
    pub found: BTreeMap<TaskId, RecoveredContainer>,
    /// The containers that run.
    pub running: Vec<(TaskId, Running)>,
    /// What they hold of the network.
    pub adopted: Vec<Adopted>,
    /// What the managers told of networks, if they did.
    pub networks: Option<Tables>,
    /// Containers of tasks that the ledger does not know.
    pub strays: Vec<TaskId>,
}

/// Why a daemon can't find out.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The ledger.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// The folder of containers.
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
}

/// Looks at every container, kills what lost its supervisor, and strikes out what nothing holds any
/// more. Waits for the disk.
pub(crate) fn recover(
    ledger: &Ledger,
    runtime: &Runtime,
    files: &TaskFiles,
) -> Result<Recovered, RecoverError> {
    let networks = networks(ledger)?;
    let mut recovered = Recovered { tasks: ledger.tasks()?, networks, ..Recovered::default() };
    let known: BTreeSet<TaskId> = recovered.tasks.iter().map(|task| task.id).collect();
    recovered.own = ledger.own()?;
    // An earlier version that was killed may have named one that never came.
    let never_came = recovered.own.extract_if(.., |id, _| !known.contains(id));
    ledger.forget_own(never_came.map(|(id, _)| id))?;
    // A standalone container's directory exists from its creation on, and keeps the exit record of an earlier run.
    let is_unstarted =
        |task: &&Task| recovered.own.contains_key(&task.id) && task.status.state < TaskState::Starting;
    let unstarted: BTreeSet<TaskId> =
        recovered.tasks.iter().filter(is_unstarted).map(|task| task.id).collect();
    for id in runtime.list()?.into_iter().filter(|id| !unstarted.contains(id)) {
        if !known.contains(&id) {
            recovered.strays.push(id);
            continue;
        }
        if let Some(found) = look(runtime, files, id, &mut recovered.running) {
            recovered.found.insert(id, found);
        }
    }
    let running: BTreeMap<TaskId, u32> =
        recovered.running.iter().map(|(id, container)| (*id, container.pid())).collect();
    for (id, Holding { attachment, ports, .. }) in ledger.holdings()? {
        match attachment {
            Some(attachment) if running.contains_key(&id) => {
                let task = recovered.tasks.iter().find(|task| task.id == id);
                let tables = recovered.networks.as_ref();
                let joined = task.map(|task| containers_of(task, &attachment, tables)).unwrap_or_default();
                let pid = running.get(&id).copied();
                recovered.adopted.push(Adopted { attachment, ports, pid, joined });
            }
            // It has the node's network, and maybe devices.
            None if running.contains_key(&id) => {}
            // The network removes what nobody adopts.
            _ => ledger.release(id)?,
        }
    }
    info!(
        tasks = recovered.tasks.len(),
        running = running.len(),
        strays = recovered.strays.len(),
        "task store loaded"
    );
    Ok(recovered)
}

/// Returns the tasks whose plugin mounts stay: running ones, and service tasks that are still to start.
pub(crate) fn with_mounts(tasks: &[Task], found: &BTreeMap<TaskId, RecoveredContainer>) -> BTreeSet<TaskId> {
    let has = |task: &&Task| match found.get(&task.id) {
        Some(found) => matches!(found, RecoveredContainer::Running { .. }),
        None => task.status.state < TaskState::Starting && !is_own(task),
    };
    tasks.iter().filter(has).map(|task| task.id).collect()
}

/// The managers tell it again, so that damage costs no more than waiting for them.
fn networks(ledger: &Ledger) -> Result<Option<Tables>, LedgerError> {
    match ledger.networks() {
        Err(error @ LedgerError::Damaged { .. }) => {
            warn!(error = %Chain(&error), "cannot read stored network state; waiting for the managers to resend it");
            ledger.forget_networks()?;
            Ok(None)
        }
        known => known,
    }
}

fn look(
    runtime: &Runtime,
    files: &TaskFiles,
    id: TaskId,
    running: &mut Vec<(TaskId, Running)>,
) -> Option<RecoveredContainer> {
    match runtime.find(id) {
        Ok(None) => None,
        Ok(Some(worker_runtime::ContainerPresence::Running(container))) => {
            let pid = container.pid();
            running.push((id, container));
            Some(RecoveredContainer::Running { pid, has_probes: files.has_probes(id) })
        }
        Ok(Some(
            worker_runtime::ContainerPresence::Exited(record)
            | worker_runtime::ContainerPresence::Lost(record),
        )) => Some(ended(&record, runtime.dir(id).predates_boot())),
        Err(error) => {
            // One container that can't be understood must not keep the others from being looked after.
            error!(task = %id, error = %Chain(&error), "cannot recover container state");
            let reason = format!("cannot recover the container's state: {}", Chain(&error));
            Some(RecoveredContainer::Lost { reason })
        }
    }
}

fn ended(record: &ExitRecord, has_rebooted: bool) -> RecoveredContainer {
    match record.outcome {
        Outcome::Exited { code, oom_killed } if has_rebooted => {
            RecoveredContainer::ExitedBeforeBoot(ExitStatus { code, oom_killed })
        }
        Outcome::Exited { code, oom_killed } => RecoveredContainer::Exited(ExitStatus { code, oom_killed }),
        Outcome::SupervisorDied { .. } if has_rebooted => {
            RecoveredContainer::Lost { reason: NODE_RESTARTED.to_owned() }
        }
        // The run directory survives a reboot if it is on a disk.
        Outcome::SupervisorDied { ref last_words } if last_words.is_empty() => {
            let reason = format!("{NODE_RESTARTED}, or its shim was killed while the daemon was down");
            RecoveredContainer::Lost { reason }
        }
        Outcome::NotStarted { .. } | Outcome::SupervisorDied { .. } => {
            RecoveredContainer::Lost { reason: record.error().unwrap_or_default() }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn volumes_stay_with_tasks_that_run_or_are_still_to_start(task in proto::testing::task()) {
            prop_assume!(!is_own(&task));
            let stay = |state: TaskState, found: Option<RecoveredContainer>| {
                let mut task = task.clone();
                task.status.state = state;
                let found = found.map(|found| (task.id, found)).into_iter().collect();
                !with_mounts(&[task], &found).is_empty()
            };
            assert!(stay(TaskState::Running, Some(RecoveredContainer::Running { pid: 1, has_probes: false })));
            assert!(stay(TaskState::Ready, None));
            assert!(!stay(TaskState::Running, None));
            assert!(!stay(TaskState::Running, Some(RecoveredContainer::Lost { reason: String::new() })));
            assert!(!stay(TaskState::Complete, None));
        }
    }
}
