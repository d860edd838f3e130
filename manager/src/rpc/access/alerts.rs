//! Alerts. Channels need an admin, because managers connect to their URLs.

use super::rule::{Rule, ServedBy, Who, read, rule};
use std::time::Duration;

/// Outlasts an attempt to deliver to a slow mail server.
const TEST_TIMEOUT: Duration = Duration::from_secs(12 * 60);

pub(super) const RULES: &[Rule] = &[
    rule("/shoal.v1.Alerts/CreateAlertChannel", Who::Admin, ServedBy::Leader),
    rule("/shoal.v1.Alerts/RemoveAlertChannel", Who::Admin, ServedBy::Leader),
    rule("/shoal.v1.Alerts/TestAlertChannel", Who::Admin, ServedBy::Leader).within(TEST_TIMEOUT),
    rule("/shoal.v1.Alerts/SetAlertThresholds", Who::Admin, ServedBy::Leader),
    read("/shoal.v1.Alerts/ListAlerts", Who::Viewer, ServedBy::Leader).by_stack(),
    rule("/shoal.v1.Alerts/SilenceAlerts", Who::Operator, ServedBy::Leader).by_stack(),
];
