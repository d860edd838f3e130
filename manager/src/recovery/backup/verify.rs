//! Trying a backup: it is restored into a folder that is thrown away, and a manager's group started on it.

use super::{BackupError, BackupKey, Header, read_state};
use crate::{
    clock::new_id,
    consensus::raft::{AddressBook, Entry, Feed, Member, Network, Raft, StateMachine, raft_id_of, settings},
    recovery::{
        database::open_disk_with,
        force_new_cluster::{ForceNewClusterError, write},
        start_error::StartError,
    },
};
use futures::future::BoxFuture;
use manager_core::state::State;
use manager_store::raft::{LogStore, SnapshotStore};
use openraft::ServerState;
use pki::{Authority, Credentials, Issue, Material};
use proto::model::{Cluster, NodeId, Role};
use std::{
    fs::DirBuilder,
    io::{self, Read},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime},
};
use storage::sealed::DataKey;

/// How long the group may take to have a leader.
const ELECTION_TIME_MAX: Duration = Duration::from_secs(20);

/// What was found in a backup that can be restored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verified {
    /// What the file says of itself.
    pub header: Header,
    /// How many nodes there are in it.
    pub nodes: usize,
    /// How many services.
    pub services: usize,
    /// How many tasks.
    pub tasks: usize,
}

/// Says why a backup could not be restored for a try.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// The file is of no use.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// There is no place to try it in.
    #[error("cannot create directory `{path}` to verify the backup in")]
    Folder {
        /// The folder.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The database can't be opened.
    #[error("cannot verify the backup")]
    Start(#[from] StartError),
    /// The database can't be written.
    #[error(transparent)]
    Refound(#[from] ForceNewClusterError),
    /// No certificates can be made with what is in it.
    #[error("the CA in the backup cannot be used: {0}")]
    Authority(String),
    /// No leader, or one that writes nothing.
    #[error("a manager restored from this backup does not work: {0}")]
    Group(String),
    /// Something got lost on the way.
    #[error("the state of a manager restored from this backup differs from the backup")]
    Differs,
}

/// A folder that is removed again, whatever happens.
struct Scratch(PathBuf);

impl Scratch {
    fn make() -> Result<Self, VerifyError> {
        let name = new_id::<proto::model::id::NodeKind>().to_string();
        let path = std::env::temp_dir().join(format!("shoal-verify-{name}"));
        match DirBuilder::new().mode(0o700).create(&path) {
            Ok(()) => Ok(Self(path)),
            Err(source) => Err(VerifyError::Folder { path, source }),
        }
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            tracing::warn!(path = %self.0.display(), %error, "cannot remove the directory of a backup verification");
        }
    }
}

/// Authenticates a whole backup, restores its state into a temporary directory, commits an entry with a single manager on it,
/// and compares that manager's state with the backup.
pub fn verify(
    file: Box<dyn Read + Send>,
    key: BackupKey,
) -> BoxFuture<'static, Result<Verified, VerifyError>> {
    Box::pin(restored(file, key))
}

async fn restored(file: Box<dyn Read + Send>, key: BackupKey) -> Result<Verified, VerifyError> {
    let read = move || -> Result<_, BackupError> {
        let (header, state, blobs) = read_state(file, &key)?;
        blobs.copy_to(&mut io::sink())?;
        Ok((header, state))
    };
    let opened = tokio::task::spawn_blocking(read).await;
    let (header, state) = opened.map_err(|error| VerifyError::Group(error.to_string()))??;
    let scratch = Scratch::make()?;
    try_in(&scratch.0, &state).await?;
    Ok(Verified {
        header,
        nodes: state.nodes().count(),
        services: state.services().count(),
        tasks: state.count_tasks(),
    })
}

/// Has a manager with this state work in a folder. The key of its database is in memory only, so what a power cut leaves there can't
/// be read.
async fn try_in(dir: &Path, state: &State) -> Result<(), VerifyError> {
    let cluster = state.cluster().cloned().ok_or(BackupError::NoCluster)?;
    let node: NodeId = new_id();
    let me = raft_id_of(node, 0);
    let credentials = credentials(&cluster, node).map_err(VerifyError::Authority)?;
    let key = DataKey::generate().map_err(|error| StartError::Vault(error.into()))?;
    let open_disk = || {
        let key = key.clone();
        open_disk_with(dir.to_owned(), move |_| Ok(key))
    };
    let member = Member { node, addr: "127.0.0.1:1".to_owned() };
    write(open_disk().await?, me, member, None, state).await?;

    let disk = open_disk().await?;
    let log = LogStore::open(disk.clone()).await.map_err(ForceNewClusterError::Log)?;
    let feed = Feed::default();
    let machine = StateMachine::open(SnapshotStore::new(disk), feed.clone())
        .await
        .map_err(ForceNewClusterError::Storage)?;
    let group = |error: &dyn std::fmt::Display| VerifyError::Group(error.to_string());
    let settings = settings(&cluster.id.to_string()).map_err(|error| group(&error))?;
    let network = Network::new(credentials, AddressBook::default());
    let raft =
        Raft::new(me, Arc::new(settings), network, log, machine).await.map_err(|error| group(&error))?;
    let worked = works(&raft, &feed, state).await;
    let stopped = raft.shutdown().await.map_err(|error| group(&error));
    worked?;
    stopped
}

async fn works(raft: &Raft, feed: &Feed, state: &State) -> Result<(), VerifyError> {
    let group = |error: &dyn std::fmt::Display| VerifyError::Group(error.to_string());
    // A failure shows in what is waited for.
    let _ = raft.trigger().elect().await;
    let leads = raft.wait(Some(ELECTION_TIME_MAX)).state(ServerState::Leader, "it is the only one").await;
    leads.map_err(|error| group(&error))?;
    raft.client_write(Entry::default()).await.map_err(|error| group(&error))?;
    if feed.snapshot() == *state { Ok(()) } else { Err(VerifyError::Differs) }
}

/// A manager's certificate, signed by the authority in the backup. If others have its key, one that is made here will do: the
/// group has a single member.
fn credentials(cluster: &Cluster, node: NodeId) -> Result<Credentials, String> {
    let issue = Issue {
        node,
        role: Role::Manager,
        cluster: cluster.id,
        life: cluster.spec.cert_expiry,
        now: SystemTime::now(),
    };
    let key = pki::request::new_key().map_err(|error| error.to_string())?;
    let root = match cluster.root_ca.key_pem.is_empty() {
        true => Authority::create(SystemTime::now()).map_err(|error| error.to_string())?,
        false => cluster.root_ca.clone(),
    };
    let authority = Authority::load(&root).map_err(|error| error.to_string())?;
    let cert_pem = authority.sign(&key.csr_pem, issue).map_err(|error| error.to_string())?;
    Credentials::new(Material { cert_pem, key_pem: key.key_pem, root_pem: root.cert_pem })
        .map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, node};
    use std::fs;

    #[tokio::test]
    async fn the_database_that_a_backup_is_tried_in_has_no_key_beside_it() {
        let dir = tempfile::tempdir().unwrap();
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let state = State::from_image(harness.state.to_image()).unwrap();
        try_in(dir.path(), &state).await.unwrap();
        let left: Vec<_> = fs::read_dir(dir.path()).unwrap().map(|file| file.unwrap().file_name()).collect();
        assert_eq!(left, ["db"]);
    }
}
