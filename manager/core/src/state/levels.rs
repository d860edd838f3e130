//! The feature levels at which the rules of `apply` changed.
//!
//! A database has up to 10,000 log entries after its snapshot. They must replay under the rules of their own level, or an
//! acknowledged write could be rejected.

use super::State;
use proto::model::NodeId;

/// The first level at which a task's address may be outside its network's IP range.
pub(super) const FIXED_ADDRESS_LEVEL: u32 = 11;
/// The first level with volume records and bindings to host paths, and at which a route can take over a published port.
pub(super) const VOLUMES_LEVEL: u32 = 13;
/// The first level at which everything that a stack writes on a node's disk is a volume.
pub(super) const STORAGE_LEVEL: u32 = 14;
/// The first level at which one name is one copy. A system path holds no slot, and while its node is down, an anonymous volume holds
/// any slot but that of an otherwise stateless service with several replicas.
pub(super) const SINGLE_COPY_LEVEL: u32 = 15;

/// Returns whether a node of a feature level filters ports, and publishes one at several addresses.
pub(crate) fn filters_ports(level: u32) -> bool {
    level >= SINGLE_COPY_LEVEL
}

/// Returns whether a node of a feature level checks that a blob belongs to the repository for which the leader has assigned it.
pub(crate) fn checks_repositories(level: u32) -> bool {
    level >= SINGLE_COPY_LEVEL
}

impl State {
    /// Returns whether the cluster has reached a feature level.
    pub(super) fn has_level(&self, level: u32) -> bool {
        self.cluster().is_some_and(|cluster| cluster.feature_level >= level)
    }

    /// Returns whether the cluster's feature level has automatic snapshots, and the records that go with them.
    pub fn protects_data(&self) -> bool {
        self.has_level(SINGLE_COPY_LEVEL)
    }

    /// Returns whether the cluster's feature level has filtered ports, and records of variables and of the choice of encryption.
    pub fn has_private_defaults(&self) -> bool {
        self.has_level(SINGLE_COPY_LEVEL)
    }

    /// Returns whether the cluster's feature level records which updates roll back by default.
    pub fn has_default_rollbacks(&self) -> bool {
        self.has_level(SINGLE_COPY_LEVEL)
    }

    /// Returns whether the cluster's feature level has canary steps, and the other records of releases that came with them.
    pub fn has_gradual_releases(&self) -> bool {
        self.has_level(SINGLE_COPY_LEVEL)
    }

    /// Returns whether the cluster's feature level has the handover at shutdown, the stop order, and rebalancing by default.
    pub fn has_planned_reboots(&self) -> bool {
        self.has_level(SINGLE_COPY_LEVEL)
    }

    /// Returns whether the cluster's feature level has previews, and the other records of sources that came with them.
    pub(crate) fn has_previews(&self) -> bool {
        self.has_level(SINGLE_COPY_LEVEL)
    }

    /// Returns whether the cluster's feature level has the measured memory of services.
    pub(crate) fn has_measured_memory(&self) -> bool {
        self.has_level(SINGLE_COPY_LEVEL)
    }

    /// Returns whether the cluster's feature level has volume records.
    pub(super) fn records_volumes(&self) -> bool {
        self.has_level(VOLUMES_LEVEL)
    }

    /// Returns false for a node that is too old to report host paths, where a directory and an NFS mount look the same.
    pub(super) fn probes_paths(&self, node: NodeId) -> bool {
        let description = self.node(node).and_then(|node| node.description.as_ref());
        description.is_none_or(|description| description.feature_level >= VOLUMES_LEVEL)
    }

    /// Returns false if the cluster or a node is too old to treat host directories as volumes.
    pub(super) fn manages_directories(&self, node: NodeId) -> bool {
        let description = self.node(node).and_then(|node| node.description.as_ref());
        self.has_level(STORAGE_LEVEL) && description.is_none_or(|it| it.feature_level >= STORAGE_LEVEL)
    }
}
