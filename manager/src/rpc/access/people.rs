//! Who works with the cluster, and who did what.

use super::rule::{Rule, ServedBy, Who, read, rule};

pub(super) const RULES: &[Rule] = &[
    read("/shoal.v1.Access/Certify", Who::Viewer, ServedBy::Leader).by_stack(),
    read("/shoal.v1.Access/ListManagers", Who::Viewer, ServedBy::Leader).by_stack(),
    rule("/shoal.v1.Access/CreateUser", Who::Admin, ServedBy::Leader),
    read("/shoal.v1.Access/ListUsers", Who::Admin, ServedBy::Leader),
    rule("/shoal.v1.Access/RemoveUser", Who::Admin, ServedBy::Leader),
    rule("/shoal.v1.Access/RotateUserToken", Who::Admin, ServedBy::Leader),
    read("/shoal.v1.Access/ReadAudit", Who::Admin, ServedBy::Leader),
];
