//! Failure of an update whose new tasks respond with more 5xx than the old ones, or more slowly during a canary step.
//!
//! The leader counts the responses that the proxies report, for every routed service and task version, also between updates: a
//! stop-first update of one replica has no old task left to compare with. The counts are not replicated. A new leader starts from
//! zero, and takes the old tasks to have had no errors if none of them is left.

use super::{
    judge::WRITER_KEPT,
    latency::{self, Latencies},
    revisions,
    view::View,
};
use crate::{
    Decision,
    queries::watched_image::failure_action,
    state::{
        Change, Expect, ObjectId, State, Transaction,
        derived::{health_grace::has_starting_writer, services::runs_beside},
    },
};
use proto::model::{
    FailureAction, Rollout, RolloutConfig, RolloutState, Service, ServiceId, SlotProgress, Timestamp,
    rollout::MAX_ERROR_RISE,
};
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

/// The minimum number of responses from which a share of errors is judged.
pub(crate) const RESPONSES_MIN: u64 = 20;

/// The minimum number of errors of the new tasks for a failure.
const ERRORS_MIN: u64 = 5;

/// The number of errors that suffices before there are [`RESPONSES_MIN`] responses.
const ERRORS_EARLY: u64 = RESPONSES_MIN / 2;

/// The number of standard errors by which the new share must exceed the old one. It is high because the test is repeated with every
/// report.
const Z_MIN: f64 = 3.0;

/// The minimum length of half a [`Window`], and its minimum number of responses.
const HALF_WINDOW: Duration = Duration::from_secs(30);
const HALF_WINDOW_RESPONSES: u64 = 100;

/// The time that is added to the default monitor period, at most, while there are too few responses.
const EXTRA_MONITOR: Duration = Duration::from_secs(10);

/// An update waits for responses only if the service had [`RESPONSES_MIN`] of them within this time.
const RECENT: Duration = Duration::from_secs(60);

/// A count of responses.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Responses {
    /// All responses.
    pub total: u64,
    /// Those with status 5xx, including failures to reach the task.
    pub errors: u64,
    /// Their times to the response headers.
    pub latencies: Latencies,
}

/// The recent responses of all routed services.
#[derive(Debug, Default)]
pub struct ErrorRates(BTreeMap<ServiceId, Versions>);

/// The recent responses of one service's present and previous task version.
#[derive(Debug, Default)]
struct Versions {
    windows: BTreeMap<u64, Window>,
    /// The start and task version of the update that is being judged.
    judged: Option<(Timestamp, u64)>,
    /// The times of the last [`RESPONSES_MIN`] responses, newest first.
    latest: VecDeque<Timestamp>,
    /// The start of a canary step, and the new tasks' response times in its second half. The first half warms them up.
    step: Option<(Timestamp, Latencies)>,
}

/// A sliding window of two halves. Only responses advance it, so that of a version without tasks keeps its last content.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Window {
    older: Responses,
    newer: Responses,
    newer_since: Timestamp,
}

impl ErrorRates {
    /// Adds responses of a service's tasks of one version. Returns whether an update of the service is being judged.
    pub fn record(
        &mut self,
        service: &Service,
        task_version: u64,
        responses: Responses,
        now: Timestamp,
    ) -> bool {
        let versions = self.0.entry(service.id).or_default();
        versions.follow(service);
        if is_relevant(service, task_version) && responses.total > 0 {
            let responses = Responses { errors: responses.errors.min(responses.total), ..responses };
            let empty = Window { newer_since: now, ..Window::default() };
            versions.windows.entry(task_version).or_insert(empty).add(responses, now);
            for _ in 0..responses.total.min(RESPONSES_MIN) {
                versions.latest.push_front(now);
            }
            versions.latest.truncate(RESPONSES_MIN as usize);
            if task_version == service.task_version
                && let Some((since, latencies)) = &mut versions.step
                && now.since(*since) >= service.spec.update.step_length() / 2
            {
                *latencies = latencies.plus(responses.latencies);
            }
        }
        versions.judged.is_some()
    }

    /// Returns whether a service has enough recent responses to wait for more.
    pub(crate) fn has_traffic(&self, service: ServiceId, now: Timestamp) -> bool {
        self.0.get(&service).is_some_and(|versions| versions.has_traffic(now))
    }

