//! Tasks that people on the node had made, beside those of the managers.

use super::*;
use crate::health::Finding;
use proto::model::{NetworkAddress, NetworkId, TaskConnection};

/// An agent in a session that runs task 1 for people on the node.
fn agent_that_runs_its_own() -> Agent {
    let mut agent = Agent::new();
    agent.handle(Event::SessionUp, at(0));
    agent.handle(full(1, vec![]), at(0));
    let held = agent.handle(Event::Wished(LocalCommand::Hold(Box::new(task(1, DesiredState::Ready)))), at(1));
    assert_eq!(done(held), vec![], "a created container is not prepared");
    let run = agent.handle(Event::Wished(LocalCommand::Run(Box::new(task(1, DesiredState::Running)))), at(2));
    assert!(matches!(done(run)[..], [Action::Prepare(_)]));
    assert_eq!(done(agent.handle(step(1, Outcome::Prepared), at(3))), [Action::Start(id(1))]);
    agent.handle(step(1, Outcome::Started { pid: 9, has_probes: false }), at(4));
    assert_eq!(status(&agent, 1).state, TaskState::Running);
    agent
}

#[test]
fn managers_neither_hear_of_the_nodes_own_tasks_nor_end_them() {
    let mut agent = agent_that_runs_its_own();
    let everything = [
        Event::Assigned(Assignments {
            full: false,
            sequence: 2,
            put: vec![],
            remove: vec![id(1)],
            stops_unhealthy: false,
        }),
        Event::SessionDown,
        Event::SessionUp,
        full(1, vec![task(2, DesiredState::Running)]),
        step(2, Outcome::Failed { error: "it went wrong".into() }),
        step(1, exited(3)),
        Event::Tick,
    ];
    let mut heard = Vec::new();
    for (nth, event) in everything.into_iter().enumerate() {
        let actions = agent.handle(event, at(10_000 * (nth as u64 + 1)));
        heard.extend(reported(&actions));
        let of_it =
            |action: &Action| matches!(action, Action::Stop(task) | Action::Remove(task) if *task == id(1));
        assert!(!actions.iter().any(of_it), "{actions:?}");
    }
    assert!(!heard.is_empty() && heard.iter().all(|(task, _)| *task == id(2)), "{heard:?}");
    let kept = status(&agent, 1);
    assert_eq!((kept.state, kept.exit.map(|exit| exit.code)), (TaskState::Failed, Some(3)));
}

#[test]
fn the_nodes_own_task_is_kept_when_it_has_ended_until_it_is_removed() {
    let mut agent = agent_that_runs_its_own();
    let stop = LocalCommand::Stop { task: id(1), grace: Some(Duration::ZERO) };
    assert_eq!(done(agent.handle(Event::Wished(stop), at(10))), [Action::Stop(id(1))]);
    assert_eq!(done(agent.handle(Event::Tick, at(10))), [Action::Kill(id(1))], "no time was given");
    assert_eq!(done(agent.handle(step(1, exited(137)), at(20))), vec![]);
    assert_eq!(
        done(agent.handle(Event::Wished(LocalCommand::Remove(id(1))), at(30))),
        [Action::Remove(id(1))]
    );
    agent.handle(step(1, Outcome::Removed), at(40));
    assert!(agent.is_empty());
}

#[test]
fn who_will_not_wait_ends_a_task_that_was_given_an_hour() {
    let mut agent = agent_that_runs_its_own();
    let stop = |grace| Event::Wished(LocalCommand::Stop { task: id(1), grace: Some(grace) });
    assert_eq!(done(agent.handle(stop(Duration::from_secs(3600)), at(10))), [Action::Stop(id(1))]);
    assert_eq!(done(agent.handle(Event::Tick, at(20))), vec![]);
    assert_eq!(done(agent.handle(stop(Duration::ZERO), at(30))), [Action::Kill(id(1))]);
}

