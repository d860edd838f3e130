//! Converts `deploy.x-schedule`, and the limits of a job's runs.

use super::converter::{Converter, is_true, unless_default};
use crate::{
    parse::{choice, duration},
    spec::{
        schedule::{NONE_CONFLICT, Setting},
        task::bound,
    },
};
use compose::{
    At,
    model::{Deploy, Schedule},
};
use proto::{
    model::{CronExpression, ZoneName, field_path as field},
    wire,
};
use std::collections::HashMap;

/// Returns the schedule, or `None` if no key is set or the expression is `none`.
pub fn convert(keys: &Schedule, cx: &mut Converter) -> Option<wire::Schedule> {
    // An empty expression does not count as unset, because the job would then run immediately.
    let cron = cx.parse_strict(field::SCHEDULE, &keys.cron, bound(str::parse::<CronExpression>));
    let zone = cx.parse(field::TIME_ZONE, &keys.time_zone, str::parse::<ZoneName>);
    let overlap = nonempty(&keys.overlap).and_then(|text| cx.report.read(text, |text| choice::overlap(text)));
    let deadline = cx.parse(field::START_DEADLINE, &keys.start_deadline, bound(duration::parse_ms));
    let settings = wire::Schedule {
        cron: String::new(),
        time_zone: zone.map(|zone| zone.to_string()).unwrap_or_default(),
        overlap: overlap.unwrap_or_default().into(),
        start_deadline_ms: deadline.flatten(),
        catch_up: cx.copy(field::CATCH_UP, &keys.catch_up),
        history: cx.copy(field::RUN_HISTORY, &keys.history),
        suspended: is_true(&keys.suspend),
    };
    let has_settings = settings != wire::Schedule::default() || deadline.is_some() || keys.suspend.is_some();
    match (cron, &keys.cron) {
        (Some(Some(cron)), _) => Some(wire::Schedule { cron: cron.to_string(), ..settings }),
        (Some(None), Some(none)) if has_settings => {
            cx.reject(field::SCHEDULE, none, NONE_CONFLICT);
            None
        }
        // A swarm-cronjob label can provide the expression.
        _ => has_settings.then_some(settings),
    }
}

/// Returns a job's deadline and backoff limit, or `None` if neither is set.
pub fn job_limits(deploy: &Deploy, cx: &mut Converter) -> Option<wire::JobConfig> {
    unless_default(wire::JobConfig {
        deadline_ms: cx.parse(field::JOB_DEADLINE, &deploy.job_deadline, bound(duration::parse_ms)).flatten(),
        backoff_limit: deploy.job_backoff_limit.as_ref().map(|limit| limit.value),
        ttl_ms: None,
    })
}

/// Rejects the keys that swarm-cronjob labels would override.
pub fn check_labels(deploy: &Deploy, labels: &HashMap<String, String>, cx: &Converter) {
    let keys = deploy.schedule.clone().unwrap_or_default();
    let location = |text: &At<String>| text.with(());
    for (at, setting) in [
        (keys.cron.as_ref().map(location), Setting::Cron),
        (nonempty(&keys.time_zone).map(location), Setting::TimeZone),
        (nonempty(&keys.overlap).map(location), Setting::Overlap),
        (keys.suspend.filter(|suspend| !suspend.value).map(|at| at.with(())), Setting::Resume),
        (deploy.follow_image.as_ref().map(location), Setting::FollowImage(true)),
    ] {
        if let Some(at) = at {
            cx.report.take(&at.place, &at.path, setting.check(labels));
        }
    }
}

fn nonempty(text: &Option<At<String>>) -> Option<&At<String>> {
    text.as_ref().filter(|text| !text.is_empty())
}
