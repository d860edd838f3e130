//! Routes replies from published ports by the host's policy rules, like replies from the host's own sockets.
//!
//! NAT restores a reply's source address only after routing. A rule such as `from 203.0.113.1 lookup 7` would thus see the
//! sandbox's address, and the reply would leave by the wrong interface. These chains restore the address before routing.

use std::net::IpAddr;

use ipnet::IpNet;

use super::bridge::family;
use super::guard::Guard;
use super::nft_table::Table;
use super::uplink::UplinkAddresses;

/// Conntrack mark of connections whose replies are routed by the address that the client connected to. A connection that
/// another program has marked keeps its mark, and that program's routing.
const MARK: u32 = 0x1000_0000;

/// Returns a rule, to run before DNAT, that marks connections to a `published` port that arrive on the interface that has
/// their destination address. Other clients, such as those on a local bridge, are reached without policy rules.
pub(super) fn mark_rule(published: &str) -> String {
    format!("{published} ct mark 0 fib daddr . iif type local ct mark set {MARK:#x}")
}

/// Adds the chains for the sandbox behind `link`.
pub(super) fn add_chains(table: &mut Table, link: &str, addresses: UplinkAddresses, ipv6: bool) {
    let mut paths = vec![(link, addresses.host_ipv4().into(), addresses.sandbox_ipv4().to_string())];
    if ipv6 {
        paths.push((link, addresses.host_ipv6().into(), addresses.sandbox_ipv6().to_string()));
    }
    add(table, "", "", paths);
}

/// Adds the chains for ports that are translated to containers' addresses. A path is a link, the host's address on it, and the
/// subnet behind it.
pub(super) fn add_direct_chains(table: &mut Table, paths: &[(String, IpAddr, IpNet)]) {
    let paths = paths.iter().map(|(link, host, subnet)| (link.as_str(), *host, subnet.to_string()));
    add(table, "direct_", &format!("iifgroup != {} ct status dnat ", Guard::link_groups()), paths.collect());
}

fn add(table: &mut Table, prefix: &str, condition: &str, paths: Vec<(&str, IpAddr, String)>) {
    let (mut replies, mut errors) = (Vec::new(), Vec::new());
    for (link, host, target) in paths {
        let ip = family(host);
        // Covers addresses on a loopback or dummy interface: the default route to the client leads elsewhere.
        replies.push(format!(
            "{condition}{ip} daddr {target} ct state new ct mark 0 fib saddr . iif oif missing ct mark set {MARK:#x}"
        ));
        replies.push(format!(
            "iifname {link:?} ct mark {MARK:#x} ct direction reply {ip} saddr set ct original {ip} daddr"
        ));
        // The host's own ICMP errors about a reply, such as "packet too big", must not match the policy rule.
        errors.push(format!(
            "ct mark {MARK:#x} ct state related ct direction original ct reply {ip} saddr {target} {ip} saddr set {host}"
        ));
    }
    // Runs after other programs' reverse path filters, which would drop a packet with one of the host's addresses.
    table.chain(
        &format!("{prefix}reply_source"),
        Some("type filter hook prerouting priority 1000; policy accept;"),
        &replies,
    );
    table.chain(
        &format!("{prefix}error_source"),
        Some("type filter hook output priority mangle; policy accept;"),
        &errors,
    );
}
