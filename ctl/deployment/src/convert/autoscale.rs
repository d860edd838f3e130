//! Converts `deploy.autoscale`. An empty string is an invalid number here, not an unset key.

use super::converter::Converter;
use crate::{
    parse::{duration, number},
    spec::{
        autoscale::{self, percent, target_value},
        scaling_steps,
    },
};
use compose::{
    At,
    model::{Autoscale, ScheduledBounds},
};
use proto::{
    model::field_path::{AUTOSCALE, AUTOSCALE_SCHEDULE, Field},
    wire::{self, MetricQuery, ScalingPace},
};

/// Returns the settings, or `None` if no key is set.
pub fn convert(keys: &Autoscale, cx: &mut Converter) -> Option<wire::Autoscale> {
    cx.record(AUTOSCALE, &keys.at);
    let entries = keys.schedules.iter().enumerate();
    let mut schedules: Vec<_> =
        entries.map(|(index, keys)| bounds(AUTOSCALE_SCHEDULE.at(index), keys, cx)).collect();
    if schedules == [wire::ScheduledBounds { cron: "none".to_owned(), ..Default::default() }] {
        schedules.clear();
    }
    if !keys.has_settings && schedules.is_empty() {
        return None;
    }
    let field = |name| AUTOSCALE.child(name);
    Some(wire::Autoscale {
        min: cx.parse_strict(field("min"), &keys.min, percent).unwrap_or(autoscale::new().min),
        max: cx.parse_strict(field("max"), &keys.max, percent).unwrap_or(0),
        cpu_percent: cx.parse_strict(field("cpu_percent"), &keys.cpu, percent).unwrap_or(0),
        memory_percent: cx.parse_strict(field("memory_percent"), &keys.memory, percent).unwrap_or(0),
        connections: cx.parse_strict(field("connections"), &keys.connections, target_value).unwrap_or(0.0),
        requests: cx.parse_strict(field("requests"), &keys.requests, target_value).unwrap_or(0.0),
        concurrency: cx.parse_strict(field("concurrency"), &keys.concurrency, target_value).unwrap_or(0.0),
        query: query(keys, cx),
        tolerance_percent: cx.parse_strict(field("tolerance_percent"), &keys.tolerance, percent),
        up: pace(("up.window_ms", &keys.up_window), ("up.steps", &keys.up_step), cx),
        down: pace(("down.window_ms", &keys.down_window), ("down.steps", &keys.down_step), cx),
        idle_ms: cx.parse_strict(field("idle_ms"), &keys.idle, duration::parse_ms).unwrap_or(0),
        schedules,
    })
}

fn bounds(entry: Field, keys: &ScheduledBounds, cx: &mut Converter) -> wire::ScheduledBounds {
    cx.record(entry, &keys.at);
    let duration_ms = cx.parse_strict(entry.child("duration_ms"), &keys.duration, duration::parse_ms);
    wire::ScheduledBounds {
        cron: cx.text(entry.child("cron"), &keys.cron),
        time_zone: cx.text(entry.child("time_zone"), &keys.time_zone),
        duration_ms: duration_ms.unwrap_or(0),
        min: cx.parse_strict(entry.child("min"), &keys.min, number::count).unwrap_or(0),
        max: cx.parse_strict(entry.child("max"), &keys.max, number::count).unwrap_or(0),
    }
}

/// An empty query turns the metric off.
fn query(keys: &Autoscale, cx: &mut Converter) -> Option<MetricQuery> {
    let is_unset = [&keys.query, &keys.url, &keys.login, &keys.target].iter().all(|key| key.is_none());
    if is_unset || keys.query.as_ref().is_some_and(|query| query.is_empty()) {
        return None;
    }
    Some(MetricQuery {
        url: cx.text(AUTOSCALE.child("query.url"), &keys.url),
        query: cx.text(AUTOSCALE.child("query.query"), &keys.query),
        target: cx.parse_strict(AUTOSCALE.child("query.target"), &keys.target, target_value).unwrap_or(0.0),
        login: cx.text(AUTOSCALE.child("query.login"), &keys.login),
    })
}

/// A path within `autoscale`, and the value for it.
type Setting<'a> = (&'static str, &'a Option<At<String>>);

fn pace(window: Setting, steps: Setting, cx: &mut Converter) -> Option<ScalingPace> {
    let mut pace = cx.parse_strict(AUTOSCALE.child(steps.0), steps.1, scaling_steps::read);
    if let Some(ms) = cx.parse_strict(AUTOSCALE.child(window.0), window.1, duration::parse_ms) {
        pace.get_or_insert_default().window_ms = Some(ms);
    }
    pace
}
