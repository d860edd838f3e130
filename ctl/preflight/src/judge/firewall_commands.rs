//! Shell commands that open another program's firewall for Shoal. Each is one line that root can paste.

use crate::facts::{ClosedChain, Owner};
use ipnet::IpNet;

/// Incoming traffic to accept.
#[derive(Debug, Clone, Copy)]
pub struct Opening {
    /// `None` is any source.
    pub source: Option<IpNet>,
    /// `tcp` or `udp`.
    pub protocol: &'static str,
    pub port: u16,
}

/// Returns the commands that allow forwarding from and to all of Shoal's interfaces, including future ones.
pub fn allow_forwarding(chain: &ClosedChain) -> String {
    let commands = match chain.owner {
        Owner::Ufw => ["in", "out"].map(|way| format!("ufw route allow {way} on sh+")),
        // firewalld accepts connections that were translated by DNAT, so only the outbound direction is missing.
        Owner::Firewalld => ["--permanent --zone=trusted --add-interface=sh+", "--reload"]
            .map(|args| format!("firewall-cmd {args}")),
        Owner::Docker | Owner::Unknown => match iptables(chain) {
            Some(program) => {
                let name = if chain.owner == Owner::Docker { "DOCKER-USER" } else { chain.chain.as_str() };
                ["-i", "-o"].map(|way| format!("{program} -I {name} {way} sh+ -j ACCEPT"))
            }
            None => ["iifname", "oifname"].map(|way| nft_insert(chain, &format!("{way} \"sh*\""))),
        },
    };
    commands.join(" && ")
}

/// Returns the commands that accept incoming traffic.
pub fn allow_input(chain: &ClosedChain, openings: &[Opening]) -> String {
    let mut commands: Vec<String> = openings.iter().map(|opening| input_rule(chain, *opening)).collect();
    if chain.owner == Owner::Firewalld {
        commands.push("firewall-cmd --reload".to_owned());
    }
    commands.join(" && ")
}

fn input_rule(chain: &ClosedChain, Opening { source, protocol, port }: Opening) -> String {
    let is_ipv6 = matches!(source, Some(IpNet::V6(_)));
    match (chain.owner, source) {
        (Owner::Ufw, None) => format!("ufw allow {port}/{protocol}"),
        (Owner::Ufw, Some(source)) => format!("ufw allow from {source} to any port {port} proto {protocol}"),
        (Owner::Firewalld, None) => format!("firewall-cmd --permanent --add-port={port}/{protocol}"),
        (Owner::Firewalld, Some(source)) => {
            let family = if is_ipv6 { "ipv6" } else { "ipv4" };
            let rule =
                format!("rule family={family} source address={source} port port={port} protocol={protocol}");
            format!("firewall-cmd --permanent --add-rich-rule='{rule} accept'")
        }
        (Owner::Docker | Owner::Unknown, _) => match iptables(chain) {
            Some(program) => {
                let from = source.map(|source| format!("-s {source} ")).unwrap_or_default();
                format!("{program} -I {} {from}-p {protocol} --dport {port} -j ACCEPT", chain.chain)
            }
            None => {
                let ip = if is_ipv6 { "ip6" } else { "ip" };
                let from = source.map(|source| format!("{ip} saddr {source} ")).unwrap_or_default();
                nft_insert(chain, &format!("{from}{protocol} dport {port}"))
            }
        },
    }
}

/// Returns the iptables program that manages a chain, if any. It rejects a table with rules that it cannot represent.
fn iptables(chain: &ClosedChain) -> Option<&'static str> {
    match (chain.family.as_str(), chain.table.as_str(), chain.chain.as_str()) {
        ("ip", "filter", "INPUT" | "FORWARD") => Some("iptables"),
        ("ip6", "filter", "INPUT" | "FORWARD") => Some("ip6tables"),
        _ => None,
    }
}

fn nft_insert(chain: &ClosedChain, matches: &str) -> String {
    let ClosedChain { family, table, chain: name, .. } = chain;
    let command = format!("insert rule {family} {table} {name} {matches} accept");
    format!("nft '{}'", command.replace('\'', r"'\''"))
}
