//! Automatic backups: the leader says when, and every manager writes its own.

use super::{BackupError, BackupKey, Folder, KeyFiles, StoredKey, seal};
use crate::{clock::Clock, consensus::store::Store};
use manager_core::{cluster::backups, state::State};
use proto::model::{Cluster, Timestamp};
use std::{io, time::Duration};
use tokio::time::sleep;
use tracing::{info, warn};

/// The longest time until the leader looks again, as people may change how often backups are made.
const LOOK_AGAIN: Duration = Duration::from_secs(60);
/// After a backup could not be written.
const PAUSE: Duration = Duration::from_secs(60);

/// Says why a manager has written no backup.
#[derive(Debug, thiserror::Error)]
enum WriteError {
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error("cannot write to the backup directory: {0}")]
    Folder(#[from] io::Error),
    #[error("this manager is stopping")]
    Stopping,
}

/// Has backups written whenever they are due, for as long as this manager leads.
pub async fn begin_always(store: &Store, clock: Clock) {
    // Since when the next one is waited for, should the last one's time lie ahead.
    let mut since = clock.now();
    loop {
        let (state, now) = (store.snapshot(), clock.now());
        let due = state.cluster().and_then(|cluster| backups::due_at(cluster, now, since));
        if due.is_some_and(|due| due <= now)
            && let Some(begun) = backups::begin(&state, now, BackupKey::new_secret)
        {
            if let Err(error) = store.propose(begun).await {
                // The cluster's settings may have changed at this moment.
                warn!(%error, "cannot start a backup; retrying");
                sleep(Duration::from_secs(1)).await;
                continue;
            }
            since = now;
        }
        let (state, now) = (store.snapshot(), clock.now());
        let next = state.cluster().and_then(|cluster| backups::due_at(cluster, now, since));
        sleep(next.map_or(LOOK_AGAIN, |next| next.since(now).min(LOOK_AGAIN))).await;
    }
}

/// Writes a backup into this manager's folder whenever the cluster wants one, for ever.
pub async fn write_always(store: Store, folder: Folder) {
    let mut changes = store.cluster_changes();
    let mut written = None;
    loop {
        changes.mark_unchanged();
        let state = store.snapshot();
        if let Some(cluster) = state.cluster().cloned()
            && cluster.backups.last_at > written
            && let Some(at) = cluster.backups.last_at
        {
            if let Err(error) = write_once(state, &cluster, at, folder.clone()).await {
                warn!(%error, folder = %folder.path().display(), "cannot write a backup; retrying in a minute");
                sleep(PAUSE).await;
                continue;
            }
            written = Some(at);
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Keeps the backup key in a file, so that the backups can be opened without the state that they back up.
pub async fn store_key_always(store: Store, files: KeyFiles) {
    let (mut changes, mut stored) = (store.cluster_changes(), String::new());
    loop {
        changes.mark_unchanged();
        if let Some(cluster) = store.snapshot().cluster().filter(|it| it.backups.key != stored).cloned() {
            let (id, key, files) = (
                cluster.id,
                StoredKey::of_manager(&BackupKey::of_secret(&cluster.backups.key)),
                files.clone(),
            );
            if let Err(error) = proto::blocking(move || files.write(id, &key)).await {
                warn!(%error, "cannot store the backup key; retrying in a minute");
                sleep(PAUSE).await;
                continue;
            }
            stored.clone_from(&cluster.backups.key);
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Writes a backup of a state that is about to be thrown away, with all that only this manager knows.
pub async fn write_last(state: State, now: Timestamp, folder: Folder) {
    let Some(cluster) = state.cluster().filter(|cluster| !cluster.backups.key.is_empty()).cloned() else {
        return;
    };
    if let Err(error) = write_once(state, &cluster, backups::time_of_next(&cluster, now), folder).await {
        warn!(%error, "cannot write a backup of this manager's state");
    }
}

/// Writes a backup unless it is there, as after a restart.
async fn write_once(
    state: State,
    cluster: &Cluster,
    at: Timestamp,
    folder: Folder,
) -> Result<(), WriteError> {
    let (id, kept) = (cluster.id, cluster.spec.backups_kept as usize);
    let generation = cluster.generation.number;
    let key = BackupKey::of_secret(&cluster.backups.key);
    let write = move || {
        let is_there = |stored: &super::Stored| {
            let header = &stored.header;
            (header.cluster, header.generation) == (id, generation) && header.created_at >= at
        };
        if !folder.list()?.iter().any(is_there) {
            let path = folder.write(at, &seal(&state, &key, at)?)?;
            info!(path = %path.display(), "backup written");
        }
        Ok(folder.keep(id, kept)?)
    };
    tokio::task::spawn_blocking(write).await.map_err(|_| WriteError::Stopping)?
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::TestHarness;

    #[tokio::test]
    async fn the_last_backup_is_written_and_kept_though_a_leaders_clock_was_ahead() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::new(dir.path().join("backups"));
        let mut harness = TestHarness::new();
        harness.edit_cluster(|cluster| cluster.spec.backups_kept = 1);
        let ahead = harness.now + Duration::from_secs(3600);
        let begun = backups::begin(&harness.state, ahead, || "key".into()).unwrap();
        harness.apply(&begun);
        let cluster = harness.state.cluster().unwrap().clone();
        write_once(harness.state.clone(), &cluster, ahead, folder.clone()).await.unwrap();

        write_last(harness.state.clone(), harness.now, folder.clone()).await;
        let left: Vec<_> = folder.list().unwrap().iter().map(|stored| stored.header.created_at).collect();
        assert_eq!(left, [ahead + Duration::from_millis(1)]);
    }
}
