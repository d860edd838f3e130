//! Limits on swap and on the use of disks, from the options that say so.

pub use deployment::spec::limits::{swap_bytes, swappiness};

use super::given;
use crate::{
    args::service::LimitArgs,
    parse::{disk_rate, number},
};
use proto::{
    model::{Problems, RateKind},
    wire::{
        self, TaskSpec,
        io_limits::{DeviceRate, device_rate::Kind},
    },
};

/// Changes what was given.
pub fn apply(args: &LimitArgs, task: &mut TaskSpec, problems: &mut Problems) {
    if let Some(total) = given(problems, "--memory-swap", &args.memory_swap, swap_bytes) {
        task.limits.get_or_insert_default().memory_swap_bytes = total;
    }
    if let Some(swappiness) = given(problems, "--memory-swappiness", &args.memory_swappiness, swappiness) {
        task.limits.get_or_insert_default().memory_swappiness = swappiness;
    }
    let mut io = task.io.take().unwrap_or_default();
    if let Some(weight) = given(problems, "--blkio-weight", &args.blkio_weight, number::count) {
        io.weight = weight;
    }
    for (kind, texts) in [
        (RateKind::ReadBytes, &args.device_read_bps),
        (RateKind::WriteBytes, &args.device_write_bps),
        (RateKind::ReadOperations, &args.device_read_iops),
        (RateKind::WriteOperations, &args.device_write_iops),
    ] {
        let read = texts.iter().map(|text| disk_rate::parse(Kind::from(kind), text));
        problems.take_all(kind.option(), read).into_iter().for_each(|rate| put(&mut io.rates, rate));
    }
    task.io = Some(io).filter(|io| *io != wire::IoLimits::default());
}

/// Sets a limit in the place of the one that the disk has; zero takes it away.
fn put(rates: &mut Vec<DeviceRate>, new: DeviceRate) {
    rates.retain(|rate| (rate.kind, &rate.device) != (new.kind, &new.device));
    if new.per_second > 0 {
        rates.push(new);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(texts: &[&str]) -> Vec<String> {
        texts.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn limits_are_changed_one_by_one_and_taken_away_with_zero() {
        let mut task = TaskSpec::default();
        let mut apply_all = |args: LimitArgs| {
            let mut problems = Problems::default();
            apply(&args, &mut task, &mut problems);
            (task.clone(), problems.to_string())
        };
        let (first, problems) = apply_all(LimitArgs {
            memory_swap: Some("128m".into()),
            memory_swappiness: Some("0".into()),
            blkio_weight: Some("300".into()),
            device_read_bps: texts(&["/dev/sda:1mb", "/dev/sdb:2mb"]),
            ..Default::default()
        });
        let limits = first.limits.unwrap();
        assert_eq!((limits.memory_swap_bytes, limits.memory_swappiness), (128 << 20, Some(0)));
        assert_eq!((first.io.unwrap().rates.len(), problems), (2, String::new()));
        let (second, _) = apply_all(LimitArgs {
            memory_swap: Some("-1".into()),
            memory_swappiness: Some("-1".into()),
            device_read_bps: texts(&["/dev/sda:0", "/dev/sdb:3mb"]),
            ..Default::default()
        });
        let limits = second.limits.unwrap();
        assert_eq!((limits.memory_swap_bytes, limits.memory_swappiness), (-1, None));
        let io = second.io.unwrap();
        let rates: Vec<_> = io.rates.iter().map(|rate| (rate.device.as_str(), rate.per_second)).collect();
        assert_eq!((io.weight, rates), (300, vec![("/dev/sdb", 3 << 20)]));
        let device_read_bps = texts(&["/dev/sdb:0"]);
        let none = LimitArgs { blkio_weight: Some("0".into()), device_read_bps, ..Default::default() };
        assert_eq!(apply_all(none).0.io, None);
    }

    #[test]
    fn what_is_no_limit_is_named_with_its_option() {
        let mut problems = Problems::default();
        let args = LimitArgs {
            memory_swap: Some("-2".into()),
            memory_swappiness: Some("101".into()),
            device_write_iops: texts(&["sda"]),
            ..Default::default()
        };
        apply(&args, &mut TaskSpec::default(), &mut problems);
        let fields: Vec<_> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(fields, ["--memory-swap", "--memory-swappiness", "--device-write-iops"]);
    }
}
