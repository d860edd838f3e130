//! A group with the reports of its members. No other node's report affects it.

use crate::{
    backups::{mounts::mounters, select::is_ready},
    state::{State, invariants::holds::Mounter},
};
use proto::model::{NodeId, Timestamp};
use replication_core::{
    group::{Group, Stage},
    messages::{FilesReport, GroupReport, NodeReport, VolumeReport},
    pair::{Claim, Phase, Status},
};
use std::collections::BTreeMap;

/// The latest report of each node, in the leader's memory.
pub type Reports = BTreeMap<NodeId, NodeReport>;

#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    pub state: &'a State,
    pub reports: &'a Reports,
    pub group: &'a Group,
    pub now: Timestamp,
}

impl<'a> View<'a> {
    pub fn primary(self) -> NodeId {
        self.group.pair.primary.node
    }

    pub fn standby(self) -> Option<NodeId> {
        self.group.pair.standby.map(|it| it.node)
    }

    pub fn names(self) -> impl Iterator<Item = &'a str> {
        self.group.volumes.keys().map(String::as_str)
    }

    /// Returns the slots that mount the volumes, with duplicates.
    pub fn slots(self) -> Vec<Mounter<'a>> {
        self.names().flat_map(|name| mounters(self.state, name, self.primary())).collect()
    }

    /// Returns a node's report, unless the node is down or removed.
    pub fn report(self, node: NodeId) -> Option<&'a GroupReport> {
        self.reports.get(&node).filter(|_| is_ready(self.state, node))?.groups.get(&self.group.id)
    }

    pub fn status(self, node: NodeId) -> Status {
        self.report(node).map(|it| it.status).unwrap_or_default()
    }

    /// Returns a node's claim in the current epoch.
    pub fn claim(self, node: NodeId) -> Claim {
        let status = self.status(node);
        if status.epoch == self.group.pair.epoch { status.claim } else { Claim::None }
    }

    /// Returns why a node cannot store its copy, or why its last step failed.
    pub fn error(self, node: NodeId) -> Option<&'a str> {
        self.reports.get(&node)?.unsupported.as_deref().or_else(|| self.report(node)?.error.as_deref())
    }

    pub fn files(self) -> Option<&'a FilesReport> {
        self.report(self.primary())?.files.as_ref()
    }

    /// Returns a volume's report, if it results from the current revision.
    pub fn volume(self, name: &str) -> Option<&'a VolumeReport> {
        self.files().filter(|it| it.revision == self.group.revision())?.volumes.get(name)
    }

    pub fn synced_percent(self) -> Option<u8> {
        self.group.pair.members().find_map(|it| self.report(it.node)?.synced_percent)
    }

    pub fn is_converting(self) -> bool {
        self.group.volumes.values().any(|stage| *stage != Stage::Inside)
    }

    /// Returns whether the primary has mounted the device, and its own disk works.
    pub fn is_serving(self) -> bool {
        matches!(self.claim(self.primary()), Claim::Serving | Claim::Mirrored) && self.files().is_some()
    }

    /// Returns whether the pair is in sync, both nodes are ready, and no report contradicts that.
    pub fn is_mirrored(self) -> bool {
        // A new leader has no reports yet.
        let is_confirmed = if self.reports.contains_key(&self.primary()) {
            self.status(self.primary()).claim == Claim::Mirrored
        } else {
            self.group.degraded_since.is_none()
        };
        is_confirmed
            && matches!(self.group.pair.phase, Phase::InSync(_))
            && self.group.pair.members().all(|it| is_ready(self.state, it.node))
            && self.standby().is_some_and(|node| !matches!(self.claim(node), Claim::Fenced(_)))
    }
}
