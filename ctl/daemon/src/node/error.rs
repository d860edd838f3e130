//! Why a node could not be brought into or out of a cluster.

use crate::{
    distribution::backups::RestoreBlobsError,
    identity::{IdentityError, enrol::EnrolError},
    node::agent::AgentError,
};
use manager::{
    StartError,
    recovery::{
        autolock::VaultError,
        backup::BackupError,
        force_new_cluster::ForceNewClusterError,
        quarantine::{CorruptDatabase, QuarantineError},
    },
};
use pki::{authority::AuthorityError, material::MaterialError, signer::SignError};
use proto::model::Problems;
use std::{io, path::PathBuf};

/// Says why a node could not be brought into or out of a cluster.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// It is in one already.
    #[error("this node is already part of a cluster: run `shoal swarm leave` first")]
    Active,
    /// It is in one, and can't take its place there.
    #[error(
        "this node cannot rejoin its cluster: {0}; fix the cause, or run `shoal swarm leave --force` to discard its \
         cluster state"
    )]
    Unresumed(String),
    /// It is in none.
    #[error(
        "this node is not part of a cluster: run `shoal swarm init` to create one, or `shoal swarm join` to join one"
    )]
    Inactive,
    /// It was to leave while its daemon stopped.
    #[error(
        "the daemon is stopping, and this node has not left its cluster: start the daemon, then run `shoal swarm leave` again"
    )]
    Stopping,
    /// The managers have let it in, and not taken its manager into their group yet.
    #[error(
        "this node has joined, but its manager is not a Raft member yet ({0}) and is retrying: see `shoal node ls` on \
         another manager"
    )]
    StillJoining(String),
    /// There is nothing to found a cluster anew with.
    #[error(
        "this node has no cluster state to create a new cluster from: run this on a manager, or run `shoal swarm \
         backup restore` on a node that is not part of a cluster; omit --force-new-cluster to create an empty cluster"
    )]
    NothingLeft,
    /// The managers there are do well.
    #[error(
        "the cluster still has quorum; remove a manager with `shoal node demote`, or stop the others first to continue \
         without them"
    )]
    HasMajority,
    /// A backup is to be restored beside the cluster that it is of.
    #[error(
        "the cluster of this backup is still running, with a manager at {0}, and the restored cluster would supersede \
         it: join this node to it instead, or stop its managers first to revert to the backup"
    )]
    AtWork(String),
    /// The others have gone on without this node's manager.
    #[error(
        "the cluster is still running without this manager, with a manager at {0}, and a forced new cluster would \
         supersede it: run `shoal swarm leave --force` on this node and join it again, or stop the other managers \
         first to continue without them"
    )]
    GoesOn(String),
    /// Only the lock is missing.
    #[error(
        "the cluster was re-created, but autolock is not enabled ({0}): run `shoal swarm update --autolock`"
    )]
    Unlocked(String),
    /// The cluster was founded anew without this node's manager.
    #[error(
        "the cluster was re-created without this node's manager: this node follows the new managers and becomes a worker"
    )]
    Outlived,
    /// There is no key to the node's own files, as long as it is locked.
    #[error(transparent)]
    Vault(#[from] VaultError),
    /// A backup is of no use.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The images of a backup cannot be restored.
    #[error(transparent)]
    BackupBlobs(#[from] RestoreBlobsError),
    /// The copy in a bucket cannot be restored.
    #[error("cannot restore from the bucket: {0}")]
    Bucket(String),
    /// The cluster can't be founded anew.
    #[error(transparent)]
    Refound(#[from] ForceNewClusterError),
    /// It was to leave with copies of replicated volumes.
    #[error(
        "this node stores copies of replicated volumes: run `shoal node drain` for it on a manager, or turn their \
         replication off, and retry when `shoal volume ls --cluster` no longer lists it for them; with --force, the \
         cluster loses these copies"
    )]
    HasReplicas,
    /// A manager that is needed.
    #[error("{0}")]
    Needed(String),
    /// The only manager's log is gone.
    #[error(
        "the Raft log is missing from {}, and this node knows no other manager with a copy: restore the directory, or \
         run `shoal swarm leave --force` to discard the cluster state and then `shoal swarm backup restore`", .0.display()
    )]
    LogGone(PathBuf),
    /// The only manager's database is corrupt.
    #[error(
        "{0}, and this node knows no other manager with a copy: copy the data directory elsewhere, run `shoal swarm \
         leave --force`, which deletes the database, and then `shoal swarm backup restore --key-file KEY BACKUP`"
    )]
    CorruptAlone(CorruptDatabase),
    /// The manager's database is corrupt, and may have the only copy of acknowledged changes.
    #[error(
        "{0}, and no quorum of other managers confirms this node's membership: start or reconnect them, and this node \
         recovers automatically; if they cannot form a quorum without it, run `shoal swarm init --force-new-cluster` \
         on an intact manager; if none is intact or this node was removed, run `shoal swarm leave --force` here, \
         which deletes the database, then restore a backup or join again"
    )]
    CorruptWithoutQuorum(CorruptDatabase),
    /// The manager's corrupt database was moved aside; the next start recovers.
    #[error("{database} and was moved to `{path}`; recovering from the other managers")]
    MovedAside {
        /// The database.
        database: CorruptDatabase,
        /// Its new location.
        path: PathBuf,
    },
    /// The manager's corrupt database cannot be moved aside.
    #[error("{database}")]
    Quarantine {
        /// The database.
        database: CorruptDatabase,
        /// The cause.
        source: QuarantineError,
    },
    /// What says which cluster the node is in is gone, and the rest is not.
    #[error(
        "`{}/membership.json` is missing, but `{}` still exists, so this node is part of a cluster: restore the file \
         and restart the daemon, or run `shoal swarm leave --force` to discard the cluster state, then join again or \
         restore a backup", .dir.display(), .rest.display()
    )]
    MembershipGone {
        /// Where it was.
        dir: PathBuf,
        /// What is left.
        rest: PathBuf,
    },
    /// Bad settings.
    #[error(transparent)]
    Problems(#[from] Problems),
    /// The port is taken.
    #[error("cannot listen on {addr}: {reason}")]
    Listen {
        /// Where.
        addr: String,
        /// Why, and what to do.
        reason: String,
    },
    /// The authority can't be made.
    #[error("cannot create the cluster CA")]
    Authority(#[from] AuthorityError),
    /// Nobody signs this manager's certificate.
    #[error(transparent)]
    Sign(#[from] SignError),
    /// The node's certificate can't be used.
    #[error("cannot use the node's certificate")]
    Material(#[from] MaterialError),
    /// The node got no certificate.
    #[error(transparent)]
    Enrol(#[from] EnrolError),
    /// The manager does not start.
    #[error(transparent)]
    Manager(#[from] StartError),
    /// The agent does not start.
    #[error(transparent)]
    Agent(#[from] AgentError),
    /// The identity can't be kept.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// A folder can't be removed.
    #[error("cannot remove `{path}`")]
    Remove {
        /// The folder.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
}
