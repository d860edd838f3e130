//! Liveness: which nodes are ready, which are down, and when a node's tasks are given up for lost.
//!
//! The dispatcher notes when it heard from each node; this module says what follows. A node is ready
//! while there is a sign of life that is young enough. How young depends on what is known:
//!
//! | What is known of the node | It counts as down after |
//! | --- | --- |
//! | a session, but no word | three heartbeat periods, by what its agent was told |
//! | the same, but the manager that passes its session on is late as well | [`grace`] from its last word |
//! | its connection broke | one period and [`RECONNECT`]: a daemon that died, or is back at once |
//! | it said that it restarts | [`PLANNED_RESTART`] |
//! | nothing, because the leader is new | [`grace`] from when the leader began |
//! | nothing, because the cluster was founded anew | [`CALL_TIME_MAX`] from then |
//!
//! So after a change of leader nodes stay ready, and keep their tasks, while their agents find the new
//! one. New tasks go only to nodes that have a session: one that died with the leader can't be told
//! from one that is on its way. A new leader gives them one heartbeat period to come before it begins
//! to place tasks on those that are there ([`Liveness::gathers_until`]).
//! The tasks of a node that is down are replaced at once, but what they hold stays theirs until their
//! end is confirmed or [`ORPHANED_AFTER`] has passed, as the node may still run them. So do the addresses of containers that
//! people run there.

