//! Replicated volumes. The handlers authorize each volume.

use super::rule::{Rule, ServedBy, Who, read, rule};

/// The size limit of a node's report, which has about 1 KiB for each group.
pub(crate) const REPORT_BYTES_MAX: usize = 1 << 20;

pub(super) const RULES: &[Rule] = &[
    rule("/shoal.v1.Replication/SetReplication", Who::Operator, ServedBy::Leader).by_stack(),
    read("/shoal.v1.Replication/ListReplicatedVolumes", Who::Viewer, ServedBy::Leader).by_stack(),
    // Idempotent, so a follower may repeat it at the next leader.
    read("/shoal.v1.ReplicaReports/ReportReplicas", Who::Node, ServedBy::Leader).of_bytes(REPORT_BYTES_MAX),
];
