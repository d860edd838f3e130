//! `blkio_config`: what a service may do with disks.

use super::{KernelOption, kernel_options};
use crate::{fields::Fields, place::At};
use proto::model::RateKind;

/// What a service may do with disks.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Disks {
    /// Its share of a busy disk.
    pub weight: Option<At<i128>>,
    /// The rate limits.
    pub rates: Vec<DiskRate>,
    /// The entries of `weight_device`.
    pub device_weights: Vec<At<KernelOption>>,
}

/// A rate limit for one disk.
#[derive(Debug, Clone, PartialEq)]
pub struct DiskRate {
    /// The limited quantity.
    pub kind: RateKind,
    /// The device.
    pub path: At<String>,
    /// The limit per second.
    pub rate: At<String>,
}

const RATES: [(&str, RateKind); 4] = [
    ("device_read_bps", RateKind::ReadBytes),
    ("device_write_bps", RateKind::WriteBytes),
    ("device_read_iops", RateKind::ReadOperations),
    ("device_write_iops", RateKind::WriteOperations),
];

/// Reads what the service says of disks.
pub(super) fn read(service: &Fields) -> Disks {
    let Some(fields) = service.fields("blkio_config") else { return Disks::default() };
    let mut rates = Vec::new();
    for (key, kind) in RATES {
        rates.extend(fields.list(key).into_iter().filter_map(|entry| rate(kind, entry)));
    }
    let disks = Disks {
        weight: fields.number("weight"),
        rates,
        device_weights: kernel_options::device_weights(&fields),
    };
    fields.finish();
    disks
}

fn rate(kind: RateKind, fields: Fields) -> Option<DiskRate> {
    let (path, rate) = (fields.text("path"), fields.text_or_number("rate"));
    let (Some(path), Some(rate)) = (path, rate) else {
        fields.report.error(
            fields.place,
            &fields.path,
            "a limit requires a device and a rate: add path: /dev/... and rate:",
        );
        return None;
    };
    fields.finish();
    Some(DiskRate { kind, path, rate })
}
