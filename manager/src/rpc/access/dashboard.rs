//! The hosted dashboard. A tunnel grants nothing: each HTTP request in it needs a user's login.

use super::rule::{Rule, ServedBy, Who, rule, stream};

pub(super) const RULES: &[Rule] = &[
    rule("/shoal.v1.DashboardLogin/CreateLoginLink", Who::Viewer, ServedBy::Leader).by_stack(),
    rule("/shoal.v1.DashboardLogin/RedeemLoginCode", Who::Manager, ServedBy::Leader),
    stream("/shoal.v1.DashboardRelay/Tunnel", Who::Node, ServedBy::Here),
];
