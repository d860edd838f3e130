//! What probes lead to.

use super::*;
use crate::health::Finding;

fn found(ready: bool, unhealthy: Option<&str>) -> Outcome {
    let message = if ready { "" } else { "it refuses" }.to_owned();
    Outcome::Probed(Finding { ready, unhealthy: unhealthy.map(str::to_owned), message })
}

/// An agent whose task 1 was started and is being probed.
fn probing() -> Agent {
    probing_task(task(1, DesiredState::Running))
}

fn probing_task(assigned: Task) -> Agent {
    let mut agent = agent_with(vec![assigned]);
    agent.handle(step(1, Outcome::Prepared), at(10));
    let actions = done(agent.handle(step(1, Outcome::Started { pid: 99, has_probes: true }), at(20)));
    assert!(matches!(&actions[..], [Action::Probe(task)] if task.id == id(1)), "{actions:?}");
    agent
}

fn ready_and_serial(agent: &Agent) -> Option<(bool, u64)> {
    status(agent, 1).health.map(|health| (health.ready, health.serial))
}

#[test]
fn a_task_runs_once_its_probes_say_so_and_says_until_then_what_they_saw() {
    let mut agent = probing();
    agent.handle(step(1, found(false, None)), at(1000));
    let waiting = status(&agent, 1);
    assert_eq!((waiting.state, &*waiting.message), (TaskState::Starting, "it refuses"));
    agent.handle(step(1, found(true, None)), at(2000));
    assert_eq!((status(&agent, 1).state, status(&agent, 1).pid), (TaskState::Running, Some(99)));
}

#[test]
fn a_task_that_is_not_ready_for_a_while_goes_on() {
    let mut agent = probing();
    agent.handle(step(1, found(true, None)), at(1000));
    assert_eq!(ready_and_serial(&agent), Some((true, 1)));
    assert_eq!(done(agent.handle(step(1, found(false, None)), at(2000))), []);
    assert_eq!((status(&agent, 1).state, ready_and_serial(&agent)), (TaskState::Running, Some((false, 2))));
    agent.handle(step(1, found(true, None)), at(3000));
    assert_eq!(ready_and_serial(&agent), Some((true, 3)));
}

#[test]
fn one_that_is_unhealthy_is_stopped_killed_and_has_failed() {
    for runs_before in [true, false] {
        let mut agent = probing();
        if runs_before {
            agent.handle(step(1, found(true, None)), at(1000));
        }
        let actions = done(agent.handle(step(1, found(false, Some("no answer"))), at(2000)));
        assert_eq!(actions, [Action::Stop(id(1))], "nobody waits for its connections");
        assert_eq!(ready_and_serial(&agent).map(|(ready, _)| ready), Some(false), "nor do they go there");
        assert_eq!(done(agent.handle(Event::Tick, at(4000))), [Action::Kill(id(1))]);
        agent.handle(step(1, exited(0)), at(4100));
        let ended = status(&agent, 1);
        assert_eq!((ended.state, ended.error.as_deref()), (TaskState::Failed, Some("unhealthy: no answer")));
    }
}

#[test]
fn one_that_is_to_stop_has_not_failed() {
    let mut agent = probing();
    agent.handle(step(1, found(false, Some("no answer"))), at(2000));
    agent.handle(full(2, vec![task(1, DesiredState::Shutdown)]), at(2100));
    agent.handle(step(1, exited(0)), at(2200));
    assert_eq!(status(&agent, 1).state, TaskState::Shutdown);
}

#[test]
fn after_a_restart_it_is_probed_again_and_runs_on_meanwhile() {
    let mut agent = probing();
    agent.handle(step(1, found(true, None)), at(1000));
    agent.handle(step(1, found(false, None)), at(2000));
    let known = agent.task(id(1)).unwrap().clone();
    let there = BTreeMap::from([(id(1), RecoveredContainer::Running { pid: 99, has_probes: true })]);
    let (agent, actions) = Agent::recover(vec![known], &BTreeSet::new(), there, at(3000));
    let actions = done(actions);
    assert!(matches!(&actions[..], [Action::Probe(task)] if !task.status.is_ready()), "{actions:?}");
    assert_eq!((status(&agent, 1).state, ready_and_serial(&agent)), (TaskState::Running, Some((false, 2))));
}

