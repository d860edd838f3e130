//! The leader's loop over running releases.

use super::{
    Started,
    batch::{self, Batch},
    order, rollback, route_check,
    verdict::{self, Verdict},
};
use crate::{
    Decision, authz,
    decision::unchanged,
    moment::Moment,
    requests::{
        safe_rollback::holds_newer_data,
        stack::{Applied, NewIds},
    },
    stacks,
    state::{
        Change, Expect, ObjectId, State, Transaction,
        derived::health_grace::has_starting_writer,
        records::releases::{Failure, Origin, Outcome, Phase, Progress, Release, RouteCheck},
    },
};
use proto::model::{IdSource, Name, Service, Stack, Timestamp};
use std::{collections::BTreeMap, time::Duration};

/// How long tasks must stay ready if no rollout monitors them, unless `monitor` is shorter. One that cannot start exits sooner.
const STABLE: Duration = Duration::from_secs(1);

/// Advances every running release.
pub(crate) fn decide(state: &State, moment: Moment, ids: &mut dyn IdSource) -> Decision {
    let mut decision = Decision::default();
    for stack in state.stacks().filter(|stack| !stack.removing) {
        stop_abandoned_steps(state, stack, moment.now, &mut decision);
        let Some(release) = state.latest_release(stack.id).filter(|it| it.is_running()) else { continue };
        let Some(transaction) = (Driver { state, stack, release, moment }).next(ids, &mut decision) else {
            continue;
        };
        let changes_other_objects = transaction.changes.len() > 1;
        decision.transactions.push(transaction);
        // Another stack's batch could conflict with this one, so it is decided in the next round.
        if changes_other_objects {
            break;
        }
    }
    decision
}

/// Limits the attempts of the last deployment's steps after another service has failed it, or a rollback has superseded it.
fn stop_abandoned_steps(state: &State, stack: &Stack, now: Timestamp, decision: &mut Decision) {
    let last = state.releases(stack.id).iter().rfind(|it| it.restores.is_none());
    let Some(release) = last.filter(|it| it.options.is_ordered && !it.is_running() && !it.has_succeeded())
    else {
        return;
    };
    for (name, phase) in &release.progress.services {
        if let Phase::Applied { revision, .. } = *phase
            && order::is_step(&release.spec, name)
            && let Some(step) = state.service_named(name).filter(|it| it.revision.number == revision)
            && let Verdict::Failed(reason) =
                verdict::judge(state, &release.spec, step, revision, release.created_at)
        {
            decision.propose(unchanged(step), verdict::stop_step(state, step, &reason, now));
        }
    }
}

struct Driver<'a> {
    state: &'a State,
    stack: &'a Stack,
    release: &'a Release,
    moment: Moment,
}

