//! Resolves the networks that a container requests, acquires its addresses for each run, and releases them after the exit.

use super::{PlaceError, StandaloneContainers, StandaloneError};
use crate::network::members::NetworkLabel;
use proto::{
    blocking,
    model::{
        Alias, NetworkAddress, NetworkId, NetworkKind, Problems, ServiceSpec, Task, TaskId, TaskNetwork,
        standalone::ContainerOptions,
    },
    wire::EndpointOptions,
};
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::MutexGuard;
use worker_core::{
    known::Known,
    network::{
        EndpointConfig, EndpointNetwork,
        endpoint::{self, BRIDGE},
        local::{LocalNetworkError, Member},
    },
    oci_spec::standalone::default_hostname,
    own_task::{Joined, is_active},
    templates,
};

/// The shortest ID prefix that selects a local network in a cluster, where a shorter one may be a cluster network's name.
const PREFIX_MIN_IN_CLUSTER: usize = 12;

/// A request to connect a container to a network.
#[derive(Debug, Clone, PartialEq)]
pub struct Join {
    /// The network's name or ID.
    pub network: String,
    /// Additional DNS names of the container.
    pub aliases: BTreeSet<Alias>,
    /// Its fixed addresses and links.
    pub options: EndpointOptions,
}

/// Addresses that were acquired for a container. They stay reserved until this is dropped, and then while its task
/// is active.
pub(super) struct Leases<'a> {
    /// The addresses in user-defined networks.
    pub joined: Vec<Joined>,
    container: TaskId,
    containers: &'a StandaloneContainers,
    /// Held from the first cluster lease on, so that none is returned before the task has it.
    joining: Option<MutexGuard<'a, ()>>,
}

impl<'a> Leases<'a> {
    /// Starts without addresses. The caller holds the container's lock.
    pub(super) fn new(containers: &'a StandaloneContainers, container: TaskId) -> Self {
        containers.release_exited();
        containers.0.node.networks.members.pin(container, true);
        Self { joined: Vec::new(), container, containers, joining: None }
    }

    /// Acquires an address for an endpoint, unless it is in no user-defined network.
    pub(super) async fn acquire(
        &mut self,
        task: &Task,
        endpoint: &mut EndpointConfig,
    ) -> Result<(), PlaceError> {
        let containers = self.containers;
        let aliases = containers.dns_names(task, endpoint);
        let address = match endpoint.network {
            EndpointNetwork::Bridge | EndpointNetwork::Detached => return Ok(()),
            EndpointNetwork::Local(network) => containers.lease_locally(task, network, endpoint, &aliases)?,
            EndpointNetwork::Cluster(_) => {
                if self.joining.is_none() {
                    self.joining = Some(containers.0.joining.lock().await);
                }
                containers.lease_in_cluster(task, endpoint, &aliases).await?
            }
        };
        if self.joined.iter().any(|joined| joined.address.network == address.network) {
            return Err(PlaceError::Connected {
                name: task.spec.name.to_string(),
                network: endpoint.name.clone(),
            });
        }
        self.joined.push(Joined { address, aliases });
        Ok(())
    }
}

impl Drop for Leases<'_> {
    fn drop(&mut self) {
        self.containers.0.node.networks.members.pin(self.container, false);
        self.containers.release_exited();
    }
}

impl StandaloneContainers {
    /// Resolves the networks of a new container. Cluster networks are resolved only when it starts.
    pub(super) fn resolve_endpoints(
        &self,
        spec: &ServiceSpec,
        options: &ContainerOptions,
        joins: Vec<Join>,
    ) -> Result<Vec<EndpointConfig>, PlaceError> {
        if spec.task.network != TaskNetwork::Node || options.network_container.is_some() {
            if joins.is_empty() {
                return Ok(Vec::new());
            }
            let reason =
                "host, none and container:NAME cannot be combined with other networks or endpoint settings";
            return Err(Problems::one("--network", reason).into());
        }
        let mut endpoints: Vec<EndpointConfig> = Vec::new();
        for join in joins {
            let endpoint = self.resolve(join)?;
            if endpoints.iter().any(|other| other.shares_network_with(&endpoint)) {
                let reason = format!("network `{}` is specified more than once", endpoint.name);
                return Err(Problems::one("--network", reason).into());
            }
            endpoints.push(endpoint);
        }
        if endpoints.is_empty() {
            endpoints.push(EndpointConfig::bridge());
        }
        if let Some(first) = endpoints.first_mut() {
            first.mac = first.mac.or(spec.task.container.confinement.mac_address);
        }
        Ok(endpoints)
    }

