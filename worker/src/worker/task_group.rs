//! Background tasks that stop together.

use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Tasks with a shared stop signal. Dropping the group aborts them.
#[derive(Default)]
pub(super) struct TaskGroup {
    tasks: JoinSet<()>,
    stop: CancellationToken,
}

impl TaskGroup {
    /// Spawns a task that is cancelled at shutdown, at any await point.
    pub(super) fn spawn<S, F>(&mut self, state: S, task: impl FnOnce(S) -> F + Send + 'static)
    where
        S: Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let stop = self.stop.clone();
        self.tasks.spawn(async move {
            stop.run_until_cancelled(task(state)).await;
        });
    }

    /// Spawns a task that watches the stop signal itself, so that it can finish its current step.
    pub(super) fn spawn_graceful<S, F>(&mut self, state: S, task: impl FnOnce(S, CancellationToken) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.tasks.spawn(task(state, self.stop.clone()));
    }

    /// Signals the tasks to stop, and waits for all of them.
    pub(super) async fn shutdown(mut self) {
        self.stop.cancel();
        while self.tasks.join_next().await.is_some() {}
    }
}
