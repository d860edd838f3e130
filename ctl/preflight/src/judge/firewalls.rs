//! Other programs' firewalls: a packet that one of them drops stays dropped, whatever Shoal's rules accept.

use super::firewall_commands::{Opening, allow_forwarding, allow_input};
use crate::{
    check::Check,
    facts::{ClosedChain, Firewalls, Hook, Owner},
};
use ipnet::IpNet;

const NAME: &str = "other firewalls";

/// What the other nodes need to reach.
#[derive(Debug, Clone, Copy)]
pub struct Cluster<'a> {
    /// The cluster's TCP port. Managers require it; on workers it lets other nodes fetch images.
    pub port: u16,
    /// The UDP port of VXLAN, or of WireGuard in an encrypted cluster.
    pub data_path_port: u16,
    /// The networks that nodes connect from; empty if unknown.
    pub sources: &'a [IpNet],
}

/// Returns a warning for each chain that drops Shoal's traffic, or one passed check.
pub fn all(firewalls: &Result<Firewalls, String>, cluster: Cluster<'_>) -> Vec<Check> {
    let firewalls = match firewalls {
        Ok(firewalls) => firewalls,
        Err(why) => {
            let remedy = "check with 'nft list ruleset' whether a chain drops forwarded packets";
            return vec![Check::warning(NAME, why, remedy)];
        }
    };
    let mut checks: Vec<Check> = firewalls.closed.iter().filter_map(|chain| closed(chain, cluster)).collect();
    if firewalls.has_legacy_iptables {
        checks.push(Check::warning(
            NAME,
            "legacy iptables rules exist, which nft cannot list; they may drop container traffic",
            "iptables-legacy -I FORWARD -i sh+ -j ACCEPT && iptables-legacy -I FORWARD -o sh+ -j ACCEPT",
        ));
    }
    if checks.is_empty() {
        checks.push(Check::ok(NAME, "none blocks cluster traffic"));
    }
    checks
}

/// Returns `None` for an input chain of an address family that the nodes do not use.
fn closed(chain: &ClosedChain, cluster: Cluster<'_>) -> Option<Check> {
    let ClosedChain { hook, family, table, chain: name, owner } = chain;
    let by = match owner {
        Owner::Docker => "Docker's ",
        Owner::Ufw => "ufw's ",
        Owner::Firewalld => "firewalld's ",
        Owner::Unknown => "",
    };
    let subject = format!("{by}chain {name} in table {family} {table}");
    if *hook == Hook::Forward {
        let found = format!("{subject} drops forwarded packets, including container traffic");
        return Some(Check::warning(NAME, found, allow_forwarding(chain)));
    }
    let openings = openings(family, cluster);
    let next = if cluster.sources.is_empty() {
        format!(
            "check again after nodes have joined, to open {}/udp for their addresses",
            cluster.data_path_port
        )
    } else {
        "repeat the fix for nodes and remote clients in other subnets".to_owned()
    };
    let found = format!("{subject} drops incoming packets, including those from other nodes; {next}");
    (!openings.is_empty()).then(|| Check::warning(NAME, found, allow_input(chain, &openings)))
}

/// The cluster port authenticates its clients. VXLAN does not, so it is never opened to every source.
fn openings(family: &str, cluster: Cluster<'_>) -> Vec<Opening> {
    let cluster_port = |source| Opening { source, protocol: "tcp", port: cluster.port };
    if cluster.sources.is_empty() {
        return vec![cluster_port(None)];
    }
    let other_family = |source: &IpNet| family == if source.addr().is_ipv4() { "ip6" } else { "ip" };
    let sources = cluster.sources.iter().copied().filter(|source| !other_family(source)).map(Some);
    sources
        .flat_map(|source| {
            [cluster_port(source), Opening { source, protocol: "udp", port: cluster.data_path_port }]
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::State;

    const UNKNOWN: Cluster<'static> = Cluster { port: 2377, data_path_port: 4789, sources: &[] };

    fn remedy(owner: Owner, family: &str, hook: Hook, sources: &[&str]) -> String {
        let name = if hook == Hook::Input { "INPUT" } else { "FORWARD" };
        let chain =
            ClosedChain { hook, family: family.into(), table: "filter".into(), chain: name.into(), owner };
        let sources: Vec<IpNet> = sources.iter().map(|source| source.parse().unwrap()).collect();
        let firewalls = Ok(Firewalls { closed: vec![chain], has_legacy_iptables: false });
        all(&firewalls, Cluster { port: 2400, data_path_port: 4789, sources: &sources }).remove(0).remedy
    }

    #[test]
    fn forwarding_is_allowed_for_every_interface_of_ours() {
        let of = |owner, family| remedy(owner, family, Hook::Forward, &[]);
        assert_eq!(of(Owner::Ufw, "ip"), "ufw route allow in on sh+ && ufw route allow out on sh+");
        assert_eq!(
            of(Owner::Firewalld, "inet"),
            "firewall-cmd --permanent --zone=trusted --add-interface=sh+ && firewall-cmd --reload"
        );
        assert_eq!(
            of(Owner::Docker, "ip6"),
            "ip6tables -I DOCKER-USER -i sh+ -j ACCEPT && ip6tables -I DOCKER-USER -o sh+ -j ACCEPT"
        );
        assert!(of(Owner::Unknown, "ip").starts_with("iptables -I FORWARD -i sh+ -j ACCEPT && "));
    }

    #[test]
    fn cluster_ports_are_opened_for_the_nodes_only() {
        let of = |owner, family| remedy(owner, family, Hook::Input, &["10.0.0.0/24"]);
        assert_eq!(
            of(Owner::Ufw, "ip"),
            "ufw allow from 10.0.0.0/24 to any port 2400 proto tcp && \
             ufw allow from 10.0.0.0/24 to any port 4789 proto udp"
        );
        assert!(of(Owner::Firewalld, "inet").ends_with(
            "'rule family=ipv4 source address=10.0.0.0/24 port port=4789 protocol=udp accept' && firewall-cmd --reload"
        ));
        assert!(
            of(Owner::Unknown, "ip")
                .ends_with("iptables -I INPUT -s 10.0.0.0/24 -p udp --dport 4789 -j ACCEPT")
        );
        assert_eq!(of(Owner::Ufw, "ip6"), "");
    }

    #[test]
    fn vxlan_stays_closed_while_the_nodes_are_unknown() {
        assert_eq!(remedy(Owner::Ufw, "ip", Hook::Input, &[]), "ufw allow 2400/tcp");
    }

    #[test]
    fn without_a_closed_chain_the_check_passes() {
        let checks = all(&Ok(Firewalls::default()), UNKNOWN);
        assert_eq!(checks, [Check::ok(NAME, "none blocks cluster traffic")]);
    }

    #[test]
    fn rules_that_cannot_be_seen_are_a_warning() {
        let legacy = all(&Ok(Firewalls { closed: vec![], has_legacy_iptables: true }), UNKNOWN);
        assert_eq!(legacy[0].state, State::Warning);
        assert_eq!(all(&Err("no nft".into()), UNKNOWN)[0].state, State::Warning);
    }
}
