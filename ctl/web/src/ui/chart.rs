//! SVG charts of a service's load.

use super::{Tone, format, missing_nodes, notice};
use crate::rates::Rates;
use maud::{Markup, html};
use proto::wire::NodeFailure;

const WINDOW_MS: i64 = 5 * 60_000;
/// The height of the largest value, in percent of the chart's.
const PEAK_HEIGHT: f64 = 85.0;

/// The load since a page was opened.
#[derive(Clone, Default)]
pub struct History {
    /// With their times in Unix milliseconds, the oldest first.
    pub samples: Vec<(i64, Rates)>,
    pub missing: Vec<NodeFailure>,
    pub error: Option<String>,
}

impl History {
    pub fn push(&mut self, at_ms: i64, rates: Rates) {
        self.samples.retain(|(then, _)| (1..=WINDOW_MS).contains(&(at_ms - then)));
        self.samples.push((at_ms, rates));
    }

    /// Renders the charts. Requests are counted only on routes.
    pub fn view(&self, has_routes: bool) -> Markup {
        let rate = |value| format!("{}/s", format::decimal(value));
        html! {
            @if let Some(error) = &self.error { (notice(Tone::Warning, format!("Cannot measure the load: {error}"))) }
            (missing_nodes(&self.missing))
            div #charts .charts {
                (self.chart("CPU", |it| it.cpus * 100.0, |value| format!("{}%", format::decimal(value))))
                (self.chart("Memory", |it| it.memory_bytes as f64, |value| format::bytes(value as u64)))
                @if has_routes {
                    (self.chart("Requests", |it| it.responses.iter().sum(), rate))
                    (self.chart("5xx responses", |it| it.responses[4], rate))
                }
            }
        }
    }

    fn chart(&self, title: &str, select: fn(&Rates) -> f64, unit: fn(f64) -> String) -> Markup {
        let series: Vec<_> = self.samples.iter().map(|(at, rates)| (*at, select(rates))).collect();
        let peak = series.iter().map(|(_, value)| *value).fold(0.0, f64::max);
        html! {
            figure.card.chart {
                figcaption { (title) strong { (series.last().map_or("–".to_owned(), |(_, value)| unit(*value))) } }
                @if let [(start, _), .., (end, _)] = series[..] {
                    @let line = points(&series, start, end, peak);
                    svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true" {
                        polygon points={ "0,100 " (line) " 100,100" } {}
                        polyline points=(line) {}
                    }
                    p.axis { span { "Last " ((end - start) / 1000) "s" } span { "Peak " (unit(peak)) } }
                } @else {
                    p.waiting { "Measuring…" }
                }
            }
        }
    }
}

/// Scales a series to a square of 100 by 100. The scale covers at least one unit, so that noise stays flat.
fn points(series: &[(i64, f64)], start: i64, end: i64, peak: f64) -> String {
    let point = |(at, value): &(i64, f64)| {
        let x = (at - start) as f64 / (end - start) as f64 * 100.0;
        format!("{x:.1},{:.1}", 100.0 - value / peak.max(1.0) * PEAK_HEIGHT)
    };
    series.iter().map(point).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::text;

    #[test]
    fn charts_cover_the_window_and_state_their_values() {
        let mut history = History::default();
        for (at, cpus) in [(-WINDOW_MS, 9.0), (1000, 0.5), (3000, 0.0)] {
            history.push(at, Rates { cpus, ..Rates::default() });
        }
        assert_eq!(text(history.view(false)), "CPU 0% Last 2s Peak 50% Memory 0 B Last 2s Peak 0 B");
        assert!(history.view(false).0.contains("\"0.0,15.0 100.0,100.0\""));
    }
}