    /// Drops the counts of services that are gone or have no route.
    pub fn prune(&mut self, state: &State) {
        self.0.retain(|id, _| state.service(*id).is_some_and(|service| service.spec.is_routed()));
    }

    /// Returns the failure action of each update whose share of errors has risen too far, and starts or ends waits for responses.
    pub fn judge(&mut self, state: &State, now: Timestamp) -> Vec<Transaction> {
        let mut transactions = Vec::new();
        for (&id, versions) in self.0.iter_mut().filter(|(_, versions)| versions.judged.is_some()) {
            let Some(service) = state.service(id) else { continue };
            versions.follow(service);
            let change = match versions.cause(service).and_then(|cause| fail(state, service, &cause, now)) {
                Some(failed) => Some(Change::PutService(Box::new(failed))),
                None => versions.change_of_wait(service, now),
            };
            let Some(change) = change else { continue };
            transactions.push(Transaction {
                expect: vec![Expect { object: ObjectId::Service(id), version: service.version }],
                changes: vec![change],
            });
        }
        transactions
    }
}

impl Versions {
    fn has_traffic(&self, now: Timestamp) -> bool {
        self.latest.get(RESPONSES_MIN as usize - 1).is_some_and(|at| now.since(*at) <= RECENT)
    }

    /// Drops versions that the service no longer has. An update that begins or resumes is judged by its responses from then on.
    fn follow(&mut self, service: &Service) {
        let judged = judged_update(service).map(|rollout| (rollout.started_at, service.task_version));
        if judged.is_some() && judged != self.judged {
            self.windows.remove(&service.task_version);
        }
        self.judged = judged;
        let step = judged_update(service).and_then(|rollout| rollout.step).map(|step| step.since);
        if step != self.step.map(|(since, _)| since) {
            self.step = step.map(|since| (since, Latencies::default()));
        }
        self.windows.retain(|version, _| is_relevant(service, *version));
    }

    /// Returns the change of [`Rollout::awaits_responses`], if one is due.
    fn change_of_wait(&self, service: &Service, now: Timestamp) -> Option<Change> {
        let (rollout, config) = (judged_update(service)?, &service.spec.update);
        let may_wait = config.monitor == RolloutConfig::default().monitor
            && config.failure_action != FailureAction::Continue
            && runs_beside(service).is_none()
            && config.max_error_rise != Some(100);
        let has_too_few =
            self.windows.get(&service.task_version).is_none_or(|it| it.sum().total < RESPONSES_MIN);
        let awaits_responses = may_wait && has_too_few && (self.has_traffic(now) || rollout.awaits_responses);
        (awaits_responses != rollout.awaits_responses).then(|| Change::PutRollout {
            service: service.id,
            rollout: Box::new(Rollout { awaits_responses, ..rollout.clone() }),
        })
    }

    /// Returns the cause of the update's failure, if it has failed.
    fn cause(&self, service: &Service) -> Option<String> {
        let (_, task_version) = self.judged?;
        let of = |version: u64| self.windows.get(&version).map(Window::sum).unwrap_or_default();
        let (new, old) = (of(task_version), of(service.previous.as_ref()?.task_version));
        let max_rise = service.spec.update.max_error_rise.unwrap_or(MAX_ERROR_RISE);
        let errors = has_risen(new, old, max_rise).then(|| {
            let baseline = match old.total {
                0 => "no responses of the old tasks".to_owned(),
                total => format!("{:.1}% of {total} of the old tasks", old.percent()),
            };
            format!(
                "5xx responses: {:.1}% of {} responses of the new tasks, compared with {baseline} \
                 (--update-max-error-rise {max_rise})",
                new.percent(),
                new.total
            )
        });
        errors.or_else(|| latency::regression(self.step?.1, old.latencies, max_rise))
    }
}

impl Window {
    pub(crate) fn add(&mut self, responses: Responses, now: Timestamp) {
        if now.since(self.newer_since) >= HALF_WINDOW && self.newer.total >= HALF_WINDOW_RESPONSES {
            *self = Self { older: self.newer, newer: Responses::default(), newer_since: now };
        }
        self.newer = self.newer.plus(responses);
    }

