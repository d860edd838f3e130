//! Pending attachments of standalone containers, needed at start in addition to the spec: the clients that
//! receive their output, and their stdin.

use proto::model::TaskId;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use worker_core::oci_spec::exec::TerminalSize;
use worker_runtime::{OutputPipes, StartStreams, Stdin};

/// What one begins with.
#[derive(Debug, Default)]
pub(crate) struct PendingAttach {
    /// What it reads, and who hears what it writes.
    pub streams: StartStreams,
    /// How large its terminal is, if it has one and that is known.
    pub terminal: Option<TerminalSize>,
}

/// Those of containers that wait for their next start. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct PendingAttaches(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    stdin: BTreeMap<TaskId, Stdin>,
    waiting: BTreeMap<(TaskId, u64), (OutputPipes, Option<TerminalSize>)>,
    last: u64,
}

/// Somebody's place among those who wait for a container's start. Dropping it gives the place up.
#[derive(Debug)]
pub(crate) struct AttachGuard {
    beginnings: PendingAttaches,
    key: (TaskId, u64),
}

impl PendingAttaches {
    /// Sets the stdin mode for a container's next start.
    pub(crate) fn reads(&self, task: TaskId, stdin: Stdin) {
        if stdin != Stdin::None {
            self.state().stdin.insert(task, stdin);
        }
    }

    /// Forgets that of one which is gone.
    pub(crate) fn forget(&self, task: TaskId) {
        self.state().stdin.remove(&task);
    }

    /// Has somebody hear a container from its start on.
    pub(crate) fn wait(
        &self,
        task: TaskId,
        pipes: OutputPipes,
        terminal: Option<TerminalSize>,
    ) -> AttachGuard {
        let mut state = self.state();
        state.last += 1;
        let key = (task, state.last);
        state.waiting.insert(key, (pipes, terminal));
        AttachGuard { beginnings: self.clone(), key }
    }

    /// Takes what a container is started with.
    pub(crate) fn take(&self, task: TaskId) -> PendingAttach {
        let mut state = self.state();
        let stdin = state.stdin.remove(&task).unwrap_or_default();
        let waiting = state.waiting.extract_if((task, 0)..=(task, u64::MAX), |_, _| true);
        let (listeners, sizes): (Vec<_>, Vec<_>) = waiting.map(|(_, waiting)| waiting).unzip();
        let terminal = sizes.into_iter().flatten().last();
        PendingAttach { streams: StartStreams { stdin, listeners }, terminal }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AttachGuard {
    /// The pipes, if the container was started without them.
    pub(crate) fn missed(self) -> Option<OutputPipes> {
        self.beginnings.state().waiting.remove(&self.key).map(|(pipes, _)| pipes)
    }
}

impl Drop for AttachGuard {
    fn drop(&mut self) {
        self.beginnings.state().waiting.remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use worker_runtime::attach::output_pipes;

    #[tokio::test]
    async fn a_container_begins_with_those_who_still_wait_for_it() {
        let (beginnings, one, other) =
            (PendingAttaches::default(), TaskId::from_bits(1), TaskId::from_bits(2));
        let pipes = || output_pipes().unwrap().1;
        let size = TerminalSize { columns: 80, rows: 24 };
        let stays = beginnings.wait(one, pipes(), Some(size));
        drop(beginnings.wait(one, pipes(), None));
        let elsewhere = beginnings.wait(other, pipes(), None);
        beginnings.reads(one, Stdin::Once);
        let PendingAttach { streams, terminal } = beginnings.take(one);
        assert_eq!((streams.stdin, streams.listeners.len(), terminal), (Stdin::Once, 1, Some(size)));
        assert!(stays.missed().is_none() && elsewhere.missed().is_some());
        assert!(beginnings.take(other).streams.listeners.is_empty());
    }
}
