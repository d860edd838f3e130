//! The charts of a node, a service or a host's routes, and the choice of their period.

use crate::{
    load::{Load, Mark, Range},
    rates::Rates,
    ui::{
        self, Context, Tone,
        chart::{Axis, Chart},
        format,
    },
};
use maud::{Html, html};
use proto::{
    model::load::{add, latency_percentile_ms},
    wire::{LoadPoint, LoadSeries, load_series::Kind},
};

/// The number of marks that are also listed as links.
const MARKS_LISTED: usize = 5;

/// Renders the series of one kind. Requests are counted only on routes.
pub fn section(cx: &Context, load: &Load, kind: Kind, has_routes: bool) -> Html {
    let selected = Range::selected(&cx.page, &cx.params);
    let url = |range: &Range| cx.params.clone().with("range", range.name).url(&cx.page.url());
    let missing = load.history.missing_nodes.join(", ");
    html! {
        section #charts {
            div.toolbar {
                h2 { "Load" }
                nav.tabs aria-label="Period" {
                    @for range in Range::offered(&cx.page) {
                        a href=(url(range)) aria-current=[(*range == selected).then_some("true")] { (format::sentence(range.name)) }
                    }
                }
            }
            @if !missing.is_empty() { (ui::notice(Tone::Warning, format!("The charts lack the data of these nodes: {missing}"))) }
            @if load.error.is_some() {
                (failure(load))
            } @else if selected == Range::LIVE {
                (live(&load.samples, has_routes))
            } @else if load.at_ms == 0 {
                (placeholder("Loading…"))
            } @else {
                (recorded(load, selected, kind, has_routes))
            }
        }
    }
}

/// Renders the reason why the load is unknown, if it is.
pub fn failure(load: &Load) -> Html {
    html! { @if let Some(error) = &load.error { (ui::notice(Tone::Warning, format!("Cannot read the load: {error}"))) } }
}

fn placeholder(text: &str) -> Html {
    html! { div.card.chart { p.waiting { (text) } } }
}

fn live(samples: &[(i64, Rates)], has_routes: bool) -> Html {
    let &[(start_ms, _), .., (end_ms, _)] = samples else { return placeholder("Measuring…") };
    let chart =
        |title: &'static str, color: &'static str, unit: fn(f64) -> String, select: fn(&Rates) -> f64| {
            let points: Vec<_> = samples.iter().map(|(at, rates)| (*at, select(rates))).collect();
            Chart { title, color, headline: points.last().map(|point| point.1), unit, points }
        };
    let mut charts = vec![
        chart("CPU", "blue", percent, |it| it.cpus * 100.0),
        chart("Memory", "purple", bytes, |it| it.memory_bytes as f64),
    ];
    if has_routes {
        charts.push(chart("Requests", "teal", rate, |it| it.responses.iter().sum()));
        charts.push(chart("5xx responses", "red", rate, |it| it.responses[4]));
    }
    grid(&charts, &Axis { start_ms, end_ms, step_ms: Range::LIVE.span_ms, marks: &[] })
}

fn recorded(load: &Load, range: Range, kind: Kind, has_routes: bool) -> Html {
    let all: Vec<&LoadSeries> =
        load.history.series.iter().filter(|it| it.kind() == kind && !it.points.is_empty()).collect();
    if all.is_empty() {
        return placeholder("No samples in this period");
    }
    let step_ms = i64::try_from(load.history.step_ms).unwrap_or(i64::MAX);
    let axis = Axis { start_ms: load.at_ms - range.span_ms, end_ms: load.at_ms, step_ms, marks: &load.marks };
    html! {
        @for series in &all {
            @if all.len() > 1 { p { code { (series.name) } } }
            @if kind != Kind::Route { (grid(&resources(series, &axis), &axis)) }
            @if has_routes { (grid(&traffic(&series.points), &axis)) }
        }
        p.detail { "A point covers " (step_ms / 60_000) " min. Times are in UTC." (legend(&load.marks)) }
    }
}

