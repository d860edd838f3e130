//! The domain name and cgroup settings of a service's containers.

use super::standalone::CgroupOptions;
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;

/// The settings that a standalone container has in its [`ContainerOptions`](super::standalone::ContainerOptions).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct KernelOptions {
    /// The NIS domain name; empty if none.
    pub domainname: String,
    /// The cgroup settings other than the task's limits.
    pub cgroup: CgroupOptions,
}

/// Parses the list format of cpuset(7).
pub fn parse_cpuset(text: &str) -> Option<Vec<RangeInclusive<u32>>> {
    let number = |text: &str| text.parse::<u32>().ok().filter(|_| !text.starts_with('+'));
    let range = |part: &str| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        Some(number(first)?..=number(last)?).filter(|range| !range.is_empty())
    };
    text.split(',').map(range).collect()
}