    pub(crate) fn sum(&self) -> Responses {
        self.older.plus(self.newer)
    }
}

impl Responses {
    /// Returns a count without response times.
    pub fn new(total: u64, errors: u64) -> Self {
        Self { total, errors, latencies: Latencies::default() }
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        Self {
            total: self.total.saturating_add(other.total),
            errors: self.errors.saturating_add(other.errors),
            latencies: self.latencies.plus(other.latencies),
        }
    }

    /// Returns the percentage of errors; zero without responses.
    pub(crate) fn percent(self) -> f64 {
        100.0 * self.errors as f64 / self.total.max(1) as f64
    }
}

/// Returns the time until which an update whose slots are all done still waits for responses, if it does.
pub(super) fn awaited_until(view: &View<'_>) -> Option<Timestamp> {
    let until = view.rollout.awaits_responses.then(|| ends_of_monitoring(view).into_iter().max())??;
    (until > view.moment.now).then_some(until)
}

/// Returns whether an update replaces no further slot, because the responses of its first new tasks are not judged yet.
pub(super) fn holds_batches(view: &View<'_>, decision: &mut Decision) -> bool {
    if !view.rollout.awaits_responses {
        return false;
    }
    match ends_of_monitoring(view).into_iter().min() {
        Some(until) if until <= view.moment.now => false,
        until => {
            until.into_iter().for_each(|at| decision.wake(at));
            true
        }
    }
}

/// Returns, for each slot that is done, the time at which its extended monitor period ends.
fn ends_of_monitoring(view: &View<'_>) -> Vec<Timestamp> {
    let end = |progress: &SlotProgress| match *progress {
        SlotProgress::Done { at, .. } => Some(view.moment.due(at + EXTRA_MONITOR, EXTRA_MONITOR)),
        _ => None,
    };
    view.begun().iter().filter_map(|(_, progress)| end(progress)).collect()
}

fn is_relevant(service: &Service, task_version: u64) -> bool {
    task_version == service.task_version
        || service.previous.as_ref().is_some_and(|previous| previous.task_version == task_version)
}

/// Returns the service's update if it is in progress, which includes its monitor period, or awaits promotion.
fn judged_update(service: &Service) -> Option<&Rollout> {
    let (rollout, previous) = (service.rollout.as_ref()?, service.previous.as_ref()?);
    let is_judged = matches!(rollout.state, RolloutState::Updating | RolloutState::Held)
        && !service.removing
        && previous.task_version != service.task_version
        // A later start is that of a completed update, reopened for a node that it left out.
        && rollout.started_at <= service.revision.since;
    is_judged.then_some(rollout)
}

/// Returns whether the share of errors has risen by more than `max_rise` percentage points, and by more than chance.
pub(crate) fn has_risen(new: Responses, old: Responses, max_rise: u8) -> bool {
    let rise = new.percent() - old.percent();
    let errors_min = if new.total < RESPONSES_MIN { ERRORS_EARLY } else { ERRORS_MIN };
    if new.errors < errors_min || rise <= f64::from(max_rise) {
        return false;
    }
    // The two-proportion z-test. Without it, a service that always has many errors would fail most updates by sampling noise.
    let pooled = new.plus(old).percent();
    let variance = pooled * (100.0 - pooled) * (1.0 / new.total as f64 + 1.0 / old.total.max(1) as f64);
    old.total < RESPONSES_MIN || rise * rise >= Z_MIN * Z_MIN * variance
}

/// Returns the service after its failure action; `None` if that is to continue.
fn fail(state: &State, service: &Service, cause: &str, now: Timestamp) -> Option<Service> {
    let message = match failure_action(service, &service.spec.update) {
        FailureAction::Continue => return None,
        FailureAction::Rollback if has_starting_writer(state, service) => {
            format!("update paused due to {cause}; {WRITER_KEPT}")
        }
        FailureAction::Rollback => {
            return revisions::roll_back(service, now, format!("update rolled back due to {cause}"), None);
        }
        FailureAction::Pause => format!("update paused due to {cause}"),
    };
    let paused =
        Rollout { state: RolloutState::Paused, ended_at: Some(now), message, ..service.rollout.clone()? };
    Some(Service { rollout: Some(paused), ..service.clone() })
}
