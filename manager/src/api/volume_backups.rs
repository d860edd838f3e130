//! The `VolumeBackups` service: validates and audits users' requests, and records the operations that the leader then drives.

use crate::{
    clock::{Clock, RandomIds},
    consensus::{author::Author, store::ProposeError},
    rpc::status::{author_of, of_propose},
    volume_backups::{VolumeBackups, bucket::Bucket, of_backup},
};
use futures::{future::join_all, stream::BoxStream};
use manager_core::{
    backups::{self, BackupError, Planned},
    state::{
        Refusal, State, Transaction,
        records::backups::{Operation, OperationKind},
    },
};
use proto::{
    model::BackupPolicy,
    wire::{self, volume_backups_server},
};
use std::collections::BTreeSet;
use tonic::{Request, Response, Status};

/// Serves `shoal.v1.VolumeBackups`.
pub(crate) struct VolumeBackupsService {
    pub backups: VolumeBackups,
    pub bucket: Bucket,
}

impl VolumeBackupsService {
    pub(crate) fn server(self) -> volume_backups_server::VolumeBackupsServer<Self> {
        volume_backups_server::VolumeBackupsServer::new(self)
    }

    async fn state(&self) -> Result<State, Status> {
        self.backups.store.current().await.map_err(of_propose)
    }

    /// Records the volumes that were just created or removed on nodes.
    async fn refresh(&self) -> Result<(), Status> {
        self.backups.volumes.all(&BTreeSet::new()).await.map(drop).map_err(of_propose)
    }

    /// Commits a transaction with its audit event. Returns `false` if it was stale.
    async fn commit(
        &self,
        author: &Author,
        mut transaction: Transaction,
        action: String,
    ) -> Result<bool, Status> {
        if transaction.changes.is_empty() {
            return Ok(true);
        }
        let store = &self.backups.store;
        transaction.changes.extend(author.deed(&store.latest(), vec![action]));
        match store.propose(transaction).await {
            Ok(_) => Ok(true),
            Err(ProposeError::Refused(Refusal::Stale { .. })) => Ok(false),
            Err(error) => Err(of_propose(error)),
        }
    }

    /// Plans an operation and, except in a dry run, records it. The response has its warnings, followed by the given ones.
    async fn start(
        &self,
        author: &Author,
        dry_run: bool,
        more_warnings: Vec<String>,
        plan: &(dyn Fn(&State) -> Result<Planned, BackupError> + Sync),
    ) -> Result<Response<wire::StartVolumeOperationResponse>, Status> {
        loop {
            let state = self.state().await?;
            let Planned { operation, transaction, mut warnings } = plan(&state).map_err(of_backup)?;
            if dry_run || self.commit(author, transaction, action(&state, &operation)).await? {
                warnings.extend(more_warnings);
                let operation = Some(self.view(author, &operation));
                return Ok(Response::new(wire::StartVolumeOperationResponse { operation, warnings }));
            }
        }
    }

    /// Describes the newest version of an operation.
    fn view(&self, author: &Author, operation: &Operation) -> wire::VolumeOperation {
        let state = self.backups.store.latest();
        let mut view = backups::describe(
            &state,
            author.person.as_ref(),
            state.backups().operation(operation.id).unwrap_or(operation),
        );
        self.backups.add_progress(&mut view);
        view
    }
}

#[proto::rpc_service]
impl volume_backups_server::VolumeBackups for VolumeBackupsService {
    type ReadVolumeSnapshotStream = BoxStream<'static, Result<wire::VolumeSnapshotChunk, Status>>;

    async fn list_volume_backups(
        &self,
        request: Request<wire::ListVolumeBackupsRequest>,
    ) -> Result<Response<wire::ListVolumeBackupsResponse>, Status> {
        let (author, state) = (author_of(&request)?, self.state().await?);
        let mut listed = backups::list(&state, author.person.as_ref(), request.get_ref(), Clock::wall());
        self.backups.volumes.sizes.fill(&mut listed.volumes);
        for operation in &mut listed.operations {
            self.backups.add_progress(operation);
        }
        Ok(Response::new(listed))
    }

