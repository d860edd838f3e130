//! The transactions that remove a node and orphan its tasks.

use crate::{
    decision::CHANGES_MAX,
    liveness,
    state::{Change, Expect, ObjectId, State, Transaction},
};
use proto::model::{Node, Timestamp};

/// Returns the transactions that orphan a node's tasks and remove it. They must be proposed in order.
pub fn removal(state: &State, node: &Node, now: Timestamp) -> Vec<Transaction> {
    let mut changes = orphans(state, node, "its node was removed", now);
    changes.push(Change::DeleteNode(node.id));
    let mut transactions = in_parts(changes);
    // A concurrent promotion must abort the removal.
    if let Some(first) = transactions.first_mut() {
        first.expect.push(Expect { object: ObjectId::Node(node.id), version: node.version });
    }
    transactions
}

pub(crate) fn orphans(state: &State, node: &Node, message: &str, now: Timestamp) -> Vec<Change> {
    let unended = state.tasks_on(node.id).filter(|task| !task.status.state.is_terminal());
    unended.map(|task| liveness::orphan(task, message, now)).collect()
}

pub(crate) fn in_parts(changes: Vec<Change>) -> Vec<Transaction> {
    changes.chunks(CHANGES_MAX).map(|part| Transaction::of(part.to_vec())).collect()
}
