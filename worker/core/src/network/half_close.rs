//! Conntrack timeouts of half-closed TCP connections.
//!
//! By default the kernel drops their entries after one or two minutes of silence, and a later reply is not translated.

use super::guard::Guard;
use super::names::NodeShort;

/// The time for which a half-closed connection may be silent, in seconds. A peer that vanishes leaves its entry for as long.
pub const TIMEOUT_SECONDS: &str = "3600";

/// The sysctls below `net` that get this timeout in Shoal's own namespaces, with the kernel's defaults.
pub const SYSCTLS: [(&str, &str); 2] = [
    ("netfilter/nf_conntrack_tcp_timeout_fin_wait", "120"),
    ("netfilter/nf_conntrack_tcp_timeout_close_wait", "60"),
];

/// The silence after which a half-closed connection no longer keeps a service awake, in seconds. Connection pools often
/// keep sockets that the server has closed.
const ABANDONED_SECONDS: u32 = 60;

/// Returns whether a half-closed connection counts as abandoned, given the time until its entry expires.
pub fn is_abandoned(remaining_seconds: u32) -> bool {
    TIMEOUT_SECONDS.parse().is_ok_and(|timeout: u32| remaining_seconds < timeout - ABANDONED_SECONDS)
}

/// Renders the table that sets the timeout on the host, only for connections to containers. It is a table of its own because
/// the kernel may lack timeout objects. An existing object is kept, since open connections would lose their timeout with it.
pub fn host_table(node: &NodeShort) -> String {
    let (table, groups) = (node.timeouts_table(), Guard::link_groups());
    format!(
        "add table inet {table}
add ct timeout inet {table} half_closed {{ protocol tcp; l3proto inet; policy = {{ fin_wait: {TIMEOUT_SECONDS}, close_wait: {TIMEOUT_SECONDS} }}; }}
add chain inet {table} assign {{ type filter hook postrouting priority filter; policy accept; }}
flush chain inet {table} assign
add rule inet {table} assign ct state new meta l4proto tcp meta oifgroup {groups} ct timeout set \"half_closed\"
"
    )
}

/// Renders the removal of the host's table. Idempotent.
pub fn removal(node: &NodeShort) -> String {
    let table = node.timeouts_table();
    format!("add table inet {table}\ndelete table inet {table}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_half_closed_connection_is_abandoned_after_a_minute_of_silence() {
        assert_eq!([3600, 3540, 3539, 0].map(is_abandoned), [false, false, true, true]);
    }
}
