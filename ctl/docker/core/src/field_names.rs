//! Maps the field paths of errors to the JSON fields of Docker's request bodies.

use proto::model::field_path::ancestors;

/// Pairs of a path and a JSON field, both relative to their group.
type Names = &'static [(&'static str, &'static str)];

/// A path prefix, its JSON prefix, and the fields below them.
type Group = (&'static str, &'static str, Names);

/// Returns the JSON field for a path in the spec of a service, network, secret, config, node or cluster.
pub fn of_spec(path: &str) -> Option<String> {
    let (name, rest) = find(SPEC_GROUPS, path)?;
    let index = rest.split_inclusive(']').next().filter(|index| index.starts_with('['));
    let is_same_list = !ancestors(path).any(|list| REORDERED.contains(&list));
    Some(name + index.filter(|_| is_same_list).unwrap_or_default())
}

/// Returns the JSON field for a path in a request that creates a container.
pub fn of_container(path: &str) -> Option<String> {
    find(CONTAINER_GROUPS, path).map(|(name, _)| name).or_else(|| of_endpoint(path))
}

/// Returns the JSON field for a path in a request that updates a container, whose body is a bare `HostConfig`.
pub fn of_container_update(path: &str) -> Option<String> {
    Some(of_container(path)?.strip_prefix("HostConfig.")?.to_owned())
}

/// Returns the JSON field for a path in the settings of a container's network endpoint.
pub fn of_endpoint(path: &str) -> Option<String> {
    find(&[("", "", ENDPOINT)], path).map(|(name, _)| name)
}

/// Returns the JSON field of the longest known prefix of a path, and the rest of the path.
fn find<'a>(groups: &[Group], path: &'a str) -> Option<(String, &'a str)> {
    ancestors(path).find_map(|prefix| {
        groups.iter().find_map(|(group, parent, names)| {
            let relative = prefix.strip_prefix(group)?;
            let (_, name) = names.iter().find(|(known, _)| *known == relative)?;
            Some((format!("{parent}{name}"), &path[prefix.len()..]))
        })
    })
}

/// Lists whose indexes differ from those in the JSON.
const REORDERED: &[&str] = &[
    "task.attachments",
    "task.io.rates",
    "task.container.sysctls",
    "task.container.confinement.security_opts",
];

const SPEC_GROUPS: &[Group] = &[
    ("", "", SERVICE),
    ("update.", "UpdateConfig.", ROLLOUT),
    ("rollback.", "RollbackConfig.", ROLLOUT),
    ("task.", "TaskTemplate.", TASK),
    ("task.container.", "TaskTemplate.ContainerSpec.", CONTAINER_SPEC),
    ("task.container.confinement.", "TaskTemplate.ContainerSpec.", CONFINEMENT),
    ("", "", OTHER_SPECS),
];

const CONTAINER_GROUPS: &[Group] = &[
    ("", "", CONFIG),
    ("task.container.confinement.", "HostConfig.", CONFINEMENT),
    ("task.", "HostConfig.", HOST_CONFIG),
    ("options.", "HostConfig.", STANDALONE),
];

/// `ServiceSpec`.
const SERVICE: Names = &[
    ("name", "Name"),
    ("labels", "Labels"),
    ("mode", "Mode"),
    ("replicated", "Mode"),
    ("ports", "EndpointSpec.Ports"),
    ("endpoint_mode", "EndpointSpec.Mode"),
    ("update", "UpdateConfig"),
    ("rollback", "RollbackConfig"),
    ("routes.list", "Routes"),
    ("priority", "Priority"),
    ("min_available", "MinAvailable"),
    ("autoscale", "Autoscale"),
    ("autoscale.schedules", "Autoscale.Schedules"),
    ("image_updates", "FollowImage"),
    ("job.deadline_ms", "Job.Deadline"),
    ("job.ttl_ms", "Job.TTL"),
    ("schedule.cron", "Schedule.Cron"),
    ("schedule.time_zone", "Schedule.TimeZone"),
    ("schedule.start_deadline_ms", "Schedule.StartDeadline"),
    ("schedule.catch_up", "Schedule.CatchUp"),
    ("schedule.history", "Schedule.History"),
];

