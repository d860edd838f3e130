//! The names of a service's members: docker's, by the version of its API that brought them, and our own.

use crate::version::ApiVersion;

/// Docker's, from the descriptions and the history of its API.
const DOCKER: &[(ApiVersion, &[&str])] = &[
    (
        ApiVersion(1, 24),
        &[
            "Aliases",
            "Args",
            "BindOptions",
            "Command",
            "Condition",
            "Constraints",
            "ContainerSpec",
            "Delay",
            "Dir",
            "DriverConfig",
            "EndpointSpec",
            "Env",
            "FailureAction",
            "Global",
            "Image",
            "Labels",
            "Limits",
            "LogDriver",
            "MaxAttempts",
            "MemoryBytes",
            "Mode",
            "Mounts",
            "Name",
            "NanoCPUs",
            "Networks",
            "NoCopy",
            "Options",
            "Parallelism",
            "Placement",
            "Ports",
            "Propagation",
            "Protocol",
            "PublishedPort",
            "Replicas",
            "Replicated",
            "Reservations",
            "Resources",
            "RestartPolicy",
            "SizeBytes",
            "Source",
            "StopGracePeriod",
            "Target",
            "TargetPort",
            "TaskTemplate",
            "TmpfsOptions",
            "Type",
            "UpdateConfig",
            "User",
            "VolumeOptions",
            "Window",
        ],
    ),
    (
        ApiVersion(1, 25),
        &[
            "DNSConfig",
            "File",
            "ForceUpdate",
            "GID",
            "Groups",
            "Healthcheck",
            "Hostname",
            "Hosts",
            "Interval",
            "MaxFailureRatio",
            "Monitor",
            "Nameservers",
            "PublishMode",
            "Retries",
            "Search",
            "SecretID",
            "SecretName",
            "Secrets",
            "Test",
            "Timeout",
            "TTY",
            "UID",
        ],
    ),
    (
        ApiVersion(1, 28),
        &[
            "Consistency",
            "OpenStdin",
            "Preferences",
            "ReadOnly",
            "RollbackConfig",
            "Spread",
            "SpreadDescriptor",
            "StopSignal",
        ],
    ),
    (
        ApiVersion(1, 29),
        &[
            "CredentialSpec",
            "Disable",
            "DriverOpts",
            "Level",
            "Order",
            "Privileges",
            "Registry",
            "Role",
            "SELinuxContext",
            "StartPeriod",
        ],
    ),
    (ApiVersion(1, 30), &["Architecture", "Config", "ConfigID", "ConfigName", "Configs", "OS", "Platforms"]),
    (ApiVersion(1, 31), &["Description", "Disabled", "PluginPrivilege", "PluginSpec", "Remote", "Runtime"]),
    (ApiVersion(1, 32), &["DiscreteResourceSpec", "GenericResources", "Kind", "NamedResourceSpec", "Value"]),
    (ApiVersion(1, 35), &["Isolation"]),
    (ApiVersion(1, 37), &["Init"]),
    (ApiVersion(1, 38), &["ContainerID", "NetworkAttachmentSpec"]),
    (ApiVersion(1, 40), &["MaxReplicas", "NonRecursive", "Sysctls"]),
    (
        ApiVersion(1, 41),
        &[
            "CapabilityAdd",
            "CapabilityDrop",
            "GlobalJob",
            "Hard",
            "MaxConcurrent",
            "Pids",
            "ReplicatedJob",
            "Soft",
            "TotalCompletions",
            "Ulimits",
        ],
    ),
    (ApiVersion(1, 42), &["CreateMountpoint"]),
    (ApiVersion(1, 44), &["ReadOnlyForceRecursive", "ReadOnlyNonRecursive", "StartInterval"]),
    (ApiVersion(1, 45), &["Subpath"]),
    (ApiVersion(1, 46), &["AppArmor", "NoNewPrivileges", "OomScoreAdj", "Profile", "Seccomp"]),
    (ApiVersion(1, 48), &["ImageOptions"]),
    (ApiVersion(1, 52), &["MemorySwappiness", "SwapBytes"]),
];

/// Those that no version of docker has, or not there.
const OWN: &[&str] = &[
    "Affinities",
    "AntiAffinities",
    "Anywhere",
    "Autoscale",
    "BlkioDeviceReadBps",
    "BlkioDeviceReadIOps",
    "BlkioDeviceWriteBps",
    "BlkioDeviceWriteIOps",
    "BlkioWeight",
    "Canary",
    "CanaryInterval",
    "CanarySteps",
    "CanaryWeight",
    "CgroupParent",
    "CgroupnsMode",
    "ContentVersion",
    "DeviceCgroupRules",
    "Devices",
    "FixedAddress",
    "FollowImage",
    "FollowTags",
    "Follows",
    "HostIP",
    "IpcMode",
    "Job",
    "KernelOptions",
    "MacAddress",
    "MaskedPaths",
    "MaxErrorRise",
    "MaxReplicasPer",
    "MinAvailable",
    "PidMode",
    "PostStart",
    "PreStop",
    "Preemption",
    "Priority",
    "Privileged",
    "ProgressDeadline",
    "ReadinessProbe",
    "ReadonlyPaths",
    "Rebalance",
    "Routes",
    "Runtime",
    "Schedule",
    "SharedDevices",
    "ShmSize",
    "StartupProbe",
    "Strategy",
    "Tolerations",
    "Traffic",
    "UTSMode",
    "UsernsMode",
];

/// Members whose own members people name.
const MAPS: &[&str] = &["Labels", "Options", "Sysctls"];

/// Whether people name what is in a member.
pub fn is_map(name: &str) -> bool {
    MAPS.contains(&name)
}

/// Whether docker does not know a member at all.
pub fn is_own(name: &str) -> bool {
    OWN.contains(&name)
}

/// Whether a client that speaks this version knows a member.
pub fn knows(client: ApiVersion, name: &str) -> bool {
    !is_own(name) && DOCKER.iter().any(|(since, names)| *since <= client && names.contains(&name))
}

/// Returns the canonical spelling of a member's name, given in any letter case.
pub fn spelling(name: &str) -> Option<&'static str> {
    let known = DOCKER.iter().flat_map(|(_, names)| *names).chain(OWN);
    known.copied().find(|known| known.eq_ignore_ascii_case(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_knows_what_its_version_has() {
        assert!(knows(ApiVersion(1, 41), "Ulimits") && !knows(ApiVersion(1, 40), "Ulimits"));
        assert!(!knows(ApiVersion::NEWEST, "Canary"));
    }
}
