//! What a task may do with its node's disks.

use super::bounds::{self, shown};
use crate::{
    model::{
        DeviceRate, IoLimits, Problems, RateKind,
        field_path::{self as field, Field},
        io_limits::IO_WEIGHTS,
    },
    wire::{self, io_limits::device_rate::Kind},
};

/// Writes them; nothing, if there are none.
pub(super) fn to_wire(limits: &IoLimits) -> Option<wire::IoLimits> {
    let rate = |rate: &DeviceRate| wire::io_limits::DeviceRate {
        kind: Kind::from(rate.kind).into(),
        device: rate.device.clone(),
        per_second: rate.per_second,
    };
    (*limits != IoLimits::default()).then(|| wire::IoLimits {
        weight: limits.weight.map_or(0, u32::from),
        rates: limits.rates.iter().map(rate).collect(),
    })
}

impl From<RateKind> for Kind {
    fn from(kind: RateKind) -> Self {
        match kind {
            RateKind::ReadBytes => Kind::ReadBytes,
            RateKind::WriteBytes => Kind::WriteBytes,
            RateKind::ReadOperations => Kind::ReadOperations,
            RateKind::WriteOperations => Kind::WriteOperations,
        }
    }
}

/// Reads them, noting every problem.
pub(super) fn io_limits(wire: wire::IoLimits, problems: &mut Problems) -> IoLimits {
    bounds::count(field::IO_RATE, wire.rates.len(), problems);
    let mut rates: Vec<DeviceRate> = Vec::new();
    for (index, wire) in wire.rates.into_iter().enumerate() {
        let entry = field::IO_RATE.at(index);
        let Some(rate) = device_rate(entry, wire, problems) else { continue };
        if rates.iter().any(|known| (known.kind, &known.device) == (rate.kind, &rate.device)) {
            problems.add(
                entry.labeled(rate.kind.option()),
                format!("`{}` is specified twice", shown(&rate.device)),
            );
        }
        rates.push(rate);
    }
    // So that another order of the same options replaces no tasks.
    rates.sort_by(|one, other| (one.kind, &one.device).cmp(&(other.kind, &other.device)));
    IoLimits { weight: weight(wire.weight, problems), rates }
}

pub(super) fn weight(weight: u32, problems: &mut Problems) -> Option<u16> {
    if weight == 0 {
        return None;
    }
    let known = u16::try_from(weight).ok().filter(|weight| IO_WEIGHTS.contains(weight));
    if known.is_none() {
        let (least, most) = (IO_WEIGHTS.start(), IO_WEIGHTS.end());
        problems
            .add(field::BLKIO_WEIGHT, format!("{weight} is out of range: must be from {least} to {most}"));
    }
    known
}

fn device_rate(
    entry: Field,
    wire: wire::io_limits::DeviceRate,
    problems: &mut Problems,
) -> Option<DeviceRate> {
    let kind = match wire.kind() {
        Kind::ReadBytes => RateKind::ReadBytes,
        Kind::WriteBytes => RateKind::WriteBytes,
        Kind::ReadOperations => RateKind::ReadOperations,
        Kind::WriteOperations => RateKind::WriteOperations,
        Kind::Unspecified => {
            let why = format!("unknown I/O limit type {}: remove the limit", wire.kind);
            problems.add(entry, why);
            return None;
        }
    };
    let entry = entry.labeled(kind.option());
    let device = bounds::text(entry, wire.device, problems).unwrap_or_default();
    // Others would tell which files a node has.
    if !device.starts_with("/dev/") || device.split('/').any(|part| part == "..") {
        let why = format!("`{}` is not a block device path, such as /dev/sda", shown(&device));
        problems.add(entry, why);
    }
    if wire.per_second == 0 {
        problems.add(entry, format!("the rate for `{}` must be greater than 0", shown(&device)));
    }
    Some(DeviceRate { kind, device, per_second: wire.per_second })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_no_disk_can_be_limited_to_is_named_with_its_option() {
        let rate = |kind: Kind, device: &str, per_second| wire::io_limits::DeviceRate {
            kind: kind.into(),
            device: device.into(),
            per_second,
        };
        let rates = vec![
            rate(Kind::ReadBytes, "/dev/sda", 1),
            rate(Kind::WriteBytes, "/dev/sda", 1),
            rate(Kind::ReadBytes, "/dev/sda", 2),
            rate(Kind::ReadOperations, "sda", 1),
            rate(Kind::ReadOperations, "/dev/../etc/x", 1),
            rate(Kind::WriteOperations, "/dev/sda", 0),
        ];
        let mut problems = Problems::default();
        io_limits(wire::IoLimits { weight: 9, rates }, &mut problems);
        let expected = "\
--device-read-bps: `/dev/sda` is specified twice
--device-read-iops: `sda` is not a block device path, such as /dev/sda
--device-read-iops: `/dev/../etc/x` is not a block device path, such as /dev/sda
--device-write-iops: the rate for `/dev/sda` must be greater than 0
--blkio-weight: 9 is out of range: must be from 10 to 1000";
        assert_eq!(problems.to_string(), expected);
    }
}
