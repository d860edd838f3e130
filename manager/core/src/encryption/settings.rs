//! The data path settings of a new or updated cluster, and the nodes that they admit.

use crate::{
    networks::data_path,
    state::{State, invariants::ports},
};
use proto::model::{
    Cluster, DataPathSpec, Encryption, EncryptionStage, PortProtocol, Timestamp,
    data_path::{WIREGUARD_PORT, path_mtu_min},
};
use std::num::NonZeroU16;

/// Error for data path settings that cannot be applied, and for a node that does not support them.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DataPathError {
    /// The path MTU leaves containers less than 1280 bytes.
    #[error("--data-path-mtu: {mtu} leaves containers less than 1280 bytes over IPv6: use at least {min}")]
    MtuTooSmall {
        /// The requested MTU, in bytes.
        mtu: u16,
        /// The minimum, in bytes.
        min: u16,
    },
    /// The VXLAN port differs from the one at init.
    #[error("cannot change the data path port of a running cluster: it is {0}/udp")]
    PortFixed(u16),
    /// The WireGuard port differs from the one that nodes rely on.
    #[error(
        "cannot change the WireGuard port {0}/udp while it is in use: turn encryption off first with \
         `shoal swarm update --encrypt=false`"
    )]
    WireguardPortFixed(u16),
    /// WireGuard and VXLAN would need the same port during the switch.
    #[error(
        "cannot use port {0}/udp for WireGuard: VXLAN needs it until the switch is complete; choose another \
         port with --wireguard-port"
    )]
    PortOfVxlan(u16),
    /// A service publishes the WireGuard port.
    #[error(
        "cannot use port {port}/udp for WireGuard: service `{service}` publishes it; choose another port with \
         --wireguard-port"
    )]
    PortPublished {
        /// The port.
        port: u16,
        /// The service's name.
        service: String,
    },
    /// The named network was created with `-o encrypted`.
    #[error("cannot turn encryption off: network `{0}` requires it (-o encrypted); remove the network first")]
    RequiredByNetwork(String),
    /// A key rotation was requested without encryption.
    #[error(
        "cannot rotate the WireGuard keys: encryption is off; turn it on with `shoal swarm update --encrypt`"
    )]
    NoKeys,
    /// A joining node cannot run WireGuard, for the reason that it reported.
    #[error("the cluster requires encryption: {0}")]
    CannotEncrypt(String),
}

/// Returns the encryption state of a new cluster. VXLAN never runs on its hosts, so WireGuard defaults to the data path port.
pub fn at_init(spec: &DataPathSpec, now: Timestamp) -> Option<Encryption> {
    let port = spec.wireguard_port.unwrap_or(spec.port);
    spec.encrypted.then_some(Encryption { stage: EncryptionStage::On, port, mtu: None, since: now })
}

/// Checks the data path settings of an updated cluster against the state, and returns it with the resulting encryption state.
pub fn apply_settings(state: &State, mut changed: Cluster, now: Timestamp) -> Result<Cluster, DataPathError> {
    let before = state.cluster().map(|cluster| cluster.spec.data_path).unwrap_or_default();
    let rotates = changed.spec.data_path.key_epoch > before.key_epoch;
    changed.spec.data_path.key_epoch =
        if rotates { next_key_epoch(before.key_epoch, now) } else { before.key_epoch };
    let path = &mut changed.spec.data_path;
    let was_chosen = before.is_encryption_declined || before.encrypted;
    path.is_encryption_declined =
        state.has_private_defaults() && !path.encrypted && (path.is_encryption_declined || was_chosen);
    let wanted = changed.spec.data_path;
    if wanted == before {
        return Ok(changed);
    }
    if wanted.port != before.port {
        return Err(DataPathError::PortFixed(before.port));
    }
    check_mtu(state, wanted)?;
    changed.encryption = match changed.encryption {
        _ if !wanted.encrypted && rotates => return Err(DataPathError::NoKeys),
        _ if !wanted.encrypted => {
            check_not_required(state)?;
            None
        }
        None => Some(connecting(state, &wanted, now)?),
        Some(present) if wanted.wireguard_port.is_none_or(|port| port == present.port) => Some(present),
        // No traffic depends on the port yet, and a blocked port is the usual reason for a switch to wait.
        Some(present) if present.stage == EncryptionStage::Connecting => {
            Some(connecting(state, &wanted, now)?)
        }
        Some(present) => return Err(DataPathError::WireguardPortFixed(present.port)),
    };
    Ok(changed)
}

