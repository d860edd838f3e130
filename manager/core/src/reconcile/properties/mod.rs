//! What holds whatever happens: random histories of a small cluster, first anything goes, then quiet.

mod churn;
mod invariants;
mod networks;
mod numbers;
mod payloads;
mod priorities;
mod sessions;
mod stacks;
mod tables;
mod wish;

use super::*;
use crate::{
    scope::PAUSE_MAX,
    state::{Change, State},
    testing::{TestHarness, node, service},
};
use churn::{Event, World};
use invariants::Watch;
use proptest::prelude::*;
use proto::model::{IdSource, SlotKey, TaskState};

/// Ids in the order they are drawn.
struct Counting(u128);

impl IdSource for Counting {
    fn next_bits(&mut self) -> u128 {
        self.0 += 1;
        self.0
    }
}

fn histories() -> impl Strategy<Value = Vec<Event>> {
    prop::collection::vec(churn::event(), 1..60)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 192, ..ProptestConfig::default() })]

    #[test]
    fn whatever_happens_the_invariants_hold_and_in_the_end_every_service_is_as_asked(history in histories()) {
        let mut world = World::new();
        let mut watch = Watch::default();
        for event in history {
            world.happen(event);
            watch.check(&world.harness.state)?;
            world.harness.pass();
            watch.check(&world.harness.state)?;
        }
        world.calm_down();
        world.harness.settle();
        watch.check(&world.harness.state)?;
        invariants::check_converged(&world.harness.state)?;
        priorities::check_converged(&world.harness.state)?;
        world.clear();
        world.harness.settle();
        numbers::check_nothing_held(&world.harness.state)?;
        payloads::check_nothing_kept(&world.harness.state)?;
        stacks::check_nothing_left(&world.harness.state)?;
    }

    #[test]
    fn a_pass_leaves_nothing_to_a_second_one(history in histories()) {
        let mut world = World::new();
        for event in history {
            world.happen(event);
            world.harness.pass();
            prop_assert_eq!(world.harness.pass().transactions, vec![]);
        }
    }

    #[test]
    fn nodes_that_take_in_what_they_are_told_know_what_the_managers_do(history in histories()) {
        let mut world = World::new();
        let mut agents = tables::Agents::default();
        for event in history {
            world.happen(event);
            agents.listen(&world.harness)?;
            world.harness.pass();
            agents.listen(&world.harness)?;
        }
    }

    #[test]
    fn whoever_is_not_woken_for_a_change_has_nothing_to_be_told(history in histories()) {
        let mut world = World::new();
        let mut sessions = sessions::Sessions::new(&world.harness.state);
        for event in history {
            world.harness.journal = Some(Vec::new());
            world.happen(event);
            world.harness.pass();
            sessions.follow(&world.harness.journal.take().unwrap_or_default(), world.harness.now)?;
        }
    }

    #[test]
    fn a_pass_over_what_changed_decides_what_a_pass_over_everything_would(history in histories(), is_careful: bool) {
        let (mut world, mut reconciler) = (World::new(), Reconciler::default());
        world.is_careful = is_careful;
        for (number, event) in (1u128..).zip(history) {
            world.happen(event);
            // Passes that follow each other soon go by the same contacts.
            if number % 3 > 0 {
                world.harness.hear_all();
            }
            let (state, now, liveness) = (&world.harness.state, world.harness.now, &world.harness.liveness);
            let ids = || Counting(number << 64);
            let part = reconciler.pass(state, now, &mut ids(), liveness);
            let whole = pass(state, now, &mut ids(), liveness);
            prop_assert_eq!(&part.transactions, &whole.transactions);
            prop_assert_eq!(part.wake_at, whole.wake_at);
            // Now and then a plan does not come about, or only its beginning.
            let made = match number % 10 {
                0 => 0,
                5 => 1,
                _ => usize::MAX,
            };
            part.transactions.iter().take(made).for_each(|transaction| world.harness.apply(transaction));
        }
    }

    #[test]
    fn a_new_leader_decides_what_the_old_one_would_have(history in histories()) {
        let mut world = World::new();
        for event in history {
            world.happen(event);
            let (state, now, liveness) = (&world.harness.state, world.harness.now, &world.harness.liveness);
            let restored = State::from_image(state.to_image()).unwrap();
            prop_assert_eq!(&restored, state);
            let old = pass(state, now, &mut Counting(1 << 64), liveness);
            let new = pass(&restored, now, &mut Counting(1 << 64), liveness);
            prop_assert_eq!(old, new);
            world.harness.pass();
        }
    }
}

#[test]
fn one_pass_takes_a_new_service_to_assigned_tasks() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let web = harness.create(service("web").replicas(3));
    harness.pass();
    assert_eq!(harness.states(web), [TaskState::Assigned; 3]);
}

