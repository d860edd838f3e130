//! The fake daemon's operations on volumes. Its other RPCs are unimplemented.

use crate::fake::{Answers, Daemon, RpcResult, not_scripted};
use proto::wire::{volume_backups_server::VolumeBackups, *};
use std::{collections::VecDeque, pin::Pin};
use tonic::{Request, Response, Status};

/// The responses of the VolumeBackups service.
#[derive(Debug, Default)]
pub struct VolumeScript {
    /// The current state of the operation.
    pub operation: VolumeOperation,
    /// The results of successive polls. After them, the operation stays as it is.
    pub polls: VecDeque<Result<VolumeOperation, Status>>,
    /// The stream of any snapshot.
    pub chunks: Vec<Result<VolumeSnapshotChunk, Status>>,
}

#[proto::rpc_service]
impl VolumeBackups for Daemon {
    type ReadVolumeSnapshotStream = Answers<VolumeSnapshotChunk>;

    async fn start_volume_operation(
        &self,
        _: Request<StartVolumeOperationRequest>,
    ) -> RpcResult<StartVolumeOperationResponse> {
        let operation = Some(self.called("start_volume_operation")?.volumes.operation.clone());
        Ok(Response::new(StartVolumeOperationResponse { operation, warnings: Vec::new() }))
    }

    async fn start_stack_operation(
        &self,
        _: Request<StartStackOperationRequest>,
    ) -> RpcResult<StartVolumeOperationResponse> {
        let operation = Some(self.called("start_stack_operation")?.volumes.operation.clone());
        Ok(Response::new(StartVolumeOperationResponse { operation, warnings: Vec::new() }))
    }

    async fn get_volume_operation(&self, _: Request<VolumeOperationRequest>) -> RpcResult<VolumeOperation> {
        let mut script = self.script();
        if let Some(next) = script.volumes.polls.pop_front() {
            script.volumes.operation = next?;
        }
        Ok(Response::new(script.volumes.operation.clone()))
    }

    async fn cancel_volume_operation(
        &self,
        _: Request<VolumeOperationRequest>,
    ) -> RpcResult<VolumeOperation> {
        let mut script = self.called("cancel_volume_operation")?;
        script.volumes.operation.is_finished = true;
        script.volumes.operation.error = "it was canceled".into();
        Ok(Response::new(script.volumes.operation.clone()))
    }

    async fn read_volume_snapshot(
        &self,
        _: Request<VolumeSnapshotSelector>,
    ) -> RpcResult<Self::ReadVolumeSnapshotStream> {
        let chunks = self.called("read_volume_snapshot")?.volumes.chunks.clone();
        Ok(Response::new(Box::pin(tokio_stream::iter(chunks))))
    }

    not_scripted! {
        list_volume_backups(ListVolumeBackupsRequest) -> ListVolumeBackupsResponse;
        set_backup_policy(SetBackupPolicyRequest) -> SetBackupPolicyResponse;
        set_backup_target(SetBackupTargetRequest) -> SetBackupTargetResponse;
        set_state_holder(SetStateHolderRequest) -> SetStateHolderResponse;
        resume_backups(ResumeBackupsRequest) -> ResumeBackupsResponse;
    }
}
