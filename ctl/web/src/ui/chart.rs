//! An SVG chart of one series over time.

use super::format;
use crate::load::Mark;
use maud::{Html, html};

/// The height of the largest value, in percent of the chart's.
const PEAK_HEIGHT: f64 = 85.0;

/// The time axis that a page's charts share.
pub struct Axis<'a> {
    pub start_ms: i64,
    pub end_ms: i64,
    /// The line is interrupted between points that are further apart.
    pub step_ms: i64,
    pub marks: &'a [Mark],
}

pub struct Chart {
    pub title: &'static str,
    /// A class of the stylesheet.
    pub color: &'static str,
    /// The value in the caption.
    pub headline: Option<f64>,
    pub unit: fn(f64) -> String,
    /// Times and values, the oldest first.
    pub points: Vec<(i64, f64)>,
}

impl Axis<'_> {
    /// Returns the position of a time, from 0 to 100.
    fn x(&self, at_ms: i64) -> f64 {
        let span = (self.end_ms - self.start_ms).max(1) as f64;
        (at_ms.saturating_sub(self.start_ms) as f64 / span * 100.0).clamp(0.0, 100.0)
    }
}

impl Chart {
    pub fn view(&self, axis: &Axis<'_>) -> Html {
        let unit = self.unit;
        let peak = self.points.iter().copied().max_by(|a, b| a.1.total_cmp(&b.1));
        html! {
            figure class={ "card chart " (self.color) } {
                figcaption { (self.title) strong { (self.headline.map_or_else(|| "–".to_owned(), unit)) } }
                @if let Some((peak_at, peak)) = peak {
                    p { "Peak " (unit(peak)) @if peak > 0.0 { " at " (format::minute(peak_at)) } }
                    (self.plot(axis, peak))
                    p.axis { span { (format::minute(axis.start_ms)) } span { (format::minute(axis.end_ms)) } }
                } @else {
                    p.waiting { "No samples" }
                }
            }
        }
    }

    /// Scales the series to a square of 100 by 100. The scale covers at least one unit, so that noise stays flat.
    fn plot(&self, axis: &Axis<'_>, peak: f64) -> Html {
        let unit = self.unit;
        let x = |at: i64| format!("{:.1}", axis.x(at));
        let point = |(at, value): &(i64, f64)| {
            format!("{},{:.1}", x(*at), 100.0 - value / peak.max(1.0) * PEAK_HEIGHT)
        };
        let runs = self.points.chunk_by(|a, b| b.0.saturating_sub(a.0) <= axis.step_ms);
        let width = x(axis.start_ms.saturating_add(axis.step_ms));
        html! {
            svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true" {
                @for run in runs {
                    // A single point is repeated, and so drawn as a dot.
                    @let line = run.iter().cycle().take(run.len().max(2)).map(point).collect::<Vec<_>>().join(" ");
                    polygon points={ (x(run[0].0)) ",100 " (line) " " (x(run[run.len() - 1].0)) ",100" } {}
                    polyline.dot[run.len() == 1] points=(line) {}
                }
                // The nested element clips the tooltips' areas.
                svg {
                    @for (at, value) in &self.points {
                        rect x=(x(*at)) width=(width) height="100" { title { (format::minute(*at)) ": " (unit(*value)) } }
                    }
                }
                @for mark in axis.marks {
                    line.mark x1=(x(mark.at_ms)) x2=(x(mark.at_ms)) y2="100" { title { (mark.title) } }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_interrupts_the_line_and_a_release_is_marked() {
        let points = vec![(0, 50.0), (10, 0.0), (90, 0.0)];
        let chart = Chart { title: "CPU", color: "blue", headline: None, unit: format::decimal, points };
        let marks = [Mark { at_ms: 25, title: "shop release 2".into(), url: String::new() }];
        let svg = chart.view(&Axis { start_ms: 0, end_ms: 100, step_ms: 10, marks: &marks }).into_string();
        for part in
            ["\"0.0,15.0 10.0,100.0\"", "\"90.0,100.0 90.0,100.0\"", "x1=\"25.0\"", "Peak 50 at Jan 1 00:00"]
        {
            assert!(svg.contains(part), "{part} in {svg}");
        }
    }
}
