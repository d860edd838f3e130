//! Conversion of the data path's settings, of the state of encryption and of nodes' WireGuard devices.

#[cfg(test)]
mod tests;
mod update;

use super::{
    error::{WireError, known, well_formed},
    task::shortened,
};
use crate::{
    model::{
        DataPathSpec, Encryption, EncryptionStage, NodeTunnel, Problems, TunnelDevice, TunnelKey,
        TunnelReport,
        data_path::{DATA_PATH_PORT, TUNNEL_INDEX_MAX, path_mtu_min},
        field_path::{self as field, Field},
    },
    wire,
};

/// The lowest data path port, as in Docker.
const PORT_MIN: u16 = 1024;

impl From<&DataPathSpec> for wire::DataPathSpec {
    fn from(spec: &DataPathSpec) -> Self {
        wire::DataPathSpec {
            port: spec.port.into(),
            encrypted: spec.encrypted,
            wireguard_port: spec.wireguard_port.map_or(0, u32::from),
            key_epoch: spec.key_epoch,
            is_encryption_declined: spec.is_encryption_declined,
            mtu: Some(spec.mtu.map_or(0, u32::from)),
        }
    }
}

impl TryFrom<wire::DataPathSpec> for DataPathSpec {
    type Error = Problems;

    fn try_from(wire: wire::DataPathSpec) -> Result<Self, Problems> {
        let mut problems = Problems::default();
        let spec = read(wire, &mut problems);
        problems.finish(spec)
    }
}

/// Reads the settings, and adds every problem.
pub(super) fn read(wire: wire::DataPathSpec, problems: &mut Problems) -> DataPathSpec {
    let mut in_range = |option: Field, number: u32, lowest: u16| {
        let value = u16::try_from(number).ok().filter(|&value| value >= lowest);
        if value.is_none() && number != 0 {
            problems.add(option, format!("{number} is out of range: use {lowest} to 65535"));
        }
        value
    };
    DataPathSpec {
        port: in_range(field::DATA_PATH_PORT, wire.port, PORT_MIN).unwrap_or(DATA_PATH_PORT),
        encrypted: wire.encrypted,
        wireguard_port: in_range(field::WIREGUARD_PORT, wire.wireguard_port, 1),
        key_epoch: wire.key_epoch,
        is_encryption_declined: wire.is_encryption_declined,
        mtu: in_range(field::DATA_PATH_MTU, wire.mtu(), path_mtu_min(wire.encrypted, false)),
    }
}

impl From<EncryptionStage> for wire::EncryptionStage {
    fn from(stage: EncryptionStage) -> Self {
        match stage {
            EncryptionStage::Connecting => wire::EncryptionStage::Connecting,
            EncryptionStage::LoweringMtu => wire::EncryptionStage::LoweringMtu,
            EncryptionStage::On => wire::EncryptionStage::On,
        }
    }
}

impl From<&Encryption> for wire::EncryptionStatus {
    /// Leaves `waiting`, `obstacles` and `stale_keys` empty: the leader fills them in.
    fn from(encryption: &Encryption) -> Self {
        wire::EncryptionStatus {
            stage: wire::EncryptionStage::from(encryption.stage).into(),
            port: encryption.port.into(),
            mtu: encryption.mtu.map_or(0, u32::from),
            since: encryption.since.0,
            waiting: Vec::new(),
            stale_keys: 0,
            obstacles: None,
        }
    }
}

impl From<&NodeTunnel> for wire::NodeTunnel {
    fn from(tunnel: &NodeTunnel) -> Self {
        let TunnelDevice { key, userspace, mtu, key_epoch } = tunnel.device;
        wire::NodeTunnel {
            index: tunnel.index,
            public: key.0.to_vec(),
            userspace,
            mtu: mtu.into(),
            key_epoch,
        }
    }
}

impl TryFrom<wire::NodeTunnel> for NodeTunnel {
    type Error = WireError;

    fn try_from(wire: wire::NodeTunnel) -> Result<Self, WireError> {
        Ok(NodeTunnel { index: index(wire.index)?, device: device(wire)? })
    }
}

impl From<&TunnelReport> for wire::TunnelReport {
    fn from(report: &TunnelReport) -> Self {
        wire::TunnelReport {
            tunnel: report.device.map(|device| (&NodeTunnel { index: 0, device }).into()),
            error: report.error.clone().unwrap_or_default(),
            stage: report
                .stage
                .map_or(wire::EncryptionStage::Unspecified, wire::EncryptionStage::from)
                .into(),
            mtu: report.mtu.map_or(0, u32::from),
            connected: report.connected.iter().map(ToString::to_string).collect(),
        }
    }
}

impl TryFrom<wire::TunnelReport> for TunnelReport {
    type Error = WireError;

    fn try_from(wire: wire::TunnelReport) -> Result<Self, WireError> {
        let connected = wire.connected.iter().map(|id| well_formed("connected", id.parse()));
        Ok(TunnelReport {
            device: wire.tunnel.map(device).transpose()?,
            error: Some(shortened(wire.error)).filter(|error| !error.is_empty()),
            stage: stage(wire.stage)?,
            mtu: optional_u16("mtu", wire.mtu)?,
            connected: connected.collect::<Result<_, _>>()?,
        })
    }
}

fn device(wire: wire::NodeTunnel) -> Result<TunnelDevice, WireError> {
    Ok(TunnelDevice {
        key: key(&wire.public)?,
        userspace: wire.userspace,
        mtu: required_u16("mtu", wire.mtu)?,
        key_epoch: wire.key_epoch,
    })
}

/// Reads a public key. WireGuard uses all zeros for an unset key.
fn key(bytes: &[u8]) -> Result<TunnelKey, WireError> {
    let key: [u8; 32] = well_formed("public", bytes.try_into())?;
    if key == [0; 32] { Err(WireError::Missing { field: "public" }) } else { Ok(TunnelKey(key)) }
}

fn index(index: u32) -> Result<u32, WireError> {
    if (1..=TUNNEL_INDEX_MAX).contains(&index) {
        return Ok(index);
    }
    Err(WireError::Malformed {
        field: "index",
        source: "it is outside the subnet of tunnel addresses".into(),
    })
}

fn stage(number: i32) -> Result<Option<EncryptionStage>, WireError> {
    Ok(match known("stage", number)? {
        wire::EncryptionStage::Unspecified => None,
        wire::EncryptionStage::Connecting => Some(EncryptionStage::Connecting),
        wire::EncryptionStage::LoweringMtu => Some(EncryptionStage::LoweringMtu),
        wire::EncryptionStage::On => Some(EncryptionStage::On),
    })
}

/// Reads a port or MTU that is unset if zero.
fn optional_u16(field: &'static str, number: u32) -> Result<Option<u16>, WireError> {
    Ok(Some(well_formed(field, u16::try_from(number))?).filter(|&number| number != 0))
}

fn required_u16(field: &'static str, number: u32) -> Result<u16, WireError> {
    optional_u16(field, number)?.ok_or(WireError::Missing { field })
}
