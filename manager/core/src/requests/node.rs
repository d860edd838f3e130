//! Updating and removing nodes.

use crate::{
    backups,
    cluster::{
        fence,
        membership::{self, MembershipError},
    },
    networks, node_removal,
    orchestrator::taints,
    state::{Change, Expect, ObjectId, State, Transaction, derived::nodes::hostname},
};
use proto::model::{Availability, Node, NodeId, NodeSpec, Role, Timestamp};
use std::{collections::BTreeSet, net::IpAddr};

/// Says why a node can't be changed as asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// The version given is not the present one.
    #[error(
        "update out of sequence: node {node} has changed since version {given}; inspect it and try again"
    )]
    OutOfSequence {
        /// The node.
        node: NodeId,
        /// The version given.
        given: u64,
    },
    /// Containers of a network could not reach it.
    #[error(
        "this node's address {addr} is in subnet {subnet} of network `{network}`, whose containers could \
         not reach it: join with another address (--advertise-addr, --data-path-addr), or recreate the \
         network with another --subnet"
    )]
    Hidden {
        /// Its address.
        addr: IpAddr,
        /// The network's subnet.
        subnet: String,
        /// The network.
        network: String,
    },
    /// Removing it would abandon snapshots.
    #[error(
        "node {node} has the only copy of snapshots of {volumes}: bring it back, add a node or a bucket, and run `shoal node \
         drain {node}`; or give them up with --force"
    )]
    HasSnapshots {
        /// Its hostname.
        node: String,
        /// The names of the volumes.
        volumes: String,
    },
    /// The cluster would lose the only copy of volumes.
    #[error(
        "node {node} has the only copy of {volumes}: move the data with `shoal node drain {node}` or `shoal volume move`, restore \
         it elsewhere with `shoal volume restore --node NODE`, or give it up with --force"
    )]
    HasVolumes {
        /// Its hostname.
        node: String,
        /// The names of the volumes and host paths.
        volumes: String,
    },
    /// Its place in the cluster forbids it.
    #[error(transparent)]
    Membership(#[from] MembershipError),
}

/// Refuses a newcomer that other nodes are to reach by an address of one of the networks.
pub fn check_addresses(state: &State, addrs: impl IntoIterator<Item = IpAddr>) -> Result<(), NodeError> {
    for addr in addrs {
        if let Some(network) = state.networks().find(|network| networks::hides(network, addr)) {
            let ipv6 = network.ipv6.filter(|_| addr.is_ipv6()).map(|pool| pool.subnet.to_string());
            let subnet = ipv6.unwrap_or_else(|| network.ipv4.subnet.to_string());
            return Err(NodeError::Hidden { addr, subnet, network: network.spec.name.to_string() });
        }
    }
    Ok(())
}

/// Updates what people decide about a node, given the managers that can be reached now. `version` is that of the node as the
/// user last saw it: any since its spec last changed will do, whatever was observed of it meanwhile.
pub fn update(
    state: &State,
    node: &Node,
    version: u64,
    spec: NodeSpec,
    reachable: &BTreeSet<NodeId>,
    now: Timestamp,
) -> Result<Transaction, NodeError> {
    if !(node.spec_version.max(1)..=node.version).contains(&version) {
        return Err(NodeError::OutOfSequence { node: node.id, given: version });
    }
    let mut expect = match (node.spec.role, spec.role) {
        (Role::Worker, Role::Manager) => membership::check_promotion(state, node).map(|()| Vec::new())?,
        (Role::Manager, Role::Worker) => membership::check_demotion(state, node, reachable)?,
        (Role::Worker, Role::Worker) | (Role::Manager, Role::Manager) => Vec::new(),
    };
    expect.push(Expect { object: ObjectId::Node(node.id), version: node.version });
    // Members of the group are let go by it, which needs them for that.
    let is_dismissed = (node.spec.role, spec.role) == (Role::Manager, Role::Worker) && node.manager.is_none();
    let noted = is_dismissed.then(|| fence::dismissed(state, node.id, now)).flatten();
    let mut transaction = noted.unwrap_or_default();
    transaction.expect.extend(expect);
    let (drain_until, taint_ages) = (drain_until(node, &spec, now), taints::ages(node, &spec, now));
    let is_activated =
        spec.availability == Availability::Active && node.spec.availability != Availability::Active;
    let activated_at = (is_activated && state.has_planned_reboots()).then_some(now).or(node.activated_at);
    let node = Node { spec, updated_at: now, activated_at, drain_until, taint_ages, ..node.clone() };
    transaction.changes.push(Change::PutNode(Box::new(node)));
    Ok(transaction)
}

/// When what is left on the node is stopped. A deadline counts from when it was given.
fn drain_until(node: &Node, spec: &NodeSpec, now: Timestamp) -> Option<Timestamp> {
    let deadline = spec.drain_deadline.filter(|_| spec.availability == Availability::Drain)?;
    let is_as_before =
        (spec.availability, spec.drain_deadline) == (node.spec.availability, node.spec.drain_deadline);
    node.drain_until.filter(|_| is_as_before).or(Some(now + deadline))
}

