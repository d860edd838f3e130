//! Kernel settings that the daemon leaves alone and that may be in its way.

use crate::{check::Check, facts::Settings};

/// Judges each setting. Forwarding is not among them: the daemon sees to it.
pub fn all(settings: &Settings) -> [Check; 2] {
    [rp_filter(settings), bridge_calls(settings)]
}

fn rp_filter(settings: &Settings) -> Check {
    const NAME: &str = "rp_filter";
    match settings.rp_filter {
        // The kernel uses the higher of the global value and the interface's.
        Some(all) if all == 1 || (all == 0 && settings.has_strict_gateway) => Check::warning(
            NAME,
            "strict: on a host with several gateways, requests to published ports may be dropped",
            persist("rp-filter", &["net.ipv4.conf.all.rp_filter=2"]),
        ),
        Some(2) => Check::ok(NAME, "loose"),
        Some(_) => Check::ok(NAME, "off"),
        None => Check::ok(NAME, "not available in this kernel"),
    }
}

fn bridge_calls(settings: &Settings) -> Check {
    const NAME: &str = "br_netfilter";
    if settings.bridge_calls_iptables.is_none_or(|value| value == 0) {
        return Check::ok(NAME, "off");
    }
    if !settings.has_bridge {
        return Check::ok(NAME, "on, and there is no bridge");
    }
    if settings.is_router {
        return Check::ok(NAME, "on, and so is forwarding");
    }
    let found = "on while IP forwarding is off: traffic across this host's bridges will be dropped, because a node \
     that enables forwarding drops forwarded traffic other than its own";
    let off = ["net.bridge.bridge-nf-call-iptables=0", "net.bridge.bridge-nf-call-ip6tables=0"];
    Check::warning(NAME, found, persist("bridge", &off))
}

/// Returns a command that applies sysctls now and at every boot.
fn persist(topic: &str, assignments: &[&str]) -> String {
    let file = format!("/etc/sysctl.d/99-shoal-{topic}.conf");
    format!("printf '%s\\n' {} > {file} && sysctl -p {file}", assignments.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::State;

    #[test]
    fn only_a_strict_reverse_path_filter_is_a_warning() {
        let of = |rp_filter| all(&Settings { rp_filter, ..Settings::default() })[0].state;
        let states = [None, Some(0), Some(1), Some(2)].map(of);
        assert_eq!(states, [State::Ok, State::Ok, State::Warning, State::Ok]);
        let multihomed = |rp_filter| {
            all(&Settings { rp_filter, has_strict_gateway: true, ..Settings::default() })[0].state
        };
        assert_eq!([Some(0), Some(2)].map(multihomed), [State::Warning, State::Ok]);
    }

    #[test]
    fn bridges_are_cut_off_only_where_the_daemon_switches_forwarding_on() {
        let of = |bridge_calls_iptables, forwarding: u32, has_bridge| {
            let is_router = forwarding == 1;
            all(&Settings { is_router, bridge_calls_iptables, has_bridge, ..Settings::default() })[1].state
        };
        assert_eq!(of(Some(1), 0, true), State::Warning);
        let fine = [of(Some(1), 1, true), of(Some(1), 0, false), of(Some(0), 0, true), of(None, 0, true)];
        assert_eq!(fine, [State::Ok; 4]);
    }
}
