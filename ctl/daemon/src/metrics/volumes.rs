//! The size and the backups of volumes, on managers.

use super::registry::{Metrics, labels};
use proto::wire::VolumeBackupStatus;

/// Adds the volumes that exist. Each lists only its newest good snapshot.
pub fn collect(metrics: &mut Metrics, volumes: &[VolumeBackupStatus]) {
    for volume in volumes.iter().filter(|volume| !volume.is_removed) {
        let labels = labels([("volume", volume.name.as_str()), ("node", volume.hostname.as_str())]);
        let help = "Whether a service keeps data in a volume that has no backup policy";
        metrics.gauge("shoal_volume_unprotected", help, &labels, u8::from(volume.is_unprotected).into());
        let help = "Whether a destination has no snapshot of a volume from the last two intervals";
        metrics.gauge("shoal_volume_backup_late", help, &labels, u8::from(volume.is_late).into());
        let help = "Whether a volume's last backup or verification failed";
        metrics.gauge("shoal_volume_backup_failed", help, &labels, u8::from(!volume.error.is_empty()).into());
        if let Some(bytes) = volume.size_bytes {
            let help =
                "Size of a volume in bytes: as last measured on the leader, else at its newest snapshot";
            metrics.gauge("shoal_volume_size_bytes", help, &labels, bytes as f64);
        }
        if let Some(snapshot) = volume.snapshots.first() {
            let help = "Unix time of a volume's newest good snapshot, in seconds";
            metrics.gauge(
                "shoal_volume_backup_timestamp_seconds",
                help,
                &labels,
                snapshot.created_at as f64 / 1e3,
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::VolumeSnapshot;

    #[test]
    fn only_volumes_that_exist_are_exported() {
        let late = VolumeBackupStatus {
            name: "db".to_owned(),
            hostname: "w1".to_owned(),
            is_late: true,
            size_bytes: Some(7),
            snapshots: vec![VolumeSnapshot { created_at: 5000, ..Default::default() }],
            ..Default::default()
        };
        let removed = VolumeBackupStatus { name: "old".to_owned(), is_removed: true, ..late.clone() };
        let mut metrics = Metrics::default();
        collect(&mut metrics, &[late, removed]);
        assert_eq!(
            metrics.text().lines().filter(|line| !line.starts_with('#')).collect::<Vec<_>>(),
            [
                r#"shoal_volume_unprotected{node="w1",volume="db"} 0.0"#,
                r#"shoal_volume_backup_late{node="w1",volume="db"} 1.0"#,
                r#"shoal_volume_backup_failed{node="w1",volume="db"} 0.0"#,
                r#"shoal_volume_size_bytes{node="w1",volume="db"} 7.0"#,
                r#"shoal_volume_backup_timestamp_seconds{node="w1",volume="db"} 5.0"#,
            ]
        );
    }
}
