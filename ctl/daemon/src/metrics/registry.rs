//! The metrics of one scrape.

use prometheus_client::{
    encoding::{EncodeMetric, MetricEncoder, NoLabelSet, prometheus_text::encode},
    metrics::{MetricType, TypedMetric, counter::Counter, family::Family, gauge::Gauge},
    registry::Registry,
};
use std::{
    collections::BTreeMap,
    fmt,
    sync::{OnceLock, atomic::AtomicU64},
};

/// The labels that identify a series.
pub type Labels = BTreeMap<String, String>;

type Gauges = Family<Vec<(String, String)>, Gauge<f64, AtomicU64>>;
type Counters = Family<Vec<(String, String)>, Counter<f64, AtomicU64>>;
type Histograms = Family<Vec<(String, String)>, Histogram>;

/// A histogram that was counted elsewhere. That of the library takes only single observations.
#[derive(Debug, Default)]
struct Histogram(OnceLock<(Buckets, f64)>);

/// The upper bound of each bucket with its own count, not the cumulative one.
type Buckets = Vec<(f64, u64)>;

impl TypedMetric for Histogram {
    const TYPE: MetricType = MetricType::Histogram;
}

impl EncodeMetric for Histogram {
    fn encode(&self, mut encoder: MetricEncoder) -> fmt::Result {
        let Some((buckets, sum)) = self.0.get() else { return Ok(()) };
        // The encoder adds the counts up without a check for overflow.
        match buckets.iter().try_fold(0u64, |total, (_, count)| total.checked_add(*count)) {
            Some(total) => encoder.encode_histogram::<NoLabelSet>(*sum, total, buckets, None),
            None => Ok(()),
        }
    }

    fn metric_type(&self) -> MetricType {
        Self::TYPE
    }
}

/// The metrics collected so far.
#[derive(Default)]
pub struct Metrics {
    registry: Registry,
    gauges: BTreeMap<&'static str, Gauges>,
    counters: BTreeMap<&'static str, Counters>,
    histograms: BTreeMap<&'static str, Histograms>,
}

impl Metrics {
    /// Sets a gauge. `help` has no final period.
    pub fn gauge(&mut self, name: &'static str, help: &str, labels: &Labels, value: f64) {
        let registry = &mut self.registry;
        let family = self.gauges.entry(name).or_insert_with(|| {
            let family = Gauges::default();
            registry.register(name, help, family.clone());
            family
        });
        family.get_or_create(&pairs(labels)).set(value);
    }

    /// Increases a counter. `_total` is added to its name.
    pub fn counter(&mut self, name: &'static str, help: &str, labels: &Labels, value: f64) {
        let registry = &mut self.registry;
        let family = self.counters.entry(name).or_insert_with(|| {
            let family = Counters::default();
            registry.register(name, help, family.clone());
            family
        });
        family.get_or_create(&pairs(labels)).inc_by(value);
    }

    /// Adds a histogram with the sum of its observations.
    pub fn histogram(&mut self, name: &'static str, help: &str, labels: &Labels, buckets: Buckets, sum: f64) {
        let registry = &mut self.registry;
        let family = self.histograms.entry(name).or_insert_with(|| {
            let family = Histograms::default();
            registry.register(name, help, family.clone());
            family
        });
        family.get_or_create(&pairs(labels)).0.get_or_init(|| (buckets, sum));
    }

    /// Encodes the metrics in version 0.0.4 of the Prometheus text format.
    pub fn text(&self) -> String {
        let mut text = String::new();
        // Writing to a text never fails.
        let _ = encode(&mut text, &self.registry);
        text
    }
}

/// Labels of these names and values.
pub fn labels<const N: usize>(pairs: [(&str, &str); N]) -> Labels {
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

fn pairs(labels: &Labels) -> Vec<(String, String)> {
    labels.iter().map(|(name, value)| (name.clone(), value.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_has_each_name_once_with_all_its_series() {
        let mut metrics = Metrics::default();
        for (state, count) in [("ready", 2.0), ("down", 1.0)] {
            metrics.gauge("nodes", "Nodes", &labels([("state", state)]), count);
        }
        metrics.counter("work_seconds", "Work", &labels([("who", "a \"b\"")]), 0.5);
        let text = metrics.text();
        let lines: Vec<_> = text.lines().collect();
        for line in [
            "# TYPE nodes gauge",
            "nodes{state=\"ready\"} 2.0",
            "nodes{state=\"down\"} 1.0",
            "# TYPE work_seconds_total counter",
            "work_seconds_total{who=\"a \\\"b\\\"\"} 0.5",
        ] {
            assert_eq!(lines.iter().filter(|found| **found == line).count(), 1, "{line} in {text}");
        }
    }
}
