//! Image builds. The handlers limit users to their stacks, and check entitlements.

use super::rule::{Rule, ServedBy, Who, read, rule, stream};
use std::time::Duration;

/// Measuring or removing a large cache can take minutes.
const CACHE_TIMEOUT: Duration = Duration::from_secs(3600);

pub(super) const RULES: &[Rule] = &[
    stream("/shoal.v1.Builds/Build", Who::Operator, ServedBy::Here).by_stack(),
    read("/shoal.v1.Builds/ListBuildCache", Who::Operator, ServedBy::Here).by_stack().within(CACHE_TIMEOUT),
    rule("/shoal.v1.Builds/PruneBuildCache", Who::Operator, ServedBy::Here).by_stack().within(CACHE_TIMEOUT),
    stream("/shoal.v1.BuildRelay/RelayBuild", Who::Manager, ServedBy::Here),
    read("/shoal.v1.BuildRelay/RelayListCache", Who::Manager, ServedBy::Here).within(CACHE_TIMEOUT),
    rule("/shoal.v1.BuildRelay/RelayPruneCache", Who::Manager, ServedBy::Here).within(CACHE_TIMEOUT),
];
