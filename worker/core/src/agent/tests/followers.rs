//! The order in which an owner (task 1) and its follower (task 2) start and stop.

use super::*;
use crate::health::Finding;
use proto::model::{Follows, TaskExtras};

const STARTED: Outcome = Outcome::Started { pid: 7, has_probes: false };

fn follower(desired: DesiredState, awaits_health: bool) -> Task {
    let mut task = Task { service: ServiceId::from_bits(2), ..task(2, desired) };
    let follows =
        Follows { owner: "web".parse().unwrap(), network: true, pid: false, ipc: false, awaits_health };
    Arc::make_mut(&mut task.spec).task.follows = Some(follows);
    task.unusual = TaskExtras { owner: Some(id(1)), ..Default::default() }.into();
    task
}

fn both(desired: DesiredState) -> Vec<Task> {
    vec![task(1, desired), follower(desired, false)]
}

fn prepares(actions: Vec<Action>) -> Vec<TaskId> {
    let prepared = |action| if let Action::Prepare(task) = action { Some(task.id) } else { None };
    actions.into_iter().filter_map(prepared).collect()
}

fn running() -> Agent {
    let mut agent = agent_with(both(DesiredState::Running));
    for number in [1, 2] {
        agent.handle(step(number, Outcome::Prepared), at(10));
        agent.handle(step(number, STARTED), at(10));
    }
    agent.handle(Event::Acked { sequence: 1 }, at(10));
    assert_eq!(agent.running(), 2);
    agent
}

#[test]
fn a_follower_is_prepared_once_its_owner_has_started_or_is_healthy() {
    for awaits_health in [false, true] {
        let mut agent = Agent::new();
        agent.handle(Event::SessionUp, at(0));
        let tasks = vec![task(1, DesiredState::Running), follower(DesiredState::Running, awaits_health)];
        assert_eq!(prepares(agent.handle(full(1, tasks), at(0))), [id(1)]);
        assert!(status(&agent, 2).message.starts_with("waiting for web.1"));
        agent.handle(step(1, Outcome::Prepared), at(10));
        let started = prepares(agent.handle(step(1, Outcome::Started { pid: 7, has_probes: true }), at(20)));
        let ready = Outcome::Probed(Finding { ready: true, unhealthy: None, message: String::new() });
        let healthy = prepares(agent.handle(step(1, ready), at(30)));
        let (early, late) = if awaits_health { (vec![], vec![id(2)]) } else { (vec![id(2)], vec![]) };
        assert_eq!((started, healthy), (early, late));
    }
}

#[test]
fn a_follower_stops_before_its_owner() {
    let mut agent = running();
    let tasks = vec![task(1, DesiredState::Shutdown), follower(DesiredState::Running, false)];
    assert_eq!(done(agent.handle(full(2, tasks), at(100))), [Action::Stop(id(2))]);
    assert_eq!(done(agent.handle(step(2, exited(143)), at(200))), [Action::Stop(id(1))]);
}

#[test]
fn a_follower_stops_without_an_error_when_its_owner_exits() {
    let mut agent = running();
    assert_eq!(done(agent.handle(step(1, exited(1)), at(100))), [Action::Stop(id(2))]);
    agent.handle(step(2, exited(143)), at(200));
    assert_eq!((status(&agent, 2).state, status(&agent, 2).error), (TaskState::Shutdown, None));
}

#[test]
fn without_managers_a_follower_restarts_after_its_owner() {
    let mut agent = running();
    agent.handle(Event::SessionDown, at(10));
    agent.handle(step(1, exited(1)), at(20_000));
    assert_eq!(prepares(agent.handle(Event::Tick, at(60_000))), [], "the follower is in the old namespace");
    assert_eq!(prepares(agent.handle(step(2, exited(137)), at(60_000))), [id(1)]);
    assert_eq!(prepares(agent.handle(step(1, Outcome::Prepared), at(60_010))), []);
    assert_eq!(prepares(agent.handle(step(1, STARTED), at(60_020))), [id(2)]);
}

#[test]
fn a_new_agent_stops_a_follower_whose_owner_has_exited() {
    let stored = [1, 2].map(|number| running().task(id(number)).unwrap().clone());
    let found = [
        (id(1), RecoveredContainer::Exited(ExitStatus { code: 1, oom_killed: false })),
        (id(2), RecoveredContainer::Running { pid: 7, has_probes: false }),
    ];
    let (_, actions) = Agent::recover(stored.into(), &BTreeSet::new(), found.into(), at(0));
    assert_eq!(done(actions), [Action::Stop(id(2))]);
}