/// Returns whether the traffic of an upgraded cluster is in clear, and no user has chosen that.
pub fn needs_choice(state: &State) -> bool {
    let path = state.cluster().map(|it| it.spec.data_path);
    state.has_private_defaults() && path.is_some_and(|it| !it.encrypted && !it.is_encryption_declined)
}

/// Rejects a joining node that could not use the data path. `encryption_error` is empty if the node can run WireGuard.
pub fn check_join(cluster: &Cluster, encryption_error: &str) -> Result<(), DataPathError> {
    if cluster.encryption.is_some() && !encryption_error.is_empty() {
        return Err(DataPathError::CannotEncrypt(encryption_error.to_owned()));
    }
    Ok(())
}

/// Returns the epoch of a new key rotation. It is the time, because after a restore from a backup nodes can have keys of epochs
/// that the state has never seen.
pub(crate) fn next_key_epoch(present: u64, now: Timestamp) -> u64 {
    present.saturating_add(1).max(u64::try_from(now.0).unwrap_or(0))
}

fn check_mtu(state: &State, wanted: DataPathSpec) -> Result<(), DataPathError> {
    let Some(mtu) = wanted.mtu else { return Ok(()) };
    let has_ipv6 = state.nodes().filter_map(|node| data_path(node)).any(|addr| addr.is_ipv6());
    let min = path_mtu_min(wanted.encrypted, has_ipv6);
    if mtu < min { Err(DataPathError::MtuTooSmall { mtu, min }) } else { Ok(()) }
}

fn check_not_required(state: &State) -> Result<(), DataPathError> {
    match state.networks().find(|network| network.spec.encrypted) {
        Some(network) => Err(DataPathError::RequiredByNetwork(network.spec.name.to_string())),
        None => Ok(()),
    }
}

/// Returns the first stage of a switch, if its port is free.
fn connecting(state: &State, spec: &DataPathSpec, now: Timestamp) -> Result<Encryption, DataPathError> {
    let port = spec.wireguard_port.unwrap_or(WIREGUARD_PORT);
    if port == spec.port {
        return Err(DataPathError::PortOfVxlan(port));
    }
    let udp = NonZeroU16::new(port).map(|number| ports::PortNumber { protocol: PortProtocol::Udp, number });
    match udp.and_then(|udp| state.services().find(|service| ports::holds(service, udp))) {
        Some(holder) => Err(DataPathError::PortPublished { port, service: holder.spec.name.to_string() }),
        None => Ok(Encryption { stage: EncryptionStage::Connecting, port, mtu: None, since: now }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestHarness;

    #[test]
    fn traffic_in_clear_needs_a_choice_once_the_upgrade_is_final() {
        let mut harness = TestHarness::new();
        assert!(needs_choice(&harness.state));
        let update = |harness: &mut TestHarness, is_declined| {
            let mut cluster = Cluster::clone(harness.state.cluster().unwrap());
            cluster.spec.data_path.is_encryption_declined = is_declined;
            let path = apply_settings(&harness.state, cluster, harness.now).unwrap().spec.data_path;
            harness.edit_cluster(|it| it.spec.data_path = path);
            path.is_encryption_declined
        };
        // A later client that does not know the field keeps the choice.
        assert!(update(&mut harness, true) && update(&mut harness, false) && !needs_choice(&harness.state));
        let mut older = TestHarness::new();
        older.edit_cluster(|it| it.feature_level = 14);
        assert!(!update(&mut older, true) && !needs_choice(&older.state));
    }
}
