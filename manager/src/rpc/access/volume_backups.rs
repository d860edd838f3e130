//! Snapshots, restores and moves of volumes. The handlers limit users to their stacks, and nodes to their grants.

use super::rule::{Rule, ServedBy, Who, read, rule, stream};
use std::time::Duration;

/// A node ID and a path.
const GRANT_BYTES_MAX: usize = 4 << 10;
/// restic retries for minutes before it reports that a repository is unreachable.
const REPOSITORY_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) const RULES: &[Rule] = &[
    read("/shoal.v1.VolumeBackups/ListVolumeBackups", Who::Viewer, ServedBy::Leader).by_stack(),
    rule("/shoal.v1.VolumeBackups/SetBackupPolicy", Who::Operator, ServedBy::Leader).by_stack(),
    rule("/shoal.v1.VolumeBackups/StartVolumeOperation", Who::Operator, ServedBy::Leader).by_stack(),
    rule("/shoal.v1.VolumeBackups/StartStackOperation", Who::Operator, ServedBy::Leader).by_stack(),
    read("/shoal.v1.VolumeBackups/GetVolumeOperation", Who::Viewer, ServedBy::Leader).by_stack(),
    rule("/shoal.v1.VolumeBackups/CancelVolumeOperation", Who::Operator, ServedBy::Leader).by_stack(),
    read("/shoal.v1.VolumeBackups/ReadVolumeSnapshot", Who::Operator, ServedBy::Leader).by_stack(),
    rule("/shoal.v1.VolumeBackups/SetBackupTarget", Who::Admin, ServedBy::Leader).within(REPOSITORY_TIMEOUT),
    rule("/shoal.v1.VolumeBackups/SetStateHolder", Who::Admin, ServedBy::Leader).within(REPOSITORY_TIMEOUT),
    rule("/shoal.v1.VolumeBackups/ResumeBackups", Who::Admin, ServedBy::Leader).within(REPOSITORY_TIMEOUT),
    read("/shoal.v1.VolumeGrants/AuthorizeVolumePeer", Who::Node, ServedBy::Leader).of_bytes(GRANT_BYTES_MAX),
    rule("/shoal.v1.VolumeAgent/RunVolumeStep", Who::Manager, ServedBy::Here),
    stream("/shoal.v1.VolumeAgent/ReceiveVolume", Who::Node, ServedBy::Here),
    stream("/shoal.v1.VolumeRepositories/OpenRepository", Who::Node, ServedBy::Here),
];
