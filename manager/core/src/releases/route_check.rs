//! Failure of a release after which a route of its stack responds with more 5xx.
//!
//! An update judges only its own service's routes, but PHP-FPM or a database fails through those of another service. Responses during
//! the release count for neither side: the restart of a database must not cause its downgrade.
//!
//! The counts are not replicated. A new leader has no baseline, and lets a running release pass.

use super::verdict;
use crate::{
    state::{
        Change, Expect, ObjectId, State, Transaction,
        derived::{claims::named_sources, health_grace::is_writable_data},
        records::releases::{Progress, Release, RouteCheck},
    },
    updater::error_rates::{ErrorRates, RESPONSES_MIN, Responses, Window, has_risen},
};
use proto::model::{
    FailureAction, Mount, MountKind, Name, Service, ServiceId, ServiceSpec, Timestamp,
    rollout::MAX_ERROR_RISE,
};
use std::{collections::BTreeMap, time::Duration};

/// The maximum time that a release waits for responses after its last service is done.
pub(super) const TIMEOUT: Duration = Duration::from_secs(15);

/// The maximum age of the responses in a proxy's report.
const REPORT_LAG: Duration = Duration::from_secs(3);

/// The responses of the stacks' routed services, before and after a release.
#[derive(Debug, Default)]
pub struct RouteRates(BTreeMap<ServiceId, Counts>);

#[derive(Debug, Default)]
struct Counts {
    baseline: Window,
    /// The start of the last check, and the responses since.
    checked: Option<(Timestamp, Responses)>,
}

impl RouteRates {
    /// Adds responses of a service. Returns whether its stack has a running release.
    pub fn record(&mut self, state: &State, service: &Service, responses: Responses, now: Timestamp) -> bool {
        let Some(stack) = state.stack_with(&service.spec).filter(|_| responses.total > 0) else {
            return false;
        };
        let responses = Responses { errors: responses.errors.min(responses.total), ..responses };
        let counts = self.0.entry(service.id).or_default();
        // The errors of a broken release must not become the baseline of the next.
        let Some(release) =
            state.latest_release(stack.id).filter(|it| it.is_running() || it.has_broken_routes())
        else {
            counts.baseline.add(responses, now);
            return false;
        };
        if let Some(RouteCheck::Counting(since)) = release.progress.route_check
            && now >= since + REPORT_LAG
        {
            counts.checked = Some((since, counts.since(since).plus(responses)));
        }
        release.is_running()
    }

    /// Drops the counts of services that are gone or have no route.
    pub fn prune(&mut self, state: &State) {
        self.0.retain(|id, _| state.service(*id).is_some_and(|service| service.spec.is_routed()));
    }

    /// Requests, passes or fails the checks of running releases. Rollbacks are not checked.
    pub fn judge(&self, state: &State, rates: &ErrorRates, now: Timestamp) -> Vec<Transaction> {
        let stacks = state.stacks().filter(|stack| !stack.removing);
        let transactions = stacks.filter_map(|stack| {
            let release =
                state.latest_release(stack.id).filter(|it| it.is_running() && it.restores.is_none())?;
            let route_check = Some(self.next_stage(state, release, rates, now)?);
            let progress = Box::new(Progress { route_check, ..release.progress.clone() });
            Some(Transaction {
                expect: vec![Expect { object: ObjectId::Stack(stack.id), version: stack.version }],
                changes: vec![Change::SetReleaseProgress { stack: stack.id, progress }],
            })
        });
        transactions.collect()
    }

    fn next_stage(
        &self,
        state: &State,
        release: &Release,
        rates: &ErrorRates,
        now: Timestamp,
    ) -> Option<RouteCheck> {
        let mut routed = checked_specs(release).filter_map(|spec| {
            let id = state.service_named(&spec.name)?.id;
            let counts = self.0.get(&id).filter(|it| it.baseline.sum().total >= RESPONSES_MIN)?;
            Some((spec, counts, suspect(release, &spec.name)?, rates.has_traffic(id, now)))
        });
        let since = match release.progress.route_check {
            None => return routed.any(|(.., has_traffic)| has_traffic).then_some(RouteCheck::Pending),
            Some(RouteCheck::Counting(since)) => since,
            Some(RouteCheck::Pending | RouteCheck::Passed | RouteCheck::Failed { .. }) => return None,
        };
        let mut is_complete = true;
        for (spec, counts, service, has_traffic) in routed {
            let (new, old) = (counts.since(since), counts.baseline.sum());
            let max_rise = spec.update.max_error_rise.unwrap_or(MAX_ERROR_RISE);
            if has_risen(new, old, max_rise) {
                let reason = format!(
                    "5xx responses on the routes of {}: {:.1}% of {} after the release, compared with {:.1}% of {} \
                     before (x-max-error-rise: {max_rise})",
                    spec.name,
                    new.percent(),
                    new.total,
                    old.percent(),
                    old.total
                );
                return Some(RouteCheck::Failed { service, reason });
            }
            // A rise that is not significant yet may become so with more responses.
            let is_suspicious = new.percent() - old.percent() > f64::from(max_rise);
            is_complete &= !is_suspicious && (new.total >= RESPONSES_MIN || !has_traffic);
        }
        (is_complete && now >= since + REPORT_LAG).then_some(RouteCheck::Passed)
    }
}

impl Counts {
    /// Returns the responses of the check that started at `start`.
    fn since(&self, start: Timestamp) -> Responses {
        self.checked.filter(|(at, _)| *at == start).map(|(_, responses)| responses).unwrap_or_default()
    }
}

/// Returns the services of a release that have not turned the 5xx check off.
fn checked_specs(release: &Release) -> impl Iterator<Item = &ServiceSpec> {
    let specs = release.spec.services.iter().map(|one| &one.spec);
    specs.filter(|it| {
        it.update.failure_action != FailureAction::Continue && it.update.max_error_rise != Some(100)
    })
}

/// Returns another changed service that could break the routes of `routed`, preferring one that is not a step or job.
fn suspect(release: &Release, routed: &Name) -> Option<Name> {
    checked_specs(release)
        .filter(|spec| spec.name != *routed && release.progress.services.contains_key(&spec.name))
        .min_by_key(|spec| verdict::runs_once(&release.spec, spec))
        .map(|spec| spec.name.clone())
}

/// Returns a changed service whose slow start may have failed the check, and which a rollback could stop in a data migration.
///
/// It writes data, and neither a probe nor a route's port shows that it is ready. Files that a routed service mounts too, as nginx
/// does those of PHP-FPM, are not a database's.
pub(super) fn unprobed_writer<'a>(state: &State, release: &'a Release) -> Option<&'a Name> {
    let specs = || release.spec.services.iter().map(|one| &one.spec);
    let served: Vec<&str> =
        specs().filter(|it| it.is_routed()).flat_map(named_sources).map(|(source, _)| source).collect();
    let is_served = |mount: &Mount| match &mount.kind {
        MountKind::Bind { source, .. } | MountKind::Volume { name: Some(source), .. } => {
            served.contains(&source.as_str())
        }
        _ => false,
    };
    let is_unprobed = |name: &Name| {
        state.service_named(name).is_some_and(|service| {
            state.tasks_of(service.id).any(|task| task.is_runnable() && task.status.health.is_none())
        })
    };
    specs()
        .filter(|it| release.has_broken_routes() && release.progress.services.contains_key(&it.name))
        .filter(|it| !it.is_routed() && !it.mode.is_job() && is_unprobed(&it.name))
        .find(|it| it.task.container.mounts.iter().any(|mount| is_writable_data(mount) && !is_served(mount)))
        .map(|it| &it.name)
}
