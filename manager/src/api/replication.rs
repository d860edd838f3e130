//! The `Replication` service: sets the policies of replicated volumes, and lists their state.

use crate::{
    clock::Clock,
    consensus::store::ProposeError,
    dispatcher::VolumeRefresh,
    replication::Replication,
    rpc::status::{author_of, of_propose},
    volume_backups::of_backup,
};
use manager_core::{replication::set_policy, state::Refusal};
use proto::wire::{self, replication_server};
use std::collections::BTreeSet;
use tonic::{Request, Response, Status};

/// Serves `shoal.v1.Replication`.
pub(crate) struct ReplicationService {
    replication: Replication,
    volumes: VolumeRefresh,
}

impl ReplicationService {
    pub(crate) fn server(
        replication: Replication,
        volumes: VolumeRefresh,
    ) -> replication_server::ReplicationServer<Self> {
        replication_server::ReplicationServer::new(Self { replication, volumes })
    }
}

#[proto::rpc_service]
impl replication_server::Replication for ReplicationService {
    async fn set_replication(
        &self,
        request: Request<wire::SetReplicationRequest>,
    ) -> Result<Response<wire::SetReplicationResponse>, Status> {
        let (author, store) = (author_of(&request)?, &self.volumes.store);
        let wire::SetReplicationRequest { volume, enabled } = request.into_inner();
        self.volumes.all(&BTreeSet::new()).await.map_err(of_propose)?;
        if enabled != Some(false) {
            self.replication.probe_nodes().await;
        }
        loop {
            let state = store.current().await.map_err(of_propose)?;
            let (reports, user) = (self.replication.reports(&state), author.person.as_ref());
            let (mut transaction, response) =
                set_policy(&state, &reports, user, &volume, enabled, Clock::wall()).map_err(of_backup)?;
            if transaction.changes.is_empty() {
                return Ok(Response::new(response));
            }
            transaction.changes.extend(author.deed(&state, vec![action(&volume, enabled)]));
            match store.propose(transaction).await {
                Ok(_) => return Ok(Response::new(response)),
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
    }

    async fn list_replicated_volumes(
        &self,
        request: Request<wire::ListReplicatedVolumesRequest>,
    ) -> Result<Response<wire::ListReplicatedVolumesResponse>, Status> {
        let author = author_of(&request)?;
        let state = self.volumes.store.current().await.map_err(of_propose)?;
        Ok(Response::new(self.replication.list(&state, author.person.as_ref())))
    }
}

/// Describes a request for the audit log.
fn action(volume: &str, enabled: Option<bool>) -> String {
    let verb = match enabled {
        Some(true) => "turn on",
        Some(false) => "turn off",
        None => "reset",
    };
    match volume {
        "" => format!("{verb} the default replication of volumes"),
        name => format!("{verb} the replication of volume {name}"),
    }
}
