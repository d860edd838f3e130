//! Automatic replacement of a manager that is down: a worker that operators designated for this is promoted
//! in its place.
//!
//! Only if the cluster's settings say after which time. The lost one stays a manager until its successor can vote, which may never
//! come about, as with a closed port: without both there would be fewer that can be lost than before. Nor do both have a vote at the
//! same time: as one of them never answers, one more of the others would be needed for a majority.
//!
//! ```text
//!              promoted               has the whole log
//!   eligible ------------> on its way ------------------> the lost one becomes a worker --> manager
//!      ^                     |
//!      |   after [`REST`]    | not in after [`ENTRY_TIME_MAX`]: another one is tried
//!      +------------------ worker
//! ```
//!
//! One manager is replaced after the other. How far a successor is, is part of the state: a new leader goes on from there. If the
//! lost one is back before, nobody is needed; later it is a worker, and may be a successor itself.

use crate::{
    Decision,
    cluster::membership::{self, MANAGER_LABEL},
    liveness::CALL_TIME_MAX,
    moment::Moment,
    queries::{contacts::Liveness, placement},
    requests::node,
    state::{State, Transaction, derived::nodes::name_of},
};
use proto::model::{
    Availability, Node, NodeId, NodeSpec, NodeState, NodeStatus, Replacement, Role, Timestamp,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
/// What it says then.
pub const ELIGIBLE: &str = "eligible";
/// How long a successor may take to get into the managers' group.
pub const ENTRY_TIME_MAX: Duration = Duration::from_secs(300);
/// How long one that did not get in is left alone.
pub const REST: Duration = Duration::from_secs(3600);
/// How soon to look again while a manager is lost: who answers in the group is not in the state.
const LOOK_AGAIN: Duration = Duration::from_secs(10);

/// Replaces the manager that is down for longest, if it is time to and the others are a majority without it.
pub fn decide(state: &State, now: Timestamp, liveness: &Liveness) -> Decision {
    let mut decision = Decision::default();
    let Some(view) = View::new(state, now, liveness) else { return decision };
    let on_its_way = |node: &&Node| node.replaces.is_some_and(|replacement| !replacement.in_vain);
    let transaction = match state.nodes_aging().map(AsRef::as_ref).find(on_its_way) {
        Some(successor) => {
            decision.wake(now + LOOK_AGAIN);
            view.go_on(successor)
        }
        None if view.after.is_zero() => None,
        None => view.begin(&mut decision),
    };
    decision.transactions.extend(transaction);
    decision
}

/// Makes the lost manager a worker, as its successor has the whole log and is about to vote; `None` if this one comes in nobody's
/// place, or the lost one is back.
pub fn make_room(
    state: &State,
    successor: NodeId,
    now: Timestamp,
    liveness: &Liveness,
) -> Option<Transaction> {
    let view = View::new(state, now, liveness)?;
    let successor = state.node(successor)?;
    let replacement = successor.replaces.filter(|replacement| !replacement.in_vain)?;
    let lost = state.node(replacement.manager).filter(|lost| view.is_missed(lost))?;
    view.let_go(lost, successor)
}

/// Returns the other managers that are recorded at a newcomer's address.
pub fn predecessors<'a>(state: &'a State, newcomer: NodeId, addr: &str) -> impl Iterator<Item = &'a Node> {
    state.managers().map(AsRef::as_ref).filter(move |node: &&Node| {
        node.id != newcomer
            && node.spec.role == Role::Manager
            && node.manager.as_ref().is_some_and(|it| it.addr == addr)
    })
}

