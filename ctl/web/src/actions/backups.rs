//! The RPCs behind the actions on snapshots.

use super::{Action, Kind, PolicyCommands};
use crate::api::Api;
use proto::{
    model::BackupPolicy,
    wire::{
        self, ListVolumeBackupsRequest, SetBackupPolicyRequest, StartStackOperationRequest,
        StartVolumeOperationRequest, StartVolumeOperationResponse, start_stack_operation_request as stack,
        start_volume_operation_request as volume,
    },
};
use tonic::Status;

/// Starts a snapshot or a restore.
pub async fn start(
    api: &Api,
    action: &Action,
    dry_run: bool,
) -> Result<StartVolumeOperationResponse, Status> {
    let (snapshot, undo) = (action.value.clone(), action.kind == Kind::UndoRestore);
    let kind = match action.kind {
        Kind::RestoreVolume => return restore_volume(api, action, dry_run).await,
        Kind::SnapshotStack => stack::Kind::Snapshot(stack::Snapshot {}),
        _ => stack::Kind::Restore(stack::Restore { snapshot, undo, ..Default::default() }),
    };
    let (stack, is_partial) = (action.target.clone(), action.is_partial);
    api.start_stack_operation(StartStackOperationRequest { stack, kind: Some(kind), is_partial, dry_run })
        .await
}

/// Restores a volume on another node. If its own has returned since the dialog was opened, a restore would discard current data.
async fn restore_volume(
    api: &Api,
    action: &Action,
    dry_run: bool,
) -> Result<StartVolumeOperationResponse, Status> {
    let (name, node) = (action.target.clone(), action.value.clone());
    let listed = list(api, action).await?;
    if !listed.volumes.iter().any(|it| it.node_id == node && health::awaits_restore(&listed, it)) {
        return Err(Status::failed_precondition(format!(
            "volume {name} no longer waits for a restore: close this dialog and review it"
        )));
    }
    let kind = volume::Kind::Restore(volume::Restore { may_leave_node: true, ..Default::default() });
    api.start_volume_operation(StartVolumeOperationRequest { volume: name, node, kind: Some(kind), dry_run })
        .await
}

/// Reads the commands of a volume's current policy.
pub async fn policy_commands(api: &Api, action: &Action) -> Result<PolicyCommands, Status> {
    let policy = list(api, action).await?.volumes.into_iter().find_map(|it| it.policy).unwrap_or_default();
    Ok(PolicyCommands { dump: policy.command, before: policy.before, after: policy.after })
}

/// Sets a volume's policy, and keeps its commands.
pub async fn schedule(api: &Api, action: &Action) -> Result<Vec<String>, Status> {
    if action.value == "default" {
        let request = SetBackupPolicyRequest { volume: action.target.clone(), ..Default::default() };
        return Ok(api.set_backup_policy(request).await?.warnings);
    }
    let parsed = action.value.parse::<BackupPolicy>();
    let options = parsed.map_err(|error| Status::invalid_argument(error.to_string()))?;
    let PolicyCommands { dump, before, after } = action.policy_commands.kept_by(&options);
    let policy = wire::BackupPolicy::from(&BackupPolicy { command: dump, before, after, ..options });
    let request =
        SetBackupPolicyRequest { volume: action.target.clone(), policy: Some(policy), is_automatic: false };
    Ok(api.set_backup_policy(request).await?.warnings)
}

pub async fn list(api: &Api, action: &Action) -> Result<wire::ListVolumeBackupsResponse, Status> {
    api.list_volume_backups(ListVolumeBackupsRequest { volume: action.target.clone(), ..Default::default() })
        .await
}
