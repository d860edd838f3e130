//! State machine of one task on the agent: the transitions that events and local commands cause.

mod connecting;
mod following;
mod hooks;
mod own;
mod probing;
mod restarting;
mod serving;

use super::{Action, NODE_RESTARTED, Now, Outcome, RecoveredContainer, work::Work};
use crate::{
    listeners,
    task::{Step, after_exit, after_failure, next_step},
};
pub(super) use following::{Link, OwnerState};
use hooks::Hooks;
use probing::Probing;
use proto::model::{
    DesiredState, ExitStatus, HookPhase, StatusMessage, Task, TaskId, TaskReason, TaskState, TaskStatus,
    container::STOP_GRACE_PERIOD,
};
use restarting::Restarting;
use std::time::Duration;

/// How long after a kill without effect the next one is sent. A process that is stuck in the kernel
/// can't end before it comes out.
const KILL_AGAIN: Duration = Duration::from_secs(10);

/// A task of this node. The status within it is the one observed here.
#[derive(Debug, Clone)]
pub(super) struct TaskMachine {
    task: Task,
    work: Work,
    /// Whether it was prepared by this agent. After a restart it has to be done again.
    prepared: bool,
    /// Whether its connections were waited for, so that it can be stopped.
    drained: bool,
    /// Who had it made.
    origin: Origin,
    /// Whether it is to stay: the managers still count it as this node's, or nobody has removed the node's own.
    kept: bool,
    /// Whether the managers have named it since this agent began, and did so when they last named all.
    named: bool,
    /// When its container is to be connected again as wanted, after that has failed.
    connect_at: Option<Duration>,
    probing: Probing,
    restarting: Restarting,
    hooks: Hooks,
    link: Link,
    /// Whether its owner ended during this run, which stops it.
    has_lost_owner: bool,
    /// The stop timeout that a user requested for this run, instead of the spec's.
    grace: Option<Duration>,
}

/// Who had a task made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// The managers, for a service.
    Managers,
    /// People on the node. The managers leave it alone.
    Node,
}

impl TaskMachine {
    fn new(task: Task, origin: Origin) -> Self {
        let (work, connect_at, probing) = (Work::Nothing, None, Probing::default());
        let (kept, named) = (true, true);
        Self {
            task,
            work,
            prepared: false,
            drained: false,
            origin,
            kept,
            named,
            connect_at,
            probing,
            restarting: Restarting::default(),
            hooks: Hooks::default(),
            link: Link::default(),
            has_lost_owner: false,
            grace: None,
        }
    }

    /// Takes a task from the managers.
    ///
    /// One that they saw start, though nothing is known of it here, is not started a second time.
    pub(super) fn accept(task: Task, now: Now) -> Self {
        let started = (TaskState::Starting..=TaskState::Running).contains(&task.status.state);
        let mut held = Self::new(task, Origin::Managers);
        if started {
            held.fail("the node has no record of this previously started task: its data was lost", now);
        }
        held.leave_to_managers();
        held
    }

    /// Takes a task from the ledger, given what was found of its container.
    pub(super) fn recover(task: Task, origin: Origin, found: RecoveredContainer, now: Now) -> Self {
        // The managers say again what is to go; who removed one of the node's own does not.
        let kept = origin != Origin::Node || task.desired != DesiredState::Remove;
        let mut held = Self { named: false, kept, ..Self::new(task, origin) };
        if held.is_own() && !held.has_ended() {
            held.recover_own(&found, now);
        }
        if held.has_ended() {
            held.schedule_restart(now);
            return held;
        }
        match found {
            RecoveredContainer::Running { pid, has_probes } => {
                held.probing.has_probes = has_probes;
                match held.state() {
                    TaskState::Running => held.runs(pid, "started", now),
                    _ => held.work = Work::Started { pid },
                }
            }
            RecoveredContainer::Exited(exit) => held.exited(exit, now),
            RecoveredContainer::ExitedBeforeBoot(exit) => {
                held.exited(exit, now);
                if let Some(error) = &mut held.task.status.error {
                    *error = format!("its node restarted: {error}").into();
                }
            }
            RecoveredContainer::Lost { reason } => held.fail(&reason, now),
            // The container's directory had not reached the disk.
            RecoveredContainer::Absent if held.state() == TaskState::Running => {
                held.fail(NODE_RESTARTED, now)
            }
            RecoveredContainer::Absent if held.state() >= TaskState::Starting => {
                held.fail("its node lost power, or the daemon exited, while starting the container", now);
            }
            RecoveredContainer::Absent => {}
        }
        held
    }

