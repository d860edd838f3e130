//! Health signals and load history. The handlers limit users to their stacks.

use super::rule::{Rule, ServedBy, Who, read};

pub(super) const RULES: &[Rule] = &[
    read("/shoal.v1.Monitoring/GetHealthSignals", Who::Viewer, ServedBy::Leader).by_stack(),
    read("/shoal.v1.Monitoring/GetLoadHistory", Who::Viewer, ServedBy::Leader).by_stack(),
    read("/shoal.v1.Monitoring/CheckDataPath", Who::Admin, ServedBy::Leader),
    read("/shoal.v1.Monitoring/GetNodeLossForecast", Who::Viewer, ServedBy::Leader).by_stack(),
];
