//! Backups, which hold every secret of the cluster.

use super::rule::{Rule, ServedBy, Who, read, rule};

pub(super) const RULES: &[Rule] = &[
    read("/shoal.v1.Backups/ExportBackup", Who::Admin, ServedBy::Leader).handing_out("a backup"),
    read("/shoal.v1.Backups/ExportBackupWithImages", Who::Admin, ServedBy::Leader)
        .handing_out("a backup with images"),
    rule("/shoal.v1.Backups/StartBackup", Who::Admin, ServedBy::Leader),
    read("/shoal.v1.Backups/GetBackupKey", Who::Admin, ServedBy::Leader).handing_out("the key of backups"),
    read("/shoal.v1.Backups/GetRecovery", Who::Admin, ServedBy::Leader),
    read("/shoal.v1.Backups/GetGeneration", Who::Manager, ServedBy::Here),
];
