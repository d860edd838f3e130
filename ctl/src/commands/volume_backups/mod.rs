//! The `shoal volume` commands for backup policies, snapshots, restores and moves.

pub mod holder;
pub mod operation;
pub mod policy;
pub mod restore;
pub mod snapshot;

use crate::client::Client;
use proto::wire::{ListVolumeBackupsRequest, ListVolumeBackupsResponse};
use tonic::Status;

/// Returns all volumes with their newest good snapshots.
pub async fn overview(client: &Client) -> Result<ListVolumeBackupsResponse, Status> {
    Ok(client.volume_backups().list_volume_backups(ListVolumeBackupsRequest::default()).await?.into_inner())
}
