//! Decides which of the host's forwarding sysctls Shoal changes, and which forwarded packets it drops.
//!
//! Shoal forwards its own traffic. Any other packet is forwarded exactly if it would be without Shoal. The kernel treats
//! every value but 0 as enabled, so Shoal writes [`OWN`] where other programs write 1. The sysctls themselves thus record
//! who enabled forwarding, across daemon restarts and for all daemons on a host.
//!
//! IPv4 is enabled per interface, and `ip_forward` is left alone. IPv6 has no such setting before Linux 6.17, so its global
//! switch is used.

use std::collections::{BTreeMap, BTreeSet};

use super::guard::Guard;

pub use proto::host_interfaces::OWN_SYSCTL_VALUE as OWN;

/// The global IPv4 switch, below `/proc/sys/net`. Changing it overwrites the setting of every interface.
pub const GLOBAL_IPV4: &str = "ipv4/ip_forward";

/// The global IPv6 switch, below `/proc/sys/net`.
pub const GLOBAL_IPV6: &str = "ipv6/conf/all/forwarding";

/// The state of one forwarding sysctl.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Switch {
    /// Disabled.
    Off,
    /// Enabled by Shoal only.
    Own,
    /// Enabled by the administrator or another program.
    Foreign,
}

impl Switch {
    /// Interprets the content of a sysctl file.
    pub fn of(value: &str) -> Self {
        match value.trim() {
            "0" => Self::Off,
            OWN => Self::Own,
            _ => Self::Foreign,
        }
    }
}

/// The forwarding sysctls of one address family.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Switches {
    /// The global switch.
    pub global: Switch,
    /// The switches by interface name; `default` is inherited by new interfaces. Irrelevant if `global` is foreign.
    pub interfaces: BTreeMap<String, Switch>,
}

impl Switches {
    /// Returns the interfaces for which another program enabled forwarding individually.
    pub fn foreign_interfaces(&self) -> impl Iterator<Item = &str> {
        self.interfaces_in(Switch::Foreign)
    }

    fn is_guarded(&self) -> bool {
        self.global != Switch::Foreign
    }

    fn interfaces_in(&self, state: Switch) -> impl Iterator<Item = &str> {
        let matching =
            self.interfaces.iter().filter(move |(_, switch)| self.is_guarded() && **switch == state);
        matching.map(|(name, _)| name.as_str())
    }
}

/// The forwarding sysctls of a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostForwarding {
    /// `ip_forward`, and `forwarding` of each interface.
    pub ipv4: Switches,
    /// `all/forwarding`, and `force_forwarding` of each interface; `None` on a kernel without IPv6.
    pub ipv6: Option<Switches>,
}

impl HostForwarding {
    /// Returns the families in which foreign traffic must be dropped.
    pub fn guard(&self) -> Guard {
        Guard { ipv4: self.ipv4.is_guarded(), ipv6: self.ipv6.as_ref().is_some_and(Switches::is_guarded) }
    }

    /// Returns the sysctls to set to [`OWN`] once the guard is loaded.
    pub fn to_enable(&self) -> Vec<String> {
        self.keys_in(Switch::Off)
    }

    /// Returns the sysctls to reset to 0 when the last daemon removes its network.
    pub fn to_disable(&self) -> Vec<String> {
        let global = (self.ipv4.global == Switch::Own).then(|| GLOBAL_IPV4.to_owned());
        self.keys_in(Switch::Own).into_iter().chain(global).collect()
    }

    fn keys_in(&self, state: Switch) -> Vec<String> {
        let ipv4 = self.ipv4.interfaces_in(state).map(|name| format!("ipv4/conf/{name}/forwarding"));
        let ipv6 = self.ipv6.iter().filter(|ipv6| ipv6.global == state).map(|_| GLOBAL_IPV6.to_owned());
        ipv4.chain(ipv6).collect()
    }
}

/// Indexes of the interfaces whose incoming packets the guard lets through.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Exempt {
    /// For IPv4.
    pub ipv4: BTreeSet<u32>,
    /// For IPv6.
    pub ipv6: BTreeSet<u32>,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a host with the values of `ip_forward`, `default`, `eth0` and the IPv6 switch.
    fn host([ipv4, default, eth0, ipv6]: [&str; 4]) -> HostForwarding {
        let interfaces = [("default", default), ("eth0", eth0)];
        let interfaces = interfaces.map(|(name, value)| (name.to_owned(), Switch::of(value))).into();
        HostForwarding {
            ipv4: Switches { global: Switch::of(ipv4), interfaces },
            ipv6: Some(Switches { global: Switch::of(ipv6), interfaces: BTreeMap::new() }),
        }
    }

    #[test]
    fn ipv4_is_enabled_per_interface_and_disabled_again() {
        let keys = ["ipv4/conf/default/forwarding", "ipv4/conf/eth0/forwarding", GLOBAL_IPV6];
        let (before, after) = (host(["0\n"; 4]), host(["0", "3", "3", "3\n"]));
        assert_eq!(before.to_enable(), keys);
        assert_eq!(after.to_disable(), keys);
        assert!(before.to_disable().is_empty() && after.to_enable().is_empty());
        assert_eq!([before.guard(), after.guard()], [Guard { ipv4: true, ipv6: true }; 2]);
    }

    #[test]
    fn a_foreign_global_switch_leaves_every_interface_alone() {
        let router = host(["1", "3", "0", "2"]);
        assert_eq!(router.guard(), Guard::default());
        assert!(router.to_enable().is_empty() && router.to_disable().is_empty());
    }

    #[test]
    fn an_interface_that_another_program_enabled_is_exempt_and_stays_enabled() {
        let vpn = host(["0", "3", "1", "1"]);
        assert_eq!(vpn.guard(), Guard { ipv4: true, ipv6: false });
        assert_eq!(vpn.ipv4.foreign_interfaces().collect::<Vec<_>>(), ["eth0"]);
        assert_eq!(vpn.to_disable(), ["ipv4/conf/default/forwarding"]);
    }

    #[test]
    fn a_global_switch_taken_over_from_an_older_version_is_guarded_and_disabled() {
        let upgraded = host(["3"; 4]);
        assert!(upgraded.guard().ipv4 && upgraded.to_disable().contains(&GLOBAL_IPV4.to_owned()));
    }
}
