//! One minute of a node's load, and its stored form: a line `FORMAT AT JSON`.
//!
//! The newline comes before a record, so a torn write cannot damage the next one. A truncated record is invalid JSON.

use proto::model::{ServiceId, edge::LATENCY_BUCKETS};
use serde::{Deserialize, Serialize};
use std::{cmp::Reverse, collections::BTreeMap, ops::RangeInclusive};

/// The version of the format. Lines of other versions are skipped.
pub const FORMAT: &str = "1";
/// The most services in a stored record. Those with the most memory are kept.
const SERVICES_MAX: usize = 200;
/// The most routes in a stored record. Those with the most requests are kept.
const ROUTES_MAX: usize = 100;

/// The load of a minute. A daemon restart leaves two records for the same minute.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Record {
    /// The start of the minute, in Unix milliseconds.
    pub at: i64,
    /// The time over which CPU time was measured.
    pub span_ms: u64,
    /// The usage of the whole machine.
    pub node: Usage,
    /// The peak usage of the data directory's file system.
    pub disk_bytes: u64,
    /// The usage of each service's tasks.
    pub services: BTreeMap<ServiceId, Usage>,
    /// The responses of the node's proxies.
    pub routes: BTreeMap<RouteKey, Requests>,
}

/// CPU and memory usage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// The CPU time.
    pub cpu_ms: u64,
    /// The peak memory, without reclaimable cache.
    pub memory_bytes: u64,
}

/// The identity of a route.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RouteKey {
    /// Its host pattern.
    pub host: String,
    /// Its path.
    pub path: String,
    /// Its service; empty for a built-in server.
    pub service_id: String,
}

/// The responses of a route.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Requests {
    /// Their number.
    pub total: u64,
    /// The 5xx among them.
    pub errors: u64,
    /// Their number in each latency bucket.
    pub latency: Latency,
}

/// A count for each of [`LATENCY_BUCKETS`], and one above them.
pub type Latency = [u64; LATENCY_BUCKETS.len() + 1];

/// The JSON part of a line. Rows are tuples, because field names would double the size of a file.
#[derive(Serialize, Deserialize)]
struct Stored {
    span_ms: u64,
    node: (u64, u64, u64),
    services: Vec<(ServiceId, u64, u64)>,
    routes: Vec<StoredRoute>,
}

type StoredRoute = (String, String, String, u64, u64, Latency);

impl Usage {
    /// Extends the measured time by a later measurement.
    pub(super) fn merge(&mut self, later: Self) {
        self.cpu_ms = self.cpu_ms.saturating_add(later.cpu_ms);
        self.memory_bytes = self.memory_bytes.max(later.memory_bytes);
    }
}

impl Requests {
    pub(super) fn merge(&mut self, other: &Self) {
        self.total = self.total.saturating_add(other.total);
        self.errors = self.errors.saturating_add(other.errors);
        for (sum, count) in self.latency.iter_mut().zip(other.latency) {
            *sum = sum.saturating_add(count);
        }
    }
}

impl Record {
    /// Returns the text to append to a file.
    pub fn encode(self) -> String {
        let route = |(key, it): (RouteKey, Requests)| {
            (key.host, key.path, key.service_id, it.total, it.errors, it.latency)
        };
        let mut stored = Stored {
            span_ms: self.span_ms,
            node: (self.node.cpu_ms, self.node.memory_bytes, self.disk_bytes),
            services: self.services.into_iter().map(|(id, it)| (id, it.cpu_ms, it.memory_bytes)).collect(),
            routes: self.routes.into_iter().map(route).collect(),
        };
        stored.services.sort_by_key(|(_, _, memory_bytes)| Reverse(*memory_bytes));
        stored.services.truncate(SERVICES_MAX);
        stored.routes.sort_by_key(|(_, _, _, total, ..)| Reverse(*total));
        stored.routes.truncate(ROUTES_MAX);
        let json = serde_json::to_string(&stored).expect("numbers and strings can be serialized");
        format!("\n{FORMAT} {} {json}", self.at)
    }

    /// Parses a line. Returns `None` if it is damaged, of another version, or outside `range`.
    pub fn decode(line: &[u8], range: &RangeInclusive<i64>) -> Option<Self> {
        // After a power loss, a write that did not reach the disk can read as zeros.
        let line = std::str::from_utf8(line).ok()?.trim_end_matches('\0');
        let (at, json) = line.strip_prefix(FORMAT)?.strip_prefix(' ')?.split_once(' ')?;
        let at = at.parse::<i64>().ok().filter(|at| range.contains(at))?;
        let stored: Stored = serde_json::from_str(json).ok()?;
        let (cpu_ms, memory_bytes, disk_bytes) = stored.node;
        let service = |(id, cpu_ms, memory_bytes)| (id, Usage { cpu_ms, memory_bytes });
        let route = |(host, path, service_id, total, errors, latency)| {
            (RouteKey { host, path, service_id }, Requests { total, errors, latency })
        };
        Some(Self {
            at,
            span_ms: stored.span_ms,
            node: Usage { cpu_ms, memory_bytes },
            disk_bytes,
            services: stored.services.into_iter().map(service).collect(),
            routes: stored.routes.into_iter().map(route).collect(),
        })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use proptest::{prelude::*, test_runner::RngSeed};

    pub(crate) fn record(at: i64, path: &str) -> Record {
        let web = ServiceId::from_bits(1);
        let key = RouteKey { host: "shop.example".into(), path: path.into(), service_id: web.to_string() };
        let requests = Requests { total: 9, errors: 2, latency: [8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1] };
        Record {
            at,
            span_ms: 60_000,
            node: Usage { cpu_ms: 30_000, memory_bytes: 2000 },
            disk_bytes: 5000,
            services: [(web, Usage { cpu_ms: 6000, memory_bytes: 100 })].into(),
            routes: [(key, requests)].into(),
        }
    }

    fn read(file: &[u8]) -> Vec<Record> {
        file.split(|byte| *byte == b'\n').filter_map(|line| Record::decode(line, &(0..=i64::MAX))).collect()
    }

    #[test]
    fn format_1_is_read_and_written() {
        let golden = include_str!("golden/load-1.txt");
        assert_eq!(read(golden.as_bytes()), [record(60_000, "/api")]);
        assert_eq!(record(60_000, "/api").encode(), golden.trim_end());
    }

    #[test]
    fn only_the_largest_services_are_stored() {
        let service = |n: u32| (ServiceId::from_bits(n.into()), Usage { cpu_ms: 0, memory_bytes: n.into() });
        let line = Record { services: (0..250).map(service).collect(), ..Record::default() }.encode();
        assert_eq!(read(line.as_bytes())[0].services, (50..250).map(service).collect::<BTreeMap<_, _>>());
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_torn_write_loses_only_its_own_record(path in "[ -~\né]{0,20}", cut in 0..1000_usize, zeros in 0..4_usize) {
            let [first, mut torn, last] = [0, 1, 2].map(|at| record(at, &path).encode().into_bytes());
            torn.truncate(cut % torn.len());
            let file = [first, torn, vec![0; zeros], last].concat();
            prop_assert_eq!(read(&file), vec![record(0, &path), record(2, &path)]);
        }
    }
}