/// Returns an agent whose routed task 1 has passed its probe, and has 3 s to listen.
fn awaiting_route() -> Agent {
    let mut routed = task(1, DesiredState::Running);
    let spec = Arc::make_mut(&mut routed.spec);
    spec.update.progress_deadline = Duration::from_secs(3);
    let action = proto::model::RouteAction::Forward(8000.try_into().unwrap());
    spec.routes = vec![proto::model::Route { action, ..proto::testing::sample(proto::testing::route()) }];
    let mut agent = probing_task(routed);
    let actions = done(agent.handle(step(1, found(true, None)), at(1000)));
    assert!(matches!(actions[..], [Action::AwaitListening(_)]), "{actions:?}");
    agent
}

#[test]
fn a_passing_probe_does_not_hide_a_wrong_route_port() {
    let mut agent = awaiting_route();
    assert_eq!(done(agent.handle(Event::Tick, at(4000))), [Action::Stop(id(1))]);
    agent.handle(step(1, exited(0)), at(4001));
    let failed = status(&agent, 1);
    assert_eq!((failed.state, failed.reason), (TaskState::Failed, Some(TaskReason::NotListening)));
}

#[test]
fn a_routed_task_needs_its_probe_and_its_port_only_to_start() {
    let mut agent = awaiting_route();
    agent.handle(step(1, found(false, None)), at(1100));
    agent.handle(step(1, Outcome::Listening), at(1200));
    assert_eq!(status(&agent, 1).state, TaskState::Starting);
    agent.handle(step(1, found(true, None)), at(1300));
    agent.handle(step(1, Outcome::Listening), at(1400));

    let known = agent.task(id(1)).unwrap().clone();
    let containers = BTreeMap::from([(id(1), RecoveredContainer::Running { pid: 99, has_probes: true })]);
    let (mut agent, _) = Agent::recover(vec![known], &BTreeSet::new(), containers, at(2000));
    assert_eq!(done(agent.handle(step(1, found(true, None)), at(9000))), []);
    assert_eq!((status(&agent, 1).state, status(&agent, 1).is_ready()), (TaskState::Running, true));
}

#[test]
fn another_runtime_need_not_show_its_port() {
    let mut sandboxed = task(1, DesiredState::Running);
    sandboxed.spec = awaiting_route().task(id(1)).unwrap().spec.clone();
    Arc::make_mut(&mut sandboxed.spec).task.container.confinement.runtime = Some("runsc".to_owned());
    let mut unprobed = agent_with(vec![sandboxed.clone()]);
    unprobed.handle(step(1, Outcome::Prepared), at(10));
    unprobed.handle(step(1, Outcome::Started { pid: 99, has_probes: false }), at(20));
    unprobed.handle(Event::Tick, at(10_020));
    assert_eq!(status(&unprobed, 1).state, TaskState::Running);

    let mut agent = probing_task(sandboxed);
    agent.handle(step(1, found(true, None)), at(1000));
    assert_eq!(status(&agent, 1).state, TaskState::Running);
}

/// Returns an agent whose running task 1 has failed its health check, under managers that stop such tasks.
fn reported_as_unhealthy() -> Agent {
    let mut agent = probing();
    agent.handle(
        Event::Assigned(Assignments { sequence: 2, stops_unhealthy: true, ..Assignments::default() }),
        at(30),
    );
    agent.handle(step(1, found(true, None)), at(1000));
    assert_eq!(done(agent.handle(step(1, found(false, Some("no answer"))), at(2000))), []);
    assert!(status(&agent, 1).is_unhealthy());
    agent
}

#[test]
fn an_unhealthy_replica_runs_until_the_managers_stop_it_and_may_recover() {
    let mut agent = reported_as_unhealthy();
    agent.handle(step(1, found(true, None)), at(3000));
    assert!(status(&agent, 1).is_ready() && !status(&agent, 1).is_unhealthy());

    let mut agent = reported_as_unhealthy();
    assert_eq!(
        done(agent.handle(full(3, vec![task(1, DesiredState::Shutdown)]), at(2100))),
        [Action::Stop(id(1))]
    );
    agent.handle(step(1, exited(0)), at(2200));
    let ended = status(&agent, 1);
    assert_eq!((ended.state, ended.error.as_deref()), (TaskState::Failed, Some("unhealthy: no answer")));
}

#[test]
fn without_managers_the_node_stops_an_unhealthy_replica_itself() {
    let mut agent = reported_as_unhealthy();
    agent.handle(Event::SessionDown, at(3000));
    let due = agent.deadline().unwrap().as_millis().try_into().unwrap();
    assert_eq!(done(agent.handle(Event::Tick, at(due))), [Action::Stop(id(1))]);
}
