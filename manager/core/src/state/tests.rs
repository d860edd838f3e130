//! What applying does and refuses.

use super::*;
use crate::testing::{TestHarness, node, service};
use proto::model::{DesiredState, Id, NodeStatus, TaskState, TaskStatus, Timestamp};

fn report(task: TaskId, state: TaskState, message: &str) -> Change {
    let status = TaskStatus { state, message: message.into(), ..TaskStatus::new(Timestamp(0)) };
    Change::ReportStatus { task, status }
}

/// A cluster with one task that runs.
fn harness() -> (TestHarness, ServiceId, TaskId) {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let web = harness.create(service("web"));
    harness.settle();
    let task = harness.live(web)[0].id;
    (harness, web, task)
}

#[test]
fn a_transaction_that_is_refused_changes_nothing() {
    let (mut harness, web, task) = harness();
    let before = harness.state.clone();
    let desired = DesiredState::Shutdown;
    let changes = vec![Change::SetDesired { task, desired }, Change::DeleteService(web)];
    let refused = harness.state.apply(&Transaction::of(changes));
    assert_eq!(refused, Err(Refusal::InUse(ObjectId::Service(web))));
    assert_eq!(harness.state, before);
}

#[test]
fn a_service_whose_name_is_taken_changes_nothing() {
    let (mut harness, web, _) = harness();
    let before = harness.state.clone();
    let twin = Service { id: Id::from_bits(9), ..Service::clone(&harness.service(web)) };
    let refused = harness.state.apply(&Transaction::of(vec![Change::PutService(Box::new(twin))]));
    assert_eq!(refused, Err(Refusal::NameTaken("web".to_owned())));
    assert_eq!(harness.state, before);
}

#[test]
fn what_was_decided_from_an_older_object_is_refused() {
    let (mut harness, web, _) = harness();
    let known = harness.service(web);
    harness.scale(web, 2);
    for (object, version) in
        [(ObjectId::Service(web), known.version), (ObjectId::ServiceSpec(web), known.spec_version)]
    {
        let late = Transaction { expect: vec![Expect { object, version }], changes: vec![] };
        assert!(
            matches!(harness.state.apply(&late), Err(Refusal::Stale { object: stale, .. }) if stale == object)
        );
    }
}

#[test]
fn restarts_leave_what_people_asked_for_unchanged() {
    let (mut harness, web, _) = harness();
    let known = harness.service(web);
    harness.fail_one(web);
    harness.pass();
    let now = harness.service(web);
    assert!(now.version > known.version);
    assert_eq!(now.spec_version, known.spec_version);
}

#[test]
fn a_report_that_comes_late_or_twice_changes_nothing() {
    let (mut harness, _, task) = harness();
    harness.change(report(task, TaskState::Failed, "exited"));
    let known = harness.state.task(task).unwrap().clone();
    for late in [TaskState::Running, TaskState::Failed, TaskState::Shutdown] {
        let applied = harness.state.apply(&Transaction::of(vec![report(task, late, "late")])).unwrap();
        assert_eq!(applied.events, []);
    }
    assert_eq!(*harness.state.task(task).unwrap(), known);
}

#[test]
fn a_report_that_comes_twice_leaves_nothing_to_look_at() {
    let (mut harness, _, task) = harness();
    let before = harness.state.clone();
    let known = harness.state.task(task).unwrap().status.clone();
    assert!(!harness.state.is_news(task, &known));
    harness.change(Change::ReportStatus { task, status: known.clone() });
    assert_eq!(harness.state.tasks_since(&before).count(), 0);
    for news in [
        TaskStatus { message: "new".into(), ..known.clone() },
        TaskStatus { connections_version: known.connections_version + 1, ..known },
    ] {
        assert!(harness.state.is_news(task, &news), "{news:?}");
    }
}

#[test]
fn a_task_is_newer_than_those_before_it_in_its_slot_even_if_the_next_leaders_clock_is_behind() {
    let (mut harness, web, task) = harness();
    let first = harness.state.task(task).unwrap().clone();
    let an_hour_before = Timestamp(first.created_at.0 - 3_600_000);
    for id in (1..=2).map(Id::from_bits) {
        let (slot, desired, at) = (first.slot, DesiredState::Ready, an_hour_before);
        let new = NewTask {
            id,
            service: web,
            slot,
            node: None,
            desired,
            start_after: None,
            at,
            moved: None,
            owner: None,
        };
        harness.change(Change::CreateTask(new));
    }
    let made = |id| harness.state.task(id).unwrap().created_at;
    assert!(first.created_at < made(Id::from_bits(1)));
    assert!(made(Id::from_bits(1)) < made(Id::from_bits(2)));
}

#[test]
fn a_wish_is_only_ever_raised() {
    let (mut harness, _, task) = harness();
    harness.change(Change::SetDesired { task, desired: DesiredState::Shutdown });
    harness.change(Change::SetDesired { task, desired: DesiredState::Running });
    assert_eq!(harness.state.task(task).unwrap().desired, DesiredState::Shutdown);
}

#[test]
fn a_node_with_tasks_that_have_not_ended_stays() {
    let (mut harness, _, task) = harness();
    let id = harness.state.task(task).unwrap().node.unwrap();
    let refused = harness.state.apply(&Transaction::of(vec![Change::DeleteNode(id)]));
    assert_eq!(refused, Err(Refusal::InUse(ObjectId::Node(id))));
}

#[test]
fn managers_are_listed_for_as_long_as_they_are_some() {
    let (mut harness, ..) = harness();
    let ids = [2, 3].map(|number| harness.add(node(number).manager()));
    let managers = |harness: &TestHarness| harness.state.managers().map(|node| node.id).collect::<Vec<_>>();
    assert_eq!(managers(&harness), ids);
    harness.edit_node(ids[0], |node| node.manager = None);
    assert_eq!(managers(&harness), [ids[1]]);
    harness.change(Change::DeleteNode(ids[1]));
    assert_eq!(managers(&harness), []);
}

#[test]
fn what_is_said_of_a_node_leaves_what_people_decided_alone() {
    let (mut harness, ..) = harness();
    let id = NodeId::from_bits(1);
    let status = harness.state.node(id).unwrap().status.clone();
    harness.drain(id);
    let decided = harness.state.node(id).unwrap().spec.clone();
    harness
        .change(Change::SetNodeStatus { node: id, status: NodeStatus { message: "new".into(), ..status } });
    let node = harness.state.node(id).unwrap();
    assert_eq!((&node.spec, node.status.message.as_str()), (&decided, "new"));
}
