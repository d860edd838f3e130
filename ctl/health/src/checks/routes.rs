//! The `Routes` check.

use super::responses;
use crate::{
    Observed,
    causes::LostNodes,
    problem::{Check, Harm, Object},
    wording::{counted, missing_proxies, why_skipped},
};
use proto::model::edge::EDGE_SERVICE;

/// Checks that all routes are served. Returns `None` if there are none.
pub(crate) fn check(observed: &Observed, lost: &LostNodes<'_>) -> Option<Check> {
    let listed = &observed.routes;
    if listed.routes.is_empty() && listed.skipped.is_empty() {
        return None;
    }
    let object = |name: &str| {
        observed
            .service_named(name)
            .map_or_else(|| Object::new("service", name, "", "routes"), Object::service)
    };
    let mut problems = responses::problems(observed, lost);
    let errors = match problems.len() {
        0 => String::new(),
        count => format!(", {count} returning 5xx errors"),
    };
    for router in &listed.skipped {
        problems.push(object(&router.service).problem(Harm::Degraded, why_skipped(router), "shoal route ls"));
    }
    if !listed.edge_dns_error.is_empty() {
        let error = listed.edge_dns_error.clone();
        problems.push(object(EDGE_SERVICE).problem(Harm::Degraded, error, "shoal dns zone ls"));
    }
    let (running, desired) = (listed.proxies_running, listed.proxies_desired);
    if let Some(reason) = missing_proxies(listed) {
        let harm = if running == 0 { Harm::Outage } else { Harm::Degraded };
        // If a proxy fails on a ready node, the problem of its service keeps this one out of the lost node's incident.
        problems.push(object(EDGE_SERVICE).problem(harm, reason, "").caused_by(lost.latest()));
    }
    let note = if running == 1 { "; all routes depend on one proxy" } else { "" };
    let summary = format!(
        "{}{errors}, {running} of {desired} proxies running{note}",
        counted(listed.routes.len(), "route")
    );
    Some(Check::new(summary, problems))
}
