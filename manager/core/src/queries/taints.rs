//! Whether a node's taints reject, discourage or evict a task.

use proto::model::{Node, Taint, TaintEffect, TaskSpec};
use std::time::Duration;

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

/// The time for which tasks tolerate a taint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tolerance {
    None,
    Within(Duration),
    Full,
}

/// The longest one counts.
pub(crate) fn tolerance(taint: &Taint, spec: &TaskSpec) -> Tolerance {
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