/// `UpdateConfig` and `RollbackConfig`.
const ROLLOUT: Names = &[
    ("delay_ms", "Delay"),
    ("failure_action", "FailureAction"),
    ("monitor_ms", "Monitor"),
    ("max_failure_ratio", "MaxFailureRatio"),
    ("order", "Order"),
    ("progress_deadline_ms", "ProgressDeadline"),
    ("canary", "Canary"),
    ("canary_interval_ms", "CanaryInterval"),
    ("canary_steps", "CanarySteps"),
    ("canary_weight", "CanaryWeight"),
    ("max_error_rise", "MaxErrorRise"),
];

/// `TaskTemplate`.
const TASK: Names = &[
    ("limits.nano_cpus", "Resources.Limits.NanoCPUs"),
    ("limits.memory_bytes", "Resources.Limits.MemoryBytes"),
    ("limits.pids", "Resources.Limits.Pids"),
    ("limits.memory_swap_bytes", "Resources.SwapBytes"),
    ("limits.memory_swappiness", "Resources.MemorySwappiness"),
    ("reservations.nano_cpus", "Resources.Reservations.NanoCPUs"),
    ("reservations.memory_bytes", "Resources.Reservations.MemoryBytes"),
    ("reservations.pids", "Resources.Reservations.Pids"),
    ("generic", "Resources.Reservations.GenericResources"),
    ("devices", "Resources.Reservations.GenericResources"),
    ("io.weight", "Resources.BlkioWeight"),
    ("io.rates", "Resources"),
    ("restart.condition", "RestartPolicy.Condition"),
    ("restart.delay_ms", "RestartPolicy.Delay"),
    ("restart.window_ms", "RestartPolicy.Window"),
    ("constraints", "Placement.Constraints"),
    ("preferences", "Placement.Preferences"),
    ("platforms", "Placement.Platforms"),
    ("max_replicas_per_node", "Placement.MaxReplicas"),
    ("affinities", "Placement.Affinities"),
    ("anti_affinities", "Placement.AntiAffinities"),
    ("max_replicas_per", "Placement.MaxReplicasPer"),
    ("tolerations", "Placement.Tolerations"),
    ("strategy", "Placement.Strategy"),
    ("shared_devices", "Placement.SharedDevices"),
    ("follows", "Follows"),
    ("attachments", "Networks"),
    ("network", "Networks"),
    ("log.driver", "LogDriver.Name"),
    ("log.options", "LogDriver.Options"),
];

/// A service's `ContainerSpec`.
const CONTAINER_SPEC: Names = &[
    ("image", "Image"),
    ("entrypoint", "Command"),
    ("args", "Args"),
    ("env", "Env"),
    ("labels", "Labels"),
    ("workdir", "Dir"),
    ("user", "User"),
    ("groups", "Groups"),
    ("hostname", "Hostname"),
    ("mounts", "Mounts"),
    ("cap_add", "CapabilityAdd"),
    ("cap_drop", "CapabilityDrop"),
    ("stop_signal", "StopSignal"),
    ("stop_grace_period_ms", "StopGracePeriod"),
    ("hosts", "Hosts"),
    ("dns.servers", "DNSConfig.Nameservers"),
    ("dns.searches", "DNSConfig.Search"),
    ("dns.options", "DNSConfig.Options"),
    ("ulimits", "Ulimits"),
    ("sysctls", "Sysctls"),
    ("oom_score_adj", "OomScoreAdj"),
    ("health", "Healthcheck"),
    ("startup", "StartupProbe"),
    ("readiness", "ReadinessProbe"),
    ("secrets", "Secrets"),
    ("configs", "Configs"),
    ("init", "Init"),
    ("kernel", "KernelOptions"),
    ("post_start", "PostStart"),
    ("pre_stop", "PreStop"),
    ("confinement.security_opts", "Privileges"),
    ("confinement.mac_address", "MacAddress"),
];