    pub(super) fn task(&self) -> &Task {
        &self.task
    }

    pub(super) fn status(&self) -> &TaskStatus {
        &self.task.status
    }

    pub(super) fn state(&self) -> TaskState {
        self.task.status.state
    }

    /// Whether it is over.
    pub(super) fn has_ended(&self) -> bool {
        self.state().is_terminal()
    }

    /// Whether it is wanted, and its preparation has not begun.
    pub(super) fn is_new(&self) -> bool {
        self.state() <= TaskState::Assigned && self.task.desired <= DesiredState::Running && !self.is_own()
    }

    /// Whether a container of it may run.
    pub(super) fn may_run(&self) -> bool {
        (TaskState::Starting..=TaskState::Running).contains(&self.state())
    }

    /// Whether it is to end, or is being stopped for another reason.
    pub(super) fn is_ending(&self) -> bool {
        let is_being_stopped =
            matches!(self.work, Work::Draining { .. } | Work::PreStop | Work::Stopping { .. });
        !self.has_ended() && (self.task.desired >= DesiredState::Shutdown || is_being_stopped)
    }

    /// Whether the managers are known to count on it.
    pub(super) fn is_named(&self) -> bool {
        self.named
    }

    /// Notes that the managers did not name it, though it is to run on for now.
    pub(super) fn unnamed(&mut self) {
        self.named = false;
    }

    /// What people call it.
    pub(super) fn shown(&self) -> String {
        let Task { spec, slot, .. } = &self.task;
        if self.is_own() { spec.name.to_string() } else { format!("{}.{slot}", spec.name) }
    }

    /// Reports that the task waits for a port or a volume.
    pub(super) fn wait_for_task(&mut self, message: String) {
        self.set_message(message, Some(TaskReason::WaitingForTask));
    }

    /// Sets the status message together with its reason, so that no reason outlasts its message.
    fn set_message(&mut self, message: impl Into<StatusMessage>, reason: Option<TaskReason>) {
        (self.task.status.message, self.task.status.reason) = (message.into(), reason);
    }

    /// Whether its next step is to be started.
    pub(super) fn is_about_to_start(&self) -> bool {
        let next = next_step(self.task.desired, self.state());
        self.prepared && self.work == Work::Nothing && next == Step::Advance(TaskState::Starting)
    }

    /// Whether the managers still count it as this node's.
    pub(super) fn is_assigned(&self) -> bool {
        self.kept && !self.is_own()
    }

    /// Whether nothing of it is left on the node and it can be forgotten.
    pub(super) fn is_removed(&self) -> bool {
        self.work == Work::Removed
    }

    /// Takes what the managers say of a task that is already held. Only their wish can change, which only
    /// grows, and what it is connected to.
    pub(super) fn update(&mut self, told: &Task) {
        (self.kept, self.named) = (true, true);
        self.update_connections(told);
        self.task.version = self.task.version.max(told.version);
        self.task.desired = self.task.desired.max(told.desired);
        self.reconcile_restart(told.status.state);
        // What an orphaned task held belongs to others by now, so it must not run.
        if told.status.state == TaskState::Orphaned {
            self.task.desired = self.task.desired.max(DesiredState::Shutdown);
        }
    }

    /// Notes that the task is not to stay on this node.
    pub(super) fn let_go(&mut self) {
        self.kept = false;
        self.task.desired = DesiredState::Remove;
    }

