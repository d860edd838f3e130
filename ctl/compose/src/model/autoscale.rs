//! `autoscale`, or `x-autoscale`: what the number of a service's tasks follows. Compose has no key for it.

use crate::{csv, fields::Fields, place::At};

/// The keys, and what each is called in the line.
const KEYS: [(&str, &str); 17] = [
    ("min", "min"),
    ("max", "max"),
    ("cpu", "cpu"),
    ("memory", "memory"),
    ("connections", "connections"),
    ("requests", "requests"),
    ("concurrency", "concurrency"),
    ("query", "query"),
    ("url", "url"),
    ("login", "login"),
    ("target", "target"),
    ("tolerance", "tolerance"),
    ("up_window", "up-window"),
    ("down_window", "down-window"),
    ("up_step", "up-step"),
    ("down_step", "down-step"),
    ("idle", "idle"),
];

/// The keys of a schedule after its times, and what each is called in the line.
const SCHEDULE_KEYS: [(&str, &str); 4] =
    [("for", "for"), ("min", "min"), ("max", "max"), ("time_zone", "time-zone")];

/// What the number of tasks follows, as options of `service create` have it.
#[derive(Debug, Clone, PartialEq)]
pub struct Autoscale {
    /// The line that `--autoscale` takes.
    pub line: Option<At<String>>,
    /// The lines that `--autoscale-schedule` takes.
    pub schedules: Vec<At<String>>,
}

impl Autoscale {
    pub(super) fn read(fields: Fields) -> Self {
        let schedules = fields.list("schedules").into_iter().map(schedule).collect();
        let line = Some(given(&fields, &KEYS)).filter(|given| !given.is_empty());
        let line = line.map(|given| at(&fields, given.join(",")));
        fields.finish();
        Self { line, schedules }
    }
}

fn schedule(fields: Fields) -> At<String> {
    let times = fields.text("cron").map(|cron| csv::field(&cron.value));
    let parts: Vec<String> = times.into_iter().chain(given(&fields, &SCHEDULE_KEYS)).collect();
    let line = at(&fields, parts.join(","));
    fields.finish();
    line
}

fn given(fields: &Fields, keys: &[(&'static str, &str)]) -> Vec<String> {
    let given = keys.iter().filter_map(|&(key, name)| {
        Some(csv::field(&format!("{name}={}", fields.text_or_number(key)?.value)))
    });
    given.collect()
}

fn at(fields: &Fields, value: String) -> At<String> {
    At { value, place: fields.place.clone(), path: fields.path.clone() }
}
