//! Replicated services: a given number of tasks, in slots numbered from 1.
//!
//! Empty slots are filled from the lowest number. A service that shrinks gives up, in this order: slots
//! whose task does not run, those whose task is not ready, slots on the nodes with most tasks of the service, the highest
//! numbers. Where slots have data of their own (`volume_binding`) the highest numbers go first, so that people know which stay; what
//! they leave in their volumes is there when the service grows again.

use super::new_task;
use crate::{
    Decision,
    decision::unchanged,
    queries::{
        budget::serves,
        slots::{self, SlotTasks, Slots},
    },
    scope::Scope,
    state::{
        Change, State,
        derived::{
            services::slot_spec,
            tasks::{holds_node, runs},
            volume_binding,
        },
    },
};
use proto::model::{DesiredState, IdSource, NodeId, Service, Slot, SlotKey, Task, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// Makes the number of filled slots of each replicated service what its spec says. Once there are so many tasks in all, it asks to
/// go on with the next pass.
pub(crate) fn decide(
    state: &State,
    scope: &Scope,
    tasks_max: usize,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Decision {
    let mut decision = Decision::default();
    let mut room = tasks_max.saturating_sub(state.count_tasks());
    for service in
        scope.services(state).filter(|service| !service.removing && service.spec.task.follows.is_none())
    {
        let Some(replicas) = service.replicas() else { continue };
        if are_filled(state, scope, service) {
            continue;
        }
        let slots = Slots::of(state, service.id);
        let all: BTreeMap<Slot, SlotTasks<'_>> =
            slots.iter().filter_map(|slot| Some((number(slot.key)?, slot))).collect();
        let mut filled: BTreeSet<Slot> =
            all.iter().filter(|(_, slot)| slot.is_filled(service)).map(|(&number, _)| number).collect();
        // A slot that was given up stays filled even when its last task is forgotten.
        filled.extend(
            service
                .restarts
                .keys()
                .filter(|&&key| slots::is_given_up(service, key))
                .filter_map(|&key| number(key)),
        );
        let wanted = replicas as usize;
        if filled.len() < wanted {
            let mut empty = (1..).filter(|number| !filled.contains(number)).take(wanted - filled.len());
            for number in empty.by_ref().take(room) {
                fill(service, number, all.get(&number), now, ids, &mut decision);
                room -= 1;
            }
            if let Some(number) = empty.next() {
                decision.turn_to_slot(service.id, SlotKey::Replica(number));
                decision.wake(now);
            }
        } else {
            let count = filled.len() - wanted;
            let has_anonymous =
                service.spec.task.container.mounts.iter().any(|it| it.kept_anonymous().is_some());
            let has_data = has_anonymous
                || filled
                    .iter()
                    .any(|&number| state.homes_of(&service.spec, SlotKey::Replica(number)).next().is_some());
            let given_up = match has_data {
                true => filled.iter().rev().take(count).copied().collect(),
                false => surplus(state, &filled, &all, count),
            };
            for number in given_up {
                remove(service, number, all.get(&number), &mut decision);
            }
        }
    }
    decision
}

/// Whether some slots were looked at, and all of them are filled: then there are as many as before, which is as many as are wanted.
fn are_filled(state: &State, scope: &Scope, service: &Service) -> bool {
    let Some(some) = scope.some_of(service.id) else { return false };
    let filled = scope.slots(state, service.id).iter().filter(|slot| slot.is_filled(service)).count();
    filled == some.len()
}

fn number(key: SlotKey) -> Option<Slot> {
    match key {
        SlotKey::Replica(number) => Some(number),
        SlotKey::Node(_) => None,
    }
}

fn fill(
    service: &Service,
    number: Slot,
    before: Option<&SlotTasks<'_>>,
    now: Timestamp,
    ids: &mut dyn IdSource,
    decision: &mut Decision,
) {
    // A task that had the slot before the service shrank may still be on its way out.
    let is_ending = before.is_some_and(|slot| slot.tasks.iter().any(|task| holds_node(task)));
    let slot = SlotKey::Replica(number);
    let desired = match is_ending && awaits_end(service, slot) {
        true => DesiredState::Ready,
        false => DesiredState::Running,
    };
    let task = new_task(service, slot, desired, now, ids);
    decision.propose(unchanged(service), [Change::CreateTask(task)]);
}

/// Whether a new task waits for the end of the one that had its slot. Clients may wait for it where a service may be idle: then it
/// does only if both would write to the same, have one hardware address, or must not run at once.
fn awaits_end(service: &Service, slot: SlotKey) -> bool {
    let (spec, _) = slot_spec(service, slot);
    let container = &spec.task.container;
    service.spec.idle().is_none()
        || service.spec.stays
        || container.confinement.mac_address.is_some()
        || container.mounts.iter().any(|mount| volume_binding::written(mount).is_some())
}

fn remove(service: &Service, number: Slot, slot: Option<&SlotTasks<'_>>, decision: &mut Decision) {
    let tasks =
        slot.map_or(&[][..], |slot| slot.tasks).iter().filter(|task| task.desired < DesiredState::Remove);
    let mut changes: Vec<Change> =
        tasks.map(|task| Change::SetDesired { task: task.id, desired: DesiredState::Remove }).collect();
    let key = SlotKey::Replica(number);
    if service.restarts.contains_key(&key) {
        changes.push(Change::SetRestarts { service: service.id, slot: key, history: None });
    }
    decision.propose(unchanged(service), changes);
}

/// The slots to give up, the first to go first.
fn surplus(
    state: &State,
    filled: &BTreeSet<Slot>,
    all: &BTreeMap<Slot, SlotTasks<'_>>,
    count: usize,
) -> Vec<Slot> {
    if count == 0 {
        return Vec::new();
    }
    let place = |number: &Slot| all.get(number).and_then(|slot| slot.live().find_map(|task| task.node));
    let has = |number: &Slot, is_so: fn(&State, &Task) -> bool| {
        all.get(number).is_some_and(|slot| slot.live().any(|task| is_so(state, task)))
    };
    let mut on_node: BTreeMap<Option<NodeId>, usize> = BTreeMap::new();
    for number in filled {
        *on_node.entry(place(number)).or_default() += 1;
    }
    let (running, idle): (Vec<&Slot>, Vec<&Slot>) = filled.iter().partition(|number| has(number, runs));
    let (serving, unready): (Vec<&Slot>, Vec<&Slot>) =
        running.into_iter().partition(|number| has(number, serves));
    let mut chosen = Vec::with_capacity(count);
    for candidates in [idle, unready, serving] {
        take_from_fullest(candidates, &mut on_node, place, count, &mut chosen);
    }
    chosen
}

/// Takes slots from the node with most of them, the highest number first, until `count` are chosen.
fn take_from_fullest(
    candidates: Vec<&Slot>,
    on_node: &mut BTreeMap<Option<NodeId>, usize>,
    place: impl Fn(&Slot) -> Option<NodeId>,
    count: usize,
    chosen: &mut Vec<Slot>,
) {
    let mut by_node: BTreeMap<Option<NodeId>, Vec<Slot>> = BTreeMap::new();
    for &number in candidates {
        by_node.entry(place(&number)).or_default().push(number);
    }
    // Within a node the numbers ascend, so the last one is the highest.
    let rank = |node, slots: &[Slot], on_node: &BTreeMap<_, usize>| {
        slots.last().map(|&highest| (on_node.get(&node).copied().unwrap_or(0), highest, node))
    };
    let mut order: BTreeSet<_> =
        by_node.iter().filter_map(|(&node, slots)| rank(node, slots, on_node)).collect();
    while chosen.len() < count
        && let Some((held, highest, node)) = order.pop_last()
    {
        chosen.push(highest);
        on_node.insert(node, held - 1);
        let slots = by_node.entry(node).or_default();
        slots.pop();
        order.extend(rank(node, slots, on_node));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};
    use proto::model::{Autoscaling, Availability, ServiceId, TaskState};
    use std::sync::Arc;

    fn numbers(tasks: &[Arc<Task>]) -> Vec<Slot> {
        tasks.iter().filter_map(|task| number(task.slot)).collect()
    }

    fn harness(replicas: u32, nodes: u32) -> (TestHarness, ServiceId) {
        let mut harness = TestHarness::new();
        (1..=nodes).for_each(|n| {
            harness.add(node(n));
        });
        let web = harness.create(service("web").replicas(replicas));
        harness.settle();
        (harness, web)
    }

    #[test]
    fn slots_are_numbered_from_one() {
        let (harness, web) = harness(3, 1);
        assert_eq!(numbers(&harness.live(web)), [1, 2, 3]);
        assert_eq!(harness.states(web), [TaskState::Running; 3]);
    }

    #[test]
    fn the_lowest_empty_slot_is_filled_first() {
        let (mut harness, web) = harness(3, 1);
        let second = harness.live(web)[1].clone();
        harness.change(Change::SetDesired { task: second.id, desired: DesiredState::Remove });
        harness.scale(web, 4);
        harness.settle();
        assert_eq!(numbers(&harness.live(web)), [1, 2, 3, 4]);
    }

    #[test]
    fn a_slot_is_taken_over_when_the_task_before_has_ended() {
        let (mut harness, web) = harness(2, 1);
        harness.scale(web, 1);
        harness.pass();
        harness.scale(web, 2);
        harness.pass();
        let of_second: Vec<_> =
            harness.tasks(web).into_iter().filter(|task| number(task.slot) == Some(2)).collect();
        let mut wishes: Vec<_> = of_second.iter().map(|task| task.desired).collect();
        wishes.sort();
        assert_eq!(wishes, [DesiredState::Ready, DesiredState::Remove]);
        harness.settle();
        assert_eq!(harness.states(web), [TaskState::Running; 2]);
    }

    #[test]
    fn who_connects_right_after_the_last_task_was_stopped_waits_for_its_end_only_if_it_has_data() {
        for (made, expected) in [
            (service("web"), DesiredState::Running),
            (service("web").volume("data"), DesiredState::Ready),
            (service("web").stays(), DesiredState::Ready),
        ] {
            let mut harness = TestHarness::new();
            harness.add(node(1));
            let web = harness.create(made.ingress_port(80).idle(30));
            harness.settle();
            for replicas in [0, 1] {
                let autoscaling = Autoscaling { replicas, at: harness.now, reason: String::new() };
                harness.change(Change::SetAutoscaling { service: web, autoscaling });
                harness.pass();
            }
            assert_eq!(harness.states(web).len(), 2, "the one before has not ended");
            assert_eq!(harness.live(web)[0].desired, expected);
        }
    }

    #[test]
    fn a_service_that_shrinks_gives_up_what_does_not_run_first() {
        let (mut harness, web) = harness(3, 1);
        let first = harness.live(web)[0].clone();
        harness.report(&first, TaskState::Failed);
        harness.scale(web, 2);
        harness.settle();
        assert_eq!(numbers(&harness.live(web)), [2, 3]);
    }

    #[test]
    fn a_service_that_shrinks_keeps_those_that_are_ready() {
        let (mut harness, web) = harness(3, 1);
        harness.unready_one(web);
        harness.scale(web, 2);
        harness.settle();
        assert_eq!(numbers(&harness.live(web)), [2, 3]);
    }

    #[test]
    fn a_service_that_shrinks_leaves_the_fullest_nodes_first() {
        let (mut harness, web) = harness(2, 2);
        // The second node takes no more, so the first one gets the next three.
        let (first, second) = (NodeId::from_bits(1), NodeId::from_bits(2));
        harness.edit_node(second, |node| node.spec.availability = Availability::Pause);
        harness.scale(web, 5);
        harness.settle();
        harness.scale(web, 2);
        harness.settle();
        let on = |node| harness.state.tasks_on(node).count();
        assert_eq!((on(first), on(second)), (1, 1));
    }

    #[test]
    fn of_equal_slots_the_highest_number_goes_first() {
        let (mut harness, web) = harness(5, 1);
        harness.scale(web, 2);
        harness.settle();
        assert_eq!(numbers(&harness.live(web)), [1, 2]);
    }

    #[test]
    fn nothing_is_left_of_the_slots_given_up() {
        let (mut harness, web) = harness(3, 1);
        harness.scale(web, 0);
        harness.settle();
        assert_eq!(harness.tasks(web).len(), 0);
    }

    #[test]
    fn a_decision_for_an_old_spec_is_refused() {
        let mut harness = TestHarness::new();
        let web = harness.create(service("web").replicas(2));
        let late = decide(&harness.state, &Scope::default(), usize::MAX, harness.now, &mut Zero);
        harness.scale(web, 1);
        assert!(harness.state.apply(&late.transactions[0]).is_err());
    }

    struct Zero;
    impl IdSource for Zero {
        fn next_bits(&mut self) -> u128 {
            0
        }
    }
}
