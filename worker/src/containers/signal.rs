//! Signals for the main process of a container.

use super::{Containers, refusal};
use crate::blocking::blocking;
use proto::{
    error_chain::Chain,
    model::{Signal, TaskId},
    wire::ContainerRefusal,
};

impl Containers {
    /// Sends a signal by name, or the one that asks the container to end. What comes of that, the task's life finds out.
    pub(super) async fn signal(&self, task: TaskId, name: &str) -> Result<(), ContainerRefusal> {
        let signal: Option<Signal> = match name {
            "" => None,
            name => Some(name.parse().map_err(|error| refusal(format!("{error}")))?),
        };
        let node = self.0.node.clone();
        let send = move || match node.runtime.running(task) {
            Ok(Some(container)) => {
                let sent = signal.map_or_else(|| container.stop(), |signal| container.signal(signal));
                sent.map_err(|error| refusal(Chain(&error).to_string()))
            }
            Ok(None) => Err(refusal(format!("container {task} is not running"))),
            Err(error) => Err(refusal(Chain(&error).to_string())),
        };
        blocking(send).await
    }
}
