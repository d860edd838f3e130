//! Why a node could not be brought into or out of a cluster.

use crate::{
    identity::{IdentityError, enrol::EnrolError},
    node::agent::AgentError,
};
use manager::{
    StartError,
    recovery::{autolock::VaultError, backup::BackupError, force_new_cluster::ForceNewClusterError},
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
        "this node is part of a cluster and can't take up its place there ({0}): mend that, or run `shoal swarm leave \
         --force` to forget the cluster"
    )]
    Unresumed(String),
    /// It is in none.
    #[error(
        "this node is not part of a cluster: run `shoal swarm init` to make one, or `shoal swarm join` to join one"
    )]
    Inactive,
    /// It was to leave while its daemon stopped.
    #[error(
        "the daemon is stopping, and this node has not left its cluster: start the daemon again, then run `shoal swarm leave` once more"
    )]
    Stopping,
    /// It runs containers that nobody would start elsewhere.
    #[error(
        "this node runs containers of its own, which end when it leaves ({}): remove them with `shoal rm`, or leave with --force",
        .0.join(", ")
    )]
    HasContainers(Vec<String>),
    /// The managers have let it in, and not taken its manager into their group yet.
    #[error(
        "this node has joined, and its manager is not in the managers' group yet ({0}); it goes on trying: see `shoal \
         node ls` on another manager"
    )]
    StillJoining(String),
    /// There is nothing to found a cluster anew with.
    #[error(
        "this node has nothing of a cluster that a new one could be made of: run this on a manager, or restore a backup with \
         `shoal swarm backup restore` on a node that is in no cluster; without --force-new-cluster an empty cluster is made"
    )]
    NothingLeft,
    /// The managers there are do well.
    #[error(
        "most managers of this cluster are there, so nothing is lost: take single ones out with `shoal node demote`, and stop the \
         others first if you want to go on without them"
    )]
    HasMajority,
    /// A backup is to be restored beside the cluster that it is of.
    #[error(
        "the cluster of this backup is still at work, with a manager at {0}, and would give way to the restored one: let this node join it \
         instead; or stop its managers first if you want to go back to the backup"
    )]
    AtWork(String),
    /// The others have gone on without this node's manager.
    #[error(
        "the cluster is still at work without this manager, with another one at {0}, and would give way to one that is founded anew here: \
         run `shoal swarm leave --force` on this node and join it again; or stop the other managers first if you want to go on without \
         them"
    )]
    GoesOn(String),
    /// Only the lock is missing.
    #[error("the cluster is founded anew, but not locked ({0}): run `shoal swarm update --autolock`")]
    Unlocked(String),
    /// The cluster was founded anew without this node's manager.
    #[error(
        "the cluster was founded anew without this node's manager: the node follows the new managers, and becomes a worker"
    )]
    Outlived,
    /// There is no key to the node's own files, as long as it is locked.
    #[error(transparent)]
    Vault(#[from] VaultError),
    /// A backup is of no use.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The cluster can't be founded anew.
    #[error(transparent)]
    Refound(#[from] ForceNewClusterError),
    /// A manager that is needed.
    #[error("{0}")]
    Needed(String),
    /// The only manager's log is gone.
    #[error(
        "the managers' log is gone from {}, and this node knows no other manager that has it: put the folder back; or run \
         `shoal swarm leave --force` to forget the cluster, and `shoal swarm backup restore` to have it again", .0.display()
    )]
    LogGone(PathBuf),
    /// What says which cluster the node is in is gone, and the rest is not.
    #[error(
        "`{}/membership.json` is gone, and `{}` is still there, so this node is part of a cluster: put the file back and restart the \
         daemon; or run `shoal swarm leave --force` to forget the cluster, and join it again or restore a backup", .dir.display(), .rest.display()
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
    #[error("can't listen on {addr}: {reason}")]
    Listen {
        /// Where.
        addr: String,
        /// Why, and what to do.
        reason: String,
    },
    /// The authority can't be made.
    #[error("failed to make the cluster's certificate authority")]
    Authority(#[from] AuthorityError),
    /// Nobody signs this manager's certificate.
    #[error(transparent)]
    Sign(#[from] SignError),
    /// The node's certificate can't be used.
    #[error("the node's certificate can't be used")]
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
    #[error("failed to remove `{path}`")]
    Remove {
        /// The folder.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
}