    /// Takes what came of an action. Outcomes that are late or repeated change nothing.
    pub(super) fn observe(&mut self, outcome: Outcome, now: Now) {
        match outcome {
            Outcome::Removed if self.work == Work::Removing => {
                // It may have been assigned again meanwhile; then its record is kept.
                self.work = if self.kept { Work::Nothing } else { Work::Removed };
            }
            Outcome::Removed => {}
            _ if self.has_ended() => self.observe_restart(&outcome, now),
            Outcome::Connected { version } => self.connected(version),
            Outcome::NotConnected { error } => self.not_connected(error, now),
            Outcome::Progress { message, reason } if self.work == Work::Preparing => {
                self.set_message(message, reason);
            }
            Outcome::Prepared if self.work == Work::Preparing => {
                self.work = Work::Nothing;
                self.prepared = true;
                self.advance(TaskState::Ready, "prepared", now);
            }
            Outcome::Started { pid, has_probes } if self.work == Work::Starting => {
                self.work = Work::Started { pid };
                self.probing.has_probes = has_probes;
                if self.is_own() {
                    self.own_started(pid, now);
                }
            }
            Outcome::HooksEnded { phase, error } => self.hooks_ended(phase, error),
            Outcome::Probed(found) => self.found(found, now),
            Outcome::Drained if matches!(self.work, Work::Draining { .. }) => {
                (self.work, self.drained) = (Work::Nothing, true);
            }
            Outcome::Listening => {
                if let Work::Awaiting { pid, .. } = self.work {
                    self.runs(pid, "started", now);
                }
            }
            Outcome::Progress { .. } | Outcome::Prepared | Outcome::Started { .. } | Outcome::Drained => {}
            Outcome::OutOfMemory { kills } if kills <= self.task.status.oom_kills => {}
            Outcome::OutOfMemory { kills } => {
                self.task.status.oom_kills = kills;
                let since = "started; the container ran out of memory, and the kernel killed processes";
                self.set_message(format!("{since}: {kills} so far"), None);
            }
            Outcome::Wrote(lines) => self.task.status.last_lines = lines.into(),
            Outcome::Exited(exit) => self.exited(exit, now),
            Outcome::Failed { error } => self.fail(&error, now),
            Outcome::PullFailed { error } => {
                self.fail(&error, now);
                self.task.status.reason = Some(TaskReason::PullFailed);
            }
            Outcome::NotStarted { error, code } => {
                self.fail(&error, now);
                self.not_started(code);
            }
            Outcome::Stopped => {
                self.work = Work::Nothing;
                self.advance(TaskState::Shutdown, "stopped before it was started", now);
            }
        }
    }

    /// Takes every step that can be taken now, and asks for at most one thing to be done.
    pub(super) fn proceed(&mut self, now: Now, actions: &mut Vec<Action>) {
        loop {
            let step = match next_step(self.task.desired, self.state()) {
                Step::Start | Step::Await if self.is_unhealthy() => Step::Stop,
                _ if self.has_lost_owner && !self.has_ended() => Step::Stop,
                step => step,
            };
            let action = match (step, self.work) {
                _ if self.is_created() => return,
                (Step::Stop, Work::Nothing) if self.is_own() && !self.prepared && !self.may_run() => {
                    self.advance(TaskState::Shutdown, "stopped before it was started", now);
                    continue;
                }
                (Step::Advance(to), Work::Nothing) if to != TaskState::Starting || self.prepared => {
                    self.advance(to, to.as_str(), now);
                    continue;
                }
                (Step::Prepare, Work::Nothing) => self.prepare(),
                // It was prepared before a restart, which gave all of that back.
                (Step::Advance(_), Work::Nothing) => self.prepare(),
                (Step::Rest, Work::Nothing) if self.state() == TaskState::Ready && !self.prepared => {
                    self.prepare()
                }
                (Step::Start, Work::Nothing) => self.begin(Work::Starting, Action::Start),
                (Step::Start, Work::Started { pid }) if self.has_hooks_due(HookPhase::PostStart) => {
                    self.run_post_start(pid)
                }
                (Step::Start, Work::Started { pid }) if self.probing.has_probes => self.await_ready(pid),
                (Step::Start, Work::Started { pid }) if !listeners::are_awaited(&self.task.spec) => {
                    self.runs(pid, "started", now);
                    continue;
                }
                (Step::Start, Work::Started { pid }) => self.await_listening(pid, now),
                (Step::Start, Work::Probing { pid }) if self.probing.is_passing => {
                    self.await_listening(pid, now)
                }
                (Step::Start, Work::Awaiting { pid, until }) if now.elapsed >= until => {
                    self.listening_timed_out(pid, now);
                    continue;
                }
                (Step::Stop, Work::Nothing | Work::Connecting) if self.is_to_drain() => self.drain(now),
                (Step::Stop, Work::Draining { until }) if now.elapsed < until => return,
                (Step::Stop, Work::Draining { .. }) => {
                    (self.work, self.drained) = (Work::Nothing, true);
                    continue;
                }
                (Step::Stop, Work::Preparing) => self.stop(now),
                // Its deadline must not stay due while the stop waits.
                (Step::Stop, Work::Awaiting { pid, .. }) => {
                    self.work = Work::Started { pid };
                    continue;
                }
                (
                    Step::Stop,
                    Work::Nothing
                    | Work::Connecting
                    | Work::Started { .. }
                    | Work::PostStart { .. }
                    | Work::Probing { .. },
                ) => match self.has_hooks_due(HookPhase::PreStop) {
                    _ if self.awaits_others() => return,
                    true => self.run_pre_stop(),
                    false => self.stop(now),
                },
                (Step::Await, Work::Nothing) if self.is_to_probe() => self.probe(),
                (Step::Await, Work::Nothing) if self.is_to_connect(now) => {
                    let task = Box::new(self.task.clone());
                    self.begin(Work::Connecting, |_| Action::Connect(task))
                }
                (Step::Stop, Work::Stopping { kill_at }) if now.elapsed >= kill_at => {
                    let kill_at = now.elapsed.saturating_add(KILL_AGAIN);
                    self.begin(Work::Stopping { kill_at }, Action::Kill)
                }
                (Step::Rest, Work::Nothing) if self.state().is_terminal() && !self.kept => {
                    self.begin(Work::Removing, Action::Remove)
                }
                _ => return,
            };
            return actions.push(action);
        }
    }

