//! The nodes that would run restic for a new policy.

use super::select::check_node;
use crate::{
    queries::{host_directories::is_outside_project, placement::first_unmet},
    state::{
        Change, State, Transaction,
        derived::claims::claims,
        records::{backups::BackupChange, volumes::Status},
    },
};
use proto::model::{Availability, NodeId};
use std::collections::BTreeSet;

/// Returns the ready nodes that need restic for the schedules that a transaction sets: those that have or may get the volumes, and
/// the managers, which maintain the repositories. `state` has the services that mount them.
pub fn runners(state: &State, transaction: &Transaction) -> BTreeSet<NodeId> {
    let mut nodes = BTreeSet::new();
    for change in &transaction.changes {
        let Change::ChangeBackups(changes) = change else { continue };
        for change in changes {
            if let BackupChange::SetPolicy { volume, policy: Some(stored) } = change
                && stored.policy.cron.is_some()
            {
                nodes.extend(state.managers().map(|manager| manager.id));
                nodes.extend(hosts(state, volume.as_deref()));
            }
        }
    }
    nodes.retain(|&node| check_node(state, node).is_ok());
    nodes
}

/// Returns the nodes with a volume or, until it exists, those that its services may run on. `None` selects all used volumes.
fn hosts(state: &State, volume: Option<&str>) -> Vec<NodeId> {
    let copies = state.volumes().filter(|copy| match volume {
        Some(name) => copy.name == name && copy.status != Status::Abandoned,
        None => !is_outside_project(state, copy) && copy.status == Status::Used,
    });
    let mut nodes: Vec<NodeId> = copies.map(|copy| copy.node).collect();
    if nodes.is_empty() {
        for service in
            state.services().filter(|it| claims(&it.spec).any(|claim| Some(claim.source) == volume))
        {
            let eligible = state.nodes().filter(|node| {
                node.spec.availability == Availability::Active
                    && first_unmet(node, &service.spec.task.constraints).is_none()
            });
            nodes.extend(eligible.map(|node| node.id));
        }
    }
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        backups::set_policy,
        testing::{TestHarness, node, service},
    };

    #[test]
    fn a_schedule_needs_restic_on_managers_and_where_the_volume_is_or_may_be() {
        let needed = |harness: &TestHarness, volume: &str, policy: &str| {
            let set = set_policy(&harness.state, None, volume, Some(policy.parse().unwrap()), harness.now);
            runners(&harness.state, &set.unwrap().0)
        };
        let mut harness = TestHarness::new();
        let home = harness.add(node(1));
        harness.create(service("db").volume("placed"));
        harness.settle();
        let (manager, other) = (harness.add(node(2).manager()), harness.add(node(3)));
        harness.create(service("web").volume("unplaced"));

        assert_eq!(needed(&harness, "placed", "@daily"), BTreeSet::from([home, manager]));
        assert_eq!(needed(&harness, "unplaced", "@daily"), BTreeSet::from([home, manager, other]));
        assert_eq!(needed(&harness, "placed", "off"), BTreeSet::new());
    }
}
