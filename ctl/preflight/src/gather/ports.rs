//! Looks who has the ports that a node wants.

use crate::{
    facts::{Bound, DataPathPorts, Holder, Protocol},
    parse::mounts,
};
use std::{
    collections::BTreeMap,
    fs, iter,
    net::SocketAddr,
    path::{Path, PathBuf},
};
use worker_core::listeners::{Socket, SocketState};
use worker_network::{Survey, is_overlay_sandbox, is_underlay, socket_tables};

/// Lists the sockets at the ports of a node. The thread's own network namespace is what counts.
pub fn bound(listen_port: u16, data_path: DataPathPorts, survey: &Survey) -> Result<Vec<Bound>, String> {
    let unreadable = |error| format!("cannot list the sockets: {error}");
    let tcp =
        socket_tables::tcp().map_err(unreadable)?.into_iter().filter(|it| it.state == SocketState::Listening);
    let udp = socket_tables::udp().map_err(unreadable)?.into_iter();
    let mut found: Vec<_> =
        tcp.map(|it| (Protocol::Tcp, it)).chain(udp.map(|it| (Protocol::Udp, it))).collect();
    found.retain(|(_, entry)| {
        [listen_port, data_path.vxlan, data_path.public()].contains(&entry.local.port())
    });
    let holders = if found.is_empty() { BTreeMap::new() } else { holders(&found) };
    let is_member = holders.values().any(|holder| matches!(holder, Holder::Process { is_daemon: true, .. }));
    let holder = |protocol: Protocol, entry: Socket| match holders.get(&entry.inode) {
        Some(holder) => holder.clone(),
        None => unowned(protocol, entry, data_path, survey, is_member),
    };
    let bound = |(protocol, entry): (Protocol, Socket)| Bound {
        protocol,
        addr: SocketAddr::new(entry.local.ip().to_canonical(), entry.local.port()),
        holder: holder(protocol, entry),
    };
    Ok(found.into_iter().map(bound).collect())
}

/// Attributes a socket that no visible process has open. The socket of a VXLAN or WireGuard device has an inode like any other.
///
/// A node that `is_member` of a cluster also has a VXLAN device during a path check, in a namespace that is not mounted.
fn unowned(
    protocol: Protocol,
    entry: Socket,
    data_path: DataPathPorts,
    survey: &Survey,
    is_member: bool,
) -> Holder {
    let (port, is_udp) = (entry.local.port(), protocol == Protocol::Udp);
    let is_foreign_vxlan = is_udp && survey.foreign_vxlan_ports.contains(&port);
    let may_be_own = is_udp && !is_foreign_vxlan && survey.is_node;
    // While the daemon is stopped, only the underlay namespace shows that the cluster is encrypted.
    if may_be_own && port == data_path.public() && is_mounted(is_underlay) {
        Holder::WireGuard
    } else if may_be_own && port == data_path.vxlan && (is_member || is_mounted(is_overlay_sandbox)) {
        Holder::Overlay
    } else if entry.inode == 0 || is_foreign_vxlan {
        Holder::Kernel
    } else {
        Holder::Hidden
    }
}

/// Returns whether a matching namespace file is mounted, here or in a daemon's mount namespace.
fn is_mounted(matches: fn(&Path) -> bool) -> bool {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten().map(|process| process.path());
    let mut viewers =
        iter::once(PathBuf::from("/proc/self")).chain(processes.filter(|process| runs(process, "daemon")));
    viewers.any(|process| {
        let mountinfo = fs::read(process.join("mountinfo")).unwrap_or_default();
        mounts::namespaces(&mountinfo).iter().any(|path| matches(path))
    })
}

/// Finds the processes that have the sockets open. What ends or hides meanwhile is passed over.
fn holders(wanted: &[(Protocol, Socket)]) -> BTreeMap<u64, Holder> {
    let names: BTreeMap<PathBuf, u64> =
        wanted.iter().map(|(_, entry)| (format!("socket:[{}]", entry.inode).into(), entry.inode)).collect();
    let mut holders = BTreeMap::new();
    for process in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let Some(pid) = process.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        for open in fs::read_dir(process.path().join("fd")).into_iter().flatten().flatten() {
            let inode = fs::read_link(open.path()).ok().and_then(|target| names.get(&target).copied());
            if let Some(inode) = inode {
                holders.entry(inode).or_insert_with(|| holder(pid, &process.path()));
            }
        }
    }
    holders
}

fn holder(pid: i32, process: &Path) -> Holder {
    if runs(process, "wireguard") {
        return Holder::WireGuard;
    }
    let name = fs::read_to_string(process.join("comm")).unwrap_or_default();
    Holder::Process { pid, name: name.trim_end().to_owned(), is_daemon: runs(process, "daemon") }
}

/// Returns whether a process runs `shoal COMMAND`. Global options may precede the command.
fn runs(process: &Path, command: &str) -> bool {
    let words = fs::read(process.join("cmdline")).unwrap_or_default();
    words.split(|byte| *byte == 0).skip(1).any(|word| word == command.as_bytes())
        && program(process)
            .is_some_and(|other| other == "shoal" || Some(other) == program(Path::new("/proc/self")))
}

/// The name of a process's program, also if the file was replaced by a newer one since it was started.
fn program(process: &Path) -> Option<String> {
    let path = fs::read_link(process.join("exe")).ok()?;
    let name = path.file_name()?.to_str()?;
    Some(name.strip_suffix(" (deleted)").unwrap_or(name).to_owned())
}
