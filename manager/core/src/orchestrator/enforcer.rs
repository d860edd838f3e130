//! Constraint enforcer: evicts tasks of replicated services from nodes where they may no longer run.
//!
//! A task has to leave a node that is drained, or that is active and has stopped to meet the task's
//! constraints or has a taint that drives it away (`taints`). A paused node keeps what it has. Moves follow the service's update policy, so that a
//! service is not taken down as a whole: at most `parallelism` tasks are on the move (zero is no bound),
//! the next one goes when the replacement of one runs, and `order` says whether the replacement starts
//! first. With stop-first a replacement that fails lets the next one go as well, as there is nothing
//! to go back to. The update's delay and monitor do not apply: a move brings no new spec that would
//! have to prove itself. Tasks that do not run yet lose nothing and move at once.
//!
//! A service with a disruption budget (`queries::budget`) is not taken below it: a task that runs waits then.
//!
//! A drained node empties out, and one with such a taint, because somebody waits for that: a task for which there is no room elsewhere is stopped and
//! holds no other one up, unless the service's order or budget keeps it. A drain may have a deadline: whatever is on the node
//! then is stopped at once. A task that has to find its data again has no room elsewhere (`volume_binding`): it is stopped first,
//! whatever the order, and the next one waits for the node. Where only a constraint is not met any more nobody waits, so the next tasks stay until that one
//! has found a place.

use crate::{
    Decision,
    decision::unchanged,
    moment::Moment,
    orchestrator::{must_leave, replace},
    queries::{budget::Budget, dependencies::dependents, followers, slots::SlotTasks, taints},
    scope::Scope,
    state::{
        Change, State,
        derived::{services::slot_spec, tasks::holds_node},
    },
};
use proto::model::{
    Availability, DesiredState, IdSource, Node, RolloutOrder, Service, ServiceMode, Task, TaskState,
    Timestamp, stack::DEPENDENTS_WAIT,
};

/// Replaces tasks that have to leave their nodes.
pub(crate) fn decide(state: &State, scope: &Scope, moment: Moment, ids: &mut dyn IdSource) -> Decision {
    let now = moment.now;
    let mut decision = Decision::default();
    let is_replicated = |mode| matches!(mode, ServiceMode::Replicated { .. });
    let is_concerned =
        |service: &&std::sync::Arc<Service>| !service.removing && is_replicated(service.spec.mode);
    for service in scope.services(state).filter(is_concerned) {
        let all = scope.slots(state, service.id);
        // All that follows is about these, of which there are none as a rule. Each look at a task's node takes long among thousands.
        let slots: Vec<SlotTasks<'_>> =
            all.iter().filter(|slot| leaving(state, slot).next().is_some()).collect();
        let config = &service.spec.update;
        let (mut on_the_move, mut budget) = (0, None);
        for slot in slots.iter().filter(|slot| is_moving(state, slot)) {
            on_the_move += 1;
            decision.wait(service.id, slot.key);
        }
        let mut room = match config.parallelism {
            0 => usize::MAX,
            parallelism => (parallelism as usize).saturating_sub(on_the_move),
        };
        let mut is_any_overdue = false;
        for slot in &slots {
            decision.turn_to_slot(service.id, slot.key);
            is_any_overdue |= stop_overdue(state, service, slot, moment, ids, &mut decision);
        }
        // These go in any case. How many more may go is seen once they are gone.
        if is_any_overdue {
            continue;
        }
        for slot in slots.iter().filter(|slot| has_to_move(state, service, slot)) {
            decision.wait(service.id, slot.key);
            let runs = slot.live().any(|task| task.status.state == TaskState::Running);
            let mut services = state.followers_of(&service.spec).into_iter().chain([service]);
            let order = if services.any(|it| has_data(state, it, slot)) {
                RolloutOrder::StopFirst
            } else {
                config.order
            };
            // A host that shuts down does not wait, and starting first costs no capacity.
            let is_urgent = order == RolloutOrder::StartFirst
                && slot.live().any(|task| node_of(state, task).is_some_and(Node::is_shutting_down));
            if runs && room == 0 && !is_urgent {
                continue;
            }
            if let Some(at) =
                slot.live().filter_map(|task| dependents_stop_by(state, service, task, moment)).max()
            {
                decision.lacking.insert(service.id);
                decision.wake(at);
                continue;
            }
            let budget = budget.get_or_insert_with(|| Budget::of(state, service));
            let Some(serving) = budget.grant(state, slot, order) else { continue };
            let (mut changes, task) = replace(state, service, slot, order, now, ids);
            changes.push(Change::CreateTask(task));
            decision.propose(serving.into_iter().chain(unchanged(service)), changes);
            room = room.saturating_sub(runs.into());
        }
    }
    decision
}

