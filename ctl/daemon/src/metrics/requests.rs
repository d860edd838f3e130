//! The request metrics of this node's edge proxies.

use super::registry::{Metrics, labels};
use proto::model::{ServiceId, edge::LATENCY_BUCKETS};
use worker::{RequestSeries, SeriesKey};

/// Adds the series. `name_of` returns the name of a service that has tasks to forward to.
pub fn collect(
    metrics: &mut Metrics,
    series: &[RequestSeries],
    name_of: impl Fn(ServiceId) -> Option<String>,
) {
    let bounds = LATENCY_BUCKETS.map(|millis| millis as f64 / 1e3);
    for RequestSeries { key, counts, active } in series {
        let SeriesKey { host, path, service_id, task_version } = key;
        let name = service_id.parse::<ServiceId>().ok().and_then(&name_of).unwrap_or_default();
        let version = task_version.to_string();
        let mut labels = labels([
            ("host", host.as_str()),
            ("path", path.as_str()),
            ("service", name.as_str()),
            ("service_id", service_id.as_str()),
            ("task_version", version.as_str()),
        ]);
        metrics.gauge(
            "shoal_edge_requests_in_flight",
            "Requests in flight in this node's proxies",
            &labels,
            *active as f64,
        );
        metrics.histogram(
            "shoal_edge_request_duration_seconds",
            "Time from a request to its response headers, in seconds",
            &labels,
            bounds.into_iter().chain([f64::INFINITY]).zip(counts.latency).collect(),
            counts.latency_micros as f64 / 1e6,
        );
        // Zeros too, so that a rate includes the first error.
        for (code, count) in ["1xx", "2xx", "3xx", "4xx", "5xx"].into_iter().zip(counts.responses) {
            labels.insert("code".to_owned(), code.to_owned());
            metrics.counter(
                "shoal_edge_requests",
                "Responses of this node's proxies by status class",
                &labels,
                count as f64,
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use worker::RequestCounts;

    #[test]
    fn a_series_has_counters_a_gauge_and_a_cumulative_histogram() {
        let id = ServiceId::from_bits(1).to_string();
        let key = SeriesKey {
            host: "shop.test".into(),
            path: "/\"\n".into(),
            service_id: id.clone(),
            task_version: 7,
        };
        let counts = RequestCounts {
            responses: [0, 5, 0, 0, 1],
            latency: [2, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1],
            latency_micros: 12_500_000,
            active_micros: 0,
        };
        let mut metrics = Metrics::default();
        collect(&mut metrics, &[RequestSeries { key, counts, active: 3 }], |_| Some("web".to_owned()));
        let text = metrics.text();
        let labels =
            format!(r#"host="shop.test",path="/\"\n",service="web",service_id="{id}",task_version="7""#);
        for line in [
            format!(r#"shoal_edge_requests_total{{code="5xx",{labels}}} 1.0"#),
            format!("shoal_edge_requests_in_flight{{{labels}}} 3.0"),
            format!(r#"shoal_edge_request_duration_seconds_bucket{{{labels},le="0.01"}} 5"#),
            format!(r#"shoal_edge_request_duration_seconds_bucket{{{labels},le="+Inf"}} 6"#),
            format!("shoal_edge_request_duration_seconds_sum{{{labels}}} 12.5"),
            format!("shoal_edge_request_duration_seconds_count{{{labels}}} 6"),
        ] {
            assert!(text.lines().any(|found| found == line), "{line} in {text}");
        }
    }
}
