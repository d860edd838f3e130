//! Addresses for containers that people run on a node, as the node asks for them.

use crate::{
    clock::Clock,
    consensus::store::{ProposeError, Store},
    rpc::status::{of_attachment, of_find, of_problems, of_propose},
};
use manager_core::{
    queries::find,
    requests::attachment::{self, Places, Wanted},
    state::{Refusal, State},
};
use proto::{
    model::{Alias, Name, NetworkId, NodeId, Problems, TaskId, id::IdError},
    wire::{
        AttachContainerRequest, AttachContainerResponse, AttachedPlace, DetachContainersRequest,
        DetachContainersResponse, WantedAddress,
    },
};
use tonic::Status;
use tracing::info;

/// In how many networks a container can be, as it has an interface in each.
const NETWORKS_MAX: usize = 255;
/// How many further names it can have in each of them.
const ALIASES_MAX: usize = 64;

/// Has a container of the node that asks be in networks.
pub(super) async fn attach(
    store: &Store,
    clock: Clock,
    node: NodeId,
    request: AttachContainerRequest,
) -> Result<AttachContainerResponse, Status> {
    let (id, name) = checked(&request).map_err(of_problems)?;
    loop {
        let state = store.current().await.map_err(of_propose)?;
        let wanted = request.networks.iter().map(|wanted| found(&state, wanted));
        let wanted = wanted.collect::<Result<Vec<Wanted>, Status>>()?;
        let attached = attachment::attach(&state, clock.now(), node, id, &name, &wanted);
        let attached = attached.map_err(of_attachment)?;
        if let Some(transaction) = attached.transaction {
            match store.propose(transaction).await {
                Ok(_) => info!(container = %id, %node, "container attached"),
                // Others were faster: there are more addresses, or it is said why not.
                Err(ProposeError::Refused(
                    Refusal::NumberTaken { .. }
                    | Refusal::BlockTaken { .. }
                    | Refusal::NoLease { .. }
                    | Refusal::NotFound(_),
                )) => continue,
                Err(error) => return Err(of_propose(error)),
            }
        }
        return Ok(AttachContainerResponse {
            addresses: attached.addresses.iter().map(Into::into).collect(),
        });
    }
}

/// Takes containers of the node that asks out of networks.
pub(super) async fn detach(
    store: &Store,
    node: NodeId,
    request: DetachContainersRequest,
) -> Result<DetachContainersResponse, Status> {
    let place = |it: &AttachedPlace| {
        Ok(((it.network_id.parse::<NetworkId>()?, it.container_id.parse::<TaskId>()?), it.edition))
    };
    let places = request.places.iter().map(place).collect::<Result<Places, IdError>>();
    let places = places.map_err(|error| Status::invalid_argument(error.to_string()))?;
    let state = store.current().await.map_err(of_propose)?;
    let detached = attachment::detach(&state, node, &places);
    if let Some(transaction) = detached.transaction {
        store.propose(transaction).await.map_err(of_propose)?;
        info!(places = places.len() - detached.others.len(), %node, "containers detached");
    }
    let in_words = |((network, container), edition): ((NetworkId, TaskId), u64)| AttachedPlace {
        container_id: container.to_string(),
        network_id: network.to_string(),
        edition,
    };
    Ok(DetachContainersResponse { places: detached.others.into_iter().map(in_words).collect() })
}

fn checked(request: &AttachContainerRequest) -> Result<(TaskId, Name), Problems> {
    let mut problems = Problems::default();
    let id = problems.take("CONTAINER", request.container_id.parse::<TaskId>());
    let name = problems.take("--name", Name::short(&request.name));
    if request.networks.len() > NETWORKS_MAX {
        problems.add("--network", format!("a container can join at most {NETWORKS_MAX} networks"));
    }
    if request.networks.iter().any(|wanted| wanted.aliases.len() > ALIASES_MAX) {
        problems.add("--network-alias", format!("a container can have at most {ALIASES_MAX} aliases"));
    }
    match (id, name) {
        (Some(id), Some(name)) => problems.finish((id, name)),
        _ => Err(problems),
    }
}

fn found(state: &State, wanted: &WantedAddress) -> Result<Wanted, Status> {
    let network = find::network(state, &wanted.network).map_err(of_find)?.id;
    let mut problems = Problems::default();
    let aliases = wanted.aliases.iter().map(|alias| alias.parse::<Alias>());
    let aliases = problems.take_all("--network-alias", aliases);
    let aliases = problems.finish(aliases).map_err(of_problems)?.into_iter().collect();
    Ok(Wanted { network, aliases, number: wanted.number })
}
