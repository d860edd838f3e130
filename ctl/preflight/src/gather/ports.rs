//! Looks who has the ports that a node wants.

use crate::{
    facts::{Bound, Holder, Protocol},
    judge::ports::VXLAN,
    parse::{
        mounts,
        sockets::{self, Entry},
    },
};
use std::{
    collections::BTreeMap,
    fs, iter,
    path::{Path, PathBuf},
};
use worker_network::{Survey, is_overlay_sandbox};

/// Lists the sockets at the ports of a node. The thread's own network namespace is what counts.
pub fn bound(listen_port: u16, survey: &Survey) -> Result<Vec<Bound>, String> {
    let mut found = Vec::new();
    for (protocol, tables) in [(Protocol::Tcp, ["tcp", "tcp6"]), (Protocol::Udp, ["udp", "udp6"])] {
        for table in tables {
            let path = format!("/proc/thread-self/net/{table}");
            let text = match fs::read_to_string(&path) {
                Ok(text) => text,
                // A kernel without IPv6 has no such table.
                Err(_) if table.ends_with('6') => continue,
                Err(error) => return Err(format!("cannot read {path}: {error}")),
            };
            found.extend(sockets::bound(&text, protocol).into_iter().map(|entry| (protocol, entry)));
        }
    }
    found.retain(|(_, entry)| [listen_port, VXLAN].contains(&entry.addr.port()));
    let holders = if found.is_empty() { BTreeMap::new() } else { holders(&found) };
    let holder = |protocol: Protocol, entry: Entry| match holders.get(&entry.inode) {
        Some(holder) => holder.clone(),
        None => unowned(protocol, entry, survey),
    };
    let bound = |(protocol, entry): (Protocol, Entry)| Bound {
        protocol,
        addr: entry.addr,
        holder: holder(protocol, entry),
    };
    Ok(found.into_iter().map(bound).collect())
}

/// Attributes a socket that no visible process has open. A VXLAN device's socket has an inode like any other.
fn unowned(protocol: Protocol, entry: Entry, survey: &Survey) -> Holder {
    let is_vxlan = protocol == Protocol::Udp && entry.addr.port() == VXLAN;
    if is_vxlan && !survey.has_foreign_vxlan && survey.is_node && has_overlay() {
        Holder::Overlay
    } else if entry.inode == 0 || (is_vxlan && survey.has_foreign_vxlan) {
        Holder::Kernel
    } else {
        Holder::Hidden
    }
}

/// Returns whether the sandbox of an overlay network is mounted, here or in a daemon's mount namespace.
fn has_overlay() -> bool {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten().map(|process| process.path());
    let mut viewers =
        iter::once(PathBuf::from("/proc/self")).chain(processes.filter(|process| is_daemon(process)));
    viewers.any(|process| {
        let mountinfo = fs::read(process.join("mountinfo")).unwrap_or_default();
        mounts::namespaces(&mountinfo).iter().any(|path| is_overlay_sandbox(path))
    })
}

/// Finds the processes that have the sockets open. What ends or hides meanwhile is passed over.
fn holders(wanted: &[(Protocol, Entry)]) -> BTreeMap<u64, Holder> {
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
    let name = fs::read_to_string(process.join("comm")).unwrap_or_default();
    Holder::Process { pid, name: name.trim_end().to_owned(), is_daemon: is_daemon(process) }
}

/// Returns whether a process runs `shoal daemon`. Global options may precede the command.
fn is_daemon(process: &Path) -> bool {
    let words = fs::read(process.join("cmdline")).unwrap_or_default();
    words.split(|byte| *byte == 0).skip(1).any(|word| word == b"daemon")
        && program(process)
            .is_some_and(|other| other == "shoal" || Some(other) == program(Path::new("/proc/self")))
}

/// The name of a process's program, also if the file was replaced by a newer one since it was started.
fn program(process: &Path) -> Option<String> {
    let path = fs::read_link(process.join("exe")).ok()?;
    let name = path.file_name()?.to_str()?;
    Some(name.strip_suffix(" (deleted)").unwrap_or(name).to_owned())
}
