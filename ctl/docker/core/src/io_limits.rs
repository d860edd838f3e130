//! What a container may do with its node's disks, in docker's names. Services of docker's own have no such limits.

use proto::wire::{
    self,
    io_limits::{DeviceRate, device_rate::Kind},
};
use serde::{Deserialize, Serialize};

/// What a container may do with disks; what is as for any container is left out.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct IoLimits {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    pub(crate) blkio_weight: u32,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    pub(crate) blkio_device_read_bps: Vec<Rate>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    pub(crate) blkio_device_write_bps: Vec<Rate>,
    #[serde(rename = "BlkioDeviceReadIOps", skip_serializing_if = "crate::omit::empty")]
    pub(crate) blkio_device_read_iops: Vec<Rate>,
    #[serde(rename = "BlkioDeviceWriteIOps", skip_serializing_if = "crate::omit::empty")]
    pub(crate) blkio_device_write_iops: Vec<Rate>,
}

/// A rate limit on one block device, per second.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Rate {
    path: String,
    rate: u64,
}

impl From<Option<wire::IoLimits>> for IoLimits {
    fn from(limits: Option<wire::IoLimits>) -> Self {
        let limits = limits.unwrap_or_default();
        let of = |kind: Kind| {
            let rates = limits.rates.iter().filter(|rate| rate.kind() == kind);
            rates.map(|rate| Rate { path: rate.device.clone(), rate: rate.per_second }).collect()
        };
        IoLimits {
            blkio_weight: limits.weight,
            blkio_device_read_bps: of(Kind::ReadBytes),
            blkio_device_write_bps: of(Kind::WriteBytes),
            blkio_device_read_iops: of(Kind::ReadOperations),
            blkio_device_write_iops: of(Kind::WriteOperations),
        }
    }
}

impl IoLimits {
    /// Reads them; nothing, if there are none.
    pub fn into_wire(self) -> Option<wire::IoLimits> {
        let lists = [
            (Kind::ReadBytes, self.blkio_device_read_bps),
            (Kind::WriteBytes, self.blkio_device_write_bps),
            (Kind::ReadOperations, self.blkio_device_read_iops),
            (Kind::WriteOperations, self.blkio_device_write_iops),
        ];
        let rates = lists.into_iter().flat_map(|(kind, rates)| {
            let rate =
                move |Rate { path, rate }| DeviceRate { kind: kind.into(), device: path, per_second: rate };
            rates.into_iter().map(rate)
        });
        let limits = wire::IoLimits { weight: self.blkio_weight, rates: rates.collect() };
        (limits != wire::IoLimits::default()).then_some(limits)
    }
}
