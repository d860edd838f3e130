//! Random histories of one container of the node's own, whose daemon is killed between any two actions and loses the changes
//! of its ledger that were to wait.

use super::{super::*, at, exited, id, step, task};
use crate::own_task::is_active;
use proptest::prelude::*;
use proto::model::ExitStatus;
use std::collections::VecDeque;

#[derive(Debug, Clone)]
enum Happening {
    /// People want something of it.
    Wish(LocalCommand),
    /// A user starts it.
    Start,
    /// The next outcome arrives.
    Arrive,
    /// A preparation that is under way goes wrong.
    Fault,
    /// Its container ends by itself.
    Exit,
    /// Something else is written to the ledger.
    Write,
    /// The daemon is killed after it did so many of its next actions, and starts again.
    Crash { after: usize },
}

fn happening() -> impl Strategy<Value = Happening> {
    prop_oneof![
        3 => Just(Happening::Start),
        1 => Just(Happening::Wish(LocalCommand::Stop { task: id(1), grace: None })),
        1 => Just(Happening::Wish(LocalCommand::Remove(id(1)))),
        6 => Just(Happening::Arrive),
        1 => Just(Happening::Fault),
        2 => Just(Happening::Exit),
        1 => Just(Happening::Write),
        3 => (0..3usize).prop_map(|after| Happening::Crash { after }),
    ]
}

#[derive(Default)]
struct World {
    agent: Agent,
    /// Whether it is removed once it has ended.
    is_passing: bool,
    /// What the ledger has of it, and what of that is on the disk.
    noted: Option<Task>,
    durable: Option<Task>,
    container: Option<RecoveredContainer>,
    /// The runs in which its process was started.
    started: BTreeSet<u64>,
    /// How the end of the current run was first shown.
    shown_end: Option<(TaskState, Option<ExitStatus>)>,
    /// Whether people were shown that it is being removed.
    is_going: bool,
    under_way: VecDeque<Outcome>,
    crash_after: Option<usize>,
}

impl World {
    fn tell(&mut self, event: Event) {
        let actions = self.agent.handle(event, at(0));
        self.perform(actions);
    }

    fn perform(&mut self, actions: Vec<Action>) {
        for action in actions {
            if self.crash_after == Some(0) {
                return self.restart();
            }
            self.crash_after = self.crash_after.map(|left| left - 1);
            self.perform_one(action);
        }
        let Some(task) = self.agent.task(id(1)) else { return };
        self.is_going |= task.desired == DesiredState::Remove;
        if !task.status.state.is_terminal() {
            return;
        }
        let end = (task.status.state, task.status.exit);
        let first = *self.shown_end.get_or_insert(end);
        assert!(
            end == first || (self.is_passing && self.is_going),
            "it had ended as {first:?}, now as {end:?}"
        );
        if self.is_passing && task.desired != DesiredState::Remove {
            self.tell(Event::Wished(LocalCommand::Remove(id(1))));
        }
    }

    fn perform_one(&mut self, action: Action) {
        match action {
            Action::Persist(change) => {
                let passing = self.noted.as_ref().filter(|_| self.is_passing).map(|task| task.status.state);
                let may_wait = change.may_wait(passing);
                self.noted = if let LedgerChange::Put(task) = change { Some(*task) } else { None };
                if !may_wait {
                    self.durable = self.noted.clone();
                }
            }
            Action::Prepare(_) => {
                let reset = self.container.take();
                assert!(!matches!(reset, Some(RecoveredContainer::Running { .. })), "reset while it runs");
                self.under_way.push_back(Outcome::Prepared);
            }
            Action::Start(_) => {
                let run = self.agent.task(id(1)).unwrap().task_version;
                assert!(self.started.insert(run), "run {run} was started twice");
                self.container = Some(RecoveredContainer::Running { pid: 1, has_probes: false });
                self.under_way.push_back(Outcome::Started { pid: 1, has_probes: false });
            }
            Action::Stop(_) if self.container.is_none() => self.under_way.push_back(Outcome::Stopped),
            Action::Stop(_) => self.end(143),
            Action::Remove(_) => {
                assert!(
                    !matches!(self.container.take(), Some(RecoveredContainer::Running { .. })),
                    "removed while it runs"
                );
                self.under_way.push_back(Outcome::Removed);
            }
            other => unreachable!("nothing here leads to {other:?}"),
        }
    }

    fn end(&mut self, code: i32) {
        if let Some(container @ RecoveredContainer::Running { .. }) = &mut self.container {
            *container = RecoveredContainer::Exited(ExitStatus { code, oom_killed: false });
            self.under_way.push_back(exited(code));
        }
    }

    fn restart(&mut self) {
        (self.crash_after, self.noted) = (None, self.durable.clone());
        self.under_way.clear();
        let found = self.container.iter().map(|found| (id(1), found.clone())).collect();
        let ledger = self.noted.iter().cloned().collect();
        let (agent, actions) = Agent::recover(ledger, &BTreeSet::from([id(1)]), found, at(0));
        self.agent = agent;
        self.perform(actions);
    }

    fn happen(&mut self, happening: Happening) {
        match happening {
            Happening::Wish(wish) => self.tell(Event::Wished(wish)),
            Happening::Start => {
                let is_startable = |task: &&Task| !is_active(task) && task.desired != DesiredState::Remove;
                if let Some(previous) = self.agent.task(id(1)).filter(is_startable)
                    && self.under_way.is_empty()
                {
                    let next =
                        Task { task_version: previous.task_version + 1, ..task(1, DesiredState::Running) };
                    self.shown_end = None;
                    self.tell(Event::Wished(LocalCommand::Run(Box::new(next))));
                }
            }
            Happening::Arrive => {
                if let Some(outcome) = self.under_way.pop_front() {
                    self.tell(step(1, outcome));
                }
            }
            Happening::Fault => {
                if let Some(outcome @ Outcome::Prepared) = self.under_way.front_mut() {
                    *outcome = Outcome::Failed { error: "it went wrong".into() };
                }
            }
            Happening::Exit => self.end(3),
            Happening::Write => self.durable = self.noted.clone(),
            Happening::Crash { after } => self.crash_after = Some(after),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn writes_that_are_lost_start_nothing_twice_change_no_end_and_undo_no_removal(
        is_passing: bool,
        history in prop::collection::vec(happening(), 1..30),
    ) {
        let mut world = World { is_passing, ..World::default() };
        world.tell(Event::Wished(LocalCommand::Hold(Box::new(task(1, DesiredState::Ready)))));
        history.into_iter().for_each(|happening| world.happen(happening));
        world.restart();
        while !world.under_way.is_empty() {
            world.happen(Happening::Arrive);
        }
        if world.is_going || (is_passing && world.shown_end.is_some()) {
            prop_assert!(world.agent.is_empty() && world.noted.is_none() && world.container.is_none());
        }
        let runs = matches!(world.container, Some(RecoveredContainer::Running { .. }));
        prop_assert_eq!(world.agent.running(), usize::from(runs));
    }
}