    /// When the task wants to be looked at again, if nothing happens before.
    pub(super) fn deadline(&self) -> Option<Duration> {
        match self.work {
            Work::Nothing if self.is_behind() && !self.awaits_others() => self.connect_at,
            work => work.deadline(),
        }
    }

    fn begin(&mut self, work: Work, action: impl FnOnce(TaskId) -> Action) -> Action {
        self.work = work;
        action(self.task.id)
    }

    fn prepare(&mut self) -> Action {
        self.work = Work::Preparing;
        Action::Prepare(Box::new(self.task.clone()))
    }

    fn stop(&mut self, now: Now) -> Action {
        self.begin(Work::Stopping { kill_at: now.elapsed.saturating_add(self.grace()) }, Action::Stop)
    }

    fn grace(&self) -> Duration {
        self.grace.or(self.task.spec.task.container.stop_grace_period).unwrap_or(STOP_GRACE_PERIOD)
    }

    fn runs(&mut self, pid: u32, message: &str, now: Now) {
        self.work = Work::Nothing;
        self.advance(TaskState::Running, message, now);
        self.task.status.pid = Some(pid);
        self.restarting.running_since = Some(now.elapsed);
    }

    fn exited(&mut self, exit: ExitStatus, now: Now) {
        self.work = Work::Nothing;
        let (to, error) = match self.failed_probe() {
            Some(why) => (TaskState::Failed, Some(why)),
            None if self.has_lost_owner => (TaskState::Shutdown, None),
            None => after_exit(self.task.desired, exit),
        };
        let message = match to {
            TaskState::Complete => "finished",
            TaskState::Shutdown if self.task.desired <= DesiredState::Running => "stopped with its owner",
            _ => to.as_str(),
        };
        let not_listening = self.task.status.reason.filter(|reason| *reason == TaskReason::NotListening);
        self.advance(to, message, now);
        self.task.status.reason = not_listening.filter(|_| to == TaskState::Failed);
        self.task.status.exit = Some(exit);
        self.task.status.error = error.or(self.hooks.pre_stop_error.take()).map(Into::into);
        if to != TaskState::Failed {
            // Of one that was stopped they explain nothing.
            self.task.status.last_lines.clear();
        }
        self.schedule_restart(now);
    }

    fn fail(&mut self, error: &str, now: Now) {
        self.work = Work::Nothing;
        let to = after_failure(self.state());
        self.advance(to, to.as_str(), now);
        self.task.status.error = Some(error.into());
        self.schedule_restart(now);
    }

    /// Moves the state forward; within a run it never goes back.
    fn advance(&mut self, to: TaskState, message: &str, now: Now) {
        let status = &mut self.task.status;
        if to > status.state {
            (status.state, status.at, status.message, status.reason) = (to, now.wall, message.into(), None);
            if to == TaskState::Running {
                status.running_at = Some(now.wall);
            }
        }
        if to.is_terminal() {
            status.pid = None;
        }
    }
}
