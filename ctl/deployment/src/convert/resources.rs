//! Converts the limits and reservations of a service.

use super::converter::{Converter, unless_default};
use crate::{
    parse::{disk_rate, number},
    spec::{
        limits::{swap_bytes, swappiness},
        task::{memory_bytes, nano_cpus},
    },
};
use compose::{
    At,
    model::{DiskRate, Disks, Service},
};
use proto::{
    model::field_path as field,
    wire::{IoLimits, TaskSpec, io_limits::DeviceRate},
};

/// Sets the CPU, memory, process and disk settings of a task.
pub fn set(service: &Service, task: &mut TaskSpec, cx: &mut Converter) {
    let (limits, reservations) = (&service.deploy.limits, &service.deploy.reservations);
    // Docker has -1 for no limit.
    let memory = limits.memory.clone().filter(|memory| memory.value != "-1");
    let pids = limits.pids.clone().filter(|pids| pids.value != -1);
    if let Some(nanos) = cx.parse(field::LIMIT_CPU, &limits.cpus, nano_cpus) {
        task.limits.get_or_insert_default().nano_cpus = nanos;
    }
    if let Some(size) = cx.parse(field::LIMIT_MEMORY, &memory, memory_bytes) {
        task.limits.get_or_insert_default().memory_bytes = size;
    }
    if let Some(pids) = cx.parse(field::LIMIT_PIDS, &pids, number::large_count) {
        task.limits.get_or_insert_default().pids = pids;
    }
    if let Some(size) = cx.parse(field::MEMORY_SWAP, &service.memswap_limit, swap_bytes) {
        task.limits.get_or_insert_default().memory_swap_bytes = size;
    }
    if let Some(value) = cx.parse(field::MEMORY_SWAPPINESS, &service.mem_swappiness, swappiness) {
        task.limits.get_or_insert_default().memory_swappiness = value;
    }
    if let Some(nanos) = cx.parse(field::RESERVE_CPU, &reservations.cpus, nano_cpus) {
        task.reservations.get_or_insert_default().nano_cpus = nanos;
    }
    if let Some(size) = cx.parse(field::RESERVE_MEMORY, &reservations.memory, memory_bytes) {
        task.reservations.get_or_insert_default().memory_bytes = size;
    }
    task.io = io_limits(&service.disks, cx);
}

fn io_limits(disks: &Disks, cx: &mut Converter) -> Option<IoLimits> {
    let mut rates: Vec<At<DeviceRate>> = Vec::new();
    for DiskRate { kind, path, rate } in &disks.rates {
        if !path.starts_with('/') {
            let message = format!("`{}` must be an absolute path, such as /dev/sda", path.value);
            cx.reject(field::IO_RATE, path, message);
        } else if let Some(new) =
            cx.take(field::IO_RATE, rate, disk_rate::of_device((*kind).into(), path, rate))
        {
            // The last entry for a device wins, and zero means no limit.
            rates.retain(|old| (old.kind, &old.device) != (new.kind, &new.device));
            rates.extend((new.per_second > 0).then(|| path.with(new)));
        }
    }
    unless_default(IoLimits {
        weight: cx.parse(field::BLKIO_WEIGHT, &disks.weight, number::count).unwrap_or_default(),
        rates: cx.list(field::IO_RATE, rates),
    })
}
