//! Taint timers, which decide when a task that tolerates a taint for a limited time is evicted.
//!
//! | Effect | New tasks | Tasks that are there |
//! | --- | --- | --- |
//! | `NoSchedule` | go elsewhere | stay |
//! | `PreferNoSchedule` | come only if no other node fits | stay |
//! | `NoExecute` | go elsewhere | leave, at once or after the seconds for which they tolerate it |
//!
//! They leave as from a drained node: as the service's update policy and disruption budget let them (`enforcer`). A task that
//! tolerates a taint for a time only does not come to the node: it would have to leave again, and others run there to the end
//! of their time.
//!
//! How long a taint has been there is in the state, in steps: [`decide`] writes the time down whenever it is over for some task. So
//! who has to leave is the same for everybody who looks at the state.

use crate::{
    Decision,
    moment::Moment,
    queries::taints::{Tolerance, tolerance},
    state::{
        Change, Expect, ObjectId, State,
        derived::tasks::{holds_node, is_live},
    },
};
use proto::model::{Node, NodeSpec, Taint, TaintAge, TaintEffect, Timestamp};
use std::{collections::BTreeMap, time::Duration};

/// How long the taints of a node will have been there once it is given this spec: those that it had go on.
pub(crate) fn ages(node: &Node, spec: &NodeSpec, now: Timestamp) -> BTreeMap<Taint, TaintAge> {
    let new = TaintAge { since: now, tolerated: Duration::ZERO };
    let drives_away = spec.taints.iter().filter(|taint| taint.effect == TaintEffect::NoExecute);
    drives_away.map(|taint| (taint.clone(), node.taint_ages.get(taint).copied().unwrap_or(new))).collect()
}

/// What has changed without anybody's doing, in words.
pub(crate) fn news(old: &Node, new: &Node) -> Option<String> {
    let was = |taint: &Taint| old.taint_ages.get(taint).map(|age| age.tolerated);
    let older =
        new.taint_ages.iter().filter(|(taint, age)| was(taint).is_some_and(|was| was < age.tolerated));
    let leave = older.map(|(taint, age)| {
        format!("evicting tasks that tolerate {taint} for at most {} s", age.tolerated.as_secs())
    });
    leave.reduce(|all, one| format!("{all}; {one}"))
}

/// Writes down that the time is over for which tasks tolerate a taint.
pub(crate) fn decide(state: &State, moment: Moment) -> Decision {
    let mut decision = Decision::default();
    for node in state.nodes_aging().filter(|node| !node.taint_ages.is_empty()) {
        let mut ages = node.taint_ages.clone();
        for task in state.tasks_on(node.id).filter(|task| is_live(task) && holds_node(task)) {
            for (taint, age) in &mut ages {
                let Tolerance::Within(time) = tolerance(taint, &task.spec.task) else { continue };
                if time <= age.tolerated {
                    continue;
                }
                match moment.due(age.since + time, time) {
                    due if due <= moment.now => age.tolerated = time,
                    due => decision.wake(due),
                }
            }
        }
        if ages != node.taint_ages {
            let expect = Expect { object: ObjectId::Node(node.id), version: node.version };
            let older = Node { taint_ages: ages, ..Node::clone(node) };
            decision.propose(Some(expect), [Change::PutNode(Box::new(older))]);
        }
    }
    decision
}

#[cfg(test)]
#[path = "taints_tests.rs"]
mod tests;
