//! Memory-only store of the secrets and configs that the managers send for this node's tasks.

use proto::model::{NodeDescription, Task};
use std::time::Duration;
use tokio::{sync::watch, time::timeout};
use worker_core::payloads::{Known, PayloadError, PayloadFile, SecretsUpdate};

/// How long a task waits for what the managers do not tell, though they tell other things. What is told may be as much as
/// the slowest of links takes some time for.
const PATIENCE: Duration = Duration::from_secs(60);

/// What the managers told.
#[derive(Debug, Default)]
pub(crate) struct SecretStore(watch::Sender<Known>);

impl SecretStore {
    /// Takes in what the managers told.
    pub(crate) fn take(&self, told: SecretsUpdate) {
        self.0.send_modify(|known| known.take(told));
    }

    /// What is known now and whenever it changes.
    pub(crate) fn known(&self) -> watch::Receiver<Known> {
        self.0.subscribe()
    }

    /// Waits until one of a task's secrets or configs is newer than the revision `seen`, and returns its revision. Cancel-safe.
    pub(crate) async fn changed(&self, task: &Task, seen: u64) -> u64 {
        let mut known = self.known();
        // Fails only when the sender is gone, which `self` holds.
        let changed = known.wait_for(|known| known.revision_of(task) > seen).await;
        changed.map_or(seen, |known| known.revision_of(task))
    }

    /// Waits until all of a task's secrets and configs are known, then gives the files that its container finds. While
    /// there are no managers it waits for them.
    pub(crate) async fn files(
        &self,
        task: &Task,
        node: &NodeDescription,
    ) -> Result<Vec<PayloadFile>, PayloadError> {
        let mut known = self.known();
        // Fails only when the sender is gone, which `self` holds.
        let _ = known.wait_for(|known| known.is_told() || known.lacks(task).is_none()).await;
        // What is still missing then is told by what reads it.
        let _ = timeout(PATIENCE, known.wait_for(|known| known.lacks(task).is_none())).await;
        let known = self.0.borrow().clone();
        known.files(task, node)
    }

    /// Gives the same at once; `None` if some are not known. What a task that runs waited for might have been taken away with
    /// its service, and meanwhile nobody could stop it.
    pub(crate) fn files_now(
        &self,
        task: &Task,
        node: &NodeDescription,
    ) -> Result<Option<Vec<PayloadFile>>, PayloadError> {
        let known = self.0.borrow();
        match known.lacks(task) {
            Some(_) => Ok(None),
            None => known.files(task, node).map(Some),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use proto::{
        model::{PayloadDelivery, PayloadUse, ServiceSpec, payload::PAYLOAD_MODE},
        testing,
    };
    use std::sync::Arc;

    /// A task with a secret, and the secret as the managers tell it.
    fn task_with_secret() -> (Task, PayloadDelivery) {
        let delivery = PayloadDelivery { templated: false, ..testing::sample(testing::payload_delivery()) };
        let used = PayloadUse {
            payload: delivery.key.0,
            name: "key".parse().unwrap(),
            edition: delivery.key.1,
            target: "key".into(),
            uid: 0,
            gid: 0,
            mode: PAYLOAD_MODE,
        };
        let mut task = testing::sample(testing::task());
        let mut spec = ServiceSpec::clone(&task.spec);
        (spec.task.container.secrets, spec.task.container.configs) = (vec![used], Vec::new());
        task.spec = Arc::new(spec);
        (task, delivery)
    }

    #[test]
    fn a_task_wakes_only_for_its_own_secrets() {
        let ((task, delivery), payloads) = (task_with_secret(), SecretStore::default());
        let put = |delivery| payloads.take(SecretsUpdate { put: vec![delivery], ..Default::default() });
        put(delivery.clone());
        let seen = payloads.changed(&task, 0).now_or_never().unwrap();
        put(PayloadDelivery { key: (delivery.key.0, delivery.key.1 ^ 1), ..delivery.clone() });
        assert_eq!(payloads.changed(&task, seen).now_or_never(), None);
        put(delivery);
        assert!(payloads.changed(&task, seen).now_or_never().unwrap() > seen);
    }

    #[test]
    fn a_task_that_runs_waits_for_no_secret_that_was_taken_away() {
        let ((task, delivery), node) = (task_with_secret(), NodeDescription::default());
        let (payloads, key, content) = (SecretStore::default(), delivery.key, delivery.content.clone());
        payloads.take(SecretsUpdate { full: true, put: vec![delivery], remove: Vec::new() });
        let files = payloads.files_now(&task, &node).unwrap().unwrap();
        assert_eq!(files.into_iter().map(|file| file.content).collect::<Vec<_>>(), [content]);
        payloads.take(SecretsUpdate { full: false, put: Vec::new(), remove: vec![key] });
        assert_eq!(payloads.files_now(&task, &node), Ok(None));
    }
}
