//! Finds the snapshots that a restored state does not know.

use super::{VolumeBackups, repositories::describe, steps::repository_step};
use futures::future::{BoxFuture, join_all};
use manager_core::{
    backups,
    state::records::backups::{BackupSet, Location},
};
use proto::{
    model::User,
    wire::repository_step::{Kind as Action, List},
};
use std::time::Duration;
use tokio::time::timeout;
use tonic::Status;

/// Well below the deadline of the RPC that waits.
const LIST_TIMEOUT: Duration = Duration::from_secs(8);

impl VolumeBackups {
    /// Lists the repositories of a volume if the state may be outdated. Returns a warning for each that cannot be listed.
    pub(crate) fn discover<'a>(
        &'a self,
        user: Option<&'a User>,
        volume: &'a str,
    ) -> BoxFuture<'a, Vec<String>> {
        Box::pin(async move {
            let (state, mut listings) = (self.store.latest(), Vec::new());
            for set in backups::outdated_sets(&state, user, volume) {
                for &location in &set.repositories {
                    listings.push(self.add_listing(set, location));
                }
            }
            join_all(listings).await.into_iter().flatten().collect()
        })
    }

    async fn add_listing(&self, set: &BackupSet, location: Location) -> Option<String> {
        let listing = async {
            let step = repository_step(self.repository(set, location)?, Action::List(List {}));
            let listed = timeout(LIST_TIMEOUT, self.steps.run(self.steps.me(), step)).await;
            let listed =
                listed.map_err(|_| Status::deadline_exceeded("it did not respond in time"))??.snapshots;
            self.commit(&|state| {
                Ok(backups::update_set(state, set.id, |set| set.add_listed(location, &listed)))
            })
            .await
        };
        let status = listing.await.err()?;
        let place = describe(&self.store.latest(), location);
        Some(format!(
            "volume {} may have newer snapshots {place}, which cannot be listed: {}",
            set.name,
            status.message()
        ))
    }
}
