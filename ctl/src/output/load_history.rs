//! Load history, with a row for each step of each series.

use super::{
    listing::{Listing, Row},
    sizes,
};
use docker_core::times::rfc3339;
use gotmpl::Value;
use proto::{
    model::load::latency_percentile_ms,
    wire::{LoadHistory, LoadHistoryRequest, LoadPoint, LoadSeries, load_series::Kind},
};

const FIELDS: &[(&str, &str)] = &[
    ("Time", "TIME"),
    ("Kind", "KIND"),
    ("Name", "NAME"),
    ("CPUPerc", "CPU %"),
    ("MemUsage", "MEM USAGE"),
    ("DiskUsage", "DISK USAGE"),
    ("CPUMillis", "CPU MILLIS"),
    ("MemoryBytes", "MEMORY BYTES"),
    ("DiskBytes", "DISK BYTES"),
    ("Requests", "REQUESTS"),
    ("Errors", "5XX"),
    ("P50", "P50"),
    ("P95", "P95"),
    ("P99", "P99"),
];

/// Returns the listing whose default columns apply to what a request selects.
pub fn listing(request: &LoadHistoryRequest) -> Listing {
    let table = if !request.host.is_empty() {
        "{{.Time}}\t{{.Name}}\t{{.Requests}}\t{{.Errors}}\t{{.P50}}\t{{.P95}}\t{{.P99}}"
    } else if !request.services.is_empty() {
        "{{.Time}}\t{{.Name}}\t{{.CPUPerc}}\t{{.MemUsage}}\t{{.Requests}}\t{{.Errors}}\t{{.P95}}"
    } else {
        "{{.Time}}\t{{.Kind}}\t{{.Name}}\t{{.CPUPerc}}\t{{.MemUsage}}\t{{.DiskUsage}}\t{{.Requests}}\t{{.Errors}}\t{{.P95}}"
    };
    Listing { fields: FIELDS, table, quiet: "{{.Name}}" }
}

/// Returns the rows of each series, oldest first.
pub fn rows(history: &LoadHistory) -> Vec<Row> {
    history
        .series
        .iter()
        .flat_map(|series| series.points.iter().map(move |point| row(series, point)))
        .collect()
}

fn row(series: &LoadSeries, point: &LoadPoint) -> Row {
    let (kind, has_usage, has_disk) = match series.kind() {
        Kind::Node => ("node", true, true),
        Kind::Service => ("service", true, false),
        Kind::Route => ("route", false, false),
    };
    let latency = |percent| latency_percentile_ms(point, percent).map(|ms| format!("{ms:.0}ms"));
    let fields = [
        ("Time", Some(rfc3339(point.at))),
        ("Kind", Some(kind.to_owned())),
        ("Name", Some(series.name.clone())),
        ("CPUPerc", has_usage.then(|| format!("{:.1}%", point.cpu_millis as f64 / 10.0))),
        ("MemUsage", has_usage.then(|| sizes::binary(point.memory_bytes))),
        ("DiskUsage", has_disk.then(|| sizes::decimal(point.disk_bytes))),
        ("P50", latency(50)),
        ("P95", latency(95)),
        ("P99", latency(99)),
    ];
    let numbers = [
        ("CPUMillis", point.cpu_millis),
        ("MemoryBytes", point.memory_bytes),
        ("DiskBytes", point.disk_bytes),
        ("Requests", point.requests),
        ("Errors", point.errors),
    ];
    let fields = fields.map(|(field, text)| (field, Value::from(text.unwrap_or_else(|| "--".to_owned()))));
    let numbers = numbers.map(|(field, number)| (field, Value::Int(number.cast_signed())));
    fields.into_iter().chain(numbers).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::listing::{Format, render};

    #[test]
    fn values_that_do_not_apply_to_a_series_are_dashes() {
        let point =
            LoadPoint { cpu_millis: 1255, errors: 2, latency: vec![0, 0, 0, 0, 8], ..Default::default() };
        let series =
            |kind: Kind| LoadSeries { kind: kind.into(), points: vec![point.clone()], ..Default::default() };
        let history =
            LoadHistory { series: [Kind::Service, Kind::Route].map(series).into(), ..Default::default() };
        let format =
            Format::Template("{{.Kind}} {{.CPUPerc}} {{.DiskUsage}} {{.Errors}} {{.P50}}".to_owned());
        let text = render(&listing(&LoadHistoryRequest::default()), &format, rows(&history)).unwrap();
        assert_eq!(text, "service 125.5% -- 2 75ms\nroute -- -- 2 75ms\n");
    }
}
