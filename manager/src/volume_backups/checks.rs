//! Checks a node's probe before an operation copies or stops anything.

use proto::{byte_size, wire::VolumeStepResult};
use std::collections::BTreeMap;
use tonic::Status;

/// Rejects a node without restic.
pub(super) fn restic(hostname: &str, probed: &VolumeStepResult) -> Result<(), Status> {
    require(!probed.restic_version.is_empty(), || {
        format!(
            "restic is not installed on node {hostname}: run `apt-get install restic` or `dnf install restic` there (0.14 or later; RHEL has it in EPEL)"
        )
    })
}

/// Rejects a node that cannot store `bytes` more.
pub(super) fn space(hostname: &str, probed: &VolumeStepResult, bytes: u64) -> Result<(), Status> {
    require(bytes <= probed.free_bytes, || {
        format!(
            "not enough space on node {hostname}: the data needs {}, and {} is free; free some, or choose another node",
            byte_size::format(bytes),
            byte_size::format(probed.free_bytes)
        )
    })
}

/// Rejects host directories whose own disks cannot take their new sizes.
pub(super) fn directories(
    hostname: &str,
    probed: &VolumeStepResult,
    sizes: &BTreeMap<String, u64>,
) -> Result<(), Status> {
    let mut growth = BTreeMap::<u64, u64>::new();
    for (name, size) in sizes {
        let Some(volume) = probed.volumes.get(name) else { continue };
        let needed = growth.entry(volume.device).or_default();
        *needed += size.saturating_sub(volume.size_bytes);
        require(volume.free_bytes.is_none_or(|free| *needed <= free), || {
            format!(
                "not enough space on the disk of {name} on node {hostname}: the restore needs {} more, and {} is free; free some",
                byte_size::format(*needed),
                byte_size::format(volume.free_bytes())
            )
        })?;
    }
    Ok(())
}

/// Rejects volumes that standalone containers mount, since an operation stops only tasks.
pub(super) fn only_tasks(hostname: &str, probed: &VolumeStepResult) -> Result<(), Status> {
    for (name, volume) in &probed.volumes {
        require(volume.standalone_containers.is_empty(), || {
            format!(
                "volume {name} on node {hostname} is mounted by the standalone container {}: remove it, and try again",
                volume.standalone_containers.join(", ")
            )
        })?;
    }
    Ok(())
}

/// Returns the labels of a probed volume.
pub(super) fn labels(probed: &VolumeStepResult, volume: &str) -> BTreeMap<String, String> {
    probed.volumes.get(volume).into_iter().flat_map(|volume| volume.labels.clone()).collect()
}

fn require(is_met: bool, problem: impl FnOnce() -> String) -> Result<(), Status> {
    if is_met { Ok(()) } else { Err(Status::failed_precondition(problem())) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::ProbedVolume;

    #[test]
    fn directories_on_one_disk_share_its_free_space() {
        let fits = |devices: [u64; 2]| {
            let volume =
                |device| ProbedVolume { size_bytes: 4, device, free_bytes: Some(10), ..Default::default() };
            let names = ["/a", "/b"].map(str::to_owned);
            let volumes = names.clone().into_iter().zip(devices.map(volume)).collect();
            directories(
                "w1",
                &VolumeStepResult { volumes, ..Default::default() },
                &names.map(|it| (it, 14)).into(),
            )
            .is_ok()
        };
        assert_eq!([fits([1, 2]), fits([1, 1])], [true, false]);
    }

    #[test]
    fn a_target_needs_restic_space_and_no_standalone_container() {
        let passes = |probed: &VolumeStepResult| {
            [restic("w1", probed), space("w1", probed, 10), only_tasks("w1", probed)]
                .map(|result| result.is_ok())
        };
        let fit = VolumeStepResult { restic_version: "0.14.0".into(), free_bytes: 10, ..Default::default() };
        assert_eq!(passes(&fit), [true; 3]);
        let mounted = ProbedVolume { standalone_containers: vec!["shell".into()], ..Default::default() };
        let unfit = VolumeStepResult {
            free_bytes: 9,
            volumes: [("db".to_owned(), mounted)].into(),
            ..Default::default()
        };
        assert_eq!(passes(&unfit), [false; 3]);
    }
}
