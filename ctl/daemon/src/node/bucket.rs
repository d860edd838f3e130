//! Writes and reads the copies of the cluster in the bucket or on a holder. Their layout is a stored format:
//!
//! ```text
//! _data/cluster.backup    a backup file without images
//! _data/blobs/DIGEST      the catalog's blobs, as plain files so that they deduplicate
//! ```

use super::Node;
use crate::{
    distribution::{Distribution, blocking},
    repositories::Repositories,
};
use futures::future::BoxFuture;
use manager::{
    recovery::backup::{self, BackupKey, Header},
    volume_backups::bucket::{BucketClient, cluster_repository, volume_repository},
};
use manager_core::{
    backups::cluster_copy::Keeper,
    state::{
        State,
        records::{
            backups::{BackupSet, SetId},
            catalog::Catalog,
        },
    },
};
use proto::{
    error_chain::full_chain,
    wire::{
        RepositoryStep, ResticRepository, ResticSnapshot, VolumePeer,
        repository_step::{Kind, List},
        restic_repository::Location,
    },
};
use std::{
    collections::BTreeMap,
    fs::{self, DirBuilder},
    io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};
use tonic::Status;

const STATE_FILE: &str = "cluster.backup";
const BLOBS: &str = "blobs";

/// This node's access to the bucket.
pub(super) struct ClusterCopies {
    repositories: Repositories,
    distribution: Distribution,
    directory: PathBuf,
}

/// The files of one copy, which are removed on drop. A node leads or restores, so it has one at a time.
pub(super) struct Staging(PathBuf);

/// A copy of the cluster that is ready to be restored.
pub(super) struct Downloaded {
    pub source: Keeper,
    pub header: Header,
    pub state: State,
    pub staging: Staging,
    /// The snapshots of the volumes that the source has.
    pub listings: BTreeMap<SetId, Vec<ResticSnapshot>>,
    pub warnings: Vec<String>,
}

impl ClusterCopies {
    pub(super) fn new(node: &Node) -> Self {
        Self {
            repositories: node.repositories.clone(),
            distribution: node.distribution.clone(),
            directory: node.config.data_dir.join("cluster-copy"),
        }
    }

    /// Reads the newest copy from the bucket or from this node, and lists the snapshots there. It writes nothing to them.
    pub(super) async fn download(&self, source: Keeper, key: &BackupKey) -> Result<Downloaded, Status> {
        let location = match &source {
            Keeper::Bucket(target) => Location::Bucket(target.into()),
            Keeper::Holder(_) => {
                Location::Holder(VolumePeer { hostname: "this node".to_owned(), ..Default::default() })
            }
        };
        let repository = cluster_repository(location.clone(), key);
        let newest = self.run(&repository, Kind::List(List {})).await?.pop().ok_or_else(|| {
Status::not_found(match &source {
Keeper::Bucket(target) => format!("{} has no copy of a cluster: use the URL that was given to `shoal swarm backup target set`", target.url),
Keeper::Holder(_) => "this node has not received a copy of the cluster yet: restore a file or a bucket".to_owned(),
})
})?;
        let staging = Staging::create(&self.directory)?;
        Box::pin(self.repositories.restore(&repository, &newest.id, &staging.0, None)).await?;
        let (path, file_key) = (staging.0.join(STATE_FILE), key.clone());
        let open = move || backup::open(&fs::read(path).map_err(backup::BackupError::Read)?, &file_key);
        let (header, state) = blocking(open).await?;
        let mut warnings = Vec::new();
        let repository_of =
            |set: &BackupSet| volume_repository(location.clone(), key, set, source.location());
        let listings = self.list_volumes(&state, &repository_of, &mut warnings).await;
        Ok(Downloaded { source, header, state, staging, listings, warnings })
    }

    /// Lists the snapshots of each volume. An unreadable repository must not block the others, nor cause the restore of an
    /// older snapshot without notice.
    async fn list_volumes(
        &self,
        state: &State,
        repository_of: &(dyn Fn(&BackupSet) -> ResticRepository + Sync),
        warnings: &mut Vec<String>,
    ) -> BTreeMap<SetId, Vec<ResticSnapshot>> {
        let mut listings = BTreeMap::new();
        for set in state.backups().sets.values() {
            let repository = repository_of(set);
            match self.run(&repository, Kind::List(List {})).await {
                Ok(listing) => _ = listings.insert(set.id, listing),
                Err(status) => warnings.push(format!(
                    "cannot list the snapshots of volume {}, so its newest ones may be missing: {}; to retry, run \
                     `shoal swarm leave --force` and restore again",
                    set.name,
                    status.message()
                )),
            }
        }
        listings
    }

    /// Adds the downloaded blobs to the replica store. Returns whether all of the catalog's were there and intact.
    pub(super) async fn import_blobs(&self, staging: Staging, catalog: &Catalog) -> Result<bool, Status> {
        let mut is_complete = true;
        for digest in catalog.blobs.keys() {
            let (replicas, digest) = (self.distribution.replicas().await?, digest.clone());
            let path = staging.0.join(BLOBS).join(digest.as_str());
            is_complete &= path.is_file()
                && blocking(move || replicas.import(&digest, &path).and_then(|()| replicas.verify(&digest)))
                    .await?;
        }
        Ok(is_complete)
    }
}

impl BucketClient for ClusterCopies {
    fn run<'a>(
        &'a self,
        repository: &'a ResticRepository,
        step: Kind,
    ) -> BoxFuture<'a, Result<Vec<ResticSnapshot>, Status>> {
        Box::pin(async move {
            let step = RepositoryStep { repository: Some(repository.clone()), kind: Some(step) };
            Ok(self.repositories.run(step, None).await?.snapshots)
        })
    }

    fn store<'a>(
        &'a self,
        repository: &'a ResticRepository,
        snapshot: &'a ResticSnapshot,
        file: Vec<u8>,
        catalog: &'a Catalog,
    ) -> BoxFuture<'a, Result<Vec<String>, Status>> {
        Box::pin(async move {
            let (staging, mut omitted) = (Staging::create(&self.directory)?, Vec::new());
            let failed = |error: io::Error| unwritable(&self.directory, &error);
            tokio::fs::write(staging.0.join(STATE_FILE), file).await.map_err(failed)?;
            fs::create_dir(staging.0.join(BLOBS)).map_err(failed)?;
            for (digest, blob) in &catalog.blobs {
                // The link keeps a blob that is collected while restic runs.
                let link = staging.0.join(BLOBS).join(digest.as_str());
                match self.distribution.replicate(digest, blob.size).await {
                    Ok(path) if fs::hard_link(&path, &link).is_ok() => {}
                    Ok(path) => _ = tokio::fs::copy(path, link).await.map_err(failed)?,
                    Err(status) => omitted.push(status.message().to_owned()),
                }
            }
            self.repositories.backup(repository, snapshot, &staging.0, None).await?;
            Ok(omitted)
        })
    }
}

impl Staging {
    /// Creates an empty directory, in place of one that a crash left.
    fn create(path: &Path) -> Result<Self, Status> {
        if path.exists() {
            fs::remove_dir_all(path).map_err(|error| unwritable(path, &error))?;
        }
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path)
            .map_err(|error| unwritable(path, &error))?;
        Ok(Self(path.to_owned()))
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        // The next copy removes what is left, or reports why it cannot.
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn unwritable(path: &Path, error: &io::Error) -> Status {
    Status::failed_precondition(format!("cannot write to {}: {}", path.display(), full_chain(error)))
}
