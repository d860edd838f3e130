//! Tasks that write to the same volume: one at a time.

use super::*;
use proto::model::{Mount, MountKind, VolumeOptions};

/// Has a task write to the volume `data`.
pub(super) fn writing(mut task: Task) -> Task {
    let kind = MountKind::Volume { name: Some("data".into()), options: VolumeOptions::default() };
    let mount = Mount { target: "/data".into(), read_only: false, kind };
    Arc::make_mut(&mut task.spec).task.container.mounts = vec![mount];
    task
}

fn of_slot(mut task: Task, slot: u32) -> Task {
    task.slot = SlotKey::Replica(slot);
    task
}

fn of_service(mut task: Task, service: u8, name: &str) -> Task {
    task.service = ServiceId::from_bits(u128::from(service));
    Arc::make_mut(&mut task.spec).name = name.parse().unwrap();
    task
}

/// An agent whose task 1 runs and writes to `data`.
fn agent_with_writer() -> Agent {
    let mut agent = agent_with(vec![writing(task(1, DesiredState::Running))]);
    agent.handle(step(1, Outcome::Prepared), at(10));
    agent.handle(step(1, Outcome::Started { pid: 99, has_probes: false }), at(20));
    agent
}

/// Tells the agent that these are all of its tasks, and prepares task 2.
fn come_to_start(agent: &mut Agent, tasks: Vec<Task>) -> Vec<Action> {
    agent.handle(full(2, tasks), at(1000));
    done(agent.handle(step(2, Outcome::Prepared), at(1010)))
}

#[test]
fn a_node_that_was_away_for_days_ends_the_old_task_before_it_starts_the_new_one() {
    let mut orphaned = writing(task(1, DesiredState::Running));
    orphaned.status.state = TaskState::Orphaned;
    // The managers may have forgotten it by then.
    for known in [vec![orphaned], vec![]] {
        let mut agent = agent_with_writer();
        let told = [known, vec![writing(task(2, DesiredState::Running))]].concat();
        assert_eq!(come_to_start(&mut agent, told), []);
        let waits = status(&agent, 2);
        assert_eq!(
            (waits.state, &*waits.message),
            (TaskState::Ready, "waiting for web.1 to stop writing to volume data")
        );
        assert!(done(agent.handle(step(1, exited(143)), at(1500))).contains(&Action::Start(id(2))));
        assert_eq!(status(&agent, 2).message, "starting");
    }
}

#[test]
fn a_task_that_does_not_end_is_waited_for_however_long_that_takes() {
    let mut agent = agent_with_writer();
    let told = vec![writing(task(1, DesiredState::Shutdown)), writing(task(2, DesiredState::Running))];
    assert_eq!(come_to_start(&mut agent, told), []);
    for minute in 1..100 {
        let actions = done(agent.handle(Event::Tick, at(minute * 60_000)));
        assert_eq!(actions, [Action::Kill(id(1))]);
    }
    assert_eq!(done(agent.handle(step(1, exited(137)), at(6_000_000))), [Action::Start(id(2))]);
}

#[test]
fn a_service_of_another_name_waits_for_one_that_is_being_removed_and_for_none_that_runs() {
    let other = || of_service(writing(task(2, DesiredState::Running)), 2, "db");
    let mut agent = agent_with_writer();
    assert_eq!(come_to_start(&mut agent, vec![writing(task(1, DesiredState::Remove)), other()]), []);
    assert_eq!(done(agent.handle(step(1, exited(0)), at(2000))), [Action::Start(id(2))]);
    let mut agent = agent_with_writer();
    let told = vec![writing(task(1, DesiredState::Running)), other()];
    assert_eq!(come_to_start(&mut agent, told), [Action::Start(id(2))]);
}

#[test]
fn what_shares_a_volume_on_purpose_waits_for_nobody() {
    let old = |desired| writing(task(1, desired));
    let new = || writing(task(2, DesiredState::Running));
    let cases = [
        ("start-first", old(DesiredState::Running), new()),
        ("another replica is stopped", old(DesiredState::Shutdown), of_slot(new(), 2)),
        ("another volume", old(DesiredState::Shutdown), task(2, DesiredState::Running)),
    ];
    for (case, old, new) in cases {
        let mut agent = agent_with_writer();
        assert_eq!(come_to_start(&mut agent, vec![old, new]), [Action::Start(id(2))], "{case}");
    }
}

#[test]
fn a_task_that_a_cluster_founded_anew_does_not_know_ends_before_the_next_one_of_its_slot_starts() {
    let mut agent = agent_with_writer();
    agent.handle(Event::Hold { span: Duration::from_secs(60) }, at(30));
    assert_eq!(come_to_start(&mut agent, vec![writing(task(2, DesiredState::Running))]), []);
    assert_eq!(done(agent.handle(Event::Tick, at(60_030))), [Action::Resync]);
    agent.handle(Event::SessionUp, at(60_040));
    let told = agent.handle(full(1, vec![writing(task(2, DesiredState::Running))]), at(60_050));
    assert_eq!(done(told), [Action::Stop(id(1))]);
    assert!(done(agent.handle(step(1, exited(143)), at(60_060))).contains(&Action::Start(id(2))));
}

#[test]
fn a_restarted_agent_asks_the_managers_before_a_second_task_of_a_slot_writes() {
    let running = writing(kept(TaskState::Running));
    let ledger = vec![running.clone(), writing(task(2, DesiredState::Running))];
    let found = BTreeMap::from([(id(1), RecoveredContainer::Running { pid: 7, has_probes: false })]);
    let (mut agent, _) = Agent::recover(ledger, &BTreeSet::new(), found, at(0));
    assert_eq!(done(agent.handle(step(2, Outcome::Prepared), at(10))), []);
    agent.handle(Event::SessionUp, at(20));
    // They want both to run.
    let told = full(1, vec![running, writing(task(2, DesiredState::Running))]);
    assert_eq!(done(agent.handle(told, at(30))), [Action::Start(id(2))]);
}

#[test]
fn a_rebooted_or_disconnected_node_starts_no_writer_until_a_manager_confirms_it() {
    let assigned = || vec![writing(task(1, DesiredState::Running))];
    for desired in [DesiredState::Running, DesiredState::Shutdown] {
        let (rebooted, _) = Agent::recover(assigned(), &BTreeSet::new(), BTreeMap::new(), at(0));
        let mut disconnected = agent_with(assigned());
        disconnected.handle(Event::SessionDown, at(5));
        for mut agent in [rebooted, disconnected] {
            assert_eq!(done(agent.handle(step(1, Outcome::Prepared), at(10))), []);
            assert_eq!(done(agent.handle(Event::SessionUp, at(20))), []);
            let actions = agent.handle(full(1, vec![writing(task(1, desired))]), at(30));
            assert_eq!(actions.contains(&Action::Start(id(1))), desired == DesiredState::Running);
        }
    }
}
