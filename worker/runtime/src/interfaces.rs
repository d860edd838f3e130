//! What went through the interfaces of a container, by the table that the kernel shows its processes.

use procfs::{net::DeviceStatus, process::Process};

/// What went through one interface.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct InterfaceUsage {
    /// Its name in the container.
    pub name: String,
    /// What came in.
    pub received: Traffic,
    /// What went out.
    pub sent: Traffic,
}

/// One direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Traffic {
    /// Bytes.
    pub bytes: u64,
    /// Packets.
    pub packets: u64,
    /// Packets that were damaged or could not be sent.
    pub errors: u64,
    /// Packets that were dropped.
    pub dropped: u64,
}

/// Returns the interfaces of a process's network namespace by name, except loopback.
pub(crate) fn of_process(pid: u32) -> Vec<InterfaceUsage> {
    let devices =
        Process::new(pid.cast_signed()).and_then(|process| process.dev_status()).unwrap_or_default();
    let usage = |it: DeviceStatus| InterfaceUsage {
        received: Traffic {
            bytes: it.recv_bytes,
            packets: it.recv_packets,
            errors: it.recv_errs,
            dropped: it.recv_drop,
        },
        sent: Traffic {
            bytes: it.sent_bytes,
            packets: it.sent_packets,
            errors: it.sent_errs,
            dropped: it.sent_drop,
        },
        name: it.name,
    };
    let mut interfaces: Vec<_> =
        devices.into_values().filter(|device| device.name != "lo").map(usage).collect();
    interfaces.sort_by(|a, b| a.name.cmp(&b.name));
    interfaces
}
