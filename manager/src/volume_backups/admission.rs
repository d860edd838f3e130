//! Rejects a policy that a node cannot run.

use super::{VolumeBackups, checks, steps::hostname};
use futures::{FutureExt, StreamExt, stream};
use manager_core::{
    backups::runners,
    state::{State, Transaction},
};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

const CONCURRENT_MAX: usize = 32;
/// The limit for all probes together, well below the deadline of a deployment's RPC.
const PROBES_TIMEOUT: Duration = Duration::from_secs(8);

impl VolumeBackups {
    /// Checks that restic is installed wherever the policies of a transaction run. Returns a warning if nodes did not respond.
    pub(crate) async fn admit_policies(
        &self,
        state: &State,
        transaction: &Transaction,
    ) -> Result<Option<String>, Status> {
        let (mut unchecked, mut probes) = (runners(state, transaction), Vec::new());
        for &node in &unchecked {
            probes.push(async move { (node, self.steps.probe(node, Vec::new()).await) }.boxed());
        }
        let deadline = Instant::now() + PROBES_TIMEOUT;
        let mut results = stream::iter(probes).buffer_unordered(CONCURRENT_MAX).boxed();
        let mut problems = Vec::new();
        while let Ok(Some((node, result))) = timeout_at(deadline, results.next()).await {
            let Ok(probed) = result else { continue };
            unchecked.remove(&node);
            if let Err(status) = checks::restic(&hostname(state, node), &probed) {
                problems.push(format!("cannot set the backup policy: {}", status.message()));
            }
        }
        if !problems.is_empty() {
            problems.sort();
            return Err(Status::failed_precondition(problems.join("\n")));
        }
        let silent = Vec::from_iter(unchecked.into_iter().map(|node| hostname(state, node))).join(", ");
        Ok((!silent.is_empty()).then(|| {
            format!("cannot check for restic on node {silent}: snapshots need it, and a cluster port that other nodes can reach")
        }))
    }
}
