//! What the facts mean: a check for each, in the order people read them.

mod clock;
mod disk;
mod firewalls;
#[cfg(test)]
pub mod fixtures;
mod memory;
mod network_managers;
mod parts;
mod peers;
pub mod ports;
mod settings;
mod shell;
mod sizes;
mod versions;

use crate::{check::Check, facts::Facts};

/// Judges everything.
pub fn all(facts: &Facts) -> Vec<Check> {
    let mut checks = vec![parts::root(facts.privilege)];
    checks.extend(facts.containers.iter().map(parts::container));
    checks
        .extend(facts.network.iter().map(|tried| parts::network(tried, facts.data_path.wireguard.is_some())));
    versions::explain(&mut checks);
    checks.push(ports::listen_addr(facts.listen_addr, &facts.listen));
    checks.extend(ports::all(facts.listen_addr, facts.data_path, &facts.sockets));
    checks.extend(clock::all(&facts.clock));
    checks.extend(disk::all(&facts.disk));
    checks.push(memory::memory(&facts.memory));
    checks.extend(settings::all(&facts.settings));
    let nodes = [facts.nodes.as_slice(), &[facts.listen_addr.ip()]].concat();
    let sources = peers::sources(&nodes, &facts.interfaces);
    let node = firewalls::Node {
        port: facts.listen_addr.port(),
        data_path_port: facts.data_path.public(),
        sources: &sources,
        interfaces: &facts.interfaces,
        has_systemd: facts.has_systemd,
    };
    checks.extend(firewalls::all(&facts.firewalls, node));
    checks.extend(facts.network_managers.iter().map(network_managers::manager));
    checks
}
