//! The `VolumeRepositories` service, through which other nodes reach the repositories that this node holds.

use super::{
    Repositories,
    relay::carry,
    rest::{self, Authority, CHUNK_BYTES},
};
use crate::distribution::{Distribution, ask, server::peer_of};
use futures::{StreamExt, stream, stream::BoxStream};
use proto::wire::{
    AuthorizeVolumePeerRequest, RepositoryAccess, RepositoryFrame,
    volume_grants_client::VolumeGrantsClient,
    volume_repositories_server::{VolumeRepositories, VolumeRepositoriesServer},
};
use std::{future::ready, time::Duration};
use tokio::{
    io::duplex,
    sync::{Mutex, mpsc},
    time::{Instant, timeout},
};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Request, Response, Status, Streaming, service::Routes};

/// The time for which a grant is cached. An open connection loses its access this long after its step.
const GRANT_TTL: Duration = Duration::from_secs(2);
const FIRST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// A peer's access to one repository, as the leader decides it.
pub(super) struct Grant {
    distribution: Distribution,
    request: AuthorizeVolumePeerRequest,
    cached: Mutex<Option<(Instant, RepositoryAccess)>>,
}

impl Grant {
    pub async fn access(&self) -> Result<RepositoryAccess, Status> {
        let mut cached = self.cached.lock().await;
        if let Some((_, access)) = cached.filter(|(at, _)| at.elapsed() < GRANT_TTL) {
            return Ok(access);
        }
        let mut leader = VolumeGrantsClient::new(self.distribution.leader_channel()?);
        let access = ask(leader.authorize_volume_peer(self.request.clone())).await?.access();
        *cached = Some((Instant::now(), access));
        Ok(access)
    }
}

impl Repositories {
    /// Adds the service to those of the cluster port.
    pub(crate) fn add_to(&self, routes: Routes) -> Routes {
        routes.add_service(
            VolumeRepositoriesServer::new(self.clone()).max_decoding_message_size(2 * CHUNK_BYTES),
        )
    }
}

#[proto::rpc_service]
impl VolumeRepositories for Repositories {
    type OpenRepositoryStream = BoxStream<'static, Result<RepositoryFrame, Status>>;

    async fn open_repository(
        &self,
        request: Request<Streaming<RepositoryFrame>>,
    ) -> Result<Response<Self::OpenRepositoryStream>, Status> {
        let node_id = peer_of(&request)?.to_string();
        let mut inbound = request.into_inner();
        let first =
            timeout(FIRST_MESSAGE_TIMEOUT, inbound.message()).await.unwrap_or(Ok(None))?.unwrap_or_default();
        let store = self.store(&first.repository)?;
        let grant = Grant {
            distribution: self.distribution.clone(),
            request: AuthorizeVolumePeerRequest { node_id, resource: first.repository.clone() },
            cached: Mutex::default(),
        };
        grant.access().await?;
        let inbound = stream::iter([Ok(first)]).chain(inbound).boxed();
        let (outbound, frames) = mpsc::channel(1);
        let task = AbortOnDropHandle::new(tokio::spawn(async move {
            let (client, server) = duplex(CHUNK_BYTES);
            tokio::join!(rest::serve(server, store, Authority::Peer(grant)), carry(client, inbound, outbound))
                .0
        }));
        let failure =
            stream::once(task).filter_map(|served| ready(served.ok().and_then(Result::err).map(Err)));
        Ok(Response::new(ReceiverStream::new(frames).map(Ok).chain(failure).boxed()))
    }
}
