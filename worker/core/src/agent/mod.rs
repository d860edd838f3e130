//! The agent of a node: what it holds for the managers, as a machine without I/O.
//!
//! It is told [`Event`]s and answers with [`Action`]s; the daemon and the simulation both drive it.
//!
//! * What it was assigned goes on while the managers are away.
//! * A task is started once, unless it exits while no manager is reachable: see `restarts`. Each start is recorded
//!   first; a restarted agent finds the container, finds how it ended, or reports the task failed.
//! * It is not started while another task here holds a port of its, or ends and still writes to a volume of its.
//! * A follower runs only while its owner does: see `followers`.
//! * A task with data on this node is only started during a session, because its volumes may have been restored elsewhere.
//! * It counts as running once it listens on the ports that its service publishes, and is stopped only
//!   when the connections it has are answered; for neither it is waited for ever.
//! * Observed states only move forward within a run, also across restarts of the agent.
//! * Each status is reported until it is acknowledged, and only the newest of a task.
//! * A task that the managers don't name any more is stopped and removed; one that runs not before they have had some time to
//!   remember, if their cluster was founded anew. One that ended is kept, with
//!   its logs, for as long as they name it.
//! * Standalone containers are never reported to the managers or stopped by them, and they stay when the node leaves. Each
//!   start replaces the task of such a container, so the rules above hold for each of its runs.

mod followers;
mod message;
mod ports;
mod reports;
mod restarts;
mod task_machine;
#[cfg(test)]
pub(crate) mod tests;
mod work;
mod writers;

pub use message::{
    Action, Assignments, Event, LedgerChange, LocalCommand, NODE_RESTARTED, Now, Outcome, RecoveredContainer,
    Report,
};
pub use reports::{REPORT_INTERVAL, REPORT_TASKS_MAX};

use crate::{
    own_task::run_number,
    sequence::{Sequence, Verdict},
};
use followers::Followers;
use proto::model::{
    DesiredState, ServiceSpec, SparseBox, Task, TaskConnection, TaskId, TaskState, TaskStatus,
};
use reports::Reports;
use restarts::{CONTACT_TIMEOUT, DOWNTIME_MAX, STARTUP_TIMEOUT};
use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    sync::Arc,
    time::Duration,
};
use task_machine::{Origin, TaskMachine};

/// Holds the tasks of one node and decides what happens to them next.
#[derive(Debug, Default)]
pub struct Agent {
    tasks: BTreeMap<TaskId, TaskMachine>,
    followers: Followers,
    /// `None` while there is no session.
    session: Option<Sequence>,
    reports: Reports,
    /// Until when tasks that the managers don't name run on.
    hold_until: Option<Duration>,
    /// Set once the node leaves; it then accepts no more assignments.
    leaving: bool,
    /// When the managers count as unreachable, unless a session delivers assignments first.
    contact_deadline: Option<Duration>,
    /// Whether a task was restarted since the session's first assignments.
    has_restarted: bool,
    /// As in the last assignments.
    managers_stop_unhealthy: bool,
}

impl Agent {
    /// Makes an agent that holds nothing.
    pub fn new() -> Self {
        Self::default()
    }

    /// Makes the agent of a node that has run before, from its ledger's tasks and what was found of
    /// their containers; `own` are those that are the node's own. Also gives what is to be done at once.
    pub fn recover(
        ledger: Vec<Task>,
        own: &BTreeSet<TaskId>,
        mut found: BTreeMap<TaskId, RecoveredContainer>,
        now: Now,
    ) -> (Self, Vec<Action>) {
        let mut agent =
            Self { contact_deadline: Some(now.elapsed.saturating_add(STARTUP_TIMEOUT)), ..Self::new() };
        let mut changes = Changes::default();
        for task in ledger {
            let found = found.remove(&task.id).unwrap_or(RecoveredContainer::Absent);
            let origin = if own.contains(&task.id) { Origin::Node } else { Origin::Managers };
            if origin == Origin::Managers {
                agent.reports.add(task.id, task.status.state, now.elapsed);
            }
            changes.note(&task);
            agent.followers.add(&task);
            agent.tasks.insert(task.id, TaskMachine::recover(task, origin, found, now));
        }
        let actions = agent.settle(changes, now);
        (agent, actions)
    }

