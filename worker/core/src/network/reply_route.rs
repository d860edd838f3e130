//! Routes replies from published ports by the host's policy rules, like replies from the host's own sockets.
//!
//! NAT restores a reply's source address only after routing. A rule such as `from 203.0.113.1 lookup 7` would thus see the
//! sandbox's address, and the reply would leave by the wrong interface. These chains restore the address before routing.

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
    let mut families = vec![("ip", addresses.host_ipv4().to_string(), addresses.sandbox_ipv4().to_string())];
    if ipv6 {
        families.push(("ip6", addresses.host_ipv6().to_string(), addresses.sandbox_ipv6().to_string()));
    }
    let (mut replies, mut errors) = (Vec::new(), Vec::new());
    for (ip, host, sandbox) in families {
        // Covers addresses on a loopback or dummy interface: the default route to the client leads elsewhere.
        replies.push(format!(
            "{ip} daddr {sandbox} ct state new ct mark 0 fib saddr . iif oif missing ct mark set {MARK:#x}"
        ));
        replies.push(format!(
            "iifname {link:?} ct mark {MARK:#x} ct direction reply {ip} saddr set ct original {ip} daddr"
        ));
        // The host's own ICMP errors about a reply, such as "packet too big", must not match the policy rule.
        errors.push(format!(
            "ct mark {MARK:#x} ct state related ct direction original ct reply {ip} saddr {sandbox} {ip} saddr set {host}"
        ));
    }
    // Runs after other programs' reverse path filters, which would drop a packet with one of the host's addresses.
    table.chain("reply_source", Some("type filter hook prerouting priority 1000; policy accept;"), &replies);
    table.chain("error_source", Some("type filter hook output priority mangle; policy accept;"), &errors);
}
