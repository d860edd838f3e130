//! The load that a page shows. Nodes have it, so the page's stream fetches it without delaying the rest of the page.

use crate::{
    page::{Page, ServiceTab},
    params::Params,
    rates::Rates,
};
use proto::wire::{HealthSignals, LoadHistory, Release, ServiceRevision, load_series::Kind};
use std::collections::HashMap;

const HOUR_MS: i64 = 3_600_000;

/// The period of a page's charts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Range {
    /// The value of the parameter `range`.
    pub name: &'static str,
    pub span_ms: i64,
    pub points: u32,
}

impl Range {
    /// Samples of a service's counters since the page was opened.
    pub const LIVE: Self = Self { name: "live", span_ms: 5 * 60_000, points: 150 };
    pub const HOUR: Self = Self { name: "1h", span_ms: HOUR_MS, points: 60 };
    const DAY: Self = Self { name: "24h", span_ms: 24 * HOUR_MS, points: 96 };
    const WEEK: Self = Self { name: "7d", span_ms: 168 * HOUR_MS, points: 84 };

    pub fn offered(page: &Page) -> &'static [Self] {
        match page {
            Page::Service(_, ServiceTab::Overview) => &[Self::LIVE, Self::HOUR, Self::DAY, Self::WEEK],
            _ => &[Self::HOUR, Self::DAY, Self::WEEK],
        }
    }

    pub fn selected(page: &Page, params: &Params) -> Self {
        Self::offered(page)
            .iter()
            .copied()
            .find(|range| range.name == params.get("range"))
            .unwrap_or(Self::HOUR)
    }
}

#[derive(Clone, Default)]
pub struct Load {
    /// The time of the latest response; zero before the first.
    pub at_ms: i64,
    /// The samples of [`Range::LIVE`] with their times, the oldest first.
    pub samples: Vec<(i64, Rates)>,
    pub history: LoadHistory,
    pub marks: Vec<Mark>,
    /// By node ID.
    pub usage: HashMap<String, Usage>,
    pub error: Option<String>,
}

impl Load {
    pub fn push(&mut self, at_ms: i64, rates: Rates) {
        self.samples.retain(|(then, _)| (1..=Range::LIVE.span_ms).contains(&(at_ms - then)));
        self.samples.push((at_ms, rates));
    }
}

/// What a node uses now, including processes outside of tasks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    pub nano_cpus: Option<u64>,
    pub memory_bytes: Option<u64>,
    /// Used and total.
    pub disk_bytes: Option<(u64, u64)>,
}

/// Returns the usage by node ID, from the history of the last minutes.
pub fn usage(recent: &LoadHistory, signals: &HealthSignals) -> HashMap<String, Usage> {
    let mut nodes = HashMap::<String, Usage>::new();
    for series in recent.series.iter().filter(|series| series.kind() == Kind::Node) {
        let usage = nodes.entry(series.id.clone()).or_default();
        usage.nano_cpus = series.points.last().map(|point| point.cpu_millis.saturating_mul(1_000_000));
        usage.memory_bytes = series.points.last().map(|point| point.memory_bytes);
    }
    for (id, node) in signals.nodes.iter().filter(|(_, node)| node.disk_total_bytes > 0) {
        nodes.entry(id.clone()).or_default().disk_bytes = Some((node.disk_used_bytes, node.disk_total_bytes));
    }
    nodes
}

/// A release or another change, on a chart's time axis.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark {
    pub at_ms: i64,
    pub title: String,
    pub url: String,
}

impl Mark {
    pub fn of_release(stack: &str, release: &Release) -> Self {
        let (number, page) = (release.number, Page::Stack(stack.to_owned()).url());
        Self {
            at_ms: release.created_at,
            title: format!("{stack} release {number}"),
            url: format!("{page}#release-{number}"),
        }
    }

    /// Marks a revision, unless it was created during one of the stack's releases.
    pub fn of_revision(service: &str, revision: &ServiceRevision, releases: &[Release]) -> Option<Self> {
        let (number, at_ms) = (revision.number, revision.since);
        let is_released =
            releases.iter().any(|it| it.created_at <= at_ms && (it.ended_at == 0 || at_ms <= it.ended_at));
        let page = Page::Service(service.to_owned(), ServiceTab::History).url();
        (!is_released).then(|| Self {
            at_ms,
            title: format!("{service} revision {number}"),
            url: format!("{page}#revision-{number}"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{LoadPoint, LoadSeries};

    #[test]
    fn a_revision_of_a_release_is_not_marked_twice() {
        let releases = [Release { created_at: 10, ended_at: 20, ..Default::default() }];
        let is_marked = |since| {
            Mark::of_revision("web", &ServiceRevision { since, ..Default::default() }, &releases).is_some()
        };
        assert_eq!([5, 10, 30].map(is_marked), [true, false, true]);
    }

    #[test]
    fn usage_is_the_newest_point_and_unknown_values_are_not_zero() {
        let points = [9, 2].map(|it| LoadPoint { cpu_millis: it, memory_bytes: it, ..Default::default() });
        let series = vec![LoadSeries { id: "n".into(), points: points.into(), ..Default::default() }];
        let nodes = usage(&LoadHistory { series, ..Default::default() }, &HealthSignals::default());
        assert_eq!(nodes["n"], Usage { nano_cpus: Some(2_000_000), memory_bytes: Some(2), disk_bytes: None });
    }
}
