//! Errors of `swarm upgrade`, other than those of the installation on a host.

use std::{io, path::PathBuf};

/// The reason why an upgrade cannot start, continue or be finalized.
#[derive(Debug, thiserror::Error)]
pub enum UpgradeError {
    /// A file of the release cannot be read.
    #[error("--packages: cannot read `{0}`; pass the directory that has the packages and SHA256SUMS")]
    Read(PathBuf, #[source] io::Error),
    /// The release has no file for a node.
    #[error(
        "--packages: SHA256SUMS lists no {format} package for node {node} ({platform}): build one with deploy/package"
    )]
    NoPackage {
        /// The node's name.
        node: String,
        /// Its kernel and architecture.
        platform: String,
        /// The format that it was installed with.
        format: &'static str,
    },
    /// A file is corrupt.
    #[error("--packages: `{0}` does not match its digest in SHA256SUMS: copy or download both again")]
    Digest(PathBuf),
    /// The template gives no destination.
    #[error("--ssh: expected ssh://[USER@]HOST[:PORT] for node {node}, not `{destination}`")]
    Destination {
        /// The node's name.
        node: String,
        /// The result of the template.
        destination: String,
    },
    /// The template leads to another machine.
    #[error("{destination} is not node {node}: correct --ssh")]
    OtherHost {
        /// The node's name.
        node: String,
        /// The result of the template.
        destination: String,
    },
    /// A node is down, and not because of an upgrade.
    #[error("node {0} is not ready: bring it back, or remove it with 'shoal node rm', before the upgrade")]
    NotReady(String),
    /// An earlier run may have caused the problem.
    #[error(
        "cannot continue the upgrade, which may have caused this problem: {0}; fix it, roll back with the previous \
         packages, or pass --force"
    )]
    Outage(String),
    /// No manager can write the backup.
    #[error("cannot back up the cluster, because no manager is ready: see 'shoal node ls'")]
    NoManager,
    /// The cluster did not recover after a node's restart.
    #[error("{subject}: {reason}; see 'shoal status', and 'journalctl -u shoal' on that node")]
    Unhealthy {
        /// The node, such as `node w1` or `the leader`.
        subject: String,
        /// The condition that still did not hold at the timeout.
        reason: String,
    },
    /// The upgrade has not reached every node.
    #[error(
        "cannot finalize while the nodes have different builds ({0}): complete the upgrade, or roll it back"
    )]
    Mixed(String),
    /// The client cannot know the nodes' feature level.
    #[error("cannot finalize with this version of shoal: use version {0}, which the nodes run")]
    OtherVersion(String),
}