/// The fields that `ContainerSpec` and `HostConfig` share.
const CONFINEMENT: Names = &[
    ("privileged", "Privileged"),
    ("devices", "Devices"),
    ("device_cgroup_rules", "DeviceCgroupRules"),
    ("pid", "PidMode"),
    ("ipc", "IpcMode"),
    ("uts", "UTSMode"),
    ("cgroupns", "CgroupnsMode"),
    ("userns", "UsernsMode"),
    ("shm_size_bytes", "ShmSize"),
    ("cgroup_parent", "CgroupParent"),
    ("runtime", "Runtime"),
];

/// Networks, secrets, configs, nodes and the cluster.
const OTHER_SPECS: Names = &[
    ("driver", "Driver"),
    ("pools.subnet", "IPAM.Config.Subnet"),
    ("pools.gateway", "IPAM.Config.Gateway"),
    ("pools.range", "IPAM.Config.IPRange"),
    ("ipv6", "EnableIPv6"),
    ("attachable", "Attachable"),
    ("internal", "Internal"),
    ("ingress", "Ingress"),
    ("options", "Options"),
    ("mtu", "Options.mtu"),
    ("encrypted", "Options.encrypted"),
    ("template_driver", "Templating.Name"),
    ("role", "Role"),
    ("availability", "Availability"),
    ("heartbeat_period_ms", "Dispatcher.HeartbeatPeriod"),
    ("cert_expiry_ms", "CAConfig.NodeCertExpiry"),
    ("external_cas", "CAConfig.ExternalCAs"),
    ("snapshot_interval", "Raft.SnapshotInterval"),
    ("default_addr_pools", "DefaultAddrPool"),
    ("default_addr_pool_mask_length", "SubnetSize"),
    ("data_path.port", "DataPathPort"),
    ("data_path.mtu", "DataPath.MTU"),
    ("data_path.wireguard_port", "DataPath.WireGuardPort"),
    ("edge.constraints", "Edge.Constraints"),
    ("edge.shared_hosts", "Edge.SharedHosts"),
    ("edge.proxy_protocol", "Edge.ProxyProtocol"),
    ("edge.trusted_proxies", "Edge.TrustedProxies"),
    ("edge.acme.directory", "Edge.ACME.Directory"),
    ("edge.acme.email", "Edge.ACME.Email"),
    ("edge.acme.ca_pem", "Edge.ACME.CACert"),
    ("edge.acme.accepted_directory", "Edge.ACME.AcceptedDirectory"),
    ("edge.acme.eab_id", "Edge.ACME.EABID"),
    ("edge.acme.eab_from", "Edge.ACME.EABSecret"),
];

/// A container's body.
const CONFIG: Names = &[
    ("task.container.image", "Image"),
    ("task.container.entrypoint", "Entrypoint"),
    ("task.container.args", "Cmd"),
    ("task.container.env", "Env"),
    ("task.container.labels", "Labels"),
    ("task.container.workdir", "WorkingDir"),
    ("task.container.user", "User"),
    ("task.container.hostname", "Hostname"),
    ("task.container.stop_signal", "StopSignal"),
    ("task.container.stop_grace_period_ms", "StopTimeout"),
    ("task.container.health", "Healthcheck"),
    ("task.container.confinement.mac_address", "MacAddress"),
    ("options.domainname", "Domainname"),
    ("options.exposed_ports", "ExposedPorts"),
    ("task.attachments", "NetworkingConfig.EndpointsConfig"),
    ("ports", "HostConfig.PortBindings"),
    ("remove_when_ended", "HostConfig.AutoRemove"),
];

