//! The node's own containers in networks of the cluster: what the managers know of them, and what is to be said to that.
//!
//! Addresses are the managers' to give and the node's to give back. Either may have missed something: a container ended while no
//! manager could be reached, or the managers took the node for lost and gave its addresses to others.

use crate::{own_task::is_active, tables::Tables};
use proto::model::{NetworkId, NetworkInfo, NodeId, Problems, Task, TaskId, field_path as field};
use std::{
    collections::BTreeSet,
    net::{Ipv4Addr, Ipv6Addr},
};

/// A container in a network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct NetworkMembership {
    /// The container.
    pub container: TaskId,
    /// The network.
    pub network: NetworkId,
}

/// What there is to settle with the managers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Unsettled {
    /// Places that nobody has any more: they are given back.
    pub over: BTreeSet<NetworkMembership>,
    /// Containers that have a place of which the managers do not know: they are asked whether it is still theirs.
    pub unknown: BTreeSet<TaskId>,
}

/// The places that the managers have told of for containers on a node that are of no service.
pub fn told(tables: &Tables, node: NodeId) -> BTreeSet<NetworkMembership> {
    let mut places = BTreeSet::new();
    for (network, table) in tables.iter() {
        // Each is told of as a service with its own id.
        for service in table.services.values() {
            let container = TaskId::from_bits(service.id.bits());
            if service.endpoints.get(&container).is_some_and(|endpoint| endpoint.node == node) {
                places.insert(NetworkMembership { container, network });
            }
        }
    }
    places
}

/// Compares the managers' leases with the standalone containers. Addresses in local networks are not the managers'.
pub fn unsettled<'a>(
    told: &BTreeSet<NetworkMembership>,
    own: impl Iterator<Item = &'a Task>,
    is_local: impl Fn(NetworkId) -> bool,
) -> Unsettled {
    let mut unsettled = Unsettled { over: told.clone(), ..Unsettled::default() };
    for task in own.filter(|task| is_active(task)) {
        for address in task.addresses.iter().filter(|address| !is_local(address.network)) {
            let place = NetworkMembership { container: task.id, network: address.network };
            // A lease that the container is giving up is kept until it has left, but never renewed.
            let is_leaving = task.connection(address.network).is_some_and(|connection| connection.leaving);
            if !unsettled.over.remove(&place) && !is_leaving {
                unsettled.unknown.insert(task.id);
            }
        }
    }
    unsettled
}

/// Returns the host index of fixed addresses in a cluster network, where one lease covers both address families.
pub fn fixed_index(
    info: &NetworkInfo,
    ipv4: Option<Ipv4Addr>,
    ipv6: Option<Ipv6Addr>,
) -> Result<Option<u32>, Problems> {
    let (name, subnet) = (&info.name, info.ipv4.subnet);
    let mut index = None;
    if let Some(address) = ipv4 {
        if !subnet.contains(&address) {
            return Err(Problems::one(
                field::IP,
                format!("{address} is not in the subnet {subnet} of network `{name}`"),
            ));
        }
        index = Some(u32::from(address) - u32::from(subnet.network()));
    }
    let Some(address) = ipv6 else { return Ok(index) };
    let offset =
        info.ipv6.and_then(|pool| u128::from(address).checked_sub(u128::from(pool.subnet.network())));
    let of_ipv6 =
        offset.and_then(|offset| u32::try_from(offset).ok()).filter(|it| info.ipv4.numbers().contains(it));
    if of_ipv6.is_none() || (index.is_some() && index != of_ipv6) {
        let reason = format!(
            "cannot assign {address} in cluster network `{name}`: the IPv6 address must be at the same offset in \
             the IPv6 subnet as the IPv4 address in {subnet}"
        );
        return Err(Problems::one(field::IP6, reason));
    }
    Ok(of_ipv6)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::own_task::{self, Joined};
    use proto::{
        model::{DesiredState, Ipv4Pool, Ipv6Pool, NetworkAddress, TaskState, Timestamp},
        testing,
    };

    fn place(container: u128, network: u128) -> NetworkMembership {
        NetworkMembership { container: TaskId::from_bits(container), network: NetworkId::from_bits(network) }
    }

    fn container(id: u128, networks: &[u128], state: TaskState) -> Task {
        let joined = |&network: &u128| Joined {
            address: NetworkAddress { network: NetworkId::from_bits(network), number: 9 },
            aliases: BTreeSet::new(),
        };
        let spec = testing::sample(testing::task()).spec.as_ref().clone();
        let joined = networks.iter().map(joined).collect();
        let mut task = own_task::task(
            (TaskId::from_bits(id), NodeId::from_bits(1)),
            spec,
            joined,
            Default::default(),
            Timestamp(5),
        );
        (task.desired, task.status.state) = (DesiredState::Running, state);
        task
    }

    #[test]
    fn fixed_addresses_of_both_families_must_have_the_same_host_index() {
        let subnet = "10.5.0.0/24".parse().unwrap();
        let info = NetworkInfo {
            id: NetworkId::from_bits(1),
            name: "front".parse().unwrap(),
            vni: 4096,
            ipv4: Ipv4Pool { subnet, gateway: "10.5.0.1".parse().unwrap(), range: subnet },
            ipv6: Some(Ipv6Pool {
                subnet: "fd00::/64".parse().unwrap(),
                gateway: "fd00::1".parse().unwrap(),
            }),
            mtu: None,
            internal: false,
            ingress: false,
            kind: Default::default(),
        };
        let index = |ipv4: &str, ipv6: &str| fixed_index(&info, ipv4.parse().ok(), ipv6.parse().ok());
        assert_eq!(index("", ""), Ok(None));
        assert_eq!(index("10.5.0.16", "fd00::10"), Ok(Some(16)));
        assert_eq!(index("", "fd00::10"), Ok(Some(16)));
        for (ipv4, ipv6) in [("10.6.0.2", ""), ("10.5.0.10", "fd00::10"), ("", "fd00::f00d")] {
            assert!(index(ipv4, ipv6).is_err(), "{ipv4} {ipv6}");
        }
    }

    #[test]
    fn what_has_ended_is_given_back_and_what_lives_is_asked_for_if_the_managers_do_not_know_it() {
        let own = [
            container(1, &[1, 2], TaskState::Running),
            container(2, &[1], TaskState::Failed),
            container(3, &[2], TaskState::Ready),
            container(4, &[9], TaskState::Running),
        ];
        let told = [place(1, 1), place(1, 2), place(2, 1), place(5, 2)].into();
        let unsettled = unsettled(&told, own.iter(), |network| network.bits() == 9);
        assert_eq!(unsettled.over, [place(2, 1), place(5, 2)].into());
        assert_eq!(unsettled.unknown, [TaskId::from_bits(3)].into());
    }

    #[test]
    fn the_lease_of_a_leaving_connection_is_neither_renewed_nor_returned() {
        let mut task = container(1, &[1, 2], TaskState::Running);
        for connection in task.unusual.connections.iter_mut() {
            connection.leaving = true;
        }
        let told = [place(1, 1)].into();
        assert_eq!(unsettled(&told, [&task].into_iter(), |_| false), Unsettled::default());
    }
}
