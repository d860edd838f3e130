//! Errors of an installation on a remote host.

use crate::certify::CertifyError;
use std::{io, path::PathBuf};

/// The reason why a host was not added or upgraded.
#[derive(Debug, thiserror::Error)]
pub enum InstallError {
    /// A client-only build has no daemon to copy.
    #[error(
        "this build of shoal is only a client and cannot run a node: specify a deb or rpm with --package"
    )]
    PackageRequired,
    /// The binary or package cannot be read.
    #[error("cannot read `{0}`")]
    Read(PathBuf, #[source] io::Error),
    /// The file of `--package` has another format.
    #[error("`{0}` is not a package: specify a deb, rpm or tarball with --package")]
    NotPackage(PathBuf),
    /// The ssh client cannot be started.
    #[error("cannot run ssh (install an OpenSSH client)")]
    NoSsh(#[source] io::Error),
    /// ssh cannot connect or authenticate.
    #[error("cannot log in: check that ssh to this host works")]
    Login,
    /// The host printed this text instead of starting a shell, as cloud images do for root.
    #[error("cannot log in; the host responded:\n{0}")]
    Rejected(String),
    /// sudo is missing, is not allowed, or needs a password.
    #[error("cannot become root: log in as root, or as a user who can run sudo without a password")]
    NotRoot,
    /// The remote shell has exited.
    #[error("the ssh connection was closed: run the command again")]
    Disconnected,
    /// The binary or package was not copied completely.
    #[error("the upload failed (check the connection, and the free space in /usr/local on the host)")]
    Upload(#[source] io::Error),
    /// A step of `steps.sh` failed.
    #[error("cannot {action}:\n{output}")]
    Step {
        /// The purpose of the step.
        action: &'static str,
        /// Its stdout and stderr.
        output: String,
    },
    /// The host has another init system.
    #[error(
        "the host does not run systemd: start 'shoal daemon' there with its init system, then run 'shoal swarm join'"
    )]
    NoSystemd,
    /// The host has another architecture.
    #[error(
        "the host is {host}, but this build is for {build}: specify a package for the host with --package"
    )]
    Platform {
        /// The host's kernel and architecture.
        host: String,
        /// Those of the binary or package.
        build: String,
    },
    /// The host has a node ID that this cluster does not know.
    #[error(
        "the host is in another cluster, or was removed from this one (node {0}): run 'shoal swarm leave' there first"
    )]
    OtherCluster(String),
    /// `swarm init` found a node of a cluster.
    #[error(
        "the host is already in a cluster (node {0}), and was not changed: to use that cluster, see 'shoal context ls', \
         or run 'shoal user create' on a manager; to start over, run 'shoal swarm leave' on the host"
    )]
    InCluster(String),
    /// A repeated `swarm init` has other settings than the one that created the cluster.
    #[error(
        "an earlier 'swarm init' created the cluster with other options: repeat that command, and then change the \
         settings with 'shoal swarm update'; or run 'shoal swarm leave --force' on the host to start over"
    )]
    OtherOptions,
    /// The new cluster's port cannot be used from this machine.
    #[error("the cluster is running, but has no context yet: fix the following, and run this command again")]
    NoContext(#[source] CertifyError),
    /// `--role` contradicts the role of an existing node.
    #[error(
        "the host is already a {0} of this cluster: change its role with 'shoal node promote' or 'shoal node demote'"
    )]
    OtherRole(&'static str),
    /// A copied binary would shadow the packaged one.
    #[error(
        "the host has `{0}` from a package, in /usr/bin: specify a deb or rpm with --package to replace it"
    )]
    Packaged(String),
    /// Files of an installation without a package would shadow the package.
    #[error(
        "an installation without a package would shadow the package: run 'systemctl disable shoal; rm -f \
         /usr/local/bin/shoal /etc/systemd/system/shoal.service /etc/systemd/system/shoal-containers.service' on the \
         host first; data and containers are kept"
    )]
    Shadowed,
    /// The installation might be a downgrade.
    #[error(
        "the host has `{installed}`, and `{offered}` is not a higher version, so this may be a downgrade: use --force \
         to install it anyway"
    )]
    NotNewer {
        /// The version on the host.
        installed: String,
        /// The version of the binary or package.
        offered: String,
    },
    /// No manager accepted the host.
    #[error("cannot join the cluster:\n{0}")]
    Join(String),
    /// The node is a member, and its probes fail.
    #[error(
        "the node is in the cluster, but container traffic fails:\n{0}\nFix that, then check again with this command \
         or 'shoal status'"
    )]
    DataPath(String),
    /// The manager restarted with autolock on.
    #[error("the manager is up to date, but locked: run 'shoal swarm unlock' on the host")]
    Locked,
    /// The node did not become ready in time.
    #[error("the node did not become ready: see 'shoal info' and 'journalctl -u shoal' on the host")]
    NotReady,
}
