//! Container security and isolation options.

use clap::Args;

/// Single-valued security options.
#[derive(Debug, Clone, Default, Args)]
pub struct ConfinementArgs {
    /// Run containers in privileged mode: all capabilities, all host devices and no seccomp filter
    ///
    /// The cluster must allow privileged mode, as it must allow devices, host namespaces, and containers
    /// without the default seccomp profile or with unmasked /proc and /sys. See --allow in 'shoal swarm
    /// update --help'.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    #[arg(hide_possible_values = true, value_name = "BOOL")]
    pub privileged: Option<bool>,
    /// PID namespace: host, or '' for a private one
    #[arg(long, value_name = "MODE")]
    pub pid: Option<String>,
    /// IPC namespace: private, none (private, without /dev/shm) or host
    #[arg(long, value_name = "MODE")]
    pub ipc: Option<String>,
    /// UTS (hostname) namespace: host, or '' for a private one
    #[arg(long, value_name = "MODE")]
    pub uts: Option<String>,
    /// Cgroup namespace: host or private; '' selects private on cgroup v2 nodes and host on others
    #[arg(long, value_name = "MODE")]
    pub cgroupns: Option<String>,
    /// User namespace: host opts out of the daemon's --userns-remap
    #[arg(long, value_name = "MODE")]
    pub userns: Option<String>,
    /// Size of /dev/shm; 0 restores the default [default: 64m]
    #[arg(long, value_name = "SIZE")]
    pub shm_size: Option<String>,
    /// Parent cgroup for the containers, such as /batch; '' selects the node's default
    #[arg(long, value_name = "PATH")]
    pub cgroup_parent: Option<String>,
    /// MAC address of the container, for a service with a single task; '' generates one
    #[arg(long, value_name = "ADDRESS")]
    pub mac_address: Option<String>,
    /// OCI runtime, by its name on the nodes, such as runc or runsc; '' or shoal selects the built-in runtime
    ///
    /// Tasks are scheduled only on nodes whose daemon was started with --add-runtime NAME=PATH.
    #[arg(long, value_name = "NAME")]
    pub runtime: Option<String>,
}

/// Repeatable security options for a new service or container.
#[derive(Debug, Clone, Default, Args)]
pub struct ConfinementLists {
    /// Expose a host device to the containers (HOST[:CONTAINER[:rwm]], KIND=NAME or KIND=all)
    ///
    /// A directory adds all devices in it. KIND is a Container Device Interface (CDI) kind such as
    /// nvidia.com/gpu; 'shoal node inspect --pretty' lists a node's CDI devices. Each of them is assigned to
    /// one task at a time. To request a number of devices instead of specific ones, use --generic-resource.
    #[arg(long = "device", value_name = "DEVICE")]
    pub devices: Vec<String>,
    /// Allow access to additional devices with a device cgroup rule, such as 'c 81:* rw'
    #[arg(long = "device-cgroup-rule", value_name = "RULE")]
    pub device_cgroup_rules: Vec<String>,
    /// Set a security option: no-new-privileges, seccomp=unconfined|FILE, apparmor=PROFILE or
    /// systempaths=unconfined
    ///
    /// FILE is a local seccomp profile in Docker's JSON format, up to 64 KiB. An AppArmor profile must
    /// already be loaded on the nodes. The default profile is shoal-default, which nodes with AppArmor load
    /// automatically; apparmor=unconfined applies no profile.
    #[arg(long = "security-opt", value_name = "OPTION")]
    pub security_opts: Vec<String>,
}

/// Options of `service update` that edit the lists in `ConfinementLists`.
#[derive(Debug, Default, Args)]
pub struct ConfinementEdits {
    /// Add a device, or replace the one at the same container path (see 'service create --device')
    #[arg(long, value_name = "DEVICE")]
    pub device_add: Vec<String>,
    /// Remove a device by container path or CDI name (KIND=NAME, or KIND for all devices of that kind)
    #[arg(long, value_name = "DEVICE")]
    pub device_rm: Vec<String>,
    /// Add a device cgroup rule, such as 'c 81:* rw'
    #[arg(long, value_name = "RULE")]
    pub device_cgroup_rule_add: Vec<String>,
    /// Remove a device cgroup rule
    #[arg(long, value_name = "RULE")]
    pub device_cgroup_rule_rm: Vec<String>,
    /// Add or update a security option (see 'service create --security-opt')
    #[arg(long, value_name = "OPTION")]
    pub security_opt_add: Vec<String>,
    /// Remove a security option by name
    #[arg(long, value_name = "NAME")]
    pub security_opt_rm: Vec<String>,
}
