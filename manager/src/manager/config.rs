//! The settings of a manager.

use crate::{
    consensus::raft::RaftId,
    leader::image_watch::LookUp,
    recovery::{autolock::Vault, backup, force_new_cluster::MemberConfig},
    volume_backups::bucket::BucketClient,
};
use pki::Credentials;
use proto::model::NodeId;
use std::{path::PathBuf, sync::Arc};
use tonic::service::Routes;

/// A manager's settings, and the dependencies that the daemon supplies.
#[derive(Clone)]
pub struct ManagerConfig {
    /// The directory of its Raft log and snapshots.
    pub data_dir: PathBuf,
    /// The directory of its backups.
    pub backup_dir: PathBuf,
    /// Where it keeps their key.
    pub backup_keys: crate::recovery::backup::KeyFiles,
    /// Holds the key that encrypts the log and snapshots.
    pub vault: Vault,
    /// Its node.
    pub node: NodeId,
    /// Its Raft member ID.
    pub raft_id: RaftId,
    /// `HOST:PORT` at which the other nodes reach it.
    pub advertise_addr: String,
    /// Extra `HOST:PORT` addresses at which to look for other managers.
    pub further_addrs: Vec<String>,
    /// Its certificate.
    pub credentials: Credentials,
    /// Queries registries for the images that services track.
    pub registries: Arc<dyn LookUp>,
    /// Services that the daemon implements and the manager's listener serves, subject to the access table.
    pub node_services: Routes,
    /// Supplies the blobs for backups with images.
    pub blobs: Arc<dyn backup::BlobFiles>,
    /// Writes the cluster state to the bucket.
    pub bucket: Arc<dyn BucketClient>,
}

impl ManagerConfig {
    /// Returns the settings that force-new-cluster and restore need.
    pub fn member(&self) -> MemberConfig {
        MemberConfig {
            data_dir: self.data_dir.clone(),
            vault: self.vault.clone(),
            node: self.node,
            raft_id: self.raft_id,
            advertise_addr: self.advertise_addr.clone(),
        }
    }
}