    /// Takes an event and says what is to be done.
    pub fn handle(&mut self, event: Event, now: Now) -> Vec<Action> {
        let mut changes = Changes::default();
        let mut resync = false;
        let mut held = Vec::new();
        match event {
            Event::SessionUp => {
                self.session = Some(Sequence::default());
                self.reports.resend();
            }
            Event::Hold { span } => self.hold_until = Some(now.elapsed.saturating_add(span)),
            Event::SessionDown => {
                self.contact_deadline =
                    self.isolated_at().or(Some(now.elapsed.saturating_add(CONTACT_TIMEOUT)));
                self.session = None;
            }
            Event::SessionDenied => self.contact_deadline = Some(now.elapsed.saturating_add(STARTUP_TIMEOUT)),
            Event::Downtime(downtime) if downtime > DOWNTIME_MAX => {
                self.leave_to_managers(self.tasks.keys().copied().collect(), &mut changes);
            }
            Event::Downtime(_) => {}
            Event::Assigned(assignments) => {
                self.managers_stop_unhealthy = assignments.stops_unhealthy;
                resync = !self.assigned(assignments, now, &mut held, &mut changes);
            }
            Event::Acked { sequence } => {
                let recorded = self.reports.acked(sequence);
                self.leave_to_managers(recorded, &mut changes);
                // The report may have had the exit of a task that runs again. Only full assignments show that.
                resync = std::mem::take(&mut self.has_restarted);
            }
            Event::Step { task, outcome } => self.observe(task, outcome, now, &mut changes),
            Event::Wished(wish) => self.wished(wish, &mut changes),
            Event::Tick => {
                let due = |held: &TaskMachine| {
                    self.deadline_of(held).is_some_and(|deadline| deadline <= now.elapsed)
                };
                self.tasks.values().filter(|held| due(held)).for_each(|held| changes.before(held));
                if self.hold_until.take_if(|until| *until <= now.elapsed).is_some() {
                    // Without a session the next one brings it.
                    resync = self.session.is_some();
                }
            }
            Event::Clear => {
                self.leaving = true;
                let of_services = self.tasks.iter().filter(|(_, held)| !held.is_own());
                let all: Vec<_> = of_services.map(|(id, _)| *id).collect();
                all.into_iter().for_each(|id| self.let_go(id, &mut changes));
            }
        }
        let mut actions = self.settle(changes, now);
        if !held.is_empty() {
            actions.push(Action::Held(held));
        }
        if resync {
            actions.push(Action::Resync);
        }
        actions
    }

    /// When [`Event::Tick`] is to be told next, if nothing else happens before; in the past if at once.
    pub fn deadline(&self) -> Option<Duration> {
        let report = self.session.filter(|session| session.is_synced()).and_then(|_| self.reports.deadline());
        self.tasks
            .values()
            .filter_map(|held| self.deadline_of(held))
            .chain(report)
            .chain(self.hold_until)
            .min()
    }

    fn deadline_of(&self, held: &TaskMachine) -> Option<Duration> {
        let due = held.restart_due().or(held.awaits_health_verdict().then_some(Duration::ZERO));
        held.deadline().or_else(|| Some(due?.max(self.isolated_at()?)))
    }

    /// Returns from when the managers count as unreachable; `None` while they owe no response.
    fn isolated_at(&self) -> Option<Duration> {
        self.contact_deadline.or_else(|| Some(self.reports.unacked_since()?.saturating_add(CONTACT_TIMEOUT)))
    }

    /// The status observed of each task held, with what is desired of it.
    pub fn tasks(&self) -> impl Iterator<Item = (TaskId, DesiredState, &TaskStatus)> {
        self.tasks.iter().map(|(id, held)| (*id, held.task().desired, held.status()))
    }

    /// The task as it is held, with the status observed here.
    pub fn task(&self, id: TaskId) -> Option<&Task> {
        self.tasks.get(&id).map(TaskMachine::task)
    }

    /// The tasks of the standalone containers.
    pub fn own_tasks(&self) -> impl Iterator<Item = &Task> {
        self.tasks.values().filter(|held| held.is_own()).map(TaskMachine::task)
    }

    /// Whether the node has left its cluster and no service task remains.
    pub fn is_cleared(&self) -> bool {
        self.leaving && self.tasks.values().all(TaskMachine::is_own)
    }

    /// How many containers run.
    pub fn running(&self) -> usize {
        self.tasks.values().filter(|held| held.state() == TaskState::Running).count()
    }