    /// Validates a request, and finds its network: a predefined one, a local one, or else one of the cluster.
    pub(super) fn resolve(&self, join: Join) -> Result<EndpointConfig, PlaceError> {
        let Join { network, aliases, options } = join;
        match network.as_str() {
            BRIDGE | "default" => return Ok(EndpointConfig::bridge().with_options(aliases, &options)?),
            "host" | "none" => {
                let reason =
                    format!("`{network}` can only be a container's sole network, without endpoint settings");
                return Err(Problems::one("--network", reason).into());
            }
            "" => return Err(Problems::one("--network", "a network name or ID is required").into()),
            _ => {}
        }
        let (known, is_in_cluster) = (self.0.node.networks.snapshot(), !self.0.uplink.is_standalone());
        let local = match known.local.find(&network, if is_in_cluster { PREFIX_MIN_IN_CLUSTER } else { 1 }) {
            Ok(local) => local,
            Err(LocalNetworkError::NotFound(_)) if is_in_cluster => {
                let endpoint = EndpointConfig::new(EndpointNetwork::Cluster(None), network, false);
                return Ok(endpoint.with_options(aliases, &options)?);
            }
            Err(error) => return Err(error.into()),
        };
        let endpoint = EndpointConfig::new(
            EndpointNetwork::Local(local.id),
            local.spec.name.as_str(),
            local.spec.internal,
        );
        let endpoint = endpoint.with_options(aliases, &options)?;
        local.check_fixed(endpoint.ipv4, endpoint.ipv6)?;
        if endpoint.ipv6.is_some() && is_macvlan(&endpoint, &known) {
            let reason = "in a macvlan network the IPv6 address is derived from the IPv4 address: use --ip";
            return Err(Problems::one("--ip6", reason).into());
        }
        Ok(endpoint)
    }

