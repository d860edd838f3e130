//! The key that managers ask for after a restart.

use super::rule::{Rule, ServedBy, Who, read, rule};

pub(super) const RULES: &[Rule] = &[
    read("/shoal.v1.Locks/GetUnlockKey", Who::Admin, ServedBy::Leader).handing_out("the unlock key"),
    rule("/shoal.v1.Locks/RotateUnlockKey", Who::Admin, ServedBy::Leader),
];