    async fn set_backup_policy(
        &self,
        request: Request<wire::SetBackupPolicyRequest>,
    ) -> Result<Response<wire::SetBackupPolicyResponse>, Status> {
        let author = author_of(&request)?;
        let wire::SetBackupPolicyRequest { volume, policy, is_automatic } = request.into_inner();
        let policy = policy.map(BackupPolicy::try_from).transpose();
        let policy = policy.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let policy = policy.or((volume.is_empty() && !is_automatic).then(BackupPolicy::default));
        let verb = if policy.is_some() { "set" } else { "remove" };
        let action = match volume.as_str() {
            "" => format!("{verb} the default backup policy"),
            name => format!("{verb} the backup policy of volume {name}"),
        };
        self.refresh().await?;
        loop {
            let (state, user) = (self.state().await?, author.person.as_ref());
            let (transaction, mut warnings) =
                backups::set_policy(&state, user, &volume, policy.clone(), Clock::wall())
                    .map_err(of_backup)?;
            warnings.extend(self.backups.admit_policies(&state, &transaction).await?);
            if self.commit(&author, transaction, action.clone()).await? {
                return Ok(Response::new(wire::SetBackupPolicyResponse { warnings }));
            }
        }
    }

    async fn start_volume_operation(
        &self,
        request: Request<wire::StartVolumeOperationRequest>,
    ) -> Result<Response<wire::StartVolumeOperationResponse>, Status> {
        let (author, request) = (author_of(&request)?, request.into_inner());
        require_volume(&request.volume)?;
        self.refresh().await?;
        let mut unlisted = Vec::new();
        if matches!(request.kind, Some(wire::start_volume_operation_request::Kind::Restore(_))) {
            unlisted = self.backups.discover(author.person.as_ref(), &request.volume).await;
        }
        let user = author.person.as_ref();
        self.start(&author, request.dry_run, unlisted, &|state| {
            backups::start(state, user, &request, Clock::wall(), &mut RandomIds)
        })
        .await
    }

    async fn start_stack_operation(
        &self,
        request: Request<wire::StartStackOperationRequest>,
    ) -> Result<Response<wire::StartVolumeOperationResponse>, Status> {
        let (author, request) = (author_of(&request)?, request.into_inner());
        let user = author.person.as_ref();
        self.refresh().await?;
        let volumes = backups::restored_volumes(&self.state().await?, user, &request);
        let unlisted = join_all(volumes.iter().map(|it| self.backups.discover(user, it))).await.concat();
        let plan =
            |state: &State| backups::start_for_stack(state, user, &request, Clock::wall(), &mut RandomIds);
        self.start(&author, request.dry_run, unlisted, &plan).await
    }

    async fn get_volume_operation(
        &self,
        request: Request<wire::VolumeOperationRequest>,
    ) -> Result<Response<wire::VolumeOperation>, Status> {
        let (author, state) = (author_of(&request)?, self.state().await?);
        let operation = backups::find_operation(&state, author.person.as_ref(), &request.get_ref().id);
        Ok(Response::new(self.view(&author, operation.map_err(of_backup)?)))
    }

    async fn cancel_volume_operation(
        &self,
        request: Request<wire::VolumeOperationRequest>,
    ) -> Result<Response<wire::VolumeOperation>, Status> {
        let (author, id) = (author_of(&request)?, request.into_inner().id);
        loop {
            let state = self.state().await?;
            let operation =
                backups::find_operation(&state, author.person.as_ref(), &id).map_err(of_backup)?;
            let transaction = backups::cancel(&state, operation.id, Clock::wall()).map_err(of_backup)?;
            if self.commit(&author, transaction, format!("cancel: {}", action(&state, operation))).await? {
                return Ok(Response::new(self.view(&author, operation)));
            }
        }
    }