#[test]
fn a_restarted_agent_still_knows_what_is_the_nodes_own() {
    let found = BTreeMap::from([(id(1), RecoveredContainer::Running { pid: 7, has_probes: false })]);
    let (mut agent, _) =
        Agent::recover(vec![kept(TaskState::Running)], &BTreeSet::from([id(1)]), found, at(0));
    agent.handle(Event::SessionUp, at(1));
    let actions = agent.handle(full(1, vec![]), at(1));
    assert_eq!((done(actions.clone()), reported(&actions)), (vec![], vec![]));
    assert_eq!(status(&agent, 1).state, TaskState::Running);
}

#[test]
fn a_restarted_agent_finishes_a_removal_that_people_had_asked_for() {
    for (desired, expected) in
        [(DesiredState::Remove, vec![Action::Remove(id(1))]), (DesiredState::Running, vec![])]
    {
        let ended = Task { desired, ..kept(TaskState::Complete) };
        let (_, actions) = Agent::recover(vec![ended], &BTreeSet::from([id(1)]), BTreeMap::new(), at(0));
        assert_eq!(done(actions), expected);
    }
}

#[test]
fn the_nodes_own_task_is_connected_anew_each_time_that_is_wished() {
    let mut agent = agent_that_runs_its_own();
    let network = NetworkId::from_bits(5);
    let connection = TaskConnection { network, aliases: Default::default(), version: 0, leaving: false };
    let wish = LocalCommand::Connect {
        task: id(1),
        addresses: vec![NetworkAddress { network, number: 9 }],
        connections: vec![connection].into(),
    };
    for version in 1..=2 {
        let actions = done(agent.handle(Event::Wished(wish.clone()), at(10 * version)));
        let [Action::Connect(task)] = &actions[..] else { panic!("{actions:?}") };
        assert_eq!((task.connections_version(), task.addresses[0].number), (version, 9));
        assert_eq!(done(agent.handle(step(1, Outcome::Connected { version }), at(10 * version + 1))), vec![]);
    }
}

#[test]
fn a_network_that_the_nodes_own_task_was_to_leave_is_forgotten_once_it_has_left() {
    let mut agent = agent_that_runs_its_own();
    let [left, kept] = [5, 6].map(NetworkId::from_bits);
    let connection = |network| {
        let (aliases, version) = Default::default();
        TaskConnection { network, aliases, version, leaving: network == left }
    };
    let wish = LocalCommand::Connect {
        task: id(1),
        addresses: [left, kept].map(|network| NetworkAddress { network, number: 9 }).into(),
        connections: [left, kept].into_iter().map(connection).collect(),
    };
    agent.handle(Event::Wished(wish), at(10));
    let networks = |agent: &Agent| {
        let task = agent.task(id(1)).unwrap();
        let connected = task.connections.iter().map(|it| it.network).collect::<Vec<_>>();
        (connected, task.addresses.iter().map(|it| it.network).collect::<Vec<_>>())
    };
    assert_eq!(networks(&agent), (vec![left, kept], vec![left, kept]), "it holds its address until then");
    agent.handle(step(1, Outcome::Connected { version: 1 }), at(20));
    assert_eq!(networks(&agent), (vec![kept], vec![kept]));
}

#[test]
fn people_do_not_change_the_managers_tasks_this_way() {
    let mut agent = agent_that_runs_one();
    for wish in [LocalCommand::Remove(id(1)), LocalCommand::Stop { task: id(1), grace: None }] {
        assert_eq!(done(agent.handle(Event::Wished(wish), at(50))), vec![]);
    }
    assert_eq!(status(&agent, 1).state, TaskState::Running);
}

#[test]
fn the_nodes_own_task_runs_on_when_its_probes_fail_since_nobody_would_replace_it() {
    let mut agent = agent_that_runs_its_own();
    let found = Finding { ready: false, unhealthy: Some("no answer".into()), message: "no answer".into() };
    assert_eq!(done(agent.handle(step(1, Outcome::Probed(found)), at(10))), vec![]);
    let health = status(&agent, 1).health.unwrap();
    assert_eq!((health.ready, health.message.as_str()), (false, "no answer"));
}