/// Checks that the cluster loses no volume if a node leaves or is removed.
pub fn check_volumes(state: &State, node: NodeId) -> Result<(), NodeError> {
    match crate::volumes::only_copies(state, node).join(", ") {
        volumes if volumes.is_empty() => Ok(()),
        volumes => Err(NodeError::HasVolumes { node: hostname(state, node), volumes }),
    }
}

/// Removes a node, whose tasks give up what they hold: to be proposed in order. Without `force` the
/// node has to be down.
pub fn remove(
    state: &State,
    node: &Node,
    force: bool,
    now: Timestamp,
) -> Result<Vec<Transaction>, NodeError> {
    membership::check_removal(node, force)?;
    if !force {
        check_volumes(state, node.id)?;
    }
    let mut snapshots = backups::only_copies(state, node.id, now);
    snapshots.retain(|it| it.count > 0);
    if !force && !snapshots.is_empty() {
        let volumes = Vec::from_iter(snapshots.into_iter().map(|it| it.volume)).join(", ");
        return Err(NodeError::HasSnapshots { node: hostname(state, node.id), volumes });
    }
    Ok(node_removal::removal(state, node, now))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        state::Refusal,
        testing::{TestHarness, network_in, node, service},
    };

    #[test]
    fn an_update_with_an_old_version_is_refused() {
        let mut harness = TestHarness::new();
        let id = harness.add(node(1));
        let seen = harness.state.node(id).unwrap().clone();
        harness.drain(id);
        let now = harness.state.node(id).unwrap();
        let refused =
            update(&harness.state, now, seen.version, seen.spec.clone(), &BTreeSet::new(), harness.now);
        assert_eq!(refused, Err(NodeError::OutOfSequence { node: id, given: seen.version }));
    }

    #[test]
    fn what_was_observed_of_a_node_does_not_hold_up_its_update() {
        let mut harness = TestHarness::new();
        let id = harness.add(node(1));
        let seen = harness.state.node(id).unwrap().clone();
        let status = proto::model::NodeStatus { message: "it was slow".into(), ..seen.status.clone() };
        harness.apply(&Transaction::of(vec![Change::SetNodeStatus { node: id, status }]));
        let now = harness.state.node(id).unwrap();
        assert!(now.version > seen.version);
        let spec = NodeSpec { availability: Availability::Pause, ..seen.spec.clone() };
        assert!(update(&harness.state, now, seen.version, spec, &BTreeSet::new(), harness.now).is_ok());
    }

    #[test]
    fn a_demotion_is_checked() {
        let mut harness = TestHarness::new();
        let id = harness.add(node(1).manager());
        let manager = harness.state.node(id).unwrap();
        let spec = NodeSpec { role: Role::Worker, ..manager.spec.clone() };
        let refused =
            update(&harness.state, manager, manager.version, spec, &BTreeSet::from([id]), harness.now);
        assert_eq!(refused, Err(NodeError::Membership(MembershipError::LastManager("node-1".into()))));
    }

    #[test]
    fn of_two_demotions_at_the_same_moment_the_second_is_decided_anew() {
        let mut harness = TestHarness::new();
        let ids = [1, 2, 3, 4].map(|number| harness.add(node(number).manager()));
        // One is gone, so one of the others can be spared.
        let reachable = BTreeSet::from([ids[0], ids[1], ids[2]]);
        let demote = |harness: &TestHarness, id| {
            let manager = harness.state.node(id).unwrap();
            let spec = NodeSpec { role: Role::Worker, ..manager.spec.clone() };
            update(&harness.state, manager, manager.version, spec, &reachable, harness.now)
        };
        let [first, second] = [ids[0], ids[1]].map(|id| demote(&harness, id).unwrap());
        harness.apply(&first);
        assert!(matches!(harness.state.apply(&second), Err(Refusal::Stale { .. })));
        assert!(matches!(
            demote(&harness, ids[1]),
            Err(NodeError::Membership(MembershipError::QuorumLost { left: 2, reachable: 1, .. }))
        ));
    }

    #[test]
    fn a_newcomer_with_an_address_of_a_network_is_told_what_to_do() {
        let mut harness = TestHarness::new();
        harness.add_network(network_in("front", "10.9.0.0/24"));
        let check = |addr: &str| check_addresses(&harness.state, [addr.parse().unwrap()]);
        assert_eq!(check("10.9.1.7"), Ok(()));
        let refused = check("10.9.0.7").unwrap_err().to_string();
        assert!(
            refused.starts_with("this node's address 10.9.0.7 is in subnet 10.9.0.0/24 of network `front`"),
            "{refused}"
        );
    }

    #[test]
    fn a_node_whose_address_has_come_to_lie_in_a_network_gets_no_task_of_it() {
        let mut harness = TestHarness::new();
        let front = harness.add_network(network_in("front", "10.9.0.0/24"));
        harness.add(node(1).data_path("10.9.0.7"));
        let web = harness.create(service("web").network(front));
        harness.settle();
        let waiting = harness.live(web)[0].status.message.clone();
        assert!(
            waiting.contains("1 has an address in the subnet of network front: change its address"),
            "{waiting}"
        );
        harness.add(node(2));
        harness.settle();
        assert_eq!(harness.states(web), [proto::model::TaskState::Running]);
    }
}
