//! The share of 5xx among a route's responses.

use crate::{
    Observed,
    causes::LostNodes,
    observed::is_global,
    problem::{Harm, Object, Problem},
};
use proto::{shell::quote_if_needed, wire::RouteResponses};
use std::collections::BTreeMap;

/// The period that nodes count responses over.
pub(crate) const WINDOW_MS: i64 = 5 * 60_000;

/// A share is significant with this many responses, or with this many errors.
const RESPONSES_MIN: u64 = 100;
const ERRORS_MIN: u64 = 20;
/// With less traffic, this many errors suffice if they are at least half of the responses and no success has followed.
const LOW_TRAFFIC_ERRORS_MIN: u64 = 3;
/// Errors have ended after so many successes that this many more were expected. That happens by chance in under 1% of samples.
const MISSING_ERRORS: u64 = 5;

/// The responses of a route on all nodes.
#[derive(Default)]
struct Counts {
    total: u64,
    /// On nodes where the errors have not ended.
    errors: u64,
    /// On nodes without a success since.
    latest_errors: u64,
}

impl Counts {
    fn add(&mut self, node: &RouteResponses) {
        let successes = node.successes_since_error;
        self.total = self.total.saturating_add(node.total);
        if successes.saturating_mul(node.errors)
            < node.total.saturating_sub(successes).saturating_mul(MISSING_ERRORS)
        {
            self.errors = self.errors.saturating_add(node.errors);
        }
        if successes == 0 {
            self.latest_errors = self.latest_errors.saturating_add(node.errors);
        }
    }

    fn exceeds(&self, percent: u32) -> bool {
        let is_significant = self.total >= RESPONSES_MIN
            || self.errors >= ERRORS_MIN
            || self.latest_errors >= self.total.div_ceil(2).max(LOW_TRAFFIC_ERRORS_MIN);
        is_significant && self.errors.saturating_mul(100) > self.total.saturating_mul(u64::from(percent))
    }
}

pub(super) fn problems(observed: &Observed, lost: &LostNodes<'_>) -> Vec<Problem> {
    let mut routes = BTreeMap::<_, Counts>::new();
    for it in observed.signals.nodes.values().flat_map(|node| &node.routes) {
        routes.entry((it.service_id.as_str(), it.host.as_str(), it.path.as_str())).or_default().add(it);
    }
    routes.retain(|_, counts| counts.exceeds(observed.thresholds().errors));
    let problems = routes.into_iter().filter_map(|((id, host, path), Counts { total, errors, .. })| {
        let service = observed.live_services().find(|service| service.id == id)?;
        // The counts outlive a route.
        let mut own = observed.routes.routes.iter().filter(|it| it.service_id == id);
        let listed = own.find(|it| it.route.as_ref().is_some_and(|route| route.host == host))?;
        // A service that was scaled to zero by hand is meant to be unavailable.
        if service.desired_tasks == 0 && !is_global(service) && !listed.idle {
            return None;
        }
        let path = path.trim_end_matches('/');
        let reason = format!("{errors} of {total} responses of {host}{path} in 5 minutes were 5xx");
        let command = format!("shoal route logs --status 5xx {}", quote_if_needed(host));
        Some(
            Object::service(service)
                .problem(Harm::Outage, reason, &command)
                .caused_by(lost.of_errors(service)),
        )
    });
    problems.collect()
}
