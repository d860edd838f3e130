//! Restarts in place while no manager is reachable.

use super::{writers::writing, *};
use crate::health::Finding;
use proto::model::{MountKind, RestartCondition};

const STARTED: Outcome = Outcome::Started { pid: 7, has_probes: false };

fn web(change: impl FnOnce(&mut ServiceSpec)) -> Task {
    let mut task = writing(task(1, DesiredState::Running));
    let spec = Arc::make_mut(&mut task.spec);
    spec.task.container.mounts[0].read_only = true;
    change(spec);
    task
}

/// Returns an agent whose task runs, with every report acknowledged.
fn connected(task: Task) -> Agent {
    let mut agent = agent_with(vec![task]);
    agent.handle(step(1, Outcome::Prepared), at(0));
    agent.handle(step(1, STARTED), at(0));
    agent.handle(Event::Acked { sequence: 1 }, at(0));
    agent
}

/// Returns an agent that lost its session at once, and whose task exited after 20 s.
fn after_exit(task: Task, code: i32) -> Agent {
    let mut agent = connected(task);
    agent.handle(Event::SessionDown, at(0));
    agent.handle(step(1, exited(code)), at(20_000));
    agent
}

/// Follows the agent's deadlines, and returns the time in ms at which it prepares a task.
fn next_prepare(agent: &mut Agent) -> Option<u64> {
    for _ in 0..10 {
        let ms = agent.deadline()?.as_millis() as u64;
        if matches!(done(agent.handle(Event::Tick, at(ms)))[..], [Action::Prepare(_)]) {
            return Some(ms);
        }
    }
    panic!("the agent keeps waking up");
}

fn next_restart(agent: &mut Agent) -> Option<u64> {
    let ms = next_prepare(agent)?;
    assert_eq!(done(agent.handle(step(1, Outcome::Prepared), at(ms))), [Action::Start(id(1))]);
    agent.handle(step(1, STARTED), at(ms));
    Some(ms)
}

fn reconnect(agent: &mut Agent, tasks: Vec<Task>) -> Vec<Action> {
    agent.handle(Event::SessionUp, at(60_000));
    agent.handle(full(1, tasks), at(60_000))
}

fn rebooted(task: Task) -> Agent {
    Agent::recover(vec![task], &BTreeSet::new(), BTreeMap::new(), at(0)).0
}

fn stored(agent: &Agent) -> Task {
    agent.task(id(1)).unwrap().clone()
}

#[test]
fn a_crashed_task_restarts_after_its_delay_and_is_kept_when_a_manager_returns() {
    let mut agent = after_exit(web(|_| {}), 3);
    assert_eq!(next_restart(&mut agent), Some(20_100));
    let actions = reconnect(&mut agent, vec![kept(TaskState::Running)]);
    assert_eq!((reported(&actions), done(actions)), (vec![(id(1), TaskState::Running)], vec![]));
    let error = status(&agent, 1).error.unwrap();
    assert_eq!(&*error, "restarted without a manager (attempt 1): exited with code 3");
}

#[test]
fn restarts_back_off_and_end_at_the_limit() {
    let mut agent = after_exit(web(|spec| spec.task.restart.max_attempts = 3), 1);
    assert_eq!(next_prepare(&mut agent), Some(20_100));
    agent.handle(step(1, Outcome::Failed { error: "no network".into() }), at(25_000));
    assert_eq!(next_restart(&mut agent), Some(35_000));
    agent.handle(step(1, exited(1)), at(50_000));
    assert_eq!(next_restart(&mut agent), Some(50_100), "a stable run resets the backoff");
    agent.handle(step(1, exited(1)), at(56_000));
    assert_eq!(next_prepare(&mut agent), None);
    assert_eq!(next_prepare(&mut rebooted(stored(&agent))), None);
}

#[test]
fn jobs_writers_and_exits_outside_the_condition_are_not_restarted() {
    let on = |condition| web(|spec| spec.task.restart.condition = condition);
    let host_path = |path: &str| {
        web(|spec| {
            let mount = &mut spec.task.container.mounts[0];
            mount.kind = MountKind::Bind { source: path.into(), options: Default::default() };
            mount.read_only = false;
        })
    };
    for (case, task, code, restarts) in [
        ("any", on(RestartCondition::Any), 0, true),
        ("failed", on(RestartCondition::OnFailure), 1, true),
        ("completed", on(RestartCondition::OnFailure), 0, false),
        ("none", on(RestartCondition::None), 1, false),
        ("job", web(|spec| spec.mode = ServiceMode::GlobalJob), 1, false),
        ("volume", writing(web(|_| {})), 1, false),
        ("host path", host_path("/nfs"), 1, false),
        ("socket", host_path("/var/run/docker.sock"), 1, true),
    ] {
        assert_eq!(next_restart(&mut after_exit(task, code)).is_some(), restarts, "{case}");
    }
}