/// Stops what is still on a node whose drain has taken as long as it may. Says whether there was anything.
fn stop_overdue(
    state: &State,
    service: &Service,
    slot: &SlotTasks<'_>,
    moment: Moment,
    ids: &mut dyn IdSource,
    decision: &mut Decision,
) -> bool {
    let unended: Vec<&Task> = slot.live().filter(|task| !task.status.state.is_terminal()).collect();
    let until = |task: &Task| {
        let node = drain_of(state, task).filter(|_| must_leave(state, task))?;
        Some(moment.due(node.drain_until?, node.spec.drain_deadline?))
    };
    let (overdue, later): (Vec<&Task>, Vec<&Task>) =
        unended.iter().filter(|task| until(task).is_some()).partition(|task| until(task) <= Some(moment.now));
    later.into_iter().filter_map(until).for_each(|until| decision.wake(until));
    if overdue.is_empty() {
        return false;
    }
    if unended.iter().all(|task| must_leave(state, task)) {
        let (mut changes, task) = replace(state, service, slot, RolloutOrder::StopFirst, moment.now, ids);
        changes.push(Change::CreateTask(task));
        decision.propose(unchanged(service), changes);
    } else {
        let stop = |task: &&Task| Change::SetDesired { task: task.id, desired: DesiredState::Shutdown };
        let changes: Vec<Change> = overdue.iter().map(stop).collect();
        decision.propose(unchanged(service), changes);
    }
    true
}

/// Whether every task of the slot that has not ended has to leave its node. One that is out of date tells nothing beside its
/// successor: it goes as soon as that one has taken over.
fn has_to_move(state: &State, service: &Service, slot: &SlotTasks<'_>) -> bool {
    let (_, wanted) = slot_spec(service, slot.key);
    let unended: Vec<&Task> = slot.live().filter(|task| !task.status.state.is_terminal()).collect();
    let has_successor = unended.iter().any(|task| task.task_version == wanted);
    let mut asked = unended.iter().filter(|task| !has_successor || task.task_version == wanted).peekable();
    asked.peek().is_some() && asked.all(|task| must_leave(state, task))
}

/// Whether the slot's next task has to return to the data of those before.
fn has_data(state: &State, service: &Service, slot: &SlotTasks<'_>) -> bool {
    let (spec, _) = slot_spec(service, slot.key);
    state.homes_of(spec, slot.key).next().is_some()
}

/// The tasks of a slot that have to leave their nodes, the last one that was stopped included.
fn leaving<'a>(state: &'a State, slot: &'a SlotTasks<'_>) -> impl Iterator<Item = &'a Task> {
    slot.live().chain(slot.newest_stopped()).filter(|task| must_leave(state, task))
}

/// Whether a task of the slot is not running yet that replaces one which had to leave.
fn is_moving(state: &State, slot: &SlotTasks<'_>) -> bool {
    let Some(first) = leaving(state, slot).next() else { return false };
    let is_waited_for = is_drained(state, first);
    slot.live().any(|task| {
        let has_no_place = task.status.state < TaskState::Assigned && is_waited_for;
        (task.status.state < TaskState::Running || followers::are_starting(state, task))
            && !must_leave(state, task)
            && !has_no_place
    })
}

fn is_drained(state: &State, task: &Task) -> bool {
    node_of(state, task).is_some_and(|node| node.is_vacating() || taints::expels(node, &task.spec.task))
}

/// Returns until when a task on a drained node waits for the tasks there that depend on it, if any are left.
fn dependents_stop_by(state: &State, service: &Service, task: &Task, moment: Moment) -> Option<Timestamp> {
    let node = drain_of(state, task).filter(|_| state.has_planned_reboots())?;
    let until =
        Some(moment.due(node.updated_at + DEPENDENTS_WAIT, DEPENDENTS_WAIT)).filter(|&at| at > moment.now)?;
    let mut tasks = dependents(state, service).flat_map(|other| state.tasks_of(other.id));
    tasks.any(|it| it.node == task.node && holds_node(it) && must_leave(state, it)).then_some(until)
}

fn node_of<'a>(state: &'a State, task: &Task) -> Option<&'a Node> {
    state.node(task.node?).map(AsRef::as_ref)
}

