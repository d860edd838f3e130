//! Views across nodes, and their volumes. The handlers limit users to their stacks.

use super::rule::{Rule, ServedBy, Who, read, rule};
use std::time::Duration;

/// Deleting a million files can take many minutes.
const REMOVAL_TIME_MAX: Duration = Duration::from_secs(61 * 60);

pub(super) const RULES: &[Rule] = &[
    read("/shoal.v1.Inventory/GetCaller", Who::Viewer, ServedBy::Leader).by_stack(),
    read("/shoal.v1.Inventory/InspectProject", Who::Operator, ServedBy::Leader).by_stack(),
    read("/shoal.v1.Inventory/ListAllocations", Who::Viewer, ServedBy::Leader).by_stack(),
    read("/shoal.v1.Inventory/ListClusterVolumes", Who::Viewer, ServedBy::Leader).by_stack(),
    rule("/shoal.v1.Inventory/RemoveClusterVolume", Who::Operator, ServedBy::Leader)
        .by_stack()
        .within(REMOVAL_TIME_MAX),
    rule("/shoal.v1.Inventory/AdoptVolume", Who::Operator, ServedBy::Leader).by_stack(),
    read("/shoal.v1.Inventory/ListNodeData", Who::Operator, ServedBy::Leader),
    read("/shoal.v1.Inventory/GetServiceCounters", Who::Viewer, ServedBy::Leader).by_stack(),
];
