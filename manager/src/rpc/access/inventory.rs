//! Read-only views across nodes. The handlers limit users to their stacks.

use super::rule::{Rule, ServedBy, Who, read};

pub(super) const RULES: &[Rule] = &[
    read("/shoal.v1.Inventory/GetCaller", Who::Viewer, ServedBy::Leader).by_stack(),
    read("/shoal.v1.Inventory/ListAllocations", Who::Viewer, ServedBy::Leader).by_stack(),
    read("/shoal.v1.Inventory/ListClusterVolumes", Who::Viewer, ServedBy::Leader).by_stack(),
    read("/shoal.v1.Inventory/GetServiceCounters", Who::Viewer, ServedBy::Leader).by_stack(),
];
