//! Local RPCs for backups, served by this daemon.

use crate::{
    api::local_service::{made, to_its_end},
    node::Node,
};
use manager::recovery::backup::{Folder, Stored};
use proto::wire::{
    InitResponse, ListBackupsRequest, ListBackupsResponse, RestoreBackupRequest, StoredBackup,
    node_backups_server,
};
use tonic::{Request, Response, Status, Streaming};

/// Answers people on this node.
#[derive(Clone)]
pub struct LocalBackups {
    /// The node.
    pub node: Node,
}

#[tonic::async_trait]
impl node_backups_server::NodeBackups for LocalBackups {
    async fn list_backups(
        &self,
        _: Request<ListBackupsRequest>,
    ) -> Result<Response<ListBackupsResponse>, Status> {
        let folder = Folder::new(self.node.config.backup_dir());
        let path = folder.path().display().to_string();
        let listed = tokio::task::spawn_blocking(move || folder.list()).await;
        let listed = listed.map_err(|error| Status::internal(error.to_string()))?;
        let listed = listed.map_err(|error| Status::internal(format!("cannot read {path}: {error}")))?;
        Ok(Response::new(ListBackupsResponse { folder: path, backups: listed.iter().map(stored).collect() }))
    }

    async fn restore_backup(
        &self,
        request: Request<Streaming<RestoreBackupRequest>>,
    ) -> Result<Response<InitResponse>, Status> {
        let mut messages = request.into_inner();
        let (mut options, mut file) = (None, Vec::new());
        while let Some(message) = messages.message().await? {
            options = options.or(message.options);
            file.extend(message.data);
        }
        let options =
            options.ok_or_else(|| Status::invalid_argument("the first message must contain the options"))?;
        let node = self.node.clone();
        Ok(Response::new(made(to_its_end(async move { node.restore(file, options).await }).await?)))
    }
}

fn stored(stored: &Stored) -> StoredBackup {
    let Stored { path, bytes, header } = stored;
    StoredBackup {
        path: path.display().to_string(),
        bytes: *bytes,
        created_at: header.created_at.0,
        cluster_id: header.cluster.to_string(),
        generation: header.generation,
        feature_level: header.feature_level,
    }
}
