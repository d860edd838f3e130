//! The `shoal volume` commands for backup policies, snapshots, restores and moves.

pub mod operation;
pub mod policy;
pub mod restore;
pub mod snapshot;

use crate::{client::Client, error::CliError};
use proto::wire::{ListVolumeBackupsRequest, ListVolumeBackupsResponse};
use tonic::{Code, Status};

/// Returns all volumes with their newest good snapshots. Older managers have none.
pub async fn overview(client: &Client) -> Result<ListVolumeBackupsResponse, Status> {
    match client.volume_backups().list_volume_backups(ListVolumeBackupsRequest::default()).await {
        Err(status) if status.code() == Code::Unimplemented => Ok(Default::default()),
        listed => listed.map(tonic::Response::into_inner),
    }
}

/// Converts the error of an RPC that older managers lack.
pub fn rejection(status: Status) -> CliError {
    CliError::cluster(match status.code() {
        Code::Unimplemented => Status::failed_precondition(
            "the cluster cannot back up or move volumes yet: upgrade all managers",
        ),
        _ => status,
    })
}