use crate::{
    Decision,
    moment::Moment,
    queries::contacts::{Contact, Liveness},
    state::{Change, Expect, ObjectId, State},
};
use proto::model::{
    AttachedContainer, Cluster, NetworkId, Node, NodeDescription, NodeId, NodeState, NodeStatus, Task,
    TaskId, TaskState, TaskStatus, Timestamp, reboots::REBOOT_TIMEOUT,
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// How long beyond a heartbeat period a node whose connection broke may take to call again.
pub const RECONNECT: Duration = Duration::from_millis(500);

/// How long a manager has not answered that is late. It is asked once a second at least.
pub const LATE: Duration = Duration::from_millis(1_500);

/// How long a node may be away that said it restarts, such as for an upgrade.
pub const PLANNED_RESTART: Duration = Duration::from_secs(60);

/// How long a node may be down before its tasks count as lost for good.
pub const ORPHANED_AFTER: Duration = Duration::from_secs(24 * 3600);

/// The shortest grace: a leader that is cut off from the others takes some seconds to send its nodes to them.
const GRACE_MIN: Duration = Duration::from_secs(10);

/// How long nodes have to find the one manager before they count as down. A node that knows five managers, of which only the
/// last is there, tries that one after 52 s.
pub const CALL_TIME_MAX: Duration = Duration::from_secs(60);

/// How long after its election a leader waits for nodes it has not heard from.
pub fn grace(heartbeat_period: Duration) -> Duration {
    heartbeat_period.saturating_mul(10).max(GRACE_MIN)
}

/// What is remembered of the nodes that are ready, as long as nothing new is known of them: they need not be looked at before one may
/// have been silent for too long.
#[derive(Debug, Clone, Default)]
pub(crate) struct Calm {
    contacts: Arc<BTreeMap<NodeId, Contact>>,
    /// The version of the state in which they were looked at.
    version: u64,
    /// Until when that holds, at the longest.
    until: Option<Timestamp>,
}

impl Calm {
    /// Whether it still holds, if nothing new was heard.
    pub fn lasts(&self, state: &State, now: Timestamp) -> bool {
        self.until.is_some_and(|until| until > now)
            && state.version_of(ObjectId::Cluster) <= self.version
            && state.nodes_changed_since(self.version).next().is_none()
    }
}

/// Brings the nodes' states up to date, and gives up the tasks of nodes that are down for too long.
///
/// What is remembered saves a look at each node, and decides nothing. It is of use only for states that have the history of
/// those that it was of, which is so up to the `common` version.
pub(crate) fn decide(
    state: &State,
    now: Timestamp,
    liveness: &Liveness,
    calm: &mut Calm,
    common: u64,
) -> Decision {
    let mut decision = Decision::default();
    let Some(cluster) = state.cluster() else { return decision };
    let moment = Moment::new(now, liveness);
    let is_calm = calm.lasts(state, now) && Arc::ptr_eq(&calm.contacts, &liveness.contacts);
    let mut earliest = calm.until.filter(|_| is_calm);
    let (all, away) = ((!is_calm).then(|| state.nodes()), is_calm.then(|| state.nodes_away()));
    // Looked for once, however many nodes are down.
    let mut attached = None;
    for node in all.into_iter().flatten().chain(away.into_iter().flatten()) {
        match judge(cluster, node, liveness, moment) {
            Verdict::Ready { until } => {
                decision.wake(until);
                if node.status.state == NodeState::Ready {
                    earliest = Some(earliest.map_or(until, |earliest| earliest.min(until)));
                }
                // A broken connection keeps a node ready for a while; it does not make it ready again.
                let calls = liveness.contacts.get(&node.id).is_some_and(|contact| contact.connected);
                if node.status.state != NodeState::Ready && calls {
                    set_status(node, NodeState::Ready, String::new(), now, &mut decision);
                }
            }
            Verdict::Down { reason } if node.status.state == NodeState::Ready => {
                let reason =
                    if node.is_shutting_down() { "its host was shut down".to_owned() } else { reason };
                set_status(node, NodeState::Down, reason, now, &mut decision);
            }
            Verdict::Down { .. } => {}
        }
        if node.status.state == NodeState::Down {
            give_up_reboot(node, moment, &mut decision);
            give_up_tasks(state, node, moment, &mut decision);
            let attached = attached.get_or_insert_with(|| state.attached()).remove(&node.id);
            give_up_addresses(node, &attached.unwrap_or_default(), moment, &mut decision);
        }
    }
    earliest.into_iter().for_each(|at| decision.wake(at));
    if state.version() == common {
        let until = earliest.filter(|_| decision.is_empty());
        *calm = Calm { contacts: liveness.contacts.clone(), version: common, until };
    }
    decision
}

enum Verdict {
    Ready { until: Timestamp },
    Down { reason: String },
}

fn judge(cluster: &Cluster, node: &Node, liveness: &Liveness, moment: Moment) -> Verdict {
    let now = moment.now;
    let period = cluster.spec.heartbeat_period;
    let contact = liveness.contacts.get(&node.id).copied().unwrap_or_default();
    let (until, reason) = match contact.last_heard {
        // Before an agent has registered there is nothing to place tasks by.
        Some(_) if node.description.is_none() => (now, "it has not registered yet".to_owned()),
        // Its containers keep running, and the daemon restarts the agent.
        Some(heard) if contact.goodbye && contact.disk_failed => (
            heard + PLANNED_RESTART,
            "a disk error stopped its agent; check its data directory's disk and its kernel log".to_owned(),
        ),
        Some(heard) if contact.goodbye => (
            heard + PLANNED_RESTART,
            format!("did not return within {PLANNED_RESTART:?} of a planned restart"),
        ),
        Some(heard) if contact.connected => {
            let period = period.max(contact.period);
            let silence = period.saturating_mul(3);
            // With its manager's power went what the node has to say, until it notices and calls another one.
            let is_cut = contact.via.is_some_and(|via| via != node.id && liveness.late.contains(&via));
            if heard + silence <= now && is_cut {
                let grace = grace(period);
                let why =
                    format!("no heartbeat for {grace:?} from it or from the manager it was connected to");
                // The manager may answer again before that, and the node not.
                ((now + period).min(heard + grace), why)
            } else {
                (heard + silence, format!("no heartbeat for {silence:?}"))
            }
        }
        Some(heard) => {
            let silence = period.saturating_add(RECONNECT);
            (heard + silence, format!("connection lost and not reestablished within {silence:?}"))
        }
        // Only what was ready is waited for; a node that was down stays so until it calls.
        None if node.status.state == NodeState::Ready => {
            let grace = grace(period);
            match cluster.generation.since.map(|since| moment.due(since + CALL_TIME_MAX, CALL_TIME_MAX)) {
                Some(until) if until > liveness.leader_since + grace => {
                    (until, "has not connected since the cluster was re-created".to_owned())
                }
                _ => (
                    liveness.leader_since + grace,
                    format!("has not connected within {grace:?} of the leader change"),
                ),
            }
        }
        None => (now, "has not connected since the leader changed".to_owned()),
    };
    if until > now { Verdict::Ready { until } } else { Verdict::Down { reason } }
}

fn set_status(node: &Node, state: NodeState, message: String, now: Timestamp, decision: &mut Decision) {
    let status = NodeStatus { state, message, since: now, ..node.status.clone() };
    decision.propose(Some(node_as_seen(node)), [Change::SetNodeStatus { node: node.id, status }]);
}

/// Guards a [`Change::SetNodeStatus`], which replaces the whole status: a concurrent registration may have stored a new address.
pub(crate) fn node_as_seen(node: &Node) -> Expect {
    Expect { object: ObjectId::Node(node.id), version: node.version }
}

/// When the tasks of a node that is down count as lost.
pub(crate) fn lost_at(node: &Node, moment: Moment) -> Timestamp {
    moment.due(node.status.since + ORPHANED_AFTER, ORPHANED_AFTER)
}

/// Treats a host that has not returned from its shutdown like one that has failed.
fn give_up_reboot(node: &Node, moment: Moment, decision: &mut Decision) {
    if !node.is_shutting_down() {
        return;
    }
    let at = moment.due(node.status.since + REBOOT_TIMEOUT, REBOOT_TIMEOUT);
    if at > moment.now {
        return decision.wake(at);
    }
    let description = node.description.clone().map(|it| NodeDescription { is_shutting_down: false, ..it });
    decision
        .propose(Some(node_as_seen(node)), [Change::PutNode(Box::new(Node { description, ..node.clone() }))]);
}

fn give_up_tasks(state: &State, node: &Node, moment: Moment, decision: &mut Decision) {
    let mut unended = state.tasks_on(node.id).filter(|task| holds_something(task)).peekable();
    if unended.peek().is_none() {
        return;
    }
    let at = lost_at(node, moment);
    if at > moment.now {
        return decision.wake(at);
    }
    for task in unended {
        decision.propose(None, [orphan(task, "its node was down for a day", moment.now)]);
    }
}

/// Gives up the addresses of containers that people run on a node that is down. One that is about to come back asks for them
/// before it calls, and has them for another day.
fn give_up_addresses(
    node: &Node,
    attached: &[(NetworkId, TaskId, &AttachedContainer)],
    moment: Moment,
    decision: &mut Decision,
) {
    for &(network, container, known) in attached {
        let at = lost_at(node, moment).max(moment.due(known.asked_at + ORPHANED_AFTER, ORPHANED_AFTER));
        if at > moment.now {
            decision.wake(at);
        } else {
            let edition = known.edition;
            decision.propose(None, [Change::DetachContainer { network, container, edition }]);
        }
    }
}

fn holds_something(task: &Task) -> bool {
    task.status.state >= TaskState::Assigned && !task.status.state.is_terminal()
}

/// Gives up a task for good: what it holds is free for others.
pub(crate) fn orphan(task: &Task, message: &str, now: Timestamp) -> Change {
    let status = TaskStatus { state: TaskState::Orphaned, message: message.into(), ..TaskStatus::new(now) };
    Change::ReportStatus { task: task.id, status }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};

    const PERIOD_MS: u64 = 1000;

    /// A cluster of one node that runs a task and was heard from just now.
    fn harness() -> (TestHarness, NodeId) {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        harness.create(service("web").replicas(1));
        harness.settle();
        (harness, node)
    }

    /// The node's state after so many milliseconds without a word.
    fn after(harness: &mut TestHarness, node: NodeId, ms: u64) -> NodeState {
        harness.now = harness.now + Duration::from_millis(ms);
        let (now, liveness) = (harness.now, harness.liveness.clone());
        harness.decide(|state, _, _| decide(state, now, &liveness, &mut Calm::default(), 0));
        harness.state.node(node).unwrap().status.state
    }

    #[test]
    fn a_silent_node_is_down_after_three_periods() {
        let (mut harness, node) = harness();
        assert_eq!(after(&mut harness, node, 3 * PERIOD_MS - 1), NodeState::Ready);
        assert_eq!(after(&mut harness, node, 1), NodeState::Down);
        assert!(harness.state.node(node).unwrap().status.message.contains("no heartbeat for 3s"));
    }

    #[test]
    fn a_node_that_was_told_to_call_less_often_is_given_the_time() {
        let (mut harness, node) = harness();
        harness.contact(node).period = Duration::from_millis(5 * PERIOD_MS);
        assert_eq!(after(&mut harness, node, 15 * PERIOD_MS - 1), NodeState::Ready);
        assert_eq!(after(&mut harness, node, 1), NodeState::Down);
    }

    #[test]
    fn a_node_whose_manager_is_gone_has_time_to_call_another_one() {
        let (mut harness, node) = harness();
        let manager = NodeId::from_bits(7);
        harness.contact(node).via = Some(manager);
        harness.liveness.late = [manager].into();
        assert_eq!(after(&mut harness, node, 10 * PERIOD_MS - 1), NodeState::Ready);
        assert_eq!(after(&mut harness, node, 1), NodeState::Down);
    }

    #[test]
    fn a_silent_node_whose_manager_answers_is_down_as_soon_as_any_other() {
        let (mut harness, node) = harness();
        let manager = NodeId::from_bits(7);
        harness.contact(node).via = Some(manager);
        harness.liveness.late = [manager].into();
        assert_eq!(after(&mut harness, node, 4 * PERIOD_MS), NodeState::Ready);
        harness.liveness.late.clear();
        assert_eq!(after(&mut harness, node, 0), NodeState::Down);
    }

    #[test]
    fn a_manager_that_is_gone_is_not_waited_for_as_a_node() {
        let (mut harness, node) = harness();
        harness.contact(node).via = Some(node);
        harness.liveness.late = [node].into();
        assert_eq!(after(&mut harness, node, 3 * PERIOD_MS), NodeState::Down);
    }

    #[test]
    fn a_node_whose_connection_broke_is_down_sooner() {
        let (mut harness, node) = harness();
        harness.contact(node).connected = false;
        assert_eq!(after(&mut harness, node, PERIOD_MS + 499), NodeState::Ready);
        assert_eq!(after(&mut harness, node, 1), NodeState::Down);
    }

    #[test]
    fn a_planned_restart_is_waited_for() {
        let (mut harness, node) = harness();
        *harness.contact(node) = Contact { connected: false, goodbye: true, ..*harness.contact(node) };
        assert_eq!(after(&mut harness, node, 59_999), NodeState::Ready);
        assert_eq!(after(&mut harness, node, 1), NodeState::Down);
    }

    #[test]
    fn a_disk_failure_is_not_reported_as_a_planned_restart() {
        let (mut harness, node) = harness();
        *harness.contact(node) =
            Contact { connected: false, goodbye: true, disk_failed: true, ..*harness.contact(node) };
        assert_eq!(after(&mut harness, node, 60_000), NodeState::Down);
        assert!(harness.state.node(node).unwrap().status.message.contains("disk error"));
    }

    #[test]
    fn nodes_stay_ready_while_they_look_for_a_new_leader() {
        let (mut harness, node) = harness();
        harness.liveness = Liveness { leader_since: harness.now, ..Liveness::default() };
        assert_eq!(after(&mut harness, node, 10 * PERIOD_MS - 1), NodeState::Ready);
        assert_eq!(after(&mut harness, node, 1), NodeState::Down);
    }

    #[test]
    fn a_new_leader_does_not_take_a_node_for_up_that_was_down() {
        let (mut harness, node) = harness();
        after(&mut harness, node, 3 * PERIOD_MS);
        harness.liveness = Liveness { leader_since: harness.now, ..Liveness::default() };
        assert_eq!(after(&mut harness, node, 1), NodeState::Down);
    }

    #[test]
    fn a_node_that_calls_again_is_ready() {
        let (mut harness, node) = harness();
        after(&mut harness, node, 3 * PERIOD_MS);
        harness.hear(node);
        assert_eq!(after(&mut harness, node, 0), NodeState::Ready);
    }

    #[test]
    fn a_stale_decision_does_not_erase_the_address_of_a_registration() {
        let (mut harness, node) = harness();
        after(&mut harness, node, 3 * PERIOD_MS);
        harness.hear(node);
        let stale = decide(&harness.state, harness.now, &harness.liveness, &mut Calm::default(), 0);
        let addr = Some([192, 0, 2, 77].into());
        harness.edit_node(node, |node| node.status.addr = addr);
        assert!(harness.state.apply(&stale.transactions[0]).is_err());
        assert_eq!(after(&mut harness, node, 0), NodeState::Ready);
        assert_eq!(harness.state.node(node).unwrap().status.addr, addr);
    }

    #[test]
    fn a_connection_that_breaks_is_no_sign_that_a_node_is_back() {
        let (mut harness, node) = harness();
        after(&mut harness, node, 3 * PERIOD_MS);
        harness.hear(node);
        harness.contact(node).connected = false;
        assert_eq!(after(&mut harness, node, 0), NodeState::Down);
    }

    #[test]
    fn a_node_that_never_registered_is_not_ready() {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1).unregistered());
        harness.hear(node);
        assert_eq!(after(&mut harness, node, 0), NodeState::Unknown);
    }

    #[test]
    fn the_tasks_of_a_node_that_is_down_for_a_day_are_orphaned() {
        let (mut harness, node) = harness();
        after(&mut harness, node, 3 * PERIOD_MS);
        let states = |harness: &TestHarness| {
            harness.state.tasks_on(node).map(|task| task.status.state).collect::<Vec<_>>()
        };
        after(&mut harness, node, 24 * 3600 * 1000 - 1);
        assert_eq!(states(&harness), [TaskState::Running]);
        after(&mut harness, node, 1);
        assert_eq!(states(&harness), [TaskState::Orphaned]);
    }
}
