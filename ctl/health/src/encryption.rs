//! The state of data path encryption, and the `Encryption` check.

use crate::{
    Observed,
    checks::data_path,
    problem::{Check, Harm, Object},
};
use proto::wire::{EncryptionStage, EncryptionStatus};

/// The stages of a switch.
pub const STAGES: [&str; 3] = [
    "stage 1 of 3, connecting the nodes",
    "stage 2 of 3, lowering MTUs",
    "stage 3 of 3, switching the networks",
];

/// Returns the index of the stage in [`STAGES`].
pub fn stage(status: &EncryptionStatus) -> usize {
    match status.stage() {
        EncryptionStage::Unspecified | EncryptionStage::Connecting => 0,
        EncryptionStage::LoweringMtu => 1,
        EncryptionStage::On => 2,
    }
}

/// Returns the reasons why a switch or a key rotation is not complete.
pub fn obstacles(status: &EncryptionStatus) -> impl Iterator<Item = &str> {
    status.waiting.iter().map(String::as_str).take(status.obstacles() as usize)
}

/// Describes the state for `info` and `status`.
pub fn summary(status: &EncryptionStatus) -> String {
    match status.stage() {
        EncryptionStage::On => format!("on ({})", tunnel(status)),
        _ => STAGES[stage(status)].to_owned(),
    }
}

/// Describes the port and MTU of the tunnels.
pub fn tunnel(status: &EncryptionStatus) -> String {
    let mtu = if status.mtu == 0 { String::new() } else { format!(", MTU {}", status.mtu) };
    format!("WireGuard on UDP port {}{mtu}", status.port)
}

/// Checks that no node delays a switch or a key rotation, and that the tunnels carry traffic.
pub(crate) fn check(observed: &Observed) -> Option<Check> {
    let object = Object::cluster("WireGuard", "nodes");
    if observed.needs_encryption_choice && observed.nodes.len() > 1 {
        let reason = "is off, so traffic between nodes is in clear; --encrypt=false keeps it so".to_owned();
        let problem = object.problem(Harm::Risk, reason, "shoal swarm update --encrypt");
        return Some(Check::new("off".to_owned(), vec![problem]));
    }
    let status = observed.encryption.as_ref()?;
    let problems = obstacles(status).map(|line| object.problem(Harm::Risk, line.to_owned(), "shoal info"));
    let tunnels = if observed.is_encrypted() { data_path::problems(observed) } else { Vec::new() };
    Some(Check::new(summary(status), problems.chain(tunnels).collect()))
}