/// The task's node, if it is being drained.
fn drain_of<'a>(state: &'a State, task: &Task) -> Option<&'a Node> {
    node_of(state, task).filter(|node| node.spec.availability == Availability::Drain)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        state::derived::tasks::is_live,
        testing::{TestHarness, node, service},
    };
    use proto::model::{HealthStatus, NodeId, RolloutOrder, ServiceId, TaskStatus};

    /// Four tasks that run on the first of two nodes.
    fn four_on_one_node(order: RolloutOrder, parallelism: u32) -> (TestHarness, ServiceId, NodeId) {
        let mut harness = TestHarness::new();
        let first = harness.add(node(1));
        let web = harness.create(service("web").replicas(4).order(order).parallelism(parallelism));
        harness.settle();
        harness.add(node(2));
        (harness, web, first)
    }

    fn running_on(harness: &TestHarness, node: NodeId) -> usize {
        harness
            .state
            .tasks_on(node)
            .filter(|task| is_live(task) && task.status.state == TaskState::Running)
            .count()
    }

    #[test]
    fn a_drain_moves_as_many_tasks_at_a_time_as_an_update_would() {
        let (mut harness, _, first) = four_on_one_node(RolloutOrder::StopFirst, 2);
        harness.drain(first);
        harness.pass();
        assert_eq!(running_on(&harness, first), 2);
        harness.pass();
        assert_eq!(running_on(&harness, first), 2);
        harness.settle();
        assert_eq!(running_on(&harness, first), 0);
    }

    #[test]
    fn with_start_first_a_task_leaves_when_its_replacement_runs() {
        let (mut harness, web, first) = four_on_one_node(RolloutOrder::StartFirst, 0);
        harness.drain(first);
        harness.pass();
        assert_eq!(running_on(&harness, first), 4);
        assert_eq!(harness.live(web).len(), 8);
        harness.settle();
        assert_eq!((running_on(&harness, first), harness.live(web).len()), (0, 4));
    }

    #[test]
    fn with_start_first_a_task_on_a_drained_node_serves_until_its_replacement_is_ready() {
        let (mut harness, web, first) = four_on_one_node(RolloutOrder::StartFirst, 1);
        harness.drain(first);
        while harness.live(web).iter().filter(|task| task.status.state == TaskState::Running).count() < 5 {
            harness.pass();
            harness.agents_obey();
        }
        let heir = harness.live(web).into_iter().find(|task| task.node != Some(first)).unwrap();
        let is_ready = |harness: &mut TestHarness, serial, ready| {
            let health =
                Some(Box::new(HealthStatus { serial, ready, message: String::new(), has_failed: false }));
            let status = TaskStatus { health, ..heir.status.clone() };
            harness.change(Change::ReportStatus { task: heir.id, status });
            harness.pass();
            running_on(harness, first)
        };
        assert_eq!(is_ready(&mut harness, 1, false), 4);
        assert_eq!(is_ready(&mut harness, 2, true), 3);
    }

    #[test]
    fn a_replacement_on_a_drained_node_moves_though_what_it_replaces_may_stay() {
        let mut harness = TestHarness::new();
        let first = harness.add(node(1));
        let web = harness.create(service("web").order(RolloutOrder::StartFirst));
        harness.settle();
        let second = harness.add(node(2));
        harness.edit_node(first, |node| node.spec.availability = Availability::Pause);
        harness.update_image(web, "app:2");
        harness.pass();
        assert!(harness.live(web).iter().any(|task| task.node == Some(second)));
        harness.edit_node(first, |node| node.spec.availability = Availability::Active);
        harness.drain(second);
        harness.settle();
        let live = harness.live(web);
        let left: Vec<_> =
            live.iter().map(|task| (task.node, task.spec.task.container.image.as_str())).collect();
        assert_eq!(left, [(Some(first), "app:2")]);
    }

    #[test]
    fn a_drained_node_empties_out_though_there_is_no_room_elsewhere() {
        let mut harness = TestHarness::new();
        let first = harness.add(node(1));
        let web = harness.create(service("web").replicas(3));
        harness.settle();
        harness.drain(first);
        harness.settle();
        assert_eq!((running_on(&harness, first), harness.live(web).len()), (0, 3));
    }

    #[test]
    fn where_a_constraint_is_not_met_what_finds_no_place_holds_the_others_back() {
        let mut harness = TestHarness::new();
        let first = harness.add(node(1).label("disk", "ssd"));
        let web = harness.create(service("web").replicas(3).constraint("node.labels.disk==ssd"));
        harness.settle();
        harness.edit_node(first, |node| node.spec.labels.clear());
        harness.settle();
        assert_eq!((running_on(&harness, first), harness.live(web).len()), (2, 3));
    }

    #[test]
    fn a_task_leaves_a_node_that_stops_to_meet_its_constraints() {
        let mut harness = TestHarness::new();
        let first = harness.add(node(1).label("disk", "ssd"));
        let second = harness.add(node(2).label("disk", "ssd"));
        harness.create(service("web").replicas(2).constraint("node.labels.disk==ssd"));
        harness.settle();
        harness.edit_node(first, |node| node.spec.labels.clear());
        harness.settle();
        assert_eq!((running_on(&harness, first), running_on(&harness, second)), (0, 2));
    }

    #[test]
    fn a_paused_node_keeps_what_it_has() {
        let mut harness = TestHarness::new();
        let first = harness.add(node(1).label("disk", "ssd"));
        harness.create(service("web").replicas(2).constraint("node.labels.disk==ssd"));
        harness.settle();
        harness.edit_node(first, |node| {
            node.spec.labels.clear();
            node.spec.availability = Availability::Pause;
        });
        harness.settle();
        assert_eq!(running_on(&harness, first), 2);
    }
}