#[test]
fn transactions_stay_small() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    harness.create(service("web").replicas(2500));
    let decision = harness.pass();
    assert!(decision.transactions.iter().all(|transaction| transaction.changes.len() <= crate::CHANGES_MAX));
}

#[test]
fn a_task_too_many_that_was_never_placed_goes_though_the_first_plan_did_not_come_about() {
    let mut harness = TestHarness::new();
    let web = harness.create(service("web").replicas(2));
    harness.pass();
    harness.scale(web, 1);
    let mut reconciler = Reconciler::default();
    let mut look = || reconciler.pass(&harness.state, harness.now, &mut Counting(1 << 64), &harness.liveness);
    let (plan, again) = (look(), look());
    assert!(!plan.is_empty());
    assert_eq!(again.transactions, plan.transactions);
}

#[test]
fn what_a_pass_has_overlooked_is_found_by_a_leader_that_nothing_wakes() {
    let mut harness = TestHarness::new();
    harness.settle();
    harness.create(service("web").replicas(1));
    let mut reconciler = Reconciler::default();
    // A pass in which no loop finds anything to do.
    reconciler.focus.begin(&harness.state, harness.now, 0);
    reconciler.focus.end(&harness.state, &harness.state, Asked::default());
    let mut look = |now| reconciler.pass(&harness.state, now, &mut Counting(1 << 64), &harness.liveness);
    assert_eq!(look(harness.now), Decision::default());
    assert!(!look(harness.now + PAUSE_MAX).is_empty());
}

#[test]
fn a_shorter_heartbeat_period_is_not_applied_to_what_was_heard_long_ago() {
    let mut harness = TestHarness::new();
    let period = |harness: &mut TestHarness, seconds| {
        let period = std::time::Duration::from_secs(seconds);
        harness.edit_cluster(|cluster| cluster.spec.heartbeat_period = period);
    };
    period(&mut harness, 5);
    harness.add(node(1));
    harness.settle();
    let mut reconciler = Reconciler::default();
    assert!(reconciler.pass(&harness.state, harness.now, &mut Counting(0), &harness.liveness).is_empty());
    let later = harness.now + std::time::Duration::from_secs(10);
    assert!(!reconciler.needs_contacts(&harness.state, later));
    period(&mut harness, 1);
    assert!(reconciler.needs_contacts(&harness.state, later));
}

#[test]
fn before_the_cluster_is_made_there_is_nothing_to_decide() {
    let decision = pass(&State::default(), Timestamp(0), &mut Counting(0), &Liveness::default());
    assert_eq!(decision, Decision::default());
}

#[test]
fn nothing_is_written_of_the_wait_of_a_task_that_has_its_node_at_once() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let web = harness.create(service("web").replicas(2));
    let lost = harness.create(service("lost").constraint("node.hostname==nowhere"));
    let decided = harness.pass().transactions;
    assert_eq!(harness.states(web), [TaskState::Assigned; 2]);
    let waiting =
        decided.iter().flat_map(|transaction| &transaction.changes).filter_map(|change| match change {
            Change::SetPending { task, .. } => Some(harness.state.task(*task).unwrap().service),
            _ => None,
        });
    assert!(waiting.eq([lost, lost]), "first that it waits, then why");
}

#[test]
fn a_leader_makes_many_tasks_in_several_passes_and_forgets_none() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    for name in ["web", "db", "cache"] {
        harness.create(service(name).replicas(5));
    }
    let (mut leader, liveness) = (Reconciler::default(), harness.liveness.clone());
    let mut made = Vec::new();
    loop {
        let decision = harness.decide(|state, now, ids| leader.pass_making(4, state, now, ids, &liveness));
        if decision.is_empty() {
            break;
        }
        let goes_on = decision.wake_at == Some(harness.now);
        made.push((harness.state.tasks().filter(|task| task.node.is_some()).count(), goes_on));
    }
    assert_eq!(made, [(4, true), (8, true), (12, true), (15, false)]);
}

#[test]
fn a_user_who_is_faster_than_the_leader_wins() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let web = harness.create(service("web").replicas(2));
    let late = pass(&harness.state, harness.now, &mut Counting(0), &harness.liveness);
    harness.scale(web, 1);
    assert!(harness.state.apply(&late.transactions[0]).is_err());
    harness.settle();
    assert_eq!(harness.live(web).iter().map(|task| task.slot).collect::<Vec<_>>(), [SlotKey::Replica(1)]);
    let made = late.transactions[0].changes.iter().find_map(|change| match change {
        Change::CreateTask(new) => Some(new.id),
        _ => None,
    });
    assert_eq!(harness.state.task(made.unwrap()), None);
}
