//! Taints and tolerations: which tasks a taint keeps off a node, and when tasks already there are evicted.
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
    orchestrator::slots::{holds_node, is_live},
    state::{Change, Expect, ObjectId, State},
};
use proto::model::{Node, NodeSpec, Taint, TaintAge, TaintEffect, TaskSpec, Timestamp};
use std::{collections::BTreeMap, time::Duration};

/// The taints that keep new tasks of a spec away from a node.
pub fn forbidding<'a>(node: &'a Node, spec: &TaskSpec) -> impl Iterator<Item = &'a Taint> {
    let forbids =
        move |taint: &&Taint| taint.effect != TaintEffect::PreferNoSchedule && !is_tolerated(taint, spec);
    node.spec.taints.iter().filter(forbids)
}

/// The taints because of which new tasks of a spec come to a node only if no other fits.
pub fn discouraging<'a>(node: &'a Node, spec: &TaskSpec) -> impl Iterator<Item = &'a Taint> {
    let discourages =
        move |taint: &&Taint| taint.effect == TaintEffect::PreferNoSchedule && !is_tolerated(taint, spec);
    node.spec.taints.iter().filter(discourages)
}

/// Whether tasks of a spec have to leave a node.
pub fn expels(node: &Node, spec: &TaskSpec) -> bool {
    let drives_away = |taint: &&Taint| taint.effect == TaintEffect::NoExecute;
    node.spec.taints.iter().filter(drives_away).any(|taint| match tolerance(taint, spec) {
        Tolerance::None => true,
        Tolerance::Within(time) => node.taint_ages.get(taint).is_some_and(|age| age.tolerated >= time),
        Tolerance::Full => false,
    })
}

/// How long tasks of a spec stay with a taint that drives others away.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Tolerance {
    None,
    Within(Duration),
    Full,
}

/// The longest one counts.
fn tolerance(taint: &Taint, spec: &TaskSpec) -> Tolerance {
    let covering = spec.rules.tolerations.iter().filter(|toleration| toleration.covers(taint));
    let tolerances = covering.map(|toleration| match toleration.seconds {
        Some(seconds) => Tolerance::Within(Duration::from_secs(seconds)),
        None => Tolerance::Full,
    });
    tolerances.max().unwrap_or(Tolerance::None)
}

fn is_tolerated(taint: &Taint, spec: &TaskSpec) -> bool {
    tolerance(taint, spec) == Tolerance::Full
}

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