    /// Acquires the addresses for a container's next run. The caller holds the container's lock, and keeps the result until
    /// the agent has the new task.
    pub(super) async fn acquire_addresses(&self, task: &Task) -> Result<Leases<'_>, StandaloneError> {
        let own = self.record(task.id).await?;
        let mut leases = Leases::new(self, task.id);
        if own.options.network_container.is_some() {
            return Ok(leases);
        }
        let mut endpoints = self.endpoints_of(task, &own.endpoints);
        if self.0.uplink.is_standalone() {
            endpoints = endpoint::without_cluster(endpoints);
        }
        // Endpoints that are derived from the task would be lost with it if this start fails.
        if own.endpoints.is_empty() && !endpoints.is_empty() {
            self.store_endpoints(task.id, &endpoints).await?;
        }
        for endpoint in &mut endpoints {
            self.follow_recreated(endpoint);
            leases.acquire(task, endpoint).await?;
        }
        let known = self.0.node.networks.snapshot();
        let has_no_ports = |endpoint: &EndpointConfig| endpoint.internal || is_macvlan(endpoint, &known);
        let has_networks = !endpoints.is_empty() && !endpoint::is_disconnected(&endpoints);
        if !task.spec.ports.is_empty() && has_networks && endpoints.iter().all(has_no_ports) {
            return Err(PlaceError::NoWayForPorts.into());
        }
        if endpoints != own.endpoints {
            self.store_endpoints(task.id, &endpoints).await?;
        }
        self.announce(task.id, &endpoints);
        Ok(leases)
    }

    /// Points an endpoint whose local network was removed to the network that has its name now, which may be the cluster's.
    fn follow_recreated(&self, endpoint: &mut EndpointConfig) {
        let known = self.0.node.networks.snapshot();
        if !matches!(endpoint.network, EndpointNetwork::Local(id) if known.local.get(id).is_none()) {
            return;
        }
        let namesake = known.local.iter().find(|network| network.spec.name.as_str() == endpoint.name);
        if let Some(network) = namesake {
            (endpoint.network, endpoint.internal) =
                (EndpointNetwork::Local(network.id), network.spec.internal);
        } else if !self.0.uplink.is_standalone() {
            endpoint.network = EndpointNetwork::Cluster(None);
        }
    }

    /// Returns a container's endpoints, given the stored ones.
    pub(super) fn endpoints_of(&self, task: &Task, stored: &[EndpointConfig]) -> Vec<EndpointConfig> {
        let attachment = self.0.node.network.attachment(&task.id.to_string());
        endpoint::effective(stored, task, attachment.as_ref(), &self.0.node.networks.snapshot())
    }

    /// Makes a container's endpoints durable.
    pub(super) async fn store_endpoints(
        &self,
        id: TaskId,
        endpoints: &[EndpointConfig],
    ) -> Result<(), PlaceError> {
        let (ledger, endpoints) = (self.0.node.ledger.clone(), endpoints.to_vec());
        Ok(blocking(move || ledger.update_own(id, move |own| own.endpoints = endpoints)).await?)
    }

    /// Emits `connect` and `disconnect` for the changes in an active container's networks.
    pub(super) fn announce(&self, container: TaskId, endpoints: &[EndpointConfig]) {
        let networks = &self.0.node.networks;
        let now = NetworkLabel::of(endpoints, &networks.snapshot());
        let before = networks.members.replace(container, now.clone());
        for (action, some, others) in [("disconnect", &before, &now), ("connect", &now, &before)] {
            for label in some.iter().filter(|label| others.iter().all(|other| other.id != label.id)) {
                self.emit_network(action, label, Some(container));
            }
        }
    }

    /// Emits an event of a network.
    pub(super) fn emit_network(&self, action: &str, network: &NetworkLabel, container: Option<TaskId>) {
        let mut attributes = BTreeMap::from([
            ("name".to_owned(), network.name.clone()),
            ("type".to_owned(), network.driver.to_owned()),
        ]);
        attributes.extend(container.map(|id| ("container".to_owned(), id.to_string())));
        self.0.node.events.emit("network", action, &network.id, attributes);
    }

    /// Releases the local addresses and DNS names of the containers that are no longer active.
    pub(super) fn release_exited(&self) {
        let networks = &self.0.node.networks;
        let is_in_use = |id: TaskId| self.0.board.own_task(id).is_some_and(|task| is_active(&task));
        networks.members.sweep(is_in_use, |container, labels| {
            networks.release_local(container, None);
            for label in labels {
                self.emit_network("disconnect", label, Some(container));
            }
        });
    }

    fn lease_locally(
        &self,
        task: &Task,
        network: NetworkId,
        endpoint: &EndpointConfig,
        aliases: &BTreeSet<Alias>,
    ) -> Result<NetworkAddress, PlaceError> {
        let previous = task.addresses.iter().find(|held| held.network == network).map(|held| held.number);
        let leased = self.0.node.networks.change_local(|local| -> Result<u32, LocalNetworkError> {
            let number = local.allocate(network, task.id, endpoint, previous)?;
            let (name, aliases) = (task.spec.name.clone(), aliases.clone());
            local.put_member(network, task.id, Member { number, ipv6: endpoint.ipv6, name, aliases });
            Ok(number)
        });
        match leased {
            Ok(number) => Ok(NetworkAddress { network, number }),
            Err(LocalNetworkError::NotFound(_)) => {
                Err(PlaceError::Removed { name: task.spec.name.to_string(), network: endpoint.name.clone() })
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Returns a container's DNS names in a network other than its name: its aliases, its short ID and its host name.
    fn dns_names(&self, task: &Task, endpoint: &EndpointConfig) -> BTreeSet<Alias> {
        // An invalid template is reported when the container is prepared.
        let expanded = templates::fill(task, &self.0.node.description).ok().flatten();
        let spec: &ServiceSpec = expanded.as_ref().unwrap_or(task.spec.as_ref());
        let own = [Some(default_hostname(task.id)), spec.task.container.hostname.clone()];
        let own = own.into_iter().flatten().filter_map(|name| name.parse::<Alias>().ok());
        endpoint.aliases.iter().cloned().chain(own).collect()
    }
}

/// Whether an endpoint is in a macvlan network.
pub(super) fn is_macvlan(endpoint: &EndpointConfig, known: &Known) -> bool {
    let table = endpoint.id().and_then(|id| known.get(id));
    table.is_some_and(|table| matches!(table.info.kind, NetworkKind::Macvlan(_)))
}
