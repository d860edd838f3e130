//! Arguments of `shoal daemon`. Every flag is also a key of the configuration file.

use clap::{Args, Parser};
use std::{ffi::OsString, path::PathBuf};

/// Options of `daemon`. Flags override the configuration file, which overrides the defaults.
#[derive(Debug, Default, Clone, Args)]
pub struct DaemonArgs {
    /// Configuration file; its keys are the names of these flags [default: /etc/shoal/config.toml, if it
    /// exists]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Directory for persistent state [default: /var/lib/shoal]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Directory for sockets and namespaces [default: /run/shoal]
    #[arg(long, value_name = "DIR")]
    pub run_dir: Option<PathBuf>,
    /// Unix socket for the Shoal API [default: RUN_DIR/shoal.sock]
    #[arg(long, value_name = "FILE")]
    pub socket: Option<PathBuf>,
    /// Unix socket for the Docker API, or 'none' to disable it [default: RUN_DIR/docker.sock]
    #[arg(long, value_name = "FILE|none")]
    pub docker_socket: Option<PathBuf>,
    /// Symlink to the Docker API socket, created unless another engine uses that path, or 'none'
    /// [default: /var/run/docker.sock if the sockets have their default paths, otherwise none]
    #[arg(long, value_name = "FILE|none")]
    pub docker_socket_link: Option<PathBuf>,
    /// Additional Docker API listener: unix:///PATH or tcp://ADDRESS:PORT; a port reachable from other hosts
    /// requires the three --docker-tls-* options
    #[arg(long = "docker-host", value_name = "HOST")]
    pub docker_hosts: Vec<String>,
    /// Group with access to the Docker API sockets, which is equivalent to root access; "" for none
    /// [default: docker, if it exists]
    #[arg(long, value_name = "GROUP")]
    pub docker_group: Option<String>,
    /// CA certificate for verifying Docker API clients
    #[arg(long, value_name = "FILE")]
    pub docker_tls_ca: Option<PathBuf>,
    /// TLS server certificate for the Docker API
    #[arg(long, value_name = "FILE")]
    pub docker_tls_cert: Option<PathBuf>,
    /// Private key for --docker-tls-cert
    #[arg(long, value_name = "FILE")]
    pub docker_tls_key: Option<PathBuf>,
    /// Serve the Docker API without TLS on ports reachable from other hosts; anyone who can connect gets root
    /// access
    #[arg(long)]
    pub docker_without_tls: bool,
    /// Keep standalone containers running when the daemon stops; service tasks always keep running
    /// [default: true]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub live_restore: Option<bool>,
    /// Address or interface advertised to other nodes if 'swarm init' or 'swarm join' specifies none; a later
    /// change takes effect at the next daemon start
    #[arg(long, value_name = "ADDRESS")]
    pub advertise_addr: Option<String>,
    /// Fallback manager address, tried when no known manager is reachable (HOST[:PORT]; HOST can be a DNS
    /// name)
    #[arg(long = "manager-addr", value_name = "ADDRESS")]
    pub manager_addrs: Vec<String>,
    /// Directory for images; daemons on the same host can share it [default: DATA_DIR/images]
    #[arg(long, value_name = "DIR")]
    pub image_dir: Option<PathBuf>,
    /// Node name [default: the machine's hostname]
    #[arg(long, value_name = "NAME")]
    pub hostname: Option<String>,
    /// Set an engine label, which placement constraints match as engine.labels.KEY
    #[arg(long = "label", value_name = "KEY=VALUE")]
    pub labels: Vec<String>,
    /// Advertise a generic resource for tasks: KIND=COUNT, or KIND=NAME for each named unit (gpu=UUID1)
    #[arg(long = "node-generic-resource", value_name = "RESOURCE")]
    pub node_generic_resources: Vec<String>,
    /// Directory of Container Device Interface (CDI) specs; repeatable, and later directories take precedence
    /// [default: /etc/cdi and /var/run/cdi]
    ///
    /// Tasks request CDI devices with --generic-resource VENDOR/CLASS=COUNT or --device VENDOR/CLASS=NAME. A
    /// kind set with --node-generic-resource is not read from the specs, so VENDOR/CLASS=0 offers no devices
    /// of that kind.
    #[arg(long = "cdi-spec-dir", value_name = "DIR")]
    pub cdi_spec_dirs: Vec<PathBuf>,
    /// Registry that may use an unverified certificate or plain HTTP: HOST[:PORT], or a subnet such as
    /// 10.0.0.0/8 for all registries named by an IP address in it; loopback registries are always included
    #[arg(long = "insecure-registry", value_name = "REGISTRY")]
    pub insecure_registries: Vec<String>,
    /// Mirror to try before docker.io (https://HOST[:PORT][/PATH]), or before another registry
    /// (REGISTRY=https://HOST[:PORT][/PATH])
    #[arg(long = "registry-mirror", value_name = "URL")]
    pub registry_mirrors: Vec<String>,
    /// Register an additional OCI runtime, such as runc=/usr/sbin/runc; services select it with --runtime
    /// NAME
    #[arg(long = "add-runtime", value_name = "NAME=PATH")]
    pub runtimes: Vec<String>,
    /// Map root in containers to an unprivileged host user: 'default', or USER[:GROUP] with ID ranges in
    /// /etc/subuid and /etc/subgid; services with --userns host are exempt
    #[arg(long, value_name = "USER")]
    pub userns_remap: Option<String>,
    /// Usage of the image disk, in percent, above which unused images are removed, least recently used first;
    /// images loaded from an archive are kept; 100 disables removal [default: 85]
    #[arg(long, value_name = "PERCENT")]
    pub image_gc_high_threshold: Option<u8>,
    /// Usage of the image disk, in percent, at which image garbage collection stops [default: 80]
    #[arg(long, value_name = "PERCENT")]
    pub image_gc_low_threshold: Option<u8>,
    /// Disk usage, in percent, above which this node accepts no new tasks; 100 disables the check
    /// [default: 95]
    #[arg(long, value_name = "PERCENT")]
    pub disk_pressure_threshold: Option<u8>,
    /// Size limit of the build cache, above which the least recently used records are removed [default: 10g]
    #[arg(long, value_name = "SIZE")]
    pub build_cache_size: Option<String>,
    /// How long a problem must last before it becomes an alert [default: 2m]
    #[arg(long, value_name = "DURATION")]
    pub alert_delay: Option<String>,
    /// Serve node, container and cluster metrics for Prometheus at ADDRESS[:PORT]/metrics, without
    /// authentication [default port: 9323]
    #[arg(long, value_name = "ADDRESS")]
    pub metrics_addr: Option<String>,
    /// Serve the cluster's image registry at ADDRESS[:PORT] while this node is a manager; an address other
    /// than loopback requires TLS [default port: 5000]
    #[arg(long, value_name = "ADDRESS")]
    pub registry_addr: Option<String>,
    /// TLS certificate for --registry-addr, followed by any intermediate certificates (PEM)
    #[arg(long, value_name = "FILE")]
    pub registry_tls_cert: Option<PathBuf>,
    /// Private key for --registry-tls-cert
    #[arg(long, value_name = "FILE")]
    pub registry_tls_key: Option<PathBuf>,
    /// DNS server for containers that specify none; it can be on the node's loopback or link-local, such as
    /// fe80::1%eth0 [default: those of /etc/resolv.conf]
    #[arg(long, value_name = "ADDRESS")]
    pub dns: Vec<String>,
    /// DNS search domain for containers that specify none; '.' sets none [default: those of /etc/resolv.conf]
    #[arg(long, value_name = "DOMAIN")]
    pub dns_search: Vec<String>,
    /// DNS resolver option for containers that specify none, such as ndots:2 [default: those of
    /// /etc/resolv.conf]
    #[arg(long = "dns-option", value_name = "OPTION")]
    pub dns_options: Vec<String>,
    /// Gateway and prefix length of the network 'bridge', such as 10.210.0.1/24 [default: a free private subnet]
    #[arg(long, value_name = "CIDR")]
    pub bip: Option<String>,
    /// Pool for the subnets of local networks, such as base=10.10.0.0/16,size=24 (repeatable)
    #[arg(long = "default-address-pool", value_name = "POOL")]
    pub default_address_pools: Vec<String>,
    /// Resource limit for containers that do not set it (NAME=SOFT[:HARD]; repeatable)
    #[arg(long = "default-ulimit", value_name = "ULIMIT")]
    pub default_ulimits: Vec<String>,
    /// Size of /dev/shm for containers that specify none [default: 64m]
    #[arg(long, value_name = "SIZE")]
    pub default_shm_size: Option<String>,
    /// Cgroup namespace for containers that specify none: host or private [default: private with cgroup v2]
    #[arg(long, value_name = "MODE")]
    pub default_cgroupns_mode: Option<String>,
    /// Parent cgroup for containers that specify none, such as /containers
    #[arg(long, value_name = "PATH")]
    pub cgroup_parent: Option<String>,
    /// Prevent the processes of new containers from gaining privileges
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub no_new_privileges: Option<bool>,
    /// Run an init process in standalone containers that do not set --init
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub init: Option<bool>,
    /// MTU of the default bridge network and of new local ones [default: that of the default route]
    #[arg(long, value_name = "BYTES")]
    pub mtu: Option<u32>,
    /// Logging driver for containers that specify none: json-file, local, syslog, journald, gelf, fluentd or
    /// none [default: json-file]
    #[arg(long, value_name = "DRIVER")]
    pub log_driver: Option<String>,
    /// Option for the default logging driver (KEY=VALUE, as in 'service create'; repeatable)
    #[arg(long = "log-opt", value_name = "OPTION")]
    pub log_opts: Vec<String>,
    /// Daemon log level: error, warn, info, debug, trace, or a filter such as info,openraft=debug
    /// [default: info]
    #[arg(long, value_name = "LEVEL")]
    pub log_level: Option<String>,
    /// Validate the flags and the configuration file, print any errors and exit; the exit code is 0 if they
    /// are valid
    #[arg(long)]
    pub validate: bool,
    /// Stop the containers of a daemon that has exited, each within its grace period, detach its replicated volumes, and
    /// exit; systemd runs this at shutdown
    #[arg(long, conflicts_with = "validate")]
    pub stop_containers: bool,
}

/// Parses `shoal daemon` without building the full command tree, whose code and memory would stay resident in
/// the daemon. Returns `None` for other commands, and when the full parser must print help or an error.
pub fn alone(words: &[OsString]) -> Option<DaemonArgs> {
    #[derive(Parser)]
    enum Program {
        Daemon(DaemonArgs),
    }
    if words.get(1).is_none_or(|command| command != "daemon") {
        return None;
    }
    let Program::Daemon(args) = Program::try_parse_from(words).ok()?;
    Some(args)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_daemon_is_started_without_the_other_commands() {
        let read = |words: &str| alone(&words.split(' ').map(OsString::from).collect::<Vec<_>>());
        let args = read("shoal daemon --data-dir /srv --docker-host tcp://127.0.0.1:2375").unwrap();
        assert_eq!(args.data_dir, Some("/srv".into()));
        assert_eq!(args.docker_hosts, ["tcp://127.0.0.1:2375"]);
        for told_by_the_whole in ["shoal", "shoal daemon --help", "shoal daemon --data", "shoal ps daemon"] {
            assert!(read(told_by_the_whole).is_none(), "{told_by_the_whole}");
        }
    }
}