#[test]
fn a_task_that_may_write_to_a_block_device_is_not_restarted() {
    let device = |text: &str| web(|spec| spec.task.container.confinement.devices.push(text.parse().unwrap()));
    let rule =
        |text: &str| web(|spec| spec.task.container.confinement.device_rules.push(text.parse().unwrap()));
    for (case, task, restarts) in [
        ("disk", device("/dev/sdb"), false),
        ("logical volume", device("/dev/san/rows"), false),
        ("read-only disk", device("/dev/sdb:r"), true),
        ("serial port", device("/dev/ttyUSB0"), true),
        ("block rule", rule("b 8:* rw"), false),
        ("read-only rule", rule("b 8:* r"), true),
        ("character rule", rule("c 188:* rw"), true),
        ("privileged", web(|spec| spec.task.container.confinement.privileged = true), false),
    ] {
        assert_eq!(next_restart(&mut after_exit(task, 1)).is_some(), restarts, "{case}");
    }
}

#[test]
fn an_acknowledged_exit_is_left_to_the_managers() {
    let mut agent = connected(web(|_| {}));
    agent.handle(step(1, exited(1)), at(1000));
    agent.handle(Event::Acked { sequence: 2 }, at(1000));
    agent.handle(Event::SessionDown, at(1000));
    assert_eq!(next_prepare(&mut agent), None);
    assert_eq!(next_prepare(&mut rebooted(stored(&agent))), None);
}

#[test]
fn an_unacknowledged_exit_restarts_and_a_late_acknowledgement_resyncs() {
    let mut agent = connected(web(|_| {}));
    agent.handle(step(1, exited(1)), at(1000));
    assert_eq!(next_restart(&mut agent), Some(11_000));
    assert_eq!(done(agent.handle(Event::Acked { sequence: 2 }, at(12_000))), [Action::Resync]);
}

#[test]
fn a_restarted_task_whose_exit_was_committed_stops_before_its_replacement_is_prepared() {
    for known in [vec![kept(TaskState::Failed)], vec![]] {
        let mut agent = after_exit(web(|_| {}), 1);
        next_restart(&mut agent);
        let tasks = [known, vec![task(2, DesiredState::Running)]].concat();
        assert_eq!(done(reconnect(&mut agent, tasks)), [Action::Stop(id(1))]);
        let actions = done(agent.handle(step(1, exited(143)), at(61_000)));
        assert!(matches!(actions.last(), Some(Action::Prepare(task)) if task.id == id(2)), "{actions:?}");
    }
}

#[test]
fn a_rebooted_node_waits_for_a_manager_and_yields_to_one_until_the_start() {
    let mut agent = rebooted(stored(&connected(web(|_| {}))));
    agent.handle(Event::SessionDown, at(100));
    assert_eq!(next_prepare(&mut agent), Some(30_000));
    let actions = reconnect(&mut agent, vec![kept(TaskState::Running)]);
    assert_eq!(reported(&actions), [(id(1), TaskState::Failed)]);
    assert_eq!(done(actions), [Action::Stop(id(1))]);
    assert_eq!(done(agent.handle(step(1, Outcome::Prepared), at(60_001))), []);
    assert_eq!(done(agent.handle(full(2, vec![]), at(60_002))), []);
    assert_eq!(done(agent.handle(step(1, Outcome::Stopped), at(60_003))), [Action::Remove(id(1))]);
}

#[test]
fn an_unhealthy_task_restarts_and_is_unready_until_its_probes_pass() {
    let mut agent = connected(web(|_| {}));
    agent.handle(Event::SessionDown, at(0));
    let unhealthy = Finding { unhealthy: Some("timeout".into()), ..Finding::default() };
    agent.handle(step(1, Outcome::Probed(unhealthy)), at(1000));
    agent.handle(step(1, exited(0)), at(1000));
    assert_eq!(next_prepare(&mut agent), Some(10_000));
    agent.handle(step(1, Outcome::Prepared), at(10_000));
    let actions = done(agent.handle(step(1, Outcome::Started { pid: 8, has_probes: true }), at(10_000)));
    assert!(matches!(actions[..], [Action::Probe(_)]), "{actions:?}");
    let actions = reconnect(&mut agent, vec![kept(TaskState::Running)]);
    assert_eq!(reported(&actions), [(id(1), TaskState::Running)]);
    assert!(!status(&agent, 1).is_ready());
    agent.handle(step(1, Outcome::Probed(Finding { ready: true, ..Finding::default() })), at(61_000));
    assert_eq!(status(&agent, 1).health.map(|health| (health.serial, health.ready)), Some((3, true)));
}

#[test]
fn a_node_that_the_managers_deny_restarts_nothing() {
    let mut agent = rebooted(stored(&connected(web(|_| {}))));
    for ms in (0..90_000).step_by(2000) {
        assert_eq!(done(agent.handle(Event::Tick, at(ms))), []);
        agent.handle(Event::SessionDown, at(ms));
        agent.handle(Event::SessionDenied, at(ms));
    }
}

#[test]
fn a_node_that_was_off_for_more_than_a_day_restarts_nothing_even_after_another_boot() {
    for (hours, expected) in [(23, Some(30_000)), (25, None)] {
        let mut agent = rebooted(stored(&connected(web(|_| {}))));
        agent.handle(Event::Downtime(Duration::from_secs(hours * 3600)), at(0));
        assert_eq!(next_prepare(&mut rebooted(stored(&agent))), expected);
        assert_eq!(next_prepare(&mut agent), expected);
    }
}
