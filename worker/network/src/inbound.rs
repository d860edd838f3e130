//! Who is connected to the node's containers, by what its sandboxes track.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use proto::model::TaskId;
use worker_core::idleness::Inbound;
use worker_core::network::{ConntrackQuery, Protocol};

use crate::conntrack::{self, ConntrackError};
use crate::network::Network;
use crate::tracked::Tracked;

/// The tasks of containers by the addresses that they have in a sandbox.
pub(crate) type Addresses = BTreeMap<IpAddr, TaskId>;

impl Network {
    /// Finds the connections that others made to the containers of these tasks: in networks that have a sandbox, and at ports
    /// that only this node answers for. What they have to do with themselves no sandbox sees.
    pub async fn inbound(
        &self,
        tasks: &BTreeSet<TaskId>,
    ) -> Result<BTreeMap<TaskId, BTreeSet<Inbound>>, ConntrackError> {
        let mut places = self.overlays.addresses_of(tasks).await;
        places.push((self.sandbox.clone(), self.published_addresses(tasks)));
        let mut found: BTreeMap<TaskId, BTreeSet<Inbound>> =
            tasks.iter().map(|task| (*task, BTreeSet::new())).collect();
        for (sandbox, addresses) in places.into_iter().filter(|(_, addresses)| !addresses.is_empty()) {
            let sought = addresses.keys().copied().map(ConntrackQuery::AnsweredBy).collect();
            let wanted = addresses.clone();
            let is_wanted = move |tracked: &Tracked| wanted.contains_key(&tracked.flow.answerer.ip());
            for tracked in conntrack::find_all(&sandbox, sought, is_wanted).await? {
                let task = addresses.get(&tracked.flow.answerer.ip());
                if let Some(connections) = task.and_then(|task| found.get_mut(task)) {
                    connections.extend(inbound(&tracked));
                }
            }
        }
        Ok(found)
    }

    /// The addresses in the node's own network of containers that publish ports of the node.
    fn published_addresses(&self, tasks: &BTreeSet<TaskId>) -> Addresses {
        let ledger = self.ledger();
        let published: BTreeSet<IpAddr> =
            ledger.forwards().into_iter().flat_map(|forward| &forward.targets).map(|to| to.ip()).collect();
        let mut addresses = Addresses::new();
        for held in ledger.attachments() {
            let Some(task) = held.task.parse::<TaskId>().ok().filter(|task| tasks.contains(task)) else {
                continue;
            };
            let own = held.addresses.iter().map(|own| own.address).filter(|own| published.contains(own));
            addresses.extend(own.map(|own| (own, task)));
        }
        addresses
    }
}

/// A connection as its container has it; `None` for what is no connection, such as a ping.
fn inbound(tracked: &Tracked) -> Option<Inbound> {
    let protocol = tracked.flow.protocol?;
    let is_over = protocol == Protocol::Tcp && (!tracked.is_open || tracked.is_abandoned);
    Some(Inbound { protocol, client: tracked.client, server: tracked.flow.answerer, is_over })
}
