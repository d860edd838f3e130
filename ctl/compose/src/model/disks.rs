//! `blkio_config`: what a service may do with disks.

use crate::{fields::Fields, place::At};

/// What a service may do with disks.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Disks {
    /// Its share of a busy disk.
    pub weight: Option<At<i128>>,
    /// How fast it may use single disks: `read-bps` and the like with `DISK:RATE`.
    pub rates: Vec<(&'static str, At<String>)>,
}

/// The keys of rates, and what `run` and `service create` call them after `--device-`.
const RATES: [(&str, &str); 4] = [
    ("device_read_bps", "read-bps"),
    ("device_write_bps", "write-bps"),
    ("device_read_iops", "read-iops"),
    ("device_write_iops", "write-iops"),
];

/// Reads what the service says of disks.
pub(super) fn read(service: &Fields) -> Disks {
    let Some(fields) = service.fields("blkio_config") else { return Disks::default() };
    let mut rates = Vec::new();
    for (key, kind) in RATES {
        rates.extend(fields.list(key).into_iter().filter_map(rate).map(|rate| (kind, rate)));
    }
    let disks = Disks { weight: fields.number("weight"), rates };
    fields.not_honoured(&[("weight_device", "per-device weights are not supported; set weight")]);
    fields.finish();
    disks
}

fn rate(fields: Fields) -> Option<At<String>> {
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
    Some(path.with(format!("{}:{}", path.value, rate.value)))
}
