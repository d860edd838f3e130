//! What managers, and nodes that come and go, say to the group.

use super::rule::{Rule, ServedBy, Who, read, rule, stream};
use std::time::Duration;

/// A newcomer first gets all that the others have.
const MEMBERSHIP_TIME_MAX: Duration = Duration::from_secs(120);

pub(super) const RULES: &[Rule] = &[
    rule("/shoal.v1.Membership/Leave", Who::Node, ServedBy::Leader).within(MEMBERSHIP_TIME_MAX),
    rule("/shoal.v1.Membership/HandOver", Who::Node, ServedBy::Leader),
    rule("/shoal.v1.Membership/JoinGroup", Who::Manager, ServedBy::Leader).within(MEMBERSHIP_TIME_MAX),
    rule("/shoal.v1.Raft/Append", Who::Manager, ServedBy::Here),
    stream("/shoal.v1.Raft/AppendEach", Who::Manager, ServedBy::Here),
    rule("/shoal.v1.Raft/Vote", Who::Manager, ServedBy::Here),
    rule("/shoal.v1.Raft/InstallSnapshot", Who::Manager, ServedBy::Here),
    read("/shoal.v1.Raft/Canvass", Who::Manager, ServedBy::Here),
    rule("/shoal.v1.Raft/TakeOver", Who::Manager, ServedBy::Here),
];
