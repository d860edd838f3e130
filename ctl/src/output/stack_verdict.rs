//! The rules for the end of a deployment's wait, from its release and the progress of its services.

use super::{
    progress::{Failure, Outcome},
    releases,
    stack_progress::Part,
};
use deployment::output::release_order;
use proto::wire::{Release, StackSpec, release::State};
use std::collections::BTreeMap;

/// How long the other services are watched after a failure, so that failures with the same cause are reported too.
const FURTHER_FAILURES_MS: i64 = 2_000;

/// A service of the deployment.
pub struct Member {
    /// Its name and progress.
    pub part: Part,
    /// Whether the release has applied its spec.
    pub is_applied: bool,
    /// Whether it is a step or a job, whose attempts the managers count.
    pub is_retried: bool,
    /// Whether its own `failure_action` is restoring its previous spec.
    pub is_rolling_back: bool,
    /// Whether its update waits for the promotion of another service.
    pub follows_promotion: bool,
    /// Whether there is a release, and it leaves the service as it is.
    pub is_unchanged: bool,
}

impl Member {
    /// Returns the outcome that its tasks show.
    pub fn outcome(&self) -> Option<&Outcome> {
        self.part.step.as_ref()?.outcome.as_ref()
    }

    /// Returns whether a failed attempt paused a step's rollout. That pause remains after a successful retry.
    fn is_paused_step(&self) -> bool {
        self.is_retried && matches!(self.outcome(), Some(Outcome::Failed(Failure { is_paused: true, .. })))
    }
}

/// The end of a wait.
#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The release has succeeded, and its services have converged.
    Converged,
    /// Only the promotion of a canary is missing.
    Held,
    /// The failures by service name. A superseded release has none.
    Failed(BTreeMap<String, Failure>),
}

/// The failures that a wait has seen.
#[derive(Debug, Default)]
pub struct Failures {
    /// Whether a failed service leaves the verdict to the running release, which may start a rollback.
    pub awaits_release: bool,
    /// The first failure of each service.
    pub by_service: BTreeMap<String, Failure>,
    /// The time at which to stop waiting for further failures, in Unix milliseconds.
    pub deadline_ms: Option<i64>,
}

impl Failures {
    /// Records new failures, and returns the verdict once there is one.
    pub fn verdict(
        &mut self,
        spec: &StackSpec,
        release: Option<&Release>,
        members: &[Member],
        now_ms: i64,
    ) -> Option<Verdict> {
        let state = release.map_or(State::Succeeded, Release::state);
        if state == State::Superseded {
            return Some(Verdict::Failed(BTreeMap::new()));
        }
        if state == State::Running && self.awaits_release {
            return success(spec, state, members);
        }
        for member in members.iter().filter(|it| {
            !it.is_unchanged && (!it.is_retried || (state == State::Succeeded && !it.is_paused_step()))
        }) {
            if let Some(Outcome::Failed(failure)) = member.outcome() {
                self.by_service.entry(member.part.name.clone()).or_insert_with(|| failure.clone());
            }
        }
        if self.by_service.is_empty() && state != State::Failed {
            return success(spec, state, members);
        }
        let cause = release.and_then(|release| release.failure.as_ref());
        let is_undone = release.and_then(releases::rolled_back_by).is_some();
        let is_restoring = cause.is_some_and(|cause| {
            members.iter().any(|it| it.is_rolling_back && it.part.name == cause.service)
        });
        let is_undecided =
            state == State::Running || members.iter().any(|it| it.is_applied && it.outcome().is_none());
        let deadline_ms = *self.deadline_ms.get_or_insert(now_ms + FURTHER_FAILURES_MS);
        if !is_undone && (is_restoring || (is_undecided && now_ms < deadline_ms)) {
            return None;
        }
        let mut failures = self.by_service.clone();
        if let Some(cause) = cause {
            let task = Some(cause.task_id.clone()).filter(|id| !id.is_empty());
            let failure = Failure { reason: cause.reason.clone(), task, is_paused: false };
            if is_undone {
                // The rollback has ended any pause, and has removed the new services.
                failures.clear();
            }
            failures.entry(cause.service.clone()).or_insert(failure);
        }
        Some(Verdict::Failed(failures))
    }
}

