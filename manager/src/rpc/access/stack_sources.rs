//! The sources of stacks. The handlers limit users to their stacks.

use super::rule::{Rule, ServedBy, Who, read, rule};
use std::time::Duration;

/// A dry run checks out the repository.
const EDIT_TIMEOUT: Duration = Duration::from_secs(5 * 60);

pub(super) const RULES: &[Rule] = &[
    rule("/shoal.v1.StackSources/FollowStack", Who::Operator, ServedBy::Leader).by_stack(),
    rule("/shoal.v1.StackSources/UnfollowStack", Who::Operator, ServedBy::Leader).by_stack(),
    rule("/shoal.v1.StackSources/SyncStack", Who::Operator, ServedBy::Leader).by_stack(),
    read("/shoal.v1.StackSources/PlanRun", Who::Operator, ServedBy::Leader).by_stack().within(EDIT_TIMEOUT),
    read("/shoal.v1.StackSources/PollStack", Who::Operator, ServedBy::Leader).by_stack(),
    rule("/shoal.v1.StackSources/EditStack", Who::Operator, ServedBy::Leader).by_stack().within(EDIT_TIMEOUT),
    read("/shoal.v1.StackSources/GetStackSource", Who::Viewer, ServedBy::Leader).by_stack(),
    read("/shoal.v1.StackSources/ListStackSources", Who::Viewer, ServedBy::Leader).by_stack(),
];
