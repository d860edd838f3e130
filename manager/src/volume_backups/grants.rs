//! The access that running steps give one node to the repositories and staging directories of another.

use crate::caller::caller_node;
use proto::{
    model::NodeId,
    wire::{
        AuthorizeVolumePeerRequest, AuthorizeVolumePeerResponse, RepositoryAccess, ResticRepository,
        VolumeStep, repository_step, restic_repository::Location, volume_grants_server, volume_step::Kind,
    },
};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use tonic::{Request, Response, Status};

/// Allows `client` to use a resource of `server`. It ends when it is dropped.
pub(super) struct Grant {
    client: NodeId,
    server: String,
    resource: String,
    access: RepositoryAccess,
}

/// The grants of the running steps. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Grants(Arc<Mutex<Vec<Weak<Grant>>>>);

impl Grants {
    pub(crate) fn server(&self) -> volume_grants_server::VolumeGrantsServer<Self> {
        volume_grants_server::VolumeGrantsServer::new(self.clone())
    }

    /// Grants a node what it needs to run a step.
    pub(super) fn issue(&self, client: NodeId, step: &VolumeStep) -> Vec<Arc<Grant>> {
        let mut issued = Vec::new();
        let mut grant = |server: &str, resource: String, access| {
            issued.push(Arc::new(Grant { client, server: server.to_owned(), resource, access }));
        };
        for (repository, access) in repositories(step) {
            if let Some(Location::Holder(holder)) = &repository.location {
                grant(&holder.node_id, repository.path.clone(), access);
            }
        }
        if let Some(Kind::Transfer(transfer)) = &step.kind
            && let Some(to) = &transfer.to
        {
            let staging = format!("staging/{}/{}", step.operation, transfer.volume);
            grant(&to.node_id, staging, RepositoryAccess::Full);
        }
        let mut grants = self.lock();
        grants.retain(|grant| grant.strong_count() > 0);
        grants.extend(issued.iter().map(Arc::downgrade));
        issued
    }

    fn access(&self, client: NodeId, server: NodeId, resource: &str) -> Option<RepositoryAccess> {
        let server = server.to_string();
        self.lock()
            .iter()
            .filter_map(Weak::upgrade)
            .filter(|grant| grant.client == client && grant.server == server && grant.resource == resource)
            .map(|grant| grant.access)
            .max()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Weak<Grant>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the repositories that a step uses, each with the access that it needs.
pub(super) fn repositories(step: &VolumeStep) -> Vec<(&ResticRepository, RepositoryAccess)> {
    use RepositoryAccess::{Append, Full, Read};
    use repository_step::Kind as Action;
    let used = match &step.kind {
        Some(Kind::Backup(backup)) => vec![(&backup.repository, Append)],
        Some(Kind::Restore(restore)) => vec![(&restore.repository, Read)],
        Some(Kind::Repository(step)) => match &step.kind {
            Some(Action::List(_) | Action::Check(_) | Action::Dump(_)) | None => {
                vec![(&step.repository, Read)]
            }
            Some(Action::Replicate(replicate)) => vec![(&step.repository, Append), (&replicate.from, Read)],
            Some(Action::Init(_)) => vec![(&step.repository, Append)],
            Some(Action::Forget(_) | Action::Delete(_)) => vec![(&step.repository, Full)],
        },
        _ => Vec::new(),
    };
    used.into_iter().filter_map(|(repository, access)| Some((repository.as_ref()?, access))).collect()
}

#[proto::rpc_service]
impl volume_grants_server::VolumeGrants for Grants {
    async fn authorize_volume_peer(
        &self,
        request: Request<AuthorizeVolumePeerRequest>,
    ) -> Result<Response<AuthorizeVolumePeerResponse>, Status> {
        let server = caller_node(&request)?;
        let AuthorizeVolumePeerRequest { node_id, resource } = request.into_inner();
        let client = node_id.parse().map_err(|_| Status::invalid_argument("the node ID is invalid"))?;
        let access = self.access(client, server, &resource).ok_or_else(|| {
            Status::permission_denied(format!("node {node_id} runs no step that uses {resource}"))
        })?;
        Ok(Response::new(AuthorizeVolumePeerResponse { access: access.into() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{VolumePeer, volume_step::Backup};

    #[test]
    fn a_backup_may_only_append_to_its_repository_on_its_holder_while_it_runs() {
        let [source, holder, other] = [1, 2, 3].map(NodeId::from_bits);
        let peer = VolumePeer { node_id: holder.to_string(), ..Default::default() };
        let repository = Some(ResticRepository {
            path: "volumes/db-1".to_owned(),
            location: Some(Location::Holder(peer)),
            ..Default::default()
        });
        let kind = Some(Kind::Backup(Backup { repository, ..Default::default() }));
        let grants = Grants::default();
        let issued = grants.issue(source, &VolumeStep { operation: "1".to_owned(), kind });

        assert_eq!(grants.access(source, holder, "volumes/db-1"), Some(RepositoryAccess::Append));
        assert_eq!(grants.access(source, holder, "volumes/db-2"), None);
        assert_eq!(grants.access(source, other, "volumes/db-1"), None);
        assert_eq!(grants.access(other, holder, "volumes/db-1"), None);
        drop(issued);
        assert_eq!(grants.access(source, holder, "volumes/db-1"), None);
    }
}
