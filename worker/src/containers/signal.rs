//! Signals for the main process of a container.

use super::{Containers, refusal};
use crate::standalone::signals;
use proto::{
    error_chain::Chain,
    model::{Signal, TaskId},
    wire::ContainerRefusal,
};

impl Containers {
    /// Sends a signal by name, or the stop signal if the name is empty. Does not wait for an exit.
    pub(super) async fn signal(&self, task: TaskId, name: &str) -> Result<(), ContainerRefusal> {
        let signal: Option<Signal> = match name {
            "" => None,
            name => Some(name.parse().map_err(|error| refusal(format!("{error}")))?),
        };
        let sent = signals::send(&self.0.node, &self.0.board, task, signal).await;
        sent.map_err(|error| refusal(Chain(&error).to_string()))
    }
}
