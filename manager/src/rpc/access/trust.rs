//! Who is let into the cluster.

use super::rule::{Rule, ServedBy, Who, read, rule};

pub(super) const RULES: &[Rule] = &[
    rule("/shoal.v1.Trust/CreateJoinToken", Who::Admin, ServedBy::Leader),
    read("/shoal.v1.Trust/ListJoinTokens", Who::Admin, ServedBy::Leader),
    rule("/shoal.v1.Trust/RevokeJoinToken", Who::Admin, ServedBy::Leader),
    rule("/shoal.v1.Trust/RotateRoot", Who::Admin, ServedBy::Leader),
];
