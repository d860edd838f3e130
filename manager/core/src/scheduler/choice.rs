//! Choice: nodes that break soft rules, or on which tasks like these failed, are taken only if no better one is left.
//!
//! What a tree or pool gives breaks as little as has to be broken. When it is empty, the nodes are looked at again for those that break
//! the least of the others: what they would break was noted as they were passed over. Those to be avoided come last of all.
//! Among nodes that break equally much, those with room for the measured memory come first.

use super::{
    affinity_peers::AffinityPeers,
    filter::{MemoryRule, Need},
    node_set::NodeSet,
    pools::{Pools, Source},
    rules::Says,
};
use crate::{
    queries::taints,
    state::{State, derived::services::slot_spec},
};
use proto::model::{GenericResources, Node, NodeId, Service, SlotKey, affinity::WEIGHT_MAX};

impl Need<'_> {
    /// Whether the node is one of the best that are left, if it fits.
    pub fn prefers(&self, node: &Node) -> bool {
        !self.avoid.contains(&node.id) && self.affords(self.cost(node))
    }

    /// The same of a node whose kind may be taken at that cost.
    pub fn prefers_among_kind(&self, node: NodeId, of_kind: u32) -> bool {
        let own = || self.rules.broken_by_node(node).filter_map(Says::weight).sum::<u32>();
        !self.avoid.contains(&node) && self.affords(of_kind + own())
    }

    /// What it costs to take a node of a kind, as far as it is not about the nodes themselves; `None` if none may be taken. One of them
    /// stands for all.
    pub fn cost_of_kind(&self, node: &Node, taints: u32) -> Option<u32> {
        let cost = self.rules.broken_by_kind(node).try_fold(taints, |cost, says| Some(cost + says.weight()?));
        cost.filter(|&cost| self.affords(cost))
    }

    /// Whether a node is taken on which rules are broken that weigh so much.
    fn affords(&self, cost: u32) -> bool {
        let is_affordable = cost <= self.cost_max;
        if !is_affordable {
            self.pass_over(cost);
        }
        is_affordable
    }

    /// Notes what is broken on nodes that are not taken now, for when no other is left.
    pub fn pass_over(&self, cost: u32) {
        self.cost_next.set(self.cost_next.get().min(cost));
    }

    /// Whether that is so still, and no rule has come to forbid it, since other tasks of the service were placed.
    pub fn still_prefers(&self, node: &Node) -> bool {
        !self.rules.are_of_itself() || self.prefers(node) && self.rules.forbidding(node).next().is_none()
    }

    /// The soft rules that a task would break on the node, with what they weigh, in words.
    pub fn regrets(&self, node: &Node) -> Vec<String> {
        let rules = self.rules.discouraging(node);
        let rules = rules.map(|(says, weight)| format!("{} (weight {weight})", says.broken_on(true)));
        let taints = taints::discouraging(node, &self.spec.task).map(|taint| format!("tainted {taint}"));
        rules.chain(taints).collect()
    }

    /// What they weigh together.
    fn cost(&self, node: &Node) -> u32 {
        self.cost_of_taints(node) + self.rules.discouraging(node).map(|(_, weight)| weight).sum::<u32>()
    }

    /// What the taints weigh that only discourage.
    pub fn cost_of_taints(&self, node: &Node) -> u32 {
        taints::discouraging(node, &self.spec.task).map(|_| WEIGHT_MAX).sum()
    }

    /// Is content with the next best nodes; `false` if there are none.
    fn settle_for_less(&mut self) -> bool {
        let next = self.cost_next.replace(u32::MAX);
        if next < u32::MAX {
            self.cost_max = next;
            return true;
        }
        // Others may make room first.
        if self.flees {
            return false;
        }
        let has_others = !self.avoid.is_empty();
        self.avoid.clear();
        self.cost_max = 0;
        has_others
    }
}

/// Leases what a task needs on the best node that is left, and says what of it is the task's own; `None` if no node fits any more,
/// or only some that it flees from.
pub(super) fn take_best<'a>(
    pools: &mut Pools<'a>,
    source: &mut Source,
    rooms: &mut NodeSet<'_>,
    need: &mut Need<'a>,
) -> Option<(usize, GenericResources)> {
    loop {
        let taken = pools.take_best(source, rooms, need);
        if taken.is_some() {
            return taken;
        }
        need.memory_rule = match need.memory_rule {
            MemoryRule::Overlap => MemoryRule::Steady,
            MemoryRule::Steady => MemoryRule::Ignored,
            MemoryRule::Ignored => {
                if !need.settle_for_less() {
                    return None;
                }
                rooms.memory_rule(need)
            }
        };
        *source = pools.source(rooms, need);
    }
}

/// What the soft rules weigh together that one more task for a slot would break on a node; `None` if a hard one forbids it there.
pub(crate) fn regret(state: &State, service: &Service, slot: SlotKey, node: &Node) -> Option<u32> {
    let (spec, _) = slot_spec(service, slot);
    let rules = AffinityPeers::new(state, [&**spec]).turn_to(service.id, spec);
    let need = Need::of_spec(service.id, spec, Vec::new(), &[]).under(rules);
    let is_forbidden = need.rules.forbidding(node).next().is_some();
    (!is_forbidden).then(|| need.cost(node))
}
