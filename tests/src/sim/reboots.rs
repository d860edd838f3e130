//! Hosts reboot at the leader's order or at a user's, and hand their work over first.

use super::{happening::Happening, network::HostNo, requests::Request, world::World};
use crate::invariants::Broken;
use manager_core::reboots;
use std::time::Duration;

/// The reason for a host's shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shutdown {
    /// A user ran `reboot`.
    ByHand,
    /// The leader ordered it.
    Ordered,
}

impl World {
    /// Begins the shutdown of the hosts that have an order, and checks that at most one is away for that reason.
    pub(super) fn obey_reboot_orders(&mut self) {
        if self.quiet {
            return;
        }
        self.after(Duration::from_secs(1), Happening::ObeyRebootOrders);
        for host in 0..self.hosts.len() {
            if reboots::ordered(&self.group.state, self.hosts[host].id)
                == Some(&self.hosts[host].boot.to_string())
            {
                self.shut_down(host, Shutdown::Ordered);
            }
        }
        let members = self.hosts.iter().filter(|host| self.group.state.node(host.id).is_some());
        let away =
            Vec::from_iter(members.filter(|it| it.shutdown == Some(Shutdown::Ordered)).map(|it| &it.name));
        if away.len() > 1 {
            let what = format!("{away:?} are all away at the leader's order");
            self.must(Err(Broken::new("one_node_reboots_at_a_time", what)));
        }
    }

    /// Begins a host's handover, and schedules its end.
    pub(super) fn shut_down(&mut self, host: HostNo, reason: Shutdown) {
        let machine = &mut self.hosts[host];
        if machine.daemon.is_none() || machine.shutdown.is_some() {
            return;
        }
        machine.shutdown = Some(reason);
        let (id, boot) = (machine.id, machine.boot);
        self.ask(Request::HandOver(id, boot));
        let handover = self.rng.millis(500, 15_000);
        self.after(handover, Happening::Halt { host, boot });
    }

    /// Ends a shutdown, unless the host has lost power meanwhile.
    pub(super) fn halt(&mut self, host: HostNo, boot: u64) {
        if self.hosts[host].boot == boot && self.hosts[host].power {
            self.cut_power(host);
            let off = self.rng.millis(1_000, 10_000);
            self.after(off, Happening::PowerOn { host });
        }
    }
}
