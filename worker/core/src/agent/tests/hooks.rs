//! When lifecycle hooks run, and what their results lead to.

use super::*;
use proto::model::{Hook, HookPhase};

fn hooked(desired: DesiredState) -> Task {
    let mut task = task(1, desired);
    let container = &mut Arc::make_mut(&mut task.spec).task.container;
    container.post_start = vec![Hook { command: vec!["true".into()], ..Hook::default() }];
    container.pre_stop = container.post_start.clone();
    task
}

fn ended(phase: HookPhase, error: Option<&str>) -> Event {
    step(1, Outcome::HooksEnded { phase, error: error.map(str::to_owned) })
}

/// Returns an agent whose `post_start` hooks run.
fn starting() -> Agent {
    let mut agent = agent_with(vec![hooked(DesiredState::Running)]);
    agent.handle(step(1, Outcome::Prepared), at(10));
    let actions = done(agent.handle(step(1, Outcome::Started { pid: 7, has_probes: false }), at(20)));
    assert!(matches!(actions[..], [Action::RunHooks(_, HookPhase::PostStart)]), "{actions:?}");
    assert_eq!(status(&agent, 1).state, TaskState::Starting);
    agent
}

#[test]
fn a_task_runs_after_post_start_and_stops_even_if_pre_stop_fails() {
    let mut agent = starting();
    agent.handle(ended(HookPhase::PostStart, None), at(30));
    assert_eq!(status(&agent, 1).state, TaskState::Running);
    let actions = done(agent.handle(full(2, vec![hooked(DesiredState::Shutdown)]), at(40)));
    assert!(matches!(actions[..], [Action::RunHooks(_, HookPhase::PreStop)]), "{actions:?}");
    assert_eq!(
        done(agent.handle(ended(HookPhase::PreStop, Some("exit code 1")), at(50))),
        [Action::Stop(id(1))]
    );
    agent.handle(step(1, exited(0)), at(60));
    let status = status(&agent, 1);
    assert_eq!((status.state, status.error.as_deref()), (TaskState::Shutdown, Some("exit code 1")));
}

#[test]
fn a_failed_post_start_fails_the_task() {
    let mut agent = starting();
    agent.handle(ended(HookPhase::PostStart, Some("exit code 3: no table")), at(30));
    agent.handle(ended(HookPhase::PreStop, None), at(40));
    agent.handle(step(1, exited(0)), at(50));
    let status = status(&agent, 1);
    assert_eq!((status.state, status.error.as_deref()), (TaskState::Failed, Some("exit code 3: no table")));
}

#[test]
fn a_crash_runs_no_hook() {
    let mut agent = starting();
    agent.handle(ended(HookPhase::PostStart, None), at(30));
    assert_eq!(done(agent.handle(step(1, exited(1)), at(40))), []);
}

#[test]
fn a_new_agent_repeats_an_interrupted_post_start() {
    let stored = starting().task(id(1)).unwrap().clone();
    let found = [(id(1), RecoveredContainer::Running { pid: 7, has_probes: false })];
    let actions = done(Agent::recover(vec![stored], &BTreeSet::new(), found.into(), at(0)).1);
    assert!(matches!(actions[..], [Action::RunHooks(_, HookPhase::PostStart)]), "{actions:?}");
}
