//! The options of docker's daemon, and what becomes of each here.

use Fate::{Honoured, PassedOver, Refused};
use Takes::{InFileOnly, Many, One, Switch};

/// One option: a flag, and a key of `daemon.json`.
pub struct Opt {
    /// The flag, without its dashes.
    pub name: &'static str,
    /// Its short form.
    pub short: Option<char>,
    /// The key in the file, which for lists is a plural.
    pub key: &'static str,
    /// What it takes.
    pub takes: Takes,
    /// What becomes of it.
    pub fate: Fate,
}

/// What an option takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Takes {
    /// True or false; nothing is true.
    Switch,
    /// One value.
    One,
    /// Values, each with the flag given anew.
    Many,
    /// There is no such flag.
    InFileOnly,
}

/// What becomes of an option.
#[derive(Debug, Clone, Copy)]
pub enum Fate {
    /// It does what it says.
    Honoured(&'static str),
    /// It changes nothing that runs, for this reason.
    PassedOver(&'static str),
    /// Who gives it relies on it. Refused with what to do instead, unless its value asks for what is so anyway.
    Refused(&'static [&'static str], &'static str),
}

const fn opt(name: &'static str, takes: Takes, fate: Fate) -> Opt {
    Opt { name, short: None, key: name, takes, fate }
}

const fn known_as(short: Option<char>, key: &'static str, opt: Opt) -> Opt {
    Opt { short, key, ..opt }
}

/// The proxy options, each with the environment variable that it overrides.
pub const PROXY_OPTIONS: [(&str, &str); 3] =
    [("http-proxy", "HTTP_PROXY"), ("https-proxy", "HTTPS_PROXY"), ("no-proxy", "NO_PROXY")];

const NO_BRIDGE: &str =
    "only --bip and --mtu apply to the default bridge: use 'docker network create' for other settings";
const RULES: &str = "networks and published ports always need their own nftables tables: omit it, and publish private ports on 127.0.0.1";
const OVERLAY: &str = "images are always mounted with overlayfs";
const PULLS: &str = "images are pulled layer by layer, with retries";
const NO_CONTAINERD: &str = "containerd is not used";
const CPU: &str = "real-time scheduling is not supported";

/// All of them, in the order of docker's help.
#[rustfmt::skip]
pub const OPTIONS: &[Opt] = &[
    known_as(None, "runtimes", opt("add-runtime", Many, Honoured("Register an additional OCI runtime, as NAME=PATH"))),
    known_as(None, "allow-nondistributable-artifacts", opt("allow-nondistributable-artifacts", Many, PassedOver("images are pushed with all their layers"))),
    opt("api-cors-header", One, PassedOver("cross-origin requests to the API are not supported")),
    known_as(None, "authorization-plugins", opt("authorization-plugin", Many, Refused(&[], "authorization plugins are not supported, so every request would be allowed: restrict the socket to users trusted with root access"))),
    opt("allow-direct-routing", Switch, Refused(&["false"], NO_BRIDGE)),
    opt("bip", One, Honoured("Gateway and prefix length of the default bridge network")),
    opt("bip6", One, Refused(&[""], NO_BRIDGE)),
    opt("bridge-accept-fwmark", One, PassedOver(NO_BRIDGE)),
    known_as(None, "cdi-spec-dirs", opt("cdi-spec-dir", Many, Honoured("Directory of CDI device specifications [default: /etc/cdi and /var/run/cdi]"))),
    known_as(Some('b'), "bridge", opt("bridge", One, Refused(&[""], NO_BRIDGE))),
    opt("cgroup-parent", One, Honoured("Parent cgroup for containers that specify none")),
    opt("config-file", One, Honoured("Configuration file [default: /etc/docker/daemon.json, if it exists]")),
    opt("containerd", One, PassedOver(NO_CONTAINERD)),
    opt("containerd-namespace", One, PassedOver(NO_CONTAINERD)),
    known_as(None, "containerd-plugin-namespace", opt("containerd-plugins-namespace", One, PassedOver(NO_CONTAINERD))),
    opt("cpu-rt-period", One, Refused(&["0"], CPU)),
    opt("cpu-rt-runtime", One, Refused(&["0"], CPU)),
    opt("cri-containerd", Switch, PassedOver(NO_CONTAINERD)),
    opt("data-root", One, Honoured("Directory for persistent state, which is stored in its 'shoal' subdirectory [default: /var/lib/shoal]")),
    known_as(Some('D'), "debug", opt("debug", Switch, Honoured("Enable debug logging"))),
    known_as(None, "default-address-pools", opt("default-address-pool", Many, Honoured("IPv4 pool for the subnets of local networks, as base=CIDR,size=LENGTH"))),
    opt("default-cgroupns-mode", One, Honoured("Cgroup namespace for containers that specify none: host or private")),
    opt("default-gateway", One, Refused(&[""], NO_BRIDGE)),
    opt("default-gateway-v6", One, Refused(&[""], NO_BRIDGE)),
    opt("default-ipc-mode", One, PassedOver("every private IPC namespace is shareable")),
    known_as(None, "default-network-opts", opt("default-network-opt", Many, PassedOver("set it per network, with --opt"))),
    opt("default-runtime", One, Refused(&["runc", "io.containerd.runc.v2", "shoal"], "the default is always the built-in runtime: register another with --add-runtime, and select it per service with --runtime")),
    opt("default-shm-size", One, Honoured("Size of /dev/shm for containers that specify none [default: 64m]")),
    known_as(None, "default-ulimits", opt("default-ulimit", Many, Honoured("Resource limit for containers that do not set it, as NAME=SOFT[:HARD]"))),
    opt("dns", Many, Honoured("DNS server for containers that specify none")),
    known_as(None, "dns-opts", opt("dns-opt", Many, Honoured("DNS resolver option for containers that specify none"))),
    opt("dns-search", Many, Honoured("DNS search domain for containers that specify none")),
    known_as(None, "exec-opts", opt("exec-opt", Many, PassedOver("the cgroup setup is detected from the host"))),
    opt("exec-root", One, Honoured("Directory for sockets and namespaces, which are stored in its 'shoal' subdirectory [default: /run/shoal]")),
    opt("experimental", Switch, PassedOver("there are no optional features")),
    known_as(None, "features", opt("feature", Many, PassedOver("there are no optional features"))),
    opt("firewall-backend", One, PassedOver("nftables is always used")),
    opt("fixed-cidr", One, Refused(&[""], NO_BRIDGE)),
    opt("fixed-cidr-v6", One, Refused(&[""], NO_BRIDGE)),
    known_as(Some('G'), "group", opt("group", One, Honoured("Group that can use the Unix sockets, which gives its members root access [default: docker, if it exists]"))),
    known_as(Some('H'), "hosts", opt("host", Many, Honoured("Address to listen on: unix:///PATH, tcp://ADDRESS:PORT or fd:// [default: unix:///var/run/docker.sock]"))),
    opt("host-gateway-ip", One, Refused(&[""], "host-gateway is the node that a container runs on")),
    opt("http-proxy", One, Honoured("Proxy for HTTP requests [default: $HTTP_PROXY]")),
    opt("https-proxy", One, Honoured("Proxy for HTTPS requests [default: $HTTPS_PROXY]")),
    opt("icc", Switch, Refused(&["true"], "containers in the default bridge always reach each other: omit it, and use a network with -o com.docker.network.bridge.enable_icc=false")),
    opt("init", Switch, Honoured("Run an init process in standalone containers that do not set --init")),
    opt("init-path", One, PassedOver("--init uses the built-in init process")),
    known_as(None, "insecure-registries", opt("insecure-registry", Many, Honoured("Registry that may use an unverified certificate or plain HTTP, as HOST[:PORT]; a CIDR such as 10.0.0.0/8 matches every registry named by an address in it"))),
    opt("ip", One, Refused(&["0.0.0.0", "::"], "ports would be published on all addresses: set the address per port, as in --publish 127.0.0.1:80:80")),
    opt("ip-forward", Switch, PassedOver("IP forwarding is enabled for containers only: the host forwards no other traffic that it did not forward before")),
    opt("ip-forward-no-drop", Switch, PassedOver("no policy is set for other forwarded traffic")),
    opt("ip-masq", Switch, Refused(&["true"], "outbound container traffic is masqueraded to the node's address")),
    opt("ip6tables", Switch, Refused(&["true"], RULES)),
    opt("iptables", Switch, Refused(&["true"], RULES)),
    opt("ipv6", Switch, Refused(&["false"], "set it per network, with --ipv6")),
    known_as(None, "labels", opt("label", Many, Honoured("Engine label, as KEY=VALUE; constraints match it as engine.labels.KEY"))),
    opt("live-restore", Switch, Honoured("Keep standalone containers running when the daemon stops; service tasks always keep running [default: true]")),
    opt("log-driver", One, Honoured("Default log driver for containers: json-file, local, syslog, journald, gelf, fluentd or none [default: json-file]")),
    opt("log-format", One, PassedOver("the daemon always logs plain text")),
    known_as(Some('l'), "log-level", opt("log-level", One, Honoured("Log level: debug, info, warn, error or fatal [default: info]"))),
    known_as(None, "log-opts", opt("log-opt", Many, Honoured("Option for the default log driver, as NAME=VALUE"))),
    opt("max-concurrent-downloads", One, PassedOver(PULLS)),
    opt("max-concurrent-uploads", One, PassedOver("layers are pushed one at a time")),
    opt("max-download-attempts", One, PassedOver(PULLS)),
    opt("metrics-addr", One, Honoured("Serve Prometheus metrics at ADDRESS:PORT/metrics")),
    opt("mtu", One, Honoured("MTU of the default bridge network and of new local ones")),
    opt("network-control-plane-mtu", One, PassedOver("nodes connect to managers over TCP")),
    opt("no-new-privileges", Switch, Honoured("Prevent the processes of new containers from gaining privileges")),
    opt("no-proxy", One, Honoured("Comma-separated hosts and CIDRs to reach without a proxy [default: $NO_PROXY]")),
    known_as(None, "node-generic-resources", opt("node-generic-resource", Many, Honoured("Generic resource that this node offers to tasks: KIND=COUNT or KIND=NAME"))),
    opt("oom-score-adjust", One, PassedOver("set OOMScoreAdjust= in the systemd unit")),
    known_as(Some('p'), "pidfile", opt("pidfile", One, Honoured("File to write the daemon's PID to [default: /var/run/docker.pid]"))),
    opt("raw-logs", Switch, PassedOver("logs are never colored")),
    known_as(None, "registry-mirrors", opt("registry-mirror", Many, Honoured("Mirror to try before docker.io, as https://HOST[:PORT][/PATH]"))),
    opt("rootless", Switch, Refused(&["false"], "rootless mode is not supported: omit it to run the daemon as root")),
    opt("seccomp-profile", One, Refused(&["", "builtin"], "containers would use the built-in profile: set yours per service, with --security-opt seccomp=FILE")),
    opt("selinux-enabled", Switch, Refused(&["false"], "SELinux labels are not supported: omit it to run containers without them")),
    opt("shutdown-timeout", One, PassedOver("with --live-restore=false, each container gets its stop timeout")),
    known_as(Some('s'), "storage-driver", opt("storage-driver", One, PassedOver(OVERLAY))),
    known_as(None, "storage-opts", opt("storage-opt", Many, PassedOver(OVERLAY))),
    opt("swarm-default-advertise-addr", One, Honoured("Address or interface to advertise when 'swarm init' or 'swarm join' specifies none")),
    opt("tls", Switch, Honoured("Use TLS on TCP ports (requires --tlsverify); 'false' accepts any client without a certificate")),
    opt("tlscacert", One, Honoured("CA certificate for verifying clients [default: ~/.docker/ca.pem]")),
    opt("tlscert", One, Honoured("Server certificate [default: ~/.docker/cert.pem]")),
    opt("tlskey", One, Honoured("Private key of the server certificate [default: ~/.docker/key.pem]")),
    opt("tlsverify", Switch, Honoured("Use TLS on TCP ports and require client certificates")),
    opt("userland-proxy", Switch, PassedOver("the daemon itself relays the IPv6 clients that need a proxy")),
    opt("userland-proxy-path", One, PassedOver("the daemon itself relays the IPv6 clients that need a proxy")),
    opt("userns-remap", One, Honoured("Host user that root in containers maps to: default, or USER[:GROUP] from /etc/subuid")),
    opt("validate", Switch, Honoured("Validate the options and the configuration file, then exit")),
    opt("builder", InFileOnly, PassedOver("the build cache has its own size limit")),
    opt("proxies", InFileOnly, Honoured("Object with the keys http-proxy, https-proxy and no-proxy")),
];

/// Finds an option by what finds it.
pub fn find(is_it: impl Fn(&Opt) -> bool) -> Option<&'static Opt> {
    OPTIONS.iter().find(|opt| is_it(opt))
}