#[test]
fn a_program_that_can_not_be_run_leaves_the_code_that_a_shell_would_exit_with() {
    let mut agent = Agent::new();
    agent.handle(Event::Wished(LocalCommand::Hold(Box::new(task(1, DesiredState::Running)))), at(0));
    agent.handle(step(1, Outcome::Prepared), at(1));
    agent.handle(step(1, Outcome::NotStarted { error: "no such program".into(), code: 127 }), at(2));
    let status = status(&agent, 1);
    assert_eq!((status.exit.map(|exit| exit.code), status.running_at), (Some(127), None));
}

#[test]
fn a_service_does_not_wait_for_a_port_that_the_nodes_own_task_has() {
    let mut agent = Agent::new();
    agent.handle(
        Event::Wished(LocalCommand::Hold(Box::new(on_port_80(task(1, DesiredState::Running))))),
        at(0),
    );
    agent.handle(step(1, Outcome::Prepared), at(1));
    agent.handle(step(1, Outcome::Started { pid: 9, has_probes: false }), at(2));
    agent.handle(Event::SessionUp, at(3));
    agent.handle(full(1, vec![on_port_80(task(2, DesiredState::Running))]), at(3));
    let started = done(agent.handle(step(2, Outcome::Prepared), at(4)));
    assert_eq!(started, [Action::Start(id(2))], "it fails there, and the managers hear why");
}

#[test]
fn a_standalone_container_runs_again_only_after_its_exit_and_with_its_own_stop_timeout() {
    let mut agent = agent_that_runs_its_own();
    let next = Task { task_version: 2, ..task(1, DesiredState::Running) };
    let run = Event::Wished(LocalCommand::Run(Box::new(next)));
    assert_eq!(agent.handle(run.clone(), at(10)), vec![]);
    agent.handle(Event::Wished(LocalCommand::Stop { task: id(1), grace: Some(Duration::ZERO) }), at(20));
    agent.handle(step(1, exited(137)), at(30));
    assert!(matches!(done(agent.handle(run, at(40)))[..], [Action::Prepare(_)]));
    agent.handle(step(1, Outcome::Prepared), at(50));
    agent.handle(step(1, Outcome::Started { pid: 10, has_probes: false }), at(60));
    assert_eq!((status(&agent, 1).pid, status(&agent, 1).exit), (Some(10), None));
    agent.handle(Event::Wished(LocalCommand::Stop { task: id(1), grace: None }), at(1000));
    assert_eq!(agent.deadline(), Some(Duration::from_secs(3)));
}

#[test]
fn a_changed_spec_is_persisted() {
    let mut agent = agent_that_runs_its_own();
    let spec =
        ServiceSpec { name: "db".parse().unwrap(), ..agent.task(id(1)).unwrap().spec.as_ref().clone() };
    let actions =
        agent.handle(Event::Wished(LocalCommand::Change { task: id(1), spec: Arc::new(spec) }), at(10));
    let [Action::Persist(LedgerChange::Put(task))] = &actions[..] else { panic!("{actions:?}") };
    assert_eq!(task.spec.name.as_str(), "db");
}

#[test]
fn leaving_the_cluster_keeps_standalone_containers() {
    let mut agent = agent_that_runs_its_own();
    agent.handle(full(2, vec![task(2, DesiredState::Running)]), at(10));
    assert_eq!(done(agent.handle(Event::Clear, at(20))), [Action::Stop(id(2))]);
    assert!(!agent.is_cleared());
    agent.handle(step(2, Outcome::Stopped), at(30));
    agent.handle(step(2, Outcome::Removed), at(40));
    assert!(agent.is_cleared());
    assert_eq!(status(&agent, 1).state, TaskState::Running);
}

#[test]
fn a_failing_probe_leaves_a_starting_container_starting() {
    let mut agent = Agent::new();
    agent.handle(Event::Wished(LocalCommand::Hold(Box::new(task(1, DesiredState::Running)))), at(0));
    agent.handle(step(1, Outcome::Prepared), at(1));
    agent.handle(step(1, Outcome::Started { pid: 9, has_probes: true }), at(2));
    let failing = Finding { ready: false, unhealthy: None, message: "failing".into() };
    agent.handle(step(1, Outcome::Probed(failing)), at(3));
    let health = status(&agent, 1).health.unwrap();
    assert_eq!((health.ready, health.message.as_str()), (false, ""));
}
