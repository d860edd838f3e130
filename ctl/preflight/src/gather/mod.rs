//! Looks at the machine. Nothing that outlasts the look is changed.

mod clock;
mod disk;
mod firewalls;
mod network_managers;
mod ports;

use crate::{
    Options,
    facts::{DataPathPorts, Facts, Memory, Privilege, Settings},
};
use disk::Scratch;
use procfs::{Current, Meminfo};
use std::{
    fs,
    net::{SocketAddr, TcpListener},
    path::Path,
};
use worker_network::{Survey, Switch};

/// Looks at everything.
pub async fn facts(options: &Options) -> Facts {
    let uid_map = fs::read_to_string("/proc/self/uid_map").ok();
    let privilege = Privilege::of(nix::unistd::geteuid().is_root(), uid_map.as_deref());
    let scratch = Scratch::near(&options.data_dir);
    // Without the host's root, the probes would fail and blame the kernel.
    let (mut containers, mut network) = (Vec::new(), Vec::new());
    if privilege == Privilege::Root {
        if let Ok(scratch) = &scratch {
            containers = worker_runtime::preflight(scratch.path());
        }
        network = worker_network::preflight(&options.nft_program).await;
    }
    let survey = worker_network::survey().await.unwrap_or_default();
    let data_path = DataPathPorts { vxlan: options.data_path_port, wireguard: options.wireguard_port };
    Facts {
        privilege,
        containers,
        network,
        listen_addr: options.listen_addr,
        listen: may_listen(options.listen_addr),
        data_path,
        sockets: ports::bound(options.listen_addr.port(), data_path, &survey),
        nodes: options.nodes.clone(),
        interfaces: survey.interfaces.clone(),
        clock: clock::clock(),
        disk: disk::disk(&options.data_dir, scratch),
        memory: memory(),
        settings: settings(&survey),
        firewalls: firewalls::firewalls(&options.nft_program),
        network_managers: network_managers::running(),
        has_systemd: Path::new("/run/systemd/system").is_dir(),
    }
}

/// Tries the address with any free port: whether its own port is free is another question.
fn may_listen(addr: SocketAddr) -> Result<(), String> {
    TcpListener::bind((addr.ip(), 0)).map(drop).map_err(|error| error.to_string())
}

fn memory() -> Result<Memory, String> {
    let memory = Meminfo::current().map_err(|error| format!("cannot read /proc/meminfo: {error}"))?;
    Ok(Memory { total: memory.mem_total, available: memory.mem_available.unwrap_or(memory.mem_free) })
}

fn has_bridge() -> bool {
    let mut links = fs::read_dir("/sys/class/net").into_iter().flatten().flatten();
    links.any(|link| link.path().join("bridge").is_dir())
}

/// Below `/proc/sys/net` a thread sees the settings of its own network namespace.
fn settings(survey: &Survey) -> Settings {
    let text = |key: &str| fs::read_to_string(format!("/proc/sys/net/{key}")).ok();
    let read = |key: &str| text(key)?.trim().parse::<u32>().ok();
    let gateways: Vec<_> = survey.interfaces.iter().filter(|interface| interface.has_default_route).collect();
    let is_strict = |name: &str| read(&format!("ipv4/conf/{name}/rp_filter")) == Some(1);
    Settings {
        rp_filter: read("ipv4/conf/all/rp_filter"),
        has_strict_gateway: gateways.len() > 1 && gateways.iter().any(|interface| is_strict(&interface.name)),
        is_router: text("ipv4/ip_forward").is_some_and(|value| Switch::of(&value) == Switch::Foreign),
        bridge_calls_iptables: read("bridge/bridge-nf-call-iptables"),
        has_bridge: has_bridge(),
    }
}