/// The part of `HostConfig` that services have too.
const HOST_CONFIG: Names = &[
    ("container.groups", "GroupAdd"),
    ("container.mounts", "Mounts"),
    ("container.cap_add", "CapAdd"),
    ("container.cap_drop", "CapDrop"),
    ("container.hosts", "ExtraHosts"),
    ("container.dns.servers", "Dns"),
    ("container.dns.searches", "DnsSearch"),
    ("container.dns.options", "DnsOptions"),
    ("container.ulimits", "Ulimits"),
    ("container.sysctls", "Sysctls"),
    ("container.oom_score_adj", "OomScoreAdj"),
    ("container.init", "Init"),
    ("container.confinement.security_opts", "SecurityOpt"),
    ("limits.nano_cpus", "NanoCpus"),
    ("limits.memory_bytes", "Memory"),
    ("limits.pids", "PidsLimit"),
    ("limits.memory_swap_bytes", "MemorySwap"),
    ("limits.memory_swappiness", "MemorySwappiness"),
    ("reservations.memory_bytes", "MemoryReservation"),
    ("devices", "DeviceRequests"),
    ("io.weight", "BlkioWeight"),
    ("network", "NetworkMode"),
    ("log.driver", "LogConfig.Type"),
    ("log.options", "LogConfig.Config"),
];

/// The rest of `HostConfig`.
const STANDALONE: Names = &[
    ("restart", "RestartPolicy"),
    ("links", "Links"),
    ("volumes_from", "VolumesFrom"),
    ("volume_driver", "VolumeDriver"),
    ("publish_all", "PublishAllPorts"),
    ("cgroup.cpu_shares", "CpuShares"),
    ("cgroup.cpu_period_us", "CpuPeriod"),
    ("cgroup.cpu_quota_us", "CpuQuota"),
    ("cgroup.cpuset_cpus", "CpusetCpus"),
    ("cgroup.cpuset_mems", "CpusetMems"),
    ("cgroup.oom_kill_disable", "OomKillDisable"),
    ("cgroup.device_weights", "BlkioWeightDevice"),
];

/// `EndpointSettings`.
const ENDPOINT: Names = &[
    ("ipv4_address", "IPAMConfig.IPv4Address"),
    ("ipv6_address", "IPAMConfig.IPv6Address"),
    ("task.attachments.aliases", "Aliases"),
    ("task.container.confinement.mac_address", "MacAddress"),
    ("options.links", "Links"),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{container::create::CreateBody, service, version::ApiVersion};
    use proto::model::field_path::ALL;
    use serde_json::{Value, json};

    fn paths(message: &str) -> Vec<String> {
        let (_, fields) = ALL.iter().find(|(name, _)| *name == message).unwrap();
        fields.iter().map(|field| field.path()).collect()
    }

    /// Returns a body whose field has a value of no valid type. An unknown field would be ignored.
    fn mistyped(name: &str) -> Value {
        name.rsplit('.').fold(json!([[[[0.5]]]]), |value, key| json!({ key: value }))
    }

    #[test]
    fn every_field_of_a_service_has_a_json_field_that_is_read() {
        let read = |name: &str| service::read(mistyped(name), None, ApiVersion::NEWEST);
        assert!(read("TaskTemplate.ContainerSpec.Unknown").is_ok());
        for path in paths("ServiceSpec") {
            let name = of_spec(&path).expect(&path);
            assert!(read(&name).is_err(), "{name}");
        }
    }

    #[test]
    fn every_name_for_a_container_is_a_json_field_that_is_read() {
        let read = |name: &str| serde_json::from_value::<CreateBody>(mistyped(name));
        assert!(read("HostConfig.Unknown").is_ok());
        let own = paths("CreateContainerRequest").into_iter().map(|path| of_container(&path).expect(&path));
        for name in own.chain(paths("ServiceSpec").iter().filter_map(|path| of_container(path))) {
            assert!(read(&name).is_err(), "{name}");
        }
    }

    #[test]
    fn an_index_is_kept_only_if_it_is_that_of_the_json() {
        assert_eq!(of_spec("task.constraints[1]").unwrap(), "TaskTemplate.Placement.Constraints[1]");
        assert_eq!(of_spec("task.attachments[1].aliases").unwrap(), "TaskTemplate.Networks");
        assert_eq!(of_container_update("task.limits.memory_bytes").unwrap(), "Memory");
        assert_eq!(of_spec(""), None);
    }
}
