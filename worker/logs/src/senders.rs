//! The senders of a node, one for each container whose output goes elsewhere too.

use crate::{
    LoggedContainer,
    sender::{Order, Sender, SenderError, write_order},
};
use futures::future::join_all;
use proto::model::{TaskId, log::LogConfig};
use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{sync::Notify, time::timeout};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};
use tracing::warn;
use worker_runtime::ContainerDir;

/// How long a container that is removed stays for the sake of lines that are still to be sent.
const LAST_LINES: Duration = Duration::from_secs(3);

/// How long the daemon's end may take for the sake of lines that are on their way.
const LAST_BATCH: Duration = Duration::from_secs(1);

/// The senders of a node. Dropping it is like killing them.
#[derive(Debug, Default)]
pub struct Senders {
    stop: CancellationToken,
    lost_files: Arc<AtomicU64>,
    running: Mutex<HashMap<TaskId, Running>>,
}

#[derive(Debug)]
struct Running {
    sender: AbortOnDropHandle<()>,
    look: Arc<Notify>,
}

impl Senders {
    /// Keeps in a task's folder what is to be sent of its container, which is about to start. Waits for the disk.
    pub fn prepare(folder: &Path, log: LogConfig, container: LoggedContainer) -> Result<(), SenderError> {
        write_order(folder, &Order { log, container })
    }

    /// Sends what a container writes, from where this was left off, if it is to be sent at all.
    pub fn begin(&self, task: TaskId, dir: ContainerDir, folder: PathBuf) {
        let look = Arc::new(Notify::new());
        let (stop, lost_files) = (self.stop.child_token(), self.lost_files.clone());
        let sender = Sender { task, dir, folder, stop, look: look.clone(), lost_files };
        let sender = AbortOnDropHandle::new(tokio::spawn(sender.run()));
        let mut running = self.running();
        running.retain(|_, running| !running.sender.is_finished());
        running.insert(task, Running { sender, look });
    }

    /// Waits until the last lines of a container that has ended are sent, though not for long.
    pub async fn finish(&self, task: TaskId) {
        let Some(Running { sender, look }) = self.running().remove(&task) else { return };
        look.notify_one();
        if timeout(LAST_LINES, sender).await.is_err() {
            warn!(%task, "container removed with unforwarded output");
        }
    }

    /// How many log files were removed before they were sent.
    pub fn lost_files(&self) -> u64 {
        self.lost_files.load(Ordering::Relaxed)
    }

    /// Ends all of them, with what was sent written down.
    pub async fn stop(&self) {
        self.stop.cancel();
        let running = std::mem::take(&mut *self.running());
        let senders = running.into_values().map(|running| running.sender);
        // A receiver that takes nothing and says nothing is given up; it gets the same lines again.
        let _ = timeout(LAST_BATCH, join_all(senders)).await;
    }

    fn running(&self) -> MutexGuard<'_, HashMap<TaskId, Running>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