    /// Whether the agent has no tasks at all.
    pub fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Takes assignments; `false` if one before them was missed.
    fn assigned(
        &mut self,
        assignments: Assignments,
        now: Now,
        held: &mut Vec<TaskId>,
        changes: &mut Changes,
    ) -> bool {
        let Some(session) = self.session.as_mut().filter(|_| !self.leaving) else { return true };
        match session.judge(assignments.full, assignments.sequence) {
            Verdict::Apply => {}
            Verdict::Ignore => return true,
            Verdict::Resync => return false,
        }
        if self.contact_deadline.take().is_some() {
            // These assignments have the outcome of every earlier report.
            self.has_restarted = false;
        }
        if assignments.put.iter().any(|task| !self.tasks.contains_key(&task.id)) {
            // A new task may have the address or the ports of one whose exit is committed but not yet acknowledged.
            self.leave_to_managers(self.tasks.keys().copied().collect(), changes);
        }
        if assignments.full {
            let named: BTreeSet<_> = assignments.put.iter().map(|task| task.id).collect();
            let theirs = self.tasks.iter().filter(|(_, held)| !held.is_own()).map(|(id, _)| *id);
            let mut gone: Vec<_> = theirs.filter(|id| !named.contains(id)).collect();
            if self.hold_until.is_some_and(|until| now.elapsed < until) {
                let runs = |id: &TaskId| self.tasks.get(id).is_some_and(TaskMachine::may_run);
                held.extend(gone.extract_if(.., |id| runs(id)));
                for id in held.iter() {
                    self.tasks.get_mut(id).into_iter().for_each(TaskMachine::unnamed);
                }
            }
            gone.into_iter().for_each(|id| self.let_go(id, changes));
        }
        let is_own = |id: &TaskId| self.tasks.get(id).is_some_and(TaskMachine::is_own);
        let (put, remove) = (assignments.put.into_iter(), assignments.remove.into_iter());
        let put: Vec<_> = put.filter(|task| !is_own(&task.id)).collect();
        let remove: Vec<_> = remove.filter(|id| !is_own(id)).collect();
        put.into_iter().for_each(|task| self.put(task, now, changes));
        remove.into_iter().for_each(|id| self.let_go(id, changes));
        true
    }

    /// Applies a command to a standalone container. Commands for service tasks are ignored.
    fn wished(&mut self, wish: LocalCommand, changes: &mut Changes) {
        let id = match wish {
            LocalCommand::Hold(task) => {
                if let Entry::Vacant(entry) = self.tasks.entry(task.id) {
                    changes.new_task(task.id);
                    entry.insert(TaskMachine::of_node(*task));
                }
                return;
            }
            LocalCommand::Run(ref task) => task.id,
            LocalCommand::Change { task: id, .. }
            | LocalCommand::Connect { task: id, .. }
            | LocalCommand::Stop { task: id, .. }
            | LocalCommand::Remove(id) => id,
        };
        let Some(held) = self.tasks.get_mut(&id).filter(|held| held.is_own()) else { return };
        changes.before(held);
        match wish {
            LocalCommand::Hold(_) => {}
            LocalCommand::Run(task) => held.run_again(*task),
            LocalCommand::Change { spec, .. } => held.change(spec),
            LocalCommand::Connect { addresses, connections, .. } => {
                held.want_connected(addresses, connections)
            }
            LocalCommand::Stop { grace, .. } => held.want_ended(grace),
            LocalCommand::Remove(_) => held.let_go(),
        }
    }

    fn put(&mut self, told: Task, now: Now, changes: &mut Changes) {
        let id = told.id;
        let known = told.status.state;
        let held = match self.tasks.entry(id) {
            Entry::Occupied(entry) => {
                let held = entry.into_mut();
                changes.before(held);
                held.update(&told);
                held
            }
            Entry::Vacant(entry) => {
                changes.new_task(id);
                self.followers.add(&told);
                entry.insert(TaskMachine::accept(told, now))
            }
        };
        // The report may have been lost with the manager that took it.
        if held.state() > known {
            self.reports.add(id, held.state(), now.elapsed);
        }
    }

    fn let_go(&mut self, id: TaskId, changes: &mut Changes) {
        self.reports.forget(id);
        if let Some(held) = self.tasks.get_mut(&id) {
            changes.before(held);
            held.let_go();
        }
    }

    fn leave_to_managers(&mut self, tasks: Vec<TaskId>, changes: &mut Changes) {
        for id in tasks {
            if let Some(held) = self.tasks.get_mut(&id).filter(|held| held.is_restartable()) {
                changes.before(held);
                held.leave_to_managers();
            }
        }
    }

    fn observe(&mut self, id: TaskId, outcome: Outcome, now: Now, changes: &mut Changes) {
        if let Some(held) = self.tasks.get_mut(&id) {
            changes.before(held);
            held.observe(outcome, now);
        }
    }