impl Driver<'_> {
    fn next(&self, ids: &mut dyn IdSource, decision: &mut Decision) -> Option<Transaction> {
        let Self { state, release, moment, .. } = *self;
        let mut progress = release.progress.clone();
        for (name, phase) in &mut progress.services {
            match self.advance(name, *phase, decision) {
                Ok(next) => *phase = next,
                Err(reason) => return Some(self.fail(name, reason, ids)),
            }
        }
        if progress.services.values().all(|phase| *phase == Phase::Done) {
            let timeout = |since: Timestamp| moment.due(since + route_check::TIMEOUT, route_check::TIMEOUT);
            match &release.progress.route_check {
                Some(RouteCheck::Pending) => progress.route_check = Some(RouteCheck::Counting(moment.now)),
                Some(RouteCheck::Counting(since)) if timeout(*since) > moment.now => {
                    decision.wake(timeout(*since))
                }
                Some(RouteCheck::Failed { service, reason }) => {
                    return Some(self.fail(service, reason.clone(), ids));
                }
                None | Some(RouteCheck::Counting(_) | RouteCheck::Passed) => {
                    progress.end = Some((moment.now, Outcome::Succeeded));
                }
            }
        }
        if progress != release.progress {
            return Some(self.with_progress(Transaction::default(), progress));
        }
        let ready = batch::ready(state, release);
        let first = ready.first()?;
        let batch =
            Batch { state, release, contents: None, ids: &NewIds::draw(&release.spec, ids), now: moment.now };
        let reason = match batch.apply(&ready) {
            Ok((_, progress)) if progress == release.progress => return None,
            Ok((applied, progress)) => match self.authorize(&applied) {
                Ok(()) => return Some(self.with_progress(applied.transaction, progress)),
                Err(reason) => reason,
            },
            Err(problems) => problems.to_string(),
        };
        Some(self.fail(first, format!("its update cannot be applied: {reason}"), ids))
    }

    /// Returns a service's next phase, or why it has failed.
    fn advance(&self, name: &Name, phase: Phase, decision: &mut Decision) -> Result<Phase, String> {
        let Self { state, stack, release, moment } = *self;
        let Phase::Applied { revision, since, ready_since } = phase else { return Ok(phase) };
        let Some(service) = state.service_named(name) else { return Err("it was removed".to_owned()) };
        if stack.waiting.contains(&service.id) {
            return Ok(phase);
        }
        let mut has_elapsed = |from: Timestamp, span: Duration| {
            let due = moment.due(from + span, span);
            if due > moment.now {
                decision.wake(due);
            }
            due <= moment.now
        };
        let (since, config) = (since.unwrap_or(moment.now), &service.spec.update);
        let ready_since = match verdict::judge(state, &release.spec, service, revision, release.created_at) {
            Verdict::Done => return Ok(Phase::Done),
            Verdict::Failed(reason) => return Err(reason),
            Verdict::InProgress => None,
            Verdict::Ready => {
                let from = ready_since.unwrap_or(moment.now);
                if has_elapsed(from, config.monitor.min(STABLE)) {
                    return Ok(Phase::Done);
                }
                Some(from)
            }
            Verdict::Starting => {
                let from =
                    service.rollout.as_ref().and_then(|it| it.ended_at).map_or(since, |at| at.max(since));
                if !config.progress_deadline.is_zero() && has_elapsed(from, config.progress_deadline) {
                    return Err(verdict::late(state, service));
                }
                None
            }
        };
        Ok(Phase::Applied { revision, since: Some(since), ready_since })
    }

    /// Ends the release, and starts the rollback that it asked for.
    fn fail(&self, name: &Name, reason: String, ids: &mut dyn IdSource) -> Transaction {
        let Self { state, release, moment, .. } = *self;
        let mut failure = Failure { service: name.clone(), reason, task: None, rolled_back_by: None };
        let mut transaction = Transaction::default();
        if let Some(service) = state.service_named(name).filter(|_| !release.withholds(name)) {
            failure.task =
                verdict::last_failed_task(state, service, release.created_at.min(service.updated_at));
            if release.options.is_ordered && order::is_step(&release.spec, name) {
                transaction.expect.extend(unchanged(service));
                transaction.changes = verdict::stop_step(state, service, &failure.reason, moment.now);
            }
        }
        if release.options.rollback_on_failure {
            match self.roll_back(name, ids) {
                Ok((started, kept)) => {
                    failure.rolled_back_by = started.release;
                    for (service, why) in kept {
                        failure.reason += &format!("; the rollback skips {service}, which {why}");
                    }
                    transaction.expect.extend(started.transaction.expect);
                    transaction.changes.extend(started.transaction.changes);
                }
                Err(cause) => failure.reason += &format!("; the stack was not rolled back: {cause}"),
            }
        }
        let user = release.origin.user.as_ref().and_then(|(id, _)| state.user(*id));
        if let Some(redaction) = user.and_then(|user| authz::Redaction::new(user, state, &[])) {
            failure.reason = redaction.apply(&failure.reason);
        }
        let end = Some((moment.now, Outcome::Failed(failure)));
        self.with_progress(transaction, Progress { end, ..release.progress.clone() })
    }

    /// Returns the rollback after the failure of a service, and the services that it skips with the reasons.
    fn roll_back(
        &self,
        failed: &Name,
        ids: &mut dyn IdSource,
    ) -> Result<(Started, BTreeMap<Name, &'static str>), String> {
        let Self { state, stack, release, moment } = *self;
        if release
            .spec
            .services
            .iter()
            .any(|one| one.spec.name == *failed && one.spec.update.forbids_rollback())
        {
            return Err(format!("{failed} has its own failure_action"));
        }
        if !release.withholds(failed) && state.service_named(failed).is_none_or(|it| it.removing) {
            return Err(format!("that would create {failed} again"));
        }
        if let Some(writer) = route_check::unprobed_writer(state, release) {
            return Err(format!("{writer} has no health check, and may be importing or recovering data"));
        }
        let target = rollback::target(state, stack, None).map_err(|error| error.to_string())?;
        let why_kept = |service: &Service| {
            let restored = target.spec.services.iter().find(|one| one.spec.name == service.spec.name);
            if verdict::runs_once(&release.spec, &service.spec) {
                None
            } else if has_starting_writer(state, service) {
                Some("may be importing or recovering data")
            } else {
                holds_newer_data(state, service, &restored?.spec)
                    .then_some("has data that the old version may lack or not read")
            }
        };
        let kept: BTreeMap<Name, &'static str> = stacks::services_of(state, stack)
            .filter_map(|it| Some((it.spec.name.clone(), why_kept(it)?)))
            .collect();
        let cause = format!("release {} failed", release.number);
        let origin = Origin { message: cause.clone(), ..release.origin.clone() };
        // A service that the release never reached keeps what users have changed by command.
        let untouched = release
            .progress
            .services
            .keys()
            .filter(|name| release.withholds(name) && target.number + 1 == release.number);
        let skipped = kept.keys().chain(untouched).cloned().collect();
        let mut started = rollback::restore(state, stack, target, &skipped, origin, ids, moment.now)
            .map_err(|error| error.to_string())?;
        self.authorize(&started.whole)?;
        for change in &mut started.transaction.changes {
            if let Change::PutService(restored) = change
                && restored.spec.name == *failed
                && state.service(restored.id).is_some_and(|it| it.task_version != restored.task_version)
                && let Some(rollout) = &mut restored.rollout
            {
                rollout.cause = Some(cause.clone());
            }
        }
        Ok((started, kept))
    }

    /// Checks changes against the current permissions of the release's user.
    fn authorize(&self, applied: &Applied) -> Result<(), String> {
        let Some((id, name)) = &self.release.origin.user else { return Ok(()) };
        let user = self.state.user(*id);
        let user = user.ok_or_else(|| format!("user {name} no longer has access: deploy again"))?;
        authz::check(user, self.state, &applied.state, &applied.transaction.changes)
            .map_err(|denied| denied.to_string())
    }

    fn with_progress(&self, mut transaction: Transaction, progress: Progress) -> Transaction {
        let Stack { id: stack, version, .. } = *self.stack;
        transaction.expect.push(Expect { object: ObjectId::Stack(stack), version });
        // It applies to the latest release, so it precedes the start of a rollback.
        transaction.changes.insert(0, Change::SetReleaseProgress { stack, progress: Box::new(progress) });
        transaction
    }
}