fn success(spec: &StackSpec, state: State, members: &[Member]) -> Option<Verdict> {
    let held = members.iter().filter(|member| matches!(member.outcome(), Some(Outcome::Held(_))));
    let held: Vec<&str> = held.map(|member| member.part.name.as_str()).collect();
    let is_done = |member: &Member| {
        let step = member.part.step.as_ref().filter(|_| member.is_applied);
        if step
            .is_some_and(|step| member.is_unchanged || state == State::Succeeded && step.lacks_only_nodes())
        {
            return true;
        }
        // A new service is applied at once, but its tasks wait for a held dependency too.
        if member.is_applied && (member.outcome().is_some() || state != State::Running) {
            member.is_paused_step() || matches!(member.outcome(), Some(Outcome::Converged | Outcome::Held(_)))
        } else {
            let depends_on = |name| release_order::with_dependencies(spec, &member.part.name).contains(name);
            held.iter().any(|name| member.follows_promotion || depends_on(*name))
        }
    };
    match (members.iter().all(is_done), held.is_empty()) {
        (false, _) => None,
        (true, false) => Some(Verdict::Held),
        (true, true) => (state == State::Succeeded).then_some(Verdict::Converged),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{progress::Step, stack_progress};
    use proto::wire::ReleaseFailure;

    fn failure(reason: &str) -> Failure {
        Failure { reason: reason.into(), task: None, is_paused: false }
    }

    fn failed(reason: &str) -> Option<Verdict> {
        Some(Verdict::Failed(BTreeMap::from([("app".to_owned(), failure(reason))])))
    }

    fn member(outcome: Option<Outcome>) -> Member {
        let part =
            Part { name: "app".into(), step: Some(Step { outcome, ..stack_progress::pending(1, "") }) };
        Member {
            part,
            is_applied: true,
            is_retried: false,
            is_rolling_back: false,
            is_unchanged: false,
            follows_promotion: false,
        }
    }

    fn crashed() -> Member {
        member(Some(Outcome::Failed(failure("crashed"))))
    }

    /// Returns the verdict after the wait for further failures.
    fn verdict(state: State, member: Member, awaits_release: bool) -> Option<Verdict> {
        let cause =
            ReleaseFailure { service: "app".into(), reason: "3 attempts".into(), ..Default::default() };
        let failure = (state == State::Failed).then_some(cause);
        let release = Release { state: state.into(), failure, ..Default::default() };
        let mut failures = Failures { awaits_release, deadline_ms: Some(0), ..Default::default() };
        failures.verdict(&StackSpec::default(), Some(&release), &[member], 0)
    }

    #[test]
    fn success_needs_a_successful_release_or_a_held_canary() {
        let converged = |state| verdict(state, member(Some(Outcome::Converged)), false);
        assert_eq!(
            [State::Running, State::Succeeded, State::Superseded].map(converged),
            [None, Some(Verdict::Converged), Some(Verdict::Failed(BTreeMap::new()))]
        );
        assert_eq!(
            verdict(State::Running, member(Some(Outcome::Held(String::new()))), false),
            Some(Verdict::Held)
        );
    }

    #[test]
    fn a_step_fails_only_with_its_release() {
        let step = |state| verdict(state, Member { is_retried: true, ..crashed() }, false);
        assert_eq!([State::Running, State::Failed].map(step), [None, failed("3 attempts")]);
    }

    #[test]
    fn a_step_succeeds_with_its_release_although_its_first_attempt_paused_the_rollout() {
        let paused = || member(Some(Outcome::Failed(Failure { is_paused: true, ..failure("paused") })));
        let step = |state| verdict(state, Member { is_retried: true, ..paused() }, false);
        assert_eq!([State::Running, State::Succeeded].map(step), [None, Some(Verdict::Converged)]);
    }

    #[test]
    fn a_new_service_behind_a_held_canary_ends_the_wait() {
        use proto::wire::{ServiceSpec, StackDependency, StackService};
        let service = |name: &str, depends_on| StackService {
            spec: Some(ServiceSpec { name: name.into(), ..Default::default() }),
            depends_on,
            ..Default::default()
        };
        let on_app = vec![StackDependency { service: "app".into(), ..Default::default() }];
        let spec = StackSpec {
            services: vec![service("app", Vec::new()), service("new", on_app)],
            ..Default::default()
        };
        let mut members = [member(Some(Outcome::Held(String::new()))), member(None)];
        members[1].part.name = "new".into();
        assert_eq!(success(&spec, State::Running, &members), Some(Verdict::Held));
        assert_eq!(success(&StackSpec::default(), State::Running, &members), None);
        (members[1].is_applied, members[1].follows_promotion) = (false, true);
        assert_eq!(success(&StackSpec::default(), State::Running, &members), Some(Verdict::Held));
    }

    #[test]
    fn a_service_fails_before_its_release_unless_a_rollback_may_follow() {
        assert_eq!(verdict(State::Running, crashed(), false), failed("crashed"));
        assert_eq!(verdict(State::Running, crashed(), true), None);
    }

    #[test]
    fn the_failed_services_own_rollback_is_waited_for() {
        assert_eq!(verdict(State::Failed, Member { is_rolling_back: true, ..member(None) }, false), None);
    }

    #[test]
    fn a_service_that_was_down_before_neither_fails_nor_delays_a_release() {
        use proto::wire::TaskState::{Pending, Starting};
        for down in [crashed(), member(None)] {
            assert_eq!(
                verdict(State::Succeeded, Member { is_unchanged: true, ..down }, false),
                Some(Verdict::Converged)
            );
        }
        let with_task = |state| {
            let mut member = member(None);
            member.part.step.as_mut().unwrap().lines[0].state = Some(state);
            verdict(State::Succeeded, member, false)
        };
        assert_eq!([Pending, Starting].map(with_task), [Some(Verdict::Converged), None]);
    }
}
