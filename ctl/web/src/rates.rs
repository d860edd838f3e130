//! Computes the load of a service from two samples of its counters.

use proto::wire::GetServiceCountersResponse;

/// The load of a service, summed over its tasks and the edge proxies.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Rates {
    /// CPU usage; 1.0 is one CPU.
    pub cpus: f64,
    /// Memory usage at the second sample.
    pub memory_bytes: u64,
    /// Responses per second by status class, 1xx to 5xx.
    pub responses: [f64; 5],
}

/// Returns the load between two samples. A node or task has a rate from its second sample on.
pub fn between(before: &GetServiceCountersResponse, after: &GetServiceCountersResponse) -> Rates {
    let mut rates = Rates::default();
    for (node, now) in &after.nodes {
        let memory = now.tasks.values().map(|task| task.memory_bytes);
        rates.memory_bytes = memory.fold(rates.memory_bytes, u64::saturating_add);
        let Some(then) = before.nodes.get(node).filter(|then| then.at < now.at) else { continue };
        let seconds = now.at.abs_diff(then.at) as f64 / 1e3;
        for (id, task) in &now.tasks {
            let used = then.tasks.get(id).map_or(0, |old| task.cpu_ns.saturating_sub(old.cpu_ns));
            rates.cpus += used as f64 / 1e9 / seconds;
        }
        for (name, series) in &now.series {
            for (class, (rate, count)) in rates.responses.iter_mut().zip(&series.responses).enumerate() {
                // A series begins with its first request.
                let old = then.series.get(name).and_then(|old| old.responses.get(class)).unwrap_or(&0);
                *rate += count.saturating_sub(*old) as f64 / seconds;
            }
        }
    }
    rates
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{ResponseCounters, ServiceCounters, TaskCounters};

    fn sample(at: i64, nodes: &[(&str, u64)]) -> GetServiceCountersResponse {
        let counters = |count: u64| ServiceCounters {
            at,
            tasks: [("t".to_owned(), TaskCounters { cpu_ns: count * 1_000_000_000, memory_bytes: 10 })]
                .into(),
            series: [("s".to_owned(), ResponseCounters { responses: vec![0, count, 0, 0, 0] })].into(),
        };
        let nodes = nodes.iter().map(|&(node, count)| (node.to_owned(), counters(count))).collect();
        GetServiceCountersResponse { nodes, failures: Vec::new() }
    }

    #[test]
    fn nodes_that_come_go_or_reset_cause_no_spike() {
        let before = sample(0, &[("steady", 10), ("gone", 500), ("reset", 500)]);
        let after = sample(2000, &[("steady", 14), ("back", 900), ("reset", 0)]);
        let expected = Rates { cpus: 2.0, memory_bytes: 30, responses: [0.0, 2.0, 0.0, 0.0, 0.0] };
        assert_eq!(between(&before, &after), expected);
    }
}