    /// Lets every task that was touched take its next step, and gathers what is to be kept and told.
    fn settle(&mut self, mut changes: Changes, now: Now) -> Vec<Action> {
        let mut persists = Vec::new();
        let mut actions = Vec::new();
        let mut released = ports::released(&self.tasks, changes.0.keys());
        released.extend(writers::released(&self.tasks, changes.0.keys()));
        if changes.0.keys().any(|id| self.tasks.get(id).is_some_and(TaskMachine::has_ended)) {
            released.extend(self.tasks.values().filter(|held| held.is_new()));
        }
        released.into_iter().for_each(|held| changes.before(held));
        let is_synced = self.session.is_some_and(Sequence::is_synced);
        let is_isolated = self.isolated_at().is_some_and(|at| at <= now.elapsed);
        let mut superseded = None;
        while let Some((id, before)) = changes.0.pop_first() {
            let link = self.tasks.get(&id).map(|held| self.followers.link(&self.tasks, held.task()));
            self.tasks.get_mut(&id).zip(link).into_iter().for_each(|(held, link)| held.set_link(link));
            let awaited = (self.tasks.get(&id).and_then(TaskMachine::awaited_owner))
                .or_else(|| writers::awaited(&self.tasks, id))
                .or_else(|| ports::awaited(&self.tasks, id))
                .or_else(|| {
                    let new = self.tasks.get(&id).filter(|held| held.is_new())?;
                    let old = superseded.get_or_insert_with(|| self.superseded());
                    restarts::awaited(new.task(), old.iter().filter_map(|id| self.tasks.get(id)))
                })
                .or_else(|| writers::unconfirmed(self.tasks.get(&id)?, is_synced));
            let Some(held) = self.tasks.get_mut(&id) else { continue };
            if held.is_removed() {
                self.followers.remove(held.task());
                self.tasks.remove(&id);
                persists.push(Action::Persist(LedgerChange::Remove(id)));
                continue;
            }
            if is_isolated || !self.managers_stop_unhealthy {
                held.stop_if_unhealthy();
            }
            let restart = held.proceed_with_restart(is_isolated, now);
            self.has_restarted |= matches!(restart, Some(Action::Start(_)));
            actions.extend(restart);
            match awaited {
                Some(why) => held.wait_for_task(why),
                None => held.proceed(now, &mut actions),
            }
            let (status, task) = (held.status(), held.task());
            if before.as_ref().is_none_or(|before| before.status != *status) && held.is_assigned() {
                self.reports.add(id, status.state, now.elapsed);
            }
            // What a preparation is just doing is told, but need not survive a restart.
            if !before.is_some_and(|before| before.is_kept_of(task)) {
                persists.push(Action::Persist(LedgerChange::Put(Box::new(task.clone()))));
            }
            // Its step may let its owner or its followers take theirs.
            for other in
                task.owner.into_iter().chain(self.followers.of(id)).filter_map(|id| self.tasks.get(&id))
            {
                if other.link() != self.followers.link(&self.tasks, other.task()) {
                    changes.before(other);
                }
            }
        }
        persists.append(&mut actions);
        persists.extend(self.report(now).map(Action::Report));
        persists
    }

    fn superseded(&self) -> Vec<TaskId> {
        self.tasks.iter().filter(|(_, held)| held.is_superseded()).map(|(id, _)| *id).collect()
    }

    fn report(&mut self, now: Now) -> Option<Report> {
        self.session.filter(|session| session.is_synced())?;
        let tasks = &self.tasks;
        self.reports.due(now.elapsed, |id| tasks.get(&id).map(TaskMachine::reported_status))
    }
}

/// What of a task may change, as it was before an event.
#[derive(Debug)]
struct Before {
    status: TaskStatus,
    desired: DesiredState,
    connections: SparseBox<Vec<TaskConnection>>,
    /// Only a standalone container changes its spec or its run.
    spec: Arc<ServiceSpec>,
    run: u64,
}

impl Before {
    /// Whether what has to survive a restart is as it was.
    fn is_kept_of(&self, task: &Task) -> bool {
        let serial = |status: &TaskStatus| status.health.as_ref().map(|health| health.serial);
        let of = |status: &TaskStatus| {
            (status.state, status.connections_version, serial(status), status.oom_kills)
        };
        (of(&self.status), self.desired) == (of(&task.status), task.desired)
            && self.connections == task.connections
            && Arc::ptr_eq(&self.spec, &task.spec)
            && self.run == run_number(task)
    }
}

/// The tasks that one event touches, each as it was before; `None` if it was not there.
#[derive(Debug, Default)]
struct Changes(BTreeMap<TaskId, Option<Before>>);

impl Changes {
    fn before(&mut self, held: &TaskMachine) {
        self.note(held.task());
    }

    fn note(&mut self, task: &Task) {
        let before = || {
            let (status, connections, spec) =
                (task.status.clone(), task.connections.clone(), task.spec.clone());
            Some(Before { status, desired: task.desired, connections, spec, run: run_number(task) })
        };
        self.0.entry(task.id).or_insert_with(before);
    }

    fn new_task(&mut self, id: TaskId) {
        self.0.entry(id).or_insert(None);
    }
}
