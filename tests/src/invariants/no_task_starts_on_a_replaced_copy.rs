//! A container starts only on the data of the last restore or move, and the restore of a stack is never partly visible.
//!
//! This models the nodes' disks: a copy has the data of the operation that committed it, or else the original data.

use super::{Broken, Kept, Step, named};
use manager_core::state::{
    Change, State, derived::volume_binding::kept_volumes, records::backups::OperationId,
};
use proto::model::{NodeId, Task};
use std::collections::BTreeMap;

const PROMISE: &str = "no_task_starts_on_a_replaced_copy";

/// The copies of all volumes.
#[derive(Debug, Default)]
pub struct Copies {
    disks: BTreeMap<(String, NodeId), Option<OperationId>>,
    /// The operation whose data each volume must have.
    current: BTreeMap<String, OperationId>,
}

impl Copies {
    /// Returns whether an operation has committed a copy.
    pub fn has(&self, name: &str, node: NodeId, operation: OperationId) -> bool {
        self.disks.get(&(name.to_owned(), node)) == Some(&Some(operation))
    }

    /// Renames a copy, and returns whether it existed.
    pub fn retire(&mut self, name: &str, node: NodeId) -> bool {
        self.disks.remove(&(name.to_owned(), node)).is_some()
    }

    pub(super) fn commit(&mut self, name: &str, node: NodeId, operation: OperationId) {
        self.disks.insert((name.to_owned(), node), Some(operation));
    }

    /// Makes the data of the operations that have finished current.
    pub(super) fn check(&mut self, step: &Step<'_>) -> Kept {
        let has_switched = step.transaction.changes.iter().any(|it| matches!(it, Change::ChangeVolumes(_)));
        for operation in step.before.backups().active().filter(|it| it.kind.switches()) {
            if step.after.backups().active().any(|it| it.id == operation.id) {
                continue;
            }
            let mut switched = 0;
            for volume in &operation.volumes {
                let part = operation.part_of(volume);
                if self.has(&volume.name, part.target, operation.id)
                    && (has_switched || part.source == part.target)
                {
                    self.current.insert(volume.name.clone(), operation.id);
                    switched += 1;
                } else if step.after.node(part.target).is_none() && has_switched {
                    switched += 1;
                }
            }
            if (1..operation.volumes.len()).contains(&switched)
                && operation.stack.is_some()
                && !step.after.backups().active().any(|it| it.supersedes(operation.id) && it.rolls_forward())
            {
                return Err(Broken::new(
                    PROMISE,
                    format!("only {switched} volumes have switched in {operation:?}"),
                ));
            }
        }
        Ok(())
    }

    /// Checks a container that starts. A node may not know yet that its task was shut down, and its writes then diverge.
    pub(super) fn start(&mut self, task: &Task, node: NodeId, state: &State) -> Kept {
        let is_wanted = state.task(task.id).is_some_and(|it| it.is_runnable());
        for name in kept_volumes(&task.spec.task).filter(|_| is_wanted) {
            let (found, expected) =
                (*self.disks.entry((name.to_owned(), node)).or_default(), self.current.get(name).copied());
            if found != expected {
                let what = format!(
                    "{}, starts on volume {name} from {found:?} instead of {expected:?}",
                    named(task)
                );
                return Err(Broken::new(PROMISE, what));
            }
        }
        Ok(())
    }
}
