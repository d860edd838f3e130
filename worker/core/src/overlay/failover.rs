//! Takes the backends on unreachable peers out of a service.
//!
//! The rule changes the states of endpoints, as managers do for a node that is down. VIPs, ingress ports, DNS and the proxies
//! therefore all follow it.

use proto::model::{EndpointState, NetworkEndpoint, NetworkService, NodeId};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// The state of a peer that does not reply to probes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerFault {
    /// It gets no new connections, and keeps its existing ones.
    Suspect,
    /// Its connections are reset too.
    Unreachable,
}

/// The peers that do not reply.
pub type PeerFaults = BTreeMap<NodeId, PeerFault>;

/// Returns a service without its backends on faulty peers, unless none would be left: the probes may be wrong, and a client that
/// waits can still be served. One whose node the managers count as down too is dropped in any case.
pub fn route_around<'a>(service: &'a NetworkService, faults: &PeerFaults) -> Cow<'a, NetworkService> {
    let is_faulty = |endpoint: &NetworkEndpoint| faults.contains_key(&endpoint.node);
    let is_kept = |endpoint: &NetworkEndpoint| is_faulty(endpoint) && !endpoint.is_node_down;
    if !backends(service).any(is_faulty) || backends(service).filter(|it| it.serves()).all(is_kept) {
        return Cow::Borrowed(service);
    }
    let mut changed = service.clone();
    for (_, endpoint) in changed.endpoints.iter_mut().filter(|(task, _)| !service.by_hand.contains_key(task))
    {
        endpoint.state = match (faults.get(&endpoint.node), endpoint.state) {
            (Some(PeerFault::Suspect), EndpointState::Serving) => EndpointState::Draining,
            (Some(PeerFault::Unreachable), _) => EndpointState::Idle,
            (_, state) => state,
        };
    }
    Cow::Owned(changed)
}

/// Returns the nodes of a service's backends, if there are several or they are down. Only their faults can change the service.
pub(super) fn nodes_with_alternatives(service: &NetworkService) -> BTreeSet<NodeId> {
    let nodes: BTreeSet<_> = backends(service).map(|endpoint| endpoint.node).collect();
    if nodes.len() > 1 || backends(service).any(|endpoint| endpoint.is_node_down) {
        nodes
    } else {
        BTreeSet::new()
    }
}

/// Returns the endpoints that may have connections. A task that was connected manually has names of its own, so no other task
/// can replace it.
fn backends(service: &NetworkService) -> impl Iterator<Item = &NetworkEndpoint> {
    let shared = service.endpoints.iter().filter(|(task, _)| !service.by_hand.contains_key(task));
    shared.map(|(_, endpoint)| endpoint).filter(|endpoint| endpoint.state != EndpointState::Idle)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dns::{DnsResponse, Kind, Question, Record};
    use crate::known::Known;
    use crate::overlay::sample::{info, node, peer, service, table, task};
    use crate::tables::TablesUpdate;
    use EndpointState::{Draining, Idle, Serving};
    use PeerFault::{Suspect, Unreachable};
    use proptest::prelude::*;
    use proto::model::NetworkUpdate;

    fn states(faults: &[(u8, PeerFault)]) -> [EndpointState; 3] {
        let web = service(1, 200, &[(17, 1, false), (33, 2, true), (49, 3, true)]);
        let web = route_around(&web, &faults.iter().map(|(index, fault)| (node(*index), *fault)).collect());
        [17, 33, 49].map(|number| web.endpoints[&task(number)].state)
    }

    #[test]
    fn a_suspect_keeps_its_connections_and_an_unreachable_peer_loses_them() {
        assert_eq!(states(&[(1, Suspect), (2, Suspect)]), [Idle, Draining, Serving]);
        assert_eq!(states(&[(2, Unreachable)]), [Idle, Idle, Serving]);
    }

    #[test]
    fn the_last_backends_of_a_service_stay() {
        assert_eq!(states(&[(2, Unreachable), (3, Suspect)]), [Idle, Serving, Serving]);
    }

    #[test]
    fn a_last_backend_on_a_node_that_is_down_stays_until_its_probes_fail() {
        let mut db = service(1, 200, &[(33, 2, true)]);
        assert!(nodes_with_alternatives(&db).is_empty());
        db.endpoints.values_mut().for_each(|endpoint| endpoint.is_node_down = true);
        assert_eq!(nodes_with_alternatives(&db), [node(2)].into());
        let state = |faults: PeerFaults| route_around(&db, &faults).endpoints[&task(33)].state;
        assert_eq!([state([].into()), state([(node(2), Unreachable)].into())], [Serving, Idle]);
    }

    #[test]
    fn dns_omits_an_unreachable_task_and_the_stored_tables_keep_it() {
        let mut known = Known::recovered(Some([table(false)].into_iter().collect()));
        let question = Question::new([&b"tasks"[..], b"service1"], Kind::Ipv4).unwrap();
        let answer = |known: &Known| known.names_of(&[info(false).id]).answer(&question, 0);
        let (both, assigned) = (answer(&known), known.assigned().clone());
        known.set_peer_faults([(node(2), Suspect)].into());
        assert_eq!(answer(&known), DnsResponse::Records(vec![Record::Address([10, 0, 1, 17].into())]));
        assert_eq!((known.assigned(), known.edition()), (&assigned, 0));
        known.set_peer_faults(PeerFaults::new());
        assert_eq!(answer(&known), both);
    }

    fn updates() -> impl Strategy<Value = TablesUpdate> {
        let endpoints = prop::collection::vec((16u32..24, 1u8..=3, any::<bool>()), 0..5);
        (0..6, 1u8..=3, endpoints).prop_map(|(kind, index, endpoints)| {
            let update = NetworkUpdate {
                full: kind < 3,
                info: info(kind == 1),
                put_peers: vec![peer(index, &[], &[])],
                remove_peers: Vec::new(),
                put_services: vec![service(index, 200 + u32::from(index), &endpoints)],
                remove_services: Vec::new(),
                change_services: Vec::new(),
            };
            TablesUpdate {
                full: kind == 0,
                updates: Vec::from_iter((kind > 0).then_some(update)),
                remove: Vec::new(),
            }
        })
    }

    proptest! {
        #[test]
        fn the_tables_in_effect_depend_only_on_the_assigned_ones_and_the_faults(
            history in prop::collection::vec(
                (updates(), prop::collection::btree_map((1u8..=3).prop_map(node), prop::sample::select(vec![Suspect, Unreachable]), 0..3)),
                1..10,
            ),
        ) {
            let mut known = Known::default();
            for (update, faults) in history {
                known.set_peer_faults(faults.clone());
                // A delta for an unknown network is rejected.
                let _ = known.take(update);
                let expected = known.assigned().iter().map(|(_, table)| {
                    let mut table = (**table).clone();
                    table.change_services(|service| *service = route_around(service, &faults).into_owned());
                    table
                });
                prop_assert_eq!(known.tables(), &expected.collect());
            }
        }
    }
}
