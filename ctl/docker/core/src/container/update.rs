//! Request body of `/containers/{id}/update`, which has the resource fields and the restart policy of a `HostConfig`.

use crate::container::{
    host::{HostConfig, set_fields},
    parts::KnownContainer,
};
use proto::{model::Problems, wire::UpdateContainerRequest};

/// Converts an update. Also returns a warning for each field that is set but cannot change.
pub fn read(
    container: String,
    mut sent: HostConfig,
) -> Result<(UpdateContainerRequest, Vec<String>), Problems> {
    let mut problems = Problems::default();
    let mut warnings = sent.discard_kernel_memory();
    // Docker ignores these without a warning.
    let fixed = set_fields(&[
        ("CgroupParent", !sent.cgroup_parent.is_empty()),
        ("BlkioWeightDevice", has_items(&sent.blkio_weight_device)),
        ("BlkioDeviceReadBps", has_items(&sent.blkio_device_read_bps)),
        ("BlkioDeviceWriteBps", has_items(&sent.blkio_device_write_bps)),
        ("BlkioDeviceReadIOps", has_items(&sent.blkio_device_read_iops)),
        ("BlkioDeviceWriteIOps", has_items(&sent.blkio_device_write_iops)),
        ("Devices", has_items(&sent.devices)),
        ("DeviceCgroupRules", has_items(&sent.device_cgroup_rules)),
        ("DeviceRequests", has_items(&sent.device_requests)),
        ("MemorySwappiness", sent.memory_swappiness.take().is_some_and(|value| value != -1)),
        ("OomKillDisable", sent.oom_kill_disable),
        ("Ulimits", has_items(&sent.ulimits)),
        ("Init", sent.init == Some(true)),
    ]);
    warnings
        .extend(fixed.iter().map(|field| format!("{field} is ignored: recreate the container to change it")));
    let limits = sent.limits(&mut problems);
    let request = UpdateContainerRequest {
        container,
        restart: problems.take("RestartPolicy", sent.restart_policy.to_wire()).flatten(),
        limits: Some(limits),
        pids_limit: sent.pids_limit.map(|_| limits.pids),
        memory_reservation_bytes: sent.memory_reservation,
        blkio_weight: sent.blkio_weight,
        cgroup: Some(sent.cpu_options()),
        remove_links: Vec::new(),
    };
    problems.finish((request, warnings))
}

fn has_items<T>(list: &Option<Vec<T>>) -> bool {
    list.as_ref().is_some_and(|items| !items.is_empty())
}

/// Whether an update conflicts with a limit that it leaves unchanged. Docker rejects that with 409 instead of 400.
pub fn conflicts(request: &UpdateContainerRequest, known: &KnownContainer) -> bool {
    let (new, old) = (request.limits.unwrap_or_default(), known.task_spec().limits.unwrap_or_default());
    let [new_quota, old_quota] = [&request.cgroup, &known.options().cgroup]
        .map(|cgroup| cgroup.as_ref().is_some_and(|it| it.cpu_period_us > 0 || it.cpu_quota_us > 0));
    let exceeds_swap =
        u64::try_from(old.memory_swap_bytes).is_ok_and(|total| (1..new.memory_bytes).contains(&total));
    (new_quota && old.nano_cpus > 0)
        || (old_quota && new.nano_cpus > 0)
        || (exceeds_swap && new.memory_swap_bytes == 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn update(sent: Value) -> Result<(UpdateContainerRequest, Vec<String>), Problems> {
        read("web".into(), serde_json::from_value(sent).unwrap())
    }

    #[test]
    fn an_update_changes_only_what_it_sets() {
        let sent =
            json!({ "CpuShares": 512, "RestartPolicy": { "Name": "" }, "Ulimits": [{ "Name": "nofile" }] });
        let (request, warnings) = update(sent).unwrap();
        assert_eq!((request.restart, request.pids_limit), (None, None));
        assert_eq!(request.cgroup.unwrap().cpu_shares, 512);
        assert_eq!(warnings, ["Ulimits is ignored: recreate the container to change it"]);
        assert_eq!(update(json!({ "PidsLimit": -1 })).unwrap().0.pids_limit, Some(0));
        assert!(update(json!({ "RestartPolicy": { "Name": "always", "MaximumRetryCount": 2 } })).is_err());
    }
}
