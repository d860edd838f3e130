//! Local RPCs for backups, served by this daemon.

use crate::{
    api::local_service::{made, to_its_end},
    node::Node,
};
use manager::recovery::backup::{Folder, Header, Stored};
use proto::wire::{
    InitResponse, ListBackupsRequest, ListBackupsResponse, RestoreBackupRequest, RestoreFromBucketRequest,
    RestoreFromBucketResponse, StoredBackup, node_backups_server,
};
use std::io::{self, Cursor, Read};
use tokio::sync::mpsc;
use tonic::{Request, Response, Status, Streaming};

/// Answers people on this node.
#[derive(Clone)]
pub struct LocalBackups {
    /// The node.
    pub node: Node,
}

#[proto::rpc_service]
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
        let Some(RestoreBackupRequest { options: Some(mut options), data }) = messages.message().await?
        else {
            return Err(Status::invalid_argument("the first message must contain the options"));
        };
        // The restore reports an invalid header.
        if options.key.is_empty()
            && let Ok((header, _)) = Header::read(&data)
        {
            let node = self.node.clone();
            let stored = to_its_end(async move { node.backup_key(header.cluster) }).await?;
            options.key = stored.map(|it| it.key.to_string()).unwrap_or_default();
        }
        let file = Box::new(MessageReader::new(data, messages));
        let node = self.node.clone();
        Ok(Response::new(made(to_its_end(async move { node.restore(file, options).await }).await?)))
    }

    async fn restore_from_bucket(
        &self,
        request: Request<RestoreFromBucketRequest>,
    ) -> Result<Response<RestoreFromBucketResponse>, Status> {
        let (node, request) = (self.node.clone(), request.into_inner());
        let (cluster, at, warnings) = to_its_end(async move {
            match request.target {
                Some(_) => Box::pin(node.restore_from_bucket(request)).await,
                None => Box::pin(node.take_over(request.options.unwrap_or_default())).await,
            }
        })
        .await?;
        Ok(Response::new(RestoreFromBucketResponse {
            cluster: Some(made(cluster)),
            created_at: at.0,
            warnings,
        }))
    }
}

/// A blocking reader of the data in a restore request. At most two messages wait in memory.
struct MessageReader {
    current: Cursor<Vec<u8>>,
    queue: mpsc::Receiver<io::Result<Vec<u8>>>,
}

impl MessageReader {
    fn new(first: Vec<u8>, mut messages: Streaming<RestoreBackupRequest>) -> Self {
        let (sender, queue) = mpsc::channel(1);
        tokio::spawn(async move {
            while let Some(next) = messages.message().await.transpose() {
                let data = next
                    .map(|next| next.data)
                    .map_err(|status| io::Error::other(status.message().to_owned()));
                if sender.send(data).await.is_err() {
                    return;
                }
            }
        });
        Self { current: Cursor::new(first), queue }
    }
}

impl Read for MessageReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.position() == self.current.get_ref().len() as u64 {
            let Some(next) = self.queue.blocking_recv() else { return Ok(0) };
            self.current = Cursor::new(next?);
        }
        self.current.read(buffer)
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
