//! Networks of the cluster that the node's own containers are in. The managers give their addresses out before a container is
//! made, and the node gives them back once it has ended.

use super::StandaloneContainers;
use crate::standalone::uplink::AskError;
use proto::{
    model::{Alias, NetworkAddress, NetworkId, ServiceSpec, TaskId, id::IdError},
    wire::{AttachContainerRequest, AttachedPlace, DetachContainersRequest, WantedAddress},
};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::timeout;
use tracing::debug;
use worker_core::{
    attached::{self, NetworkMembership},
    own_task::{self, Joined},
    templates,
};

/// How much of its id is a container's name, as docker has it.
const SHORT_ID: usize = 12;
/// How long the managers may take to tell of a network after they gave an address there.
const TOLD_TIME_MAX: Duration = Duration::from_secs(10);

/// A network of the cluster that a container is to be in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Join {
    /// Its name or id.
    pub network: String,
    /// The container's names there beside its own.
    pub aliases: BTreeSet<Alias>,
}

/// Why a container can't be in a network of the cluster.
#[derive(Debug, thiserror::Error)]
pub enum PlaceError {
    /// Only managers give addresses out.
    #[error(
        "this node cannot reach a manager to allocate an address in a cluster network: try again later, or \
         use --network bridge (running containers are not affected)"
    )]
    CutOff,
    /// They don't answer, or can't now.
    #[error("the managers did not allocate addresses for the container: {0}")]
    Unanswered(String),
    /// They say why not.
    #[error("{0}")]
    Refused(String),
    /// What they say can't be read.
    #[error("the managers allocated an address that this version does not support")]
    Malformed(#[source] IdError),
    /// They gave an address, and nothing more was heard.
    #[error(
        "timed out after {TOLD_TIME_MAX:?} waiting for the container's networks from the managers: try again"
    )]
    Untold,
    /// Published ports of a node come in by the node's own network.
    #[error(
        "--publish: cannot publish ports when all of the container's networks are internal: omit the port, \
         or also connect it to a non-internal network"
    )]
    NoWayForPorts,
    /// It can't come into a network any more.
    #[error("container {0} has exited: run a new one with --network")]
    Ended(String),
    /// It leaves its networks by itself when it ends.
    #[error("cannot disconnect container {0}: it is not running; remove it, or start it first")]
    NotRunning(String),
    /// It has no network of its own that another could be added to.
    #[error(
        "container {0} uses the host network or no network: only containers with their own network \
         namespace can be connected to another network"
    )]
    NoOwnNetwork(String),
    /// It is there.
    #[error("container {name} is already connected to network `{network}`")]
    Connected {
        /// The container.
        name: String,
        /// The network.
        network: String,
    },
    /// It is on its way out.
    #[error("container {name} is being disconnected from network `{network}`: try again shortly")]
    Leaving {
        /// The container.
        name: String,
        /// The network.
        network: String,
    },
    /// It is not there.
    #[error("container {name} is not connected to network `{network}`")]
    NotConnected {
        /// The container.
        name: String,
        /// The network.
        network: String,
    },
    /// It is not done, and may be later.
    #[error(
        "the container's network change is not applied yet; the node keeps retrying, see its log for the cause"
    )]
    Slow,
}

impl From<AskError> for PlaceError {
    fn from(error: AskError) -> Self {
        match error {
            AskError::CutOff => Self::CutOff,
            AskError::Unanswered(why) => Self::Unanswered(why),
            AskError::Refused(why) => Self::Refused(why),
        }
    }
}