/// Demotes the unreachable manager at whose address the leader has just reached a newcomer. Its vote would never be cast again.
pub fn demote_predecessor(
    state: &State,
    newcomer: NodeId,
    addr: &str,
    reachable: &BTreeSet<NodeId>,
    now: Timestamp,
) -> Result<Option<Transaction>, membership::MembershipError> {
    let Some(old) = predecessors(state, newcomer, addr).find(|it| !reachable.contains(&it.id)) else {
        return Ok(None);
    };
    let reachable = reachable.iter().copied().chain([newcomer]).collect();
    membership::check_demotion(state, old, &reachable)?;
    let message = format!("demoted, because node {newcomer} joined as a manager at its address");
    let changed = Node { status: NodeStatus { message, ..old.status.clone() }, ..Node::clone(old) };
    let spec = NodeSpec { role: Role::Worker, ..old.spec.clone() };
    Ok(node::update(state, &changed, old.version, spec, &reachable, now).ok())
}

/// What is decided from.
struct View<'a> {
    state: &'a State,
    now: Timestamp,
    moment: Moment,
    liveness: &'a Liveness,
    /// How long a manager has to be down.
    after: Duration,
}

impl<'a> View<'a> {
    fn new(state: &'a State, now: Timestamp, liveness: &'a Liveness) -> Option<Self> {
        let after = state.cluster()?.spec.replace_managers_after;
        Some(Self { state, now, moment: Moment::new(now, liveness), liveness, after })
    }

    /// Promotes a successor for a manager that is down for long enough.
    fn begin(&self, decision: &mut Decision) -> Option<Transaction> {
        let down = self.state.nodes().map(AsRef::as_ref).filter(|node| is_down(node));
        let (due, later): (Vec<&Node>, Vec<&Node>) = down.partition(|node| self.due_at(node) <= self.now);
        if let Some(next) = later.iter().map(|node| self.due_at(node)).min() {
            decision.wake(next);
        }
        if !due.is_empty() {
            decision.wake(self.now + LOOK_AGAIN);
        }
        let lost =
            due.iter().filter(|node| !self.answers(node)).min_by_key(|node| (node.status.since, node.id))?;
        // A new manager needs a certificate, and which root is to sign it changes.
        if self.state.cluster()?.root_rotation.is_some() || self.is_changing(&due) {
            return None;
        }
        // The others have to take the new one in, and to let this one go.
        membership::check_demotion(self.state, lost, &self.liveness.managers).ok()?;
        let successor = self.successor(lost)?;
        let replaces = Replacement { manager: lost.id, since: self.now, in_vain: false };
        let message =
            format!("promoted to replace manager {}, which was down for {:?}", name_of(lost), self.after);
        self.change(successor, Role::Manager, Some(replaces), message)
    }

    /// Takes a successor one step further, or back.
    fn go_on(&self, successor: &Node) -> Option<Transaction> {
        let replacement = successor.replaces?;
        let in_vain = |since| Some(Replacement { since, in_vain: true, ..replacement });
        let message = successor.status.message.clone();
        if successor.spec.role == Role::Worker {
            // People have made it one again.
            return self.change(successor, Role::Worker, in_vain(replacement.since), message);
        }
        let lost = self.state.node(replacement.manager).filter(|lost| lost.spec.role == Role::Manager);
        // People may have let the lost one go themselves.
        let Some(lost) = lost else { return self.change(successor, Role::Manager, None, message) };
        if !self.is_missed(lost) {
            let message = format!("no longer needed to replace manager {}", name_of(lost));
            return self.change(successor, Role::Worker, None, message);
        }
        if successor.manager.is_some() {
            return self.let_go(lost, successor);
        }
        // Without a leader nobody gets in.
        let due = self.moment.due(replacement.since + ENTRY_TIME_MAX, ENTRY_TIME_MAX);
        if self.now < due.max(self.liveness.leader_since + ENTRY_TIME_MAX) {
            return None;
        }
        let message = format!(
            "failed to replace manager {}: did not join the Raft membership within {ENTRY_TIME_MAX:?}; \
             see its log",
            name_of(lost)
        );
        self.change(successor, Role::Worker, in_vain(self.now), message)
    }

