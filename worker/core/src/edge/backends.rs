//! The proxies' backends, derived from the table of the ingress network.

use proto::{
    model::{EndpointState, NetworkEndpoint, NetworkTable, ServiceId, TaskId},
    wire::{EdgeBackend, EdgeBackends, EdgeBackendsUpdate},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

/// The backends that one proxy has received.
#[derive(Debug, Default)]
pub struct SentBackends(Option<BTreeMap<ServiceId, Vec<EdgeBackend>>>);

impl SentBackends {
    /// Returns the update for a table, and records it as sent. The first one is full.
    pub fn update(&mut self, sequence: u64, ingress: &NetworkTable) -> EdgeBackendsUpdate {
        let (full, wanted) = (self.0.is_none(), backends(ingress));
        let sent = self.0.take().unwrap_or_default();
        let changed = wanted.iter().filter(|&(id, backends)| sent.get(id) != Some(backends));
        let emptied = sent.keys().filter(|&id| !wanted.contains_key(id)).map(|id| (id, Vec::new()));
        let services = changed
            .map(|(id, backends)| (id, backends.clone()))
            .chain(emptied)
            .map(|(id, backends)| EdgeBackends { service_id: id.to_string(), backends })
            .collect();
        self.0 = Some(wanted);
        EdgeBackendsUpdate { sequence, full, services }
    }
}

/// Returns the addresses from which the cluster's proxies connect to tasks.
pub fn proxy_addresses(ingress: &NetworkTable) -> BTreeSet<IpAddr> {
    let proxies = ingress.services.values().filter(|service| service.edge);
    let endpoints = proxies.flat_map(|service| service.endpoints.values());
    endpoints.map(|endpoint| IpAddr::V4(ingress.info.ipv4_address(endpoint.number))).collect()
}

/// Returns the backends of each service that has any.
fn backends(ingress: &NetworkTable) -> BTreeMap<ServiceId, Vec<EdgeBackend>> {
    let backend = |(task, endpoint): (&TaskId, &NetworkEndpoint)| {
        let task_version = endpoint.task_version.filter(|_| endpoint.state != EndpointState::Idle)?;
        Some(EdgeBackend {
            task_id: task.to_string(),
            ipv4: ingress.info.ipv4_address(endpoint.number).to_bits(),
            task_version,
            draining: !endpoint.serves(),
        })
    };
    let routed = ingress.services.values().filter(|service| !service.route_ports.is_empty());
    routed
        .map(|service| (service.id, service.endpoints.iter().filter_map(backend).collect::<Vec<_>>()))
        .filter(|(_, backends)| !backends.is_empty())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use EndpointState::{Draining, Idle, Serving};
    use proto::model::{Id, Ipv4Pool, NetworkInfo, NetworkService, SlotKey};

    /// Returns a routed service. Each endpoint has a host index, which is also its task's ID.
    fn service(id: u128, endpoints: &[(u32, EndpointState, Option<u64>)]) -> NetworkService {
        let endpoint = |&(number, state, task_version): &(u32, EndpointState, Option<u64>)| {
            let (slot, node) = (SlotKey::Replica(number), Id::from_bits(1));
            (
                Id::from_bits(number.into()),
                NetworkEndpoint {
                    slot,
                    number,
                    node,
                    state,
                    hostname: None,
                    task_version,
                    is_node_down: false,
                },
            )
        };
        NetworkService {
            id: Id::from_bits(id),
            name: format!("s{id}").parse().unwrap(),
            aliases: BTreeSet::new(),
            vip: None,
            ports: Vec::new(),
            endpoints: endpoints.iter().map(endpoint).collect(),
            by_hand: BTreeMap::new(),
            holds: false,
            route_ports: [8000].into(),
            allowed_clients: Default::default(),
            edge: false,
        }
    }

    fn ingress(services: &[&NetworkService]) -> NetworkTable {
        let subnet = "10.0.0.0/24".parse().unwrap();
        let mut table = NetworkTable::new(NetworkInfo {
            id: Id::from_bits(1),
            name: "ingress".parse().unwrap(),
            vni: 4096,
            ipv4: Ipv4Pool { subnet, gateway: "10.0.0.1".parse().unwrap(), range: subnet },
            ipv6: None,
            mtu: None,
            internal: false,
            ingress: true,
            kind: Default::default(),
        });
        for &service in services {
            table.services.insert_mut(service.id, service.clone());
        }
        table
    }

    #[test]
    fn running_tasks_with_a_version_are_backends() {
        let web = service(
            1,
            &[(5, Serving, Some(2)), (6, Draining, Some(1)), (7, Idle, Some(2)), (8, Serving, None)],
        );
        let backend = |number: u32, task_version, draining| EdgeBackend {
            task_id: TaskId::from_bits(number.into()).to_string(),
            ipv4: 0x0a00_0000 + number,
            task_version,
            draining,
        };
        let backends = vec![backend(5, 2, false), backend(6, 1, true)];
        let services = vec![EdgeBackends { service_id: web.id.to_string(), backends }];
        assert_eq!(
            SentBackends::default().update(3, &ingress(&[&web])),
            EdgeBackendsUpdate { sequence: 3, full: true, services }
        );
    }

    #[test]
    fn a_delta_has_only_the_services_that_changed() {
        let (web, shop) = (service(1, &[(5, Serving, Some(1))]), service(2, &[(6, Serving, Some(1))]));
        let mut sent = SentBackends::default();
        sent.update(1, &ingress(&[&web, &shop]));
        let services = vec![EdgeBackends { service_id: shop.id.to_string(), backends: Vec::new() }];
        assert_eq!(
            sent.update(2, &ingress(&[&web])),
            EdgeBackendsUpdate { sequence: 2, full: false, services }
        );
        assert!(sent.update(3, &ingress(&[&web])).services.is_empty());
    }

    #[test]
    fn the_proxies_are_the_endpoints_of_the_edge_service() {
        let edge = NetworkService { edge: true, ..service(2, &[(9, Draining, None)]) };
        let table = ingress(&[&service(1, &[(5, Serving, Some(1))]), &edge]);
        assert_eq!(proxy_addresses(&table), BTreeSet::from([IpAddr::from([10, 0, 0, 9])]));
    }
}