/// Returns charts whose headline is the current value. A service without tasks has none.
fn resources(series: &LoadSeries, axis: &Axis<'_>) -> Vec<Chart> {
    let current =
        series.points.last().filter(|point| axis.end_ms.saturating_sub(point.at) / 2 <= axis.step_ms);
    let chart =
        |title: &'static str, color: &'static str, unit: fn(f64) -> String, select: fn(&LoadPoint) -> f64| {
            let points = series.points.iter().map(|point| (point.at, select(point))).collect();
            Chart { title, color, headline: current.map(select), unit, points }
        };
    let mut charts = vec![
        chart("CPU, of one core", "blue", percent, |it| it.cpu_millis as f64 / 10.0),
        chart("Memory", "purple", bytes, |it| it.memory_bytes as f64),
    ];
    if series.kind() == Kind::Node {
        charts.push(chart("Disk", "teal", bytes, |it| it.disk_bytes as f64));
    }
    charts
}

/// Returns charts whose headline covers the whole period.
fn traffic(points: &[LoadPoint]) -> [Chart; 3] {
    let count = |title: &'static str, color: &'static str, select: fn(&LoadPoint) -> u64| {
        let points: Vec<_> = points.iter().map(|point| (point.at, select(point) as f64)).collect();
        let headline = Some(points.iter().map(|point| point.1).sum::<f64>());
        Chart { title, color, headline, unit: format::decimal, points }
    };
    let mut total = LoadPoint::default();
    points.iter().for_each(|point| add(&mut total, point));
    let latency = Chart {
        title: "Latency, 95th percentile",
        color: "amber",
        headline: latency_percentile_ms(&total, 95),
        unit: |value| format!("{} ms", format::decimal(value)),
        points: points
            .iter()
            .filter_map(|point| Some((point.at, latency_percentile_ms(point, 95)?)))
            .collect(),
    };
    [count("Requests", "teal", |it| it.requests), count("5xx responses", "red", |it| it.errors), latency]
}

fn grid(charts: &[Chart], axis: &Axis<'_>) -> Html {
    html! { div.charts { @for chart in charts { (chart.view(axis)) } } }
}

fn legend(marks: &[Mark]) -> Html {
    html! {
        @for (index, mark) in marks.iter().rev().take(MARKS_LISTED).enumerate() {
            @if index == 0 { " Dashed lines: " } @else { ", " }
            a href=(mark.url) { (mark.title) } " (" (format::minute(mark.at_ms)) ")"
        }
        @if marks.len() > MARKS_LISTED { " and " (marks.len() - MARKS_LISTED) " earlier" }
    }
}

fn percent(value: f64) -> String {
    format!("{}%", format::decimal(value))
}

fn bytes(value: f64) -> String {
    format::bytes(value as u64)
}

fn rate(value: f64) -> String {
    format!("{}/s", format::decimal(value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{context, text};
    use proto::wire::{Level, LoadHistory};

    #[test]
    fn a_stopped_service_has_totals_but_no_current_usage() {
        let point = |at| LoadPoint { at, memory_bytes: 9, requests: 20, errors: 3, ..Default::default() };
        let series = LoadSeries {
            kind: Kind::Service.into(),
            points: vec![point(0), point(60_000)],
            ..Default::default()
        };
        let history = LoadHistory { step_ms: 60_000, series: vec![series], missing_nodes: vec!["w1".into()] };
        let load = Load { at_ms: Range::HOUR.span_ms, history, ..Load::default() };
        let shown = text(section(&context(Level::Viewer, ""), &load, Kind::Service, true));
        for part in ["these nodes: w1", "Memory – Peak 9 B", "Requests 40 Peak 20", "5xx responses 6"] {
            assert!(shown.contains(part), "{part} in {shown}");
        }
    }

    #[test]
    fn live_charts_cover_only_their_window() {
        let mut load = Load::default();
        for (at, cpus) in [(-Range::LIVE.span_ms, 9.0), (1000, 0.5), (3000, 0.0)] {
            load.push(at, Rates { cpus, ..Rates::default() });
        }
        assert!(text(live(&load.samples, false)).starts_with("CPU 0% Peak 50%"));
    }
}
