//! What managers answer about backups.

use super::{
    BackupError, BackupKey, BlobFiles,
    export::{self, MESSAGE_BYTES},
    seal,
};
use crate::{
    clock::Clock,
    consensus::store::{ProposeError, Store},
    rpc::status::{author_of, of_propose},
};
use futures::stream;
use manager_core::{
    backups::{recovery, transaction},
    cluster::backups,
    state::{Refusal, State, Transaction, records::backups::BackupChange},
};
use proto::{
    model::Cluster,
    wire::{
        BackupKeyResponse, BackupPiece, ExportBackupRequest, GenerationResponse, GetBackupKeyRequest,
        GetGenerationRequest, GetRecoveryRequest, GetRecoveryResponse, StartBackupRequest,
        StartBackupResponse, backups_server,
    },
};
use std::{pin::Pin, sync::Arc};
use tonic::{Request, Response, Status};
use tracing::info;

/// Answers people, and managers that ask for the cluster's generation.
pub struct BackupsService {
    store: Store,
    clock: Clock,
    blobs: Arc<dyn BlobFiles>,
}

impl BackupsService {
    /// The service for a listener.
    pub fn server(
        store: Store,
        clock: Clock,
        blobs: Arc<dyn BlobFiles>,
    ) -> backups_server::BackupsServer<Self> {
        backups_server::BackupsServer::new(Self { store, clock, blobs })
    }

    /// The same in the name of who asks.
    fn by<T>(&self, request: &Request<T>) -> Result<Self, Status> {
        Ok(Self { store: self.store.by(author_of(request)?), clock: self.clock, blobs: self.blobs.clone() })
    }

    /// Changes the cluster, again if somebody else did at the same moment, unless all is well already.
    async fn change(&self, change: impl Fn(&State) -> Wish) -> Result<Arc<Cluster>, Status> {
        loop {
            let state = self.store.current().await.map_err(of_propose)?;
            match change(&state) {
                Wish::Fulfilled | Wish::Change(None) => return cluster_of(&state),
                Wish::Change(Some(transaction)) => match self.store.propose(transaction).await {
                    Ok(_) => return cluster_of(&self.store.snapshot()),
                    Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                    Err(error) => return Err(of_propose(error)),
                },
            }
        }
    }

    /// The cluster, which has a key.
    async fn with_key(&self) -> Result<Arc<Cluster>, Status> {
        let now = self.clock.now();
        let wish = |state: &State| match state.cluster().is_some_and(|it| !it.backups.key.is_empty()) {
            true => Wish::Fulfilled,
            false => Wish::Change(backups::set_key(state, now, BackupKey::new_secret())),
        };
        self.change(wish).await
    }
}

/// What is to be done for a request.
enum Wish {
    Fulfilled,
    /// `None`: there is no cluster yet.
    Change(Option<Transaction>),
}

fn cluster_of(state: &State) -> Result<Arc<Cluster>, Status> {
    state
        .cluster()
        .cloned()
        .ok_or_else(|| Status::unavailable("this manager has not loaded the cluster state yet; try again"))
}

#[proto::rpc_service]
impl backups_server::Backups for BackupsService {
    type ExportBackupStream =
        Pin<Box<dyn futures::Stream<Item = Result<BackupPiece, Status>> + Send + 'static>>;
    type ExportBackupWithImagesStream = Self::ExportBackupStream;

    async fn export_backup_with_images(
        &self,
        request: Request<ExportBackupRequest>,
    ) -> Result<Response<Self::ExportBackupWithImagesStream>, Status> {
        let key = BackupKey::of_secret(&self.by(&request)?.with_key().await?.backups.key);
        Ok(Response::new(export::with_images(
            self.store.snapshot(),
            key,
            self.clock.now(),
            self.blobs.clone(),
        )))
    }

    async fn export_backup(
        &self,
        request: Request<ExportBackupRequest>,
    ) -> Result<Response<Self::ExportBackupStream>, Status> {
        let key = BackupKey::of_secret(&self.by(&request)?.with_key().await?.backups.key);
        let (state, now) = (self.store.snapshot(), self.clock.now());
        let file = tokio::task::spawn_blocking(move || seal(&state, &key, now)).await;
        let file = file.map_err(|_| Status::unavailable("this manager is stopping"))?;
        let file = file.map_err(|error: BackupError| Status::internal(error.to_string()))?;
        info!(bytes = file.len(), "backup sent");
        let pieces: Vec<_> =
            file.chunks(MESSAGE_BYTES).map(|data| Ok(BackupPiece { data: data.to_vec() })).collect();
        Ok(Response::new(Box::pin(stream::iter(pieces))))
    }

    async fn start_backup(
        &self,
        request: Request<StartBackupRequest>,
    ) -> Result<Response<StartBackupResponse>, Status> {
        let now = self.clock.now();
        let begun = self
            .by(&request)?
            .change(|state| Wish::Change(backups::begin(state, now, BackupKey::new_secret)))
            .await?;
        let created_at = begun.backups.last_at.map_or(now.0, |at| at.0);
        let omits_images = !self.store.snapshot().catalog().blobs.is_empty();
        Ok(Response::new(StartBackupResponse { created_at, omits_images }))
    }

    async fn get_backup_key(
        &self,
        request: Request<GetBackupKeyRequest>,
    ) -> Result<Response<BackupKeyResponse>, Status> {
        let export = |state: &State| match state.protects_data() && !state.backups().is_key_exported {
            true => Wish::Change(Some(transaction(vec![BackupChange::ExportKey]))),
            false => Wish::Fulfilled,
        };
        let service = self.by(&request)?;
        let key = BackupKey::of_secret(&service.with_key().await?.backups.key).to_string();
        service.change(export).await?;
        Ok(Response::new(BackupKeyResponse { key }))
    }

    async fn get_recovery(
        &self,
        _: Request<GetRecoveryRequest>,
    ) -> Result<Response<GetRecoveryResponse>, Status> {
        let state = self.store.current().await.map_err(of_propose)?;
        Ok(Response::new(recovery::report(&state, self.clock.now())))
    }

    async fn get_generation(
        &self,
        _: Request<GetGenerationRequest>,
    ) -> Result<Response<GenerationResponse>, Status> {
        let generation = cluster_of(&self.store.snapshot())?.generation.number;
        Ok(Response::new(GenerationResponse { generation }))
    }
}
