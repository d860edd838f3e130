//! Disruption budgets: how many tasks of a service may be taken down right now.
//!
//! A service that is to keep some of its tasks up has so many to spare as run beyond that number. Whoever takes a task
//! down before its replacement runs asks here first; a replacement that starts first costs nothing, nor does what does not
//! run. What fails by itself uses the budget up as well, so nothing else is taken down then; also if it fails between the
//! decision and its being committed: each transaction expects that as many can be spared then as it takes down. The state keeps
//! count of that (`state::served`), so neither a decision nor what is written of it grows with the service.

use super::slots::SlotTasks;
use crate::state::{
    Expect, ObjectId, State,
    derived::{services::spare, tasks::runs, volume_binding},
};
use proto::model::{RolloutConfig, RolloutOrder, Service, ServiceId, ServiceSpec, Task};

/// What may be taken down of a service.
pub(crate) struct Budget {
    service: ServiceId,
    /// How many slots; `None` is any number.
    spare: Option<usize>,
}

impl Budget {
    /// What the service can spare now.
    pub fn of(state: &State, service: &Service) -> Self {
        // The state's count of serving slots does not consider followers.
        let awaiting_followers = || match state.followers_of(&service.spec).is_empty() {
            true => 0,
            false => {
                let slots = super::slots::Slots::of(state, service.id);
                let available = slots.iter().filter(|slot| is_available(state, slot)).count();
                state.served(service.id).serving.saturating_sub(available)
            }
        };
        let spare = spare(state, service).map(|spare| spare.saturating_sub(awaiting_followers()));
        Self { service: service.id, spare }
    }

    /// Whether what is live in the slot may be replaced in that order; it is counted then. Gives what has to be so still
    /// when that is committed.
    pub fn grant(&mut self, state: &State, slot: &SlotTasks<'_>, order: RolloutOrder) -> Option<Vec<Expect>> {
        let Some(spare) = &mut self.spare else { return Some(Vec::new()) };
        if !is_available(state, slot) {
            // One that is about to run may be the only one that does by then.
            let unended = slot.live().filter(|task| !task.status.state.is_terminal());
            return Some(unended.map(as_seen).collect());
        }
        if order == RolloutOrder::StartFirst {
            return Some(Vec::new());
        }
        *spare = spare.checked_sub(1)?;
        Some(vec![Expect { object: ObjectId::Spare(self.service), version: 1 }])
    }

    /// How many tasks may still be taken down; `None` is any number.
    pub fn spare(&self) -> Option<usize> {
        self.spare
    }

    /// Whether nothing may be taken down.
    pub fn is_used_up(&self) -> bool {
        self.spare == Some(0)
    }
}

/// Expects that nothing has become of the task meanwhile.
pub(crate) fn as_seen(task: &Task) -> Expect {
    Expect { object: ObjectId::Task(task.id), version: task.version }
}

/// Whether somebody is served by the slot.
pub(crate) fn is_available(state: &State, slot: &SlotTasks<'_>) -> bool {
    slot.live().any(|task| serves(state, task))
}

/// Whether the task runs, and it and its followers are ready.
pub(crate) fn serves(state: &State, task: &Task) -> bool {
    runs(state, task) && task.status.is_ready() && super::followers::are_ready(state, task)
}

/// Why no update could ever take a task of a service down, though it would have to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stuck<'a> {
    /// The service has tasks stopped first.
    Order,
    /// Its tasks write to this volume, so the old one is stopped first whatever the order is.
    Volume(&'a str),
}

/// Returns whether a service's budget requires all of its replicas to be available.
pub(crate) fn covers_all_replicas(spec: &ServiceSpec) -> bool {
    let (Some(min), Some(replicas)) = (spec.min_available, spec.replicas_min()) else { return false };
    replicas > 0 && min.of(replicas as usize) >= replicas as usize
}

