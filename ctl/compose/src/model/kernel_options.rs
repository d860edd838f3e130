//! The keys for the domain name and cgroup settings of a service.

use crate::{KeyPath, fields::Fields, node::Node, place::At};
use proto::duration::parse_go_nanos;

/// One setting. Times are in microseconds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KernelOption {
    /// `domainname`.
    Domainname(String),
    /// `cpuset`.
    Cpuset(String),
    /// `cpu_shares`.
    CpuShares(u64),
    /// `cpu_period`.
    CpuPeriod(u64),
    /// `cpu_quota`.
    CpuQuota(i64),
    /// `cpu_rt_period`.
    RealtimePeriod(u64),
    /// `cpu_rt_runtime`.
    RealtimeRuntime(i64),
    /// `oom_kill_disable`.
    OomKillDisable(bool),
    /// The path and weight of an entry of `blkio_config.weight_device`.
    DeviceWeight(String, u32),
}

/// Reads the keys of a service. An empty string, typically from `${NAME:-}`, counts as unset.
pub(super) fn read(service: &Fields) -> Vec<At<KernelOption>> {
    const TIME: &str = "microseconds, or a duration such as 50ms";
    let option = |key: &'static str, expected: &str, parse: fn(&str) -> Option<KernelOption>| {
        let node = service.get(key).filter(|node| node.as_text() != Some(""))?;
        located(node.scalar_text().and_then(|text| parse(&text)), node, service.at(key), expected, service)
    };
    let options = [
        option("domainname", "a string", |text| Some(KernelOption::Domainname(text.to_owned()))),
        option("cpuset", "a string such as 0-2,4", |text| Some(KernelOption::Cpuset(text.to_owned()))),
        option("cpu_shares", "a positive integer", |text| text.parse().ok().map(KernelOption::CpuShares)),
        option("cpu_period", TIME, |text| microseconds(text).map(KernelOption::CpuPeriod)),
        option("cpu_quota", TIME, |text| microseconds(text).map(KernelOption::CpuQuota)),
        option("cpu_rt_period", TIME, |text| microseconds(text).map(KernelOption::RealtimePeriod)),
        option("cpu_rt_runtime", TIME, |text| microseconds(text).map(KernelOption::RealtimeRuntime)),
        option("oom_kill_disable", "true or false", |text| {
            text.parse().ok().map(KernelOption::OomKillDisable)
        }),
    ];
    options.into_iter().flatten().collect()
}

/// Reads `weight_device` of a `blkio_config`.
pub(super) fn device_weights(blkio: &Fields) -> Vec<At<KernelOption>> {
    let Some(node) = blkio.get("weight_device") else { return Vec::new() };
    let weight = |entry: &Node| {
        let text = |key: &str| entry.as_map()?.get(key)?.scalar_text();
        Some(KernelOption::DeviceWeight(text("path")?, text("weight")?.parse().ok()?))
    };
    let read = |(index, entry): (usize, &Node)| {
        located(weight(entry), entry, blkio.at("weight_device").nth(index), "path: and weight:", blkio)
    };
    node.as_list().unwrap_or(std::slice::from_ref(node)).iter().enumerate().filter_map(read).collect()
}

/// Adds the location to an option, or reports that the value is invalid.
fn located(
    option: Option<KernelOption>,
    node: &Node,
    path: KeyPath,
    expected: &str,
    fields: &Fields,
) -> Option<At<KernelOption>> {
    if option.is_none() {
        fields.report.error(&node.place, &path, format!("expected {expected}"));
    }
    Some(At { value: option?, place: node.place.clone(), path })
}

fn microseconds<T: TryFrom<i128>>(text: &str) -> Option<T> {
    let count = text.parse().ok().or_else(|| Some(i128::from(parse_go_nanos(text)? / 1000)))?;
    T::try_from(count).ok()
}
