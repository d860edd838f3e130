//! Shell commands that open another program's firewall for Shoal. Each is one line that root can paste.

use crate::{
    filter::{Owner, Table},
    judge::shell,
};
use ipnet::IpNet;
use proto::shell::quote;

/// Incoming traffic to accept.
#[derive(Debug, Clone)]
pub struct Opening {
    /// `None` is any source.
    pub source: Option<IpNet>,
    /// `tcp` or `udp`.
    pub protocol: &'static str,
    pub port: u16,
    /// The firewalld zone that receives the traffic; `None` is the default zone.
    pub zone: Option<String>,
}

/// Returns the commands that allow forwarding from and to all of Shoal's interfaces, including future ones.
pub fn allow_forwarding(table: &Table, chain: &str, has_systemd: bool) -> String {
    let commands = match (table.owner(), iptables(table, chain)) {
        (Owner::Ufw, _) => ["in", "out"].map(|way| format!("ufw route allow {way} on sh+")),
        (Owner::Firewalld, _) => ["--permanent --zone=trusted --add-interface=sh+", "--reload"]
            .map(|args| format!("firewall-cmd {args}")),
        (Owner::Docker, Some(program)) => return allow_in_docker(&program, has_systemd),
        (Owner::Unknown, Some(program)) => {
            ["-i", "-o"].map(|way| format!("{program} -I {chain} {way} sh+ -j ACCEPT"))
        }
        (Owner::Docker | Owner::Unknown, None) => {
            ["iifname", "oifname"].map(|way| nft_insert(table, chain, &format!("{way} \"sh*\"")))
        }
    };
    commands.join(" && ")
}

/// dockerd never flushes `DOCKER-USER`, but the chain is empty after a reboot. A drop-in of its unit restores the rules.
fn allow_in_docker(program: &str, has_systemd: bool) -> String {
    let rules = ["-i", "-o"].map(|way| format!("DOCKER-USER {way} sh+ -j ACCEPT"));
    let insert = rules.each_ref().map(|rule| format!("{program} -I {rule}")).join(" && ");
    if !has_systemd {
        return insert;
    }
    // With `-`, a failure does not stop Docker.
    let [from, to] = rules.map(|rule| {
        format!("ExecStartPost=-/bin/sh -c \"{program} -w -C {rule} || {program} -w -I {rule}\"")
    });
    let lines = ["[Service]", from.as_str(), to.as_str()];
    let write =
        shell::write_file("/etc/systemd/system/docker.service.d", &format!("shoal-{program}.conf"), lines);
    format!("{insert} && {write} && systemctl daemon-reload")
}

/// Returns the commands that accept incoming traffic.
pub fn allow_input(table: &Table, chain: &str, openings: &[Opening]) -> String {
    let mut commands: Vec<String> =
        openings.iter().map(|opening| input_rule(table, chain, opening)).collect();
    if table.owner() == Owner::Firewalld {
        commands.push("firewall-cmd --reload".to_owned());
    }
    commands.join(" && ")
}

fn input_rule(table: &Table, chain: &str, Opening { source, protocol, port, zone }: &Opening) -> String {
    let is_ipv6 = matches!(source, Some(IpNet::V6(_)));
    let zone = zone.as_ref().map(|zone| format!(" --zone={}", quote(zone))).unwrap_or_default();
    match (table.owner(), source) {
        (Owner::Ufw, None) => format!("ufw allow {port}/{protocol}"),
        // An appended rule would come after the user's rules that deny the port.
        (Owner::Ufw, Some(source)) => {
            format!("ufw prepend allow from {source} to any port {port} proto {protocol}")
        }
        (Owner::Firewalld, None) => format!("firewall-cmd --permanent{zone} --add-port={port}/{protocol}"),
        (Owner::Firewalld, Some(source)) => {
            let family = if is_ipv6 { "ipv6" } else { "ipv4" };
            let rule =
                format!("rule family={family} source address={source} port port={port} protocol={protocol}");
            format!("firewall-cmd --permanent{zone} --add-rich-rule='{rule} accept'")
        }
        (Owner::Docker | Owner::Unknown, _) => match iptables(table, chain) {
            Some(program) => {
                let from = source.map(|source| format!("-s {source} ")).unwrap_or_default();
                format!("{program} -I {chain} {from}-p {protocol} --dport {port} -j ACCEPT")
            }
            None => {
                let ip = if is_ipv6 { "ip6" } else { "ip" };
                let from = source.map(|source| format!("{ip} saddr {source} ")).unwrap_or_default();
                nft_insert(table, chain, &format!("{from}{protocol} dport {port}"))
            }
        },
    }
}

/// Returns the iptables program that manages a chain, if any. It rejects a table with rules that it cannot represent.
/// Plain `iptables` may be either backend.
fn iptables(table: &Table, chain: &str) -> Option<String> {
    let is_managed = table.family != "inet" && table.name == "filter" && matches!(chain, "INPUT" | "FORWARD");
    is_managed.then(|| format!("{}tables-{}", table.family, if table.is_legacy { "legacy" } else { "nft" }))
}

fn nft_insert(Table { family, name, .. }: &Table, chain: &str, matches: &str) -> String {
    format!("nft {}", quote(&format!("insert rule {family} {name} {chain} {matches} accept")))
}
