//! Image commands. The handlers limit users of stacks to their repositories.

use super::rule::{Rule, ServedBy, Who, read, rule, stream};

pub(super) const RULES: &[Rule] = &[
    read("/shoal.v1.ClusterImages/ListClusterImages", Who::Viewer, ServedBy::Leader).by_stack(),
    rule("/shoal.v1.ClusterImages/RemoveClusterImage", Who::Operator, ServedBy::Leader).by_stack(),
    rule("/shoal.v1.ClusterImages/AuthorizeImageLoad", Who::Manager, ServedBy::Leader),
    stream("/shoal.v1.ManagerImages/LoadImage", Who::Operator, ServedBy::Here).by_stack(),
    stream("/shoal.v1.ManagerImages/SendProjectFiles", Who::Operator, ServedBy::Here).by_stack(),
    read("/shoal.v1.ManagerImages/ResolveImage", Who::Viewer, ServedBy::Here).by_stack(),
    // It reads every container and volume directory, which is too costly to offer to viewers.
    read("/shoal.v1.ManagerImages/GetDiskUsage", Who::Operator, ServedBy::Here),
];