impl StandaloneContainers {
    /// Has the managers give a new container its addresses, and waits until this node knows of the networks.
    pub(super) async fn join(
        &self,
        id: TaskId,
        spec: &ServiceSpec,
        joins: Vec<Join>,
    ) -> Result<Vec<Joined>, PlaceError> {
        if joins.is_empty() {
            return Ok(Vec::new());
        }
        let task =
            own_task::task((id, self.0.id), spec.clone(), Vec::new(), Default::default(), Default::default());
        // An invalid template is reported when the container is prepared.
        let expanded = templates::fill(&task, &self.0.node.description).ok().flatten();
        let own: Vec<Alias> = own_names(id, expanded.as_ref().unwrap_or(spec)).collect();
        let names = |join: &Join| join.aliases.iter().chain(&own).cloned().collect();
        let names: Vec<BTreeSet<Alias>> = joins.iter().map(names).collect();
        let wanted = joins.into_iter().zip(&names).map(|(join, names)| WantedAddress {
            network: join.network,
            aliases: names.iter().map(Alias::to_string).collect(),
            number: None,
        });
        let addresses = self.ask(id, spec, wanted.collect()).await?;
        let joined = addresses.into_iter().zip(names);
        let joined: Vec<Joined> = joined.map(|(address, aliases)| Joined { address, aliases }).collect();
        match self.await_told(id, &joined).await {
            Ok(()) => Ok(joined),
            Err(error) => {
                self.give_back(joined.iter().map(|it| place(id, it.address.network))).await;
                Err(error)
            }
        }
    }

    pub(super) async fn ask(
        &self,
        id: TaskId,
        spec: &ServiceSpec,
        networks: Vec<WantedAddress>,
    ) -> Result<Vec<NetworkAddress>, PlaceError> {
        let request =
            AttachContainerRequest { container_id: id.to_string(), name: spec.name.to_string(), networks };
        let given = self.0.uplink.attach(request).await?;
        let address = |it: proto::wire::NetworkAddress| {
            Ok(NetworkAddress { network: it.network_id.parse()?, number: it.number })
        };
        given.into_iter().map(address).collect::<Result<_, _>>().map_err(PlaceError::Malformed)
    }

    async fn await_told(&self, id: TaskId, joined: &[Joined]) -> Result<(), PlaceError> {
        let places: BTreeSet<NetworkMembership> =
            joined.iter().map(|it| place(id, it.address.network)).collect();
        let mut known = self.0.node.networks.known();
        let is_told = known.wait_for(|known| places.is_subset(&attached::told(known.tables(), self.0.id)));
        // Waiting fails only when the sender is gone, which the node holds.
        timeout(TOLD_TIME_MAX, is_told).await.map(drop).map_err(|_| PlaceError::Untold)
    }

    /// Refuses ports of a container into whose networks nothing comes from outside.
    pub(super) fn check_way_for_ports(
        &self,
        spec: &ServiceSpec,
        joined: &[Joined],
    ) -> Result<(), PlaceError> {
        let known = self.0.node.networks.known().borrow().clone();
        let is_internal =
            |it: &Joined| known.get(it.address.network).is_some_and(|table| table.info.internal);
        match spec.ports.is_empty() || joined.is_empty() || !joined.iter().all(is_internal) {
            true => Ok(()),
            false => Err(PlaceError::NoWayForPorts),
        }
    }

    /// Gives addresses back, while `joining` is held. If that fails, it is tried again with all others that nobody has.
    pub(super) async fn give_back(&self, places: impl Iterator<Item = NetworkMembership>) -> bool {
        let in_words = |place: NetworkMembership| AttachedPlace {
            container_id: place.container.to_string(),
            network_id: place.network.to_string(),
            edition: 0,
        };
        let places: Vec<AttachedPlace> = places.map(in_words).collect();
        if places.is_empty() {
            return true;
        }
        let given_back: Result<(), AskError> = async {
            // The managers tell the editions. If naming them takes effect late, it does not concern what was attached since.
            let places = self.0.uplink.detach(DetachContainersRequest { places }).await?;
            if !places.is_empty() {
                self.0.uplink.detach(DetachContainersRequest { places }).await?;
            }
            Ok(())
        }
        .await;
        given_back.inspect_err(|error| debug!(%error, "container addresses not released yet")).is_ok()
    }
}

/// The names by which a container is found beside those that were given: its short id and its host name.
fn own_names(id: TaskId, spec: &ServiceSpec) -> impl Iterator<Item = Alias> {
    let short = id.to_string()[..SHORT_ID].parse().ok();
    let hostname = spec.task.container.hostname.as_ref().and_then(|name| name.parse().ok());
    short.into_iter().chain(hostname)
}

pub(super) fn place(container: TaskId, network: NetworkId) -> NetworkMembership {
    NetworkMembership { container, network }
}