    async fn read_volume_snapshot(
        &self,
        request: Request<wire::VolumeSnapshotSelector>,
    ) -> Result<Response<Self::ReadVolumeSnapshotStream>, Status> {
        let (author, selector) = (author_of(&request)?, request.into_inner());
        require_volume(&selector.volume)?;
        let mut warnings = self.backups.discover(author.person.as_ref(), &selector.volume).await;
        let state = self.state().await?;
        let (set, snapshot) =
            backups::find_snapshot(&state, author.person.as_ref(), &selector).map_err(of_backup)?;
        let action = format!("read snapshot {} of volume {}", snapshot.id, set.name);
        author.note(&self.backups.store, vec![action]).await.map_err(of_propose)?;
        warnings.extend(backups::loss_warning(set, snapshot).filter(|_| selector.snapshot.is_empty()));
        Ok(Response::new(self.backups.read(set.clone(), snapshot.clone(), warnings)))
    }

    async fn set_backup_target(
        &self,
        request: Request<wire::SetBackupTargetRequest>,
    ) -> Result<Response<wire::SetBackupTargetResponse>, Status> {
        let store = self.backups.store.by(author_of(&request)?);
        self.bucket.set_target(&store, request.into_inner().target).await?;
        Ok(Response::new(wire::SetBackupTargetResponse {}))
    }

    async fn set_state_holder(
        &self,
        request: Request<wire::SetStateHolderRequest>,
    ) -> Result<Response<wire::SetStateHolderResponse>, Status> {
        let (author, node) = (author_of(&request)?, request.into_inner().node);
        let state = self.state().await?;
        let (holder, transaction) = backups::cluster_copy::set_holder(&state, &node).map_err(of_backup)?;
        let former = state.backups().state_holder.as_ref().map(|it| it.node);
        if holder == former {
            return Ok(Response::new(wire::SetStateHolderResponse {}));
        }
        if let Some(holder) = holder {
            // It may have the backups of a cluster that it was in before.
            self.bucket.release(holder).await?;
        }
        let action = if node.is_empty() {
            "remove the holder of the state's backups".to_owned()
        } else {
            format!("make node {node} hold the state's backups and their key")
        };
        self.commit(&author, transaction, action).await?;
        if let Some(former) = former {
            self.bucket.release(former).await.map_err(|status| {
                Status::failed_precondition(format!(
                    "the former holder still has the backup key: {}; erase its directory backup-keys",
                    status.message()
                ))
            })?;
        }
        Ok(Response::new(wire::SetStateHolderResponse {}))
    }

    async fn resume_backups(
        &self,
        request: Request<wire::ResumeBackupsRequest>,
    ) -> Result<Response<wire::ResumeBackupsResponse>, Status> {
        let store = self.backups.store.by(author_of(&request)?);
        self.bucket.resume(&store, request.into_inner().only_services).await?;
        Ok(Response::new(wire::ResumeBackupsResponse {}))
    }
}

fn require_volume(name: &str) -> Result<(), Status> {
    if name.is_empty() { Err(Status::invalid_argument("the request names no volume")) } else { Ok(()) }
}

/// Describes an operation for the audit log.
fn action(state: &State, operation: &Operation) -> String {
    let volumes = Vec::from_iter(operation.volumes.iter().map(|volume| volume.name.as_str())).join(", ");
    let snapshot = operation.volumes.first().map_or("", |volume| volume.snapshot.as_str());
    let node = backups::target_names(state, operation);
    match &operation.kind {
        OperationKind::Snapshot { .. } => format!("snapshot volume {volumes} on node {node}"),
        OperationKind::Restore { .. } if snapshot.is_empty() => {
            format!("undo the restore of volume {volumes} on node {node}")
        }
        OperationKind::Restore { new_name } => {
            let renamed = new_name.as_ref().map(|name| format!(" as {name}")).unwrap_or_default();
            format!("restore volume {volumes}{renamed} on node {node} from snapshot {snapshot}")
        }
        OperationKind::Move => format!("move volume {volumes} to node {node}"),
        OperationKind::Verify | OperationKind::Maintenance => {
            format!("verify the snapshots of volume {volumes}")
        }
        OperationKind::Remove { all: true, .. } => format!("remove all snapshots of volume {volumes}"),
        OperationKind::Remove { snapshots, .. } => {
            format!("remove snapshot {} of volume {volumes}", snapshots.join(", "))
        }
    }
}