/// Whether the budget of a service leaves nothing to take down where tasks are stopped first.
pub(crate) fn stuck(spec: &ServiceSpec) -> Option<Stuck<'_>> {
    if !covers_all_replicas(spec) {
        return None;
    }
    let stops_first = |config: &&RolloutConfig| config.order == RolloutOrder::StopFirst;
    match volume_binding::single_writer_sources(spec).next() {
        Some(volume) => Some(Stuck::Volume(volume)),
        None => [&spec.update, &spec.rollback].iter().any(stops_first).then_some(Stuck::Order),
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        queries::budget::*,
        requests::service::Control,
        state::Change,
        testing::{BROKEN_IMAGE, TestHarness, node, service},
    };
    use proto::model::{
        Availability, HealthStatus, NodeId, RestartCondition, RolloutState, ServiceMode, TaskState,
        TaskStatus,
    };
    use std::time::Duration;

    fn harness(
        min: &str,
        change: impl FnOnce(crate::testing::ServiceBuilder) -> crate::testing::ServiceBuilder,
    ) -> (TestHarness, ServiceId, [NodeId; 2]) {
        let mut harness = TestHarness::new();
        let nodes = [harness.add(node(1)), harness.add(node(2))];
        let web = harness.create(change(service("web").replicas(4).parallelism(0).min_available(min)));
        harness.settle();
        (harness, web, nodes)
    }

    fn running(harness: &TestHarness, service: ServiceId) -> usize {
        harness.live(service).iter().filter(|task| task.status.state == TaskState::Running).count()
    }

    #[test]
    fn an_update_of_all_at_once_leaves_what_is_to_stay_up() {
        for (min, left) in [("3", 3), ("50%", 2), ("60%", 3), ("1", 1)] {
            let (mut harness, web, _) = harness(min, |web| web);
            harness.update_image(web, "app:2");
            harness.pass();
            assert_eq!(running(&harness, web), left, "{min}");
            harness.settle();
            assert!(harness.live(web).iter().all(|task| task.spec.task.container.image == "app:2"), "{min}");
        }
    }

    #[test]
    fn a_drain_and_an_update_together_leave_what_is_to_stay_up() {
        let (mut harness, web, [first, _]) = harness("3", |web| web);
        harness.drain(first);
        harness.update_image(web, "app:2");
        harness.pass();
        assert_eq!(running(&harness, web), 3);
        harness.settle();
        assert_eq!((running(&harness, web), harness.live(web).len()), (4, 4));
        assert!(harness.live(web).iter().all(|task| task.node != Some(first)));
    }

    #[test]
    fn what_a_drain_stops_at_its_deadline_uses_the_budget_of_other_drains_up() {
        for overdue in [0, 1] {
            let (mut harness, web, nodes) = harness("3", |web| web);
            harness.drain_within(nodes[overdue], Duration::from_secs(60));
            harness.drain(nodes[1 - overdue]);
            harness.now = harness.now + Duration::from_secs(61);
            harness.pass();
            assert_eq!(running(&harness, web), 2, "of the four, two had to go");
        }
    }

    #[test]
    fn a_service_that_shrinks_while_it_is_updated_keeps_up_what_is_to_stay() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let db = service("db").replicas(10).parallelism(0).volume("data").min_available("3");
        let db = harness.create(db);
        harness.settle();
        // Where there is data the highest slots go, though the others are being updated.
        harness.update(db, |spec| {
            spec.mode = ServiceMode::Replicated { replicas: 4 };
            spec.task.container.image = "app:2".into();
        });
        harness.pass();
        assert_eq!(running(&harness, db), 3);
    }

    #[test]
    fn what_failed_by_itself_uses_the_budget_up() {
        let (mut harness, web, _) = harness("3", |web| web);
        harness.fail_one(web);
        harness.update_image(web, "app:2");
        harness.pass();
        // The one that failed is replaced, as it has nothing to lose; the others wait for it.
        assert_eq!(running(&harness, web), 3);
    }

    #[test]
    fn a_task_that_fails_while_a_decision_is_committed_keeps_the_others_up() {
        // With two to spare, one may fail.
        for (min, is_made) in [("3", false), ("2", true)] {
            let (mut harness, web, _) = harness(min, |web| web.parallelism(1));
            harness.update(web, |spec| spec.task.force_update += 1);
            let (state, now) = (&harness.state, harness.now);
            let late = crate::reconcile::pass(state, now, &mut Others(1 << 100), &harness.liveness);
            harness.fail_one(web);
            let made = harness.state.apply(&late.transactions[0]);
            assert_eq!(made.is_ok(), is_made, "{min} to stay up");
        }
    }

    #[test]
    fn what_a_decision_rests_on_does_not_grow_with_the_service() {
        let expected = |replicas| {
            let mut harness = TestHarness::new();
            harness.add(node(1));
            let web = harness.create(service("web").replicas(replicas).parallelism(2).min_available("1"));
            harness.settle();
            harness.update_image(web, "app:2");
            let decided = harness.pass().transactions;
            decided.iter().map(|transaction| transaction.expect.len()).sum::<usize>()
        };
        assert_eq!(expected(4), expected(100));
    }

    #[test]
    fn a_task_that_is_not_ready_is_updated_though_no_other_may_be() {
        let (mut harness, web, _) = harness("3", |web| web);
        let third = harness.live(web)[2].clone();
        let health = Some(Box::new(HealthStatus {
            serial: 1,
            ready: false,
            message: String::new(),
            has_failed: false,
        }));
        let status = TaskStatus { health, ..third.status.clone() };
        harness.change(Change::ReportStatus { task: third.id, status });
        harness.update_image(web, "app:2");
        harness.pass();
        let updated = harness.live(web).into_iter().filter(|task| task.spec.task.container.image == "app:2");
        assert_eq!(updated.map(|task| task.slot).collect::<Vec<_>>(), [third.slot]);
    }

    #[test]
    fn a_task_that_comes_to_run_while_a_decision_is_committed_is_not_taken_down() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let web = harness.create(service("web").replicas(2).parallelism(0).min_available("1"));
        harness.pass();
        harness.update_image(web, "app:2");
        let late =
            crate::reconcile::pass(&harness.state, harness.now, &mut Others(1 << 100), &harness.liveness);
        let first = harness.live(web)[0].clone();
        harness.report(&first, TaskState::Running);
        assert!(harness.state.apply(&late.transactions[0]).is_err());
    }

    /// Draws ids that the bench does not.
    struct Others(u128);

    impl proto::model::IdSource for Others {
        fn next_bits(&mut self) -> u128 {
            self.0 += 1;
            self.0
        }
    }

    #[test]
    fn an_update_that_is_promoted_after_hours_waits_for_its_budget_as_long_as_any_other() {
        let (mut harness, web, nodes) = harness("3", |web| web.update(|config| config.canary = 1));
        harness.update_image(web, "app:2");
        harness.run_for(Duration::from_secs(3600));
        assert_eq!(harness.service(web).rollout.clone().unwrap().state, RolloutState::Held);
        for node in nodes {
            harness.edit_node(node, |node| node.spec.availability = Availability::Pause);
        }
        harness.fail_one(web);
        harness.control(web, Control::Promote).unwrap();
        harness.run_for(Duration::from_secs(500));
        assert_eq!(harness.service(web).rollout.clone().unwrap().state, RolloutState::Updating);
        harness.run_for(Duration::from_secs(200));
        assert_eq!(harness.service(web).rollout.clone().unwrap().state, RolloutState::Paused);
    }

    #[test]
    fn where_no_successor_is_allowed_a_drain_waits_for_the_budget() {
        let (mut harness, web, [first, _]) = harness("4", |web| {
            web.order(RolloutOrder::StartFirst).restart(|policy| policy.condition = RestartCondition::None)
        });
        harness.drain(first);
        harness.pass();
        let successors = |harness: &TestHarness| {
            let all = harness.live(web);
            all.into_iter().filter(|task| task.status.state < TaskState::Running).collect::<Vec<_>>()
        };
        for task in successors(&harness) {
            harness.report(&task, TaskState::Failed);
        }
        harness.settle();
        assert_eq!(running(&harness, web), 4);
    }

    #[test]
    fn tasks_that_are_not_ready_are_not_counted() {
        let (mut harness, web, _) = harness("3", |web| web);
        harness.unready_one(web);
        harness.update_image(web, "app:2");
        harness.pass();
        let ready = harness.live(web).iter().filter(|task| serves(&harness.state, task)).count();
        assert_eq!(ready, 3);
    }

    #[test]
    fn an_update_that_can_take_no_task_down_ends_when_its_time_is_over() {
        let (mut harness, web, nodes) = harness("3", |web| {
            web.update(|config| config.failure_action = proto::model::FailureAction::Continue)
        });
        // Two can't come back, as no node takes them.
        for node in nodes {
            harness.edit_node(node, |node| node.spec.availability = Availability::Pause);
        }
        harness.fail_one(web);
        harness.fail_one(web);
        harness.update_image(web, "app:2");
        harness.run_for(Duration::from_secs(3600));
        assert_eq!(running(&harness, web), 2);
        let rollout = harness.service(web).rollout.clone().unwrap();
        assert_eq!(rollout.state, RolloutState::Paused);
        assert!(rollout.message.contains("--min-available 3"), "{}", rollout.message);
    }

    #[test]
    fn an_update_to_what_does_not_run_takes_no_more_down_than_it_may() {
        let (mut harness, web, _) = harness("3", |web| {
            web.update(|config| config.failure_action = proto::model::FailureAction::Continue)
        });
        harness.update_image(web, BROKEN_IMAGE);
        for _ in 0..50 {
            harness.run_for(Duration::from_secs(60));
            assert!(running(&harness, web) >= 3);
        }
    }
}
