//! Address leases of standalone containers in cluster networks. The managers grant one for each run, and the node returns
//! it after the exit. All requests are sent while `joining` is held.

pub use super::{addresses::Join, place_error::PlaceError};

use super::{StandaloneContainers, uplink::AskError};
use proto::{
    model::{Alias, NetworkAddress, NetworkInfo, ServiceId, Task},
    wire::{AttachContainerRequest, AttachedPlace, DetachContainersRequest, WantedAddress},
};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::timeout;
use tracing::debug;
use worker_core::{
    attached::{self, NetworkMembership},
    known::Known,
    network::{EndpointConfig, EndpointNetwork},
    own_task::dns_name,
};

/// How long the managers may take to send a network's table after they granted a lease.
const GRANT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long they may take to remove a returned lease from the table.
const RETURN_TIMEOUT: Duration = Duration::from_secs(2);

impl StandaloneContainers {
    /// Leases an address in an endpoint's cluster network, and completes the endpoint with the network's ID and name.
    /// A lease that the container does not use is returned by [`StandaloneContainers::keep_places`].
    pub(super) async fn lease_in_cluster(
        &self,
        task: &Task,
        endpoint: &mut EndpointConfig,
        names: &BTreeSet<Alias>,
    ) -> Result<NetworkAddress, PlaceError> {
        let aliases: Vec<String> = names.iter().map(Alias::to_string).collect();
        let wanted = WantedAddress { network: endpoint.name.clone(), aliases, number: None };
        // A worker learns a network's subnet only through a lease, so a fixed address needs a second request.
        let (address, info) = self.lease(task, wanted.clone()).await?;
        endpoint.network = EndpointNetwork::Cluster(Some(info.id));
        (endpoint.name, endpoint.internal) = (info.name.to_string(), info.internal);
        let fixed = attached::fixed_index(&info, endpoint.ipv4, endpoint.ipv6)?;
        let Some(number) = fixed.filter(|number| *number != address.number) else { return Ok(address) };
        self.return_leases(BTreeSet::from([NetworkMembership { container: task.id, network: info.id }]))
            .await?;
        match self.lease(task, WantedAddress { number: Some(number), ..wanted }).await {
            Ok((address, _)) => Ok(address),
            Err(PlaceError::Refused(_)) => {
                let address = info.ipv4_address(number).to_string();
                Err(PlaceError::Unavailable { address, network: info.name.to_string() })
            }
            Err(error) => Err(error),
        }
    }

    /// Requests one lease, and waits until the network's table has it.
    async fn lease(
        &self,
        task: &Task,
        wanted: WantedAddress,
    ) -> Result<(NetworkAddress, NetworkInfo), PlaceError> {
        let address = self.ask(task, vec![wanted]).await?.pop().ok_or(PlaceError::Untold)?;
        let container = task.id;
        let with_lease = |known: &Known| {
            let table = known.tables().get(address.network)?;
            let service = table.services.get(&ServiceId::from_bits(container.bits()))?;
            (service.endpoints.get(&container)?.number == address.number).then(|| table.info.clone())
        };
        let mut known = self.0.node.networks.known();
        // The result is read below.
        drop(timeout(GRANT_TIMEOUT, known.wait_for(|known| with_lease(known).is_some())).await);
        let info = with_lease(&self.0.node.networks.snapshot());
        Ok((address, info.ok_or(PlaceError::Untold)?))
    }

    /// Sends a container's name and the addresses that it wants to the managers, and returns its leases.
    pub(super) async fn ask(
        &self,
        task: &Task,
        networks: Vec<WantedAddress>,
    ) -> Result<Vec<NetworkAddress>, PlaceError> {
        let (container_id, name) = (task.id.to_string(), dns_name(task.id, &task.spec.name).to_string());
        let given = self.0.uplink.attach(AttachContainerRequest { container_id, name, networks }).await?;
        let address = |it: proto::wire::NetworkAddress| {
            Ok(NetworkAddress { network: it.network_id.parse()?, number: it.number })
        };
        given.into_iter().map(address).collect::<Result<_, _>>().map_err(PlaceError::Malformed)
    }

    /// Returns leases, and waits until the tables no longer have them: the container's next run could otherwise join a
    /// sandbox that is about to be removed.
    pub(super) async fn return_leases(&self, leases: BTreeSet<NetworkMembership>) -> Result<(), AskError> {
        if leases.is_empty() {
            return Ok(());
        }
        self.detach(&leases).await?;
        let (node, mut known) = (self.0.id, self.0.node.networks.known());
        let are_gone = known.wait_for(|known| attached::told(known.tables(), node).is_disjoint(&leases));
        if timeout(RETURN_TIMEOUT, are_gone).await.is_err() {
            debug!("released container addresses are still in the network tables");
        }
        Ok(())
    }

    /// Returns leases to the managers.
    pub(super) async fn detach(&self, leases: &BTreeSet<NetworkMembership>) -> Result<(), AskError> {
        let to_wire = |lease: &NetworkMembership| AttachedPlace {
            container_id: lease.container.to_string(),
            network_id: lease.network.to_string(),
            edition: 0,
        };
        let mut places: Vec<AttachedPlace> = leases.iter().map(to_wire).collect();
        // The first response has the versions of the leases. A delayed request that names them cannot release newer ones.
        for _ in 0..2 {
            if !places.is_empty() {
                places = self.0.uplink.detach(DetachContainersRequest { places }).await?;
            }
        }
        Ok(())
    }
}