    /// Makes the lost manager a worker in whose place its successor comes.
    fn let_go(&self, lost: &Node, successor: &Node) -> Option<Transaction> {
        let message =
            format!("was down for {:?}, so {} was promoted to replace it", self.after, name_of(successor));
        let mut transaction = self.change(lost, Role::Worker, lost.replaces, message)?;
        let arrived = self.change(successor, Role::Manager, None, successor.status.message.clone())?;
        transaction.expect.extend(arrived.expect);
        transaction.changes.extend(arrived.changes);
        Some(transaction)
    }

    /// Changes a node, if people may do the same now.
    fn change(
        &self,
        node: &Node,
        role: Role,
        replaces: Option<Replacement>,
        message: String,
    ) -> Option<Transaction> {
        let status = NodeStatus { message, ..node.status.clone() };
        let spec = NodeSpec { role, ..node.spec.clone() };
        let changed = Node { replaces, status, ..node.clone() };
        node::update(self.state, &changed, node.version, spec, &self.liveness.managers, self.now).ok()
    }

    /// Whether a manager still needs someone in its place.
    fn is_missed(&self, lost: &Node) -> bool {
        !self.after.is_zero() && is_down(lost) && !self.answers(lost)
    }

    /// Whether a manager answers in the consensus group, whatever its agent does.
    fn answers(&self, node: &Node) -> bool {
        self.liveness.managers.contains(&node.id)
    }

    fn due_at(&self, node: &Node) -> Timestamp {
        let due = self.moment.due(node.status.since + self.after, self.after);
        let since = self.liveness.leader_since;
        // The cluster itself may have been off since, and then nobody could come.
        if node.status.since < since { due.max(since + CALL_TIME_MAX) } else { due }
    }

    /// Whether the group still has to take someone in or let someone go. It can't take in who is gone, and need not wait for that.
    fn is_changing(&self, gone: &[&Node]) -> bool {
        self.state.nodes().any(|node| match node.spec.role {
            Role::Worker => node.manager.is_some(),
            Role::Manager => node.manager.is_none() && !gone.iter().any(|gone| gone.id == node.id),
        })
    }

    /// The eligible worker that shares fewest places with the managers that stay, then the one with fewest tasks.
    fn successor(&self, lost: &Node) -> Option<&Node> {
        let state = self.state;
        let is_eligible = |node: &&Node| {
            node.spec.role == Role::Worker
                && node.spec.labels.get(MANAGER_LABEL).is_some_and(|value| value == ELIGIBLE)
                && node.spec.availability != Availability::Drain
                && node.status.state == NodeState::Ready
                && self.liveness.is_connected(node.id)
                && node.replaces.is_none_or(|in_vain| self.moment.due(in_vain.since + REST, REST) <= self.now)
                && membership::check_promotion(state, node).is_ok()
        };
        let eligible: Vec<&Node> = state.nodes().map(AsRef::as_ref).filter(is_eligible).collect();
        if eligible.len() < 2 {
            return eligible.first().copied();
        }
        // What tasks are spread over is what fails together.
        let places: BTreeSet<_> = state
            .services()
            .flat_map(|service| &service.spec.task.preferences)
            .map(|it| &it.spread)
            .collect();
        let stay = state.nodes().filter(|node| node.spec.role == Role::Manager && node.id != lost.id);
        let mut taken: BTreeMap<_, usize> = BTreeMap::new();
        for (place, node) in stay.flat_map(|node| places.iter().map(move |place| (place, node))) {
            *taken.entry((place, placement::value_of(node, place).into_owned())).or_default() += 1;
        }
        let shared = |node: &Node| -> usize {
            let of = |place| taken.get(&(place, placement::value_of(node, place).into_owned())).copied();
            places.iter().filter_map(of).sum()
        };
        eligible.into_iter().min_by_key(|node| (shared(node), state.tasks_on(node.id).count(), node.id))
    }
}

fn is_down(node: &Node) -> bool {
    node.spec.role == Role::Manager && node.status.state == NodeState::Down
}

#[cfg(test)]
mod tests;
