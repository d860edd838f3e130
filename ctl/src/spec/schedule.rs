//! When a job runs by itself, from the options.

pub use deployment::spec::schedule::{NONE_CONFLICT, Setting};

use super::{given, task::bound};
use crate::{
    args::service::{ScheduleArgs, TaskArgs},
    parse::{choice, duration, number},
};
use proto::{
    convert::cron_labels::names_zone,
    model::{CronExpression, Problems, ZoneName},
    wire,
};
use std::collections::HashMap;

/// Changes what was given.
pub fn apply(args: &ScheduleArgs, schedule: &mut Option<wire::Schedule>, problems: &mut Problems) {
    let expression = given(problems, "--schedule", &args.schedule, bound(str::parse::<CronExpression>));
    let zone = given(problems, "--time-zone", &args.time_zone, str::parse::<ZoneName>);
    let overlap = given(problems, "--overlap", &args.overlap, choice::overlap);
    let deadline = given(problems, "--start-deadline", &args.start_deadline, bound(duration::parse_ms));
    let catch_up = given(problems, "--catch-up", &args.catch_up, number::count);
    let history = given(problems, "--run-history", &args.run_history, number::count);
    let is_beside = zone.is_some()
        || overlap.is_some()
        || deadline.is_some()
        || catch_up.is_some()
        || history.is_some()
        || args.suspend.is_some();
    if expression == Some(None) {
        *schedule = None;
        if is_beside {
            problems.add("--schedule", NONE_CONFLICT);
        }
    }
    if expression.is_none() && !is_beside || expression == Some(None) {
        return;
    }
    let schedule = schedule.get_or_insert_default();
    if let Some(expression) = expression.flatten() {
        // A zone that the times before began with goes with them.
        if expression.zone().is_some() || names_zone(&schedule.cron) {
            schedule.time_zone.clear();
        }
        schedule.cron = expression.to_string();
    }
    if let Some(zone) = zone {
        schedule.time_zone = zone.to_string();
    }
    if let Some(overlap) = overlap {
        schedule.set_overlap(overlap);
    }
    schedule.start_deadline_ms = deadline.unwrap_or(schedule.start_deadline_ms);
    schedule.catch_up = catch_up.or(schedule.catch_up);
    schedule.history = history.or(schedule.history);
    schedule.suspended = args.suspend.unwrap_or(schedule.suspended);
}

/// Rejects the options that swarm-cronjob labels would override.
pub fn check_labels(args: &TaskArgs, labels: &HashMap<String, String>, problems: &mut Problems) {
    let TaskArgs { image, schedule: args, .. } = args;
    for (option, is_set, setting) in [
        ("--schedule", args.schedule.is_some(), Setting::Cron),
        ("--time-zone", args.time_zone.is_some(), Setting::TimeZone),
        ("--overlap", args.overlap.is_some(), Setting::Overlap),
        ("--suspend", args.suspend == Some(false), Setting::Resume),
        ("--follow-image", image.follow_image.is_some(), Setting::FollowImage(true)),
        ("--no-follow-image", image.no_follow_image, Setting::FollowImage(false)),
    ] {
        if is_set {
            problems.take(option, setting.check(labels));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::service::ImageArgs;
    use proto::convert::cron_labels::{ENABLE, QUERY_REGISTRY, SCHEDULE};

    fn text(text: &str) -> Option<String> {
        Some(text.to_owned())
    }

    #[test]
    fn what_is_given_changes_and_the_rest_stays() {
        let (mut schedule, mut problems) = (None, Problems::default());
        let night = ScheduleArgs {
            schedule: text("0 3 * * *"),
            time_zone: text("Europe/Berlin"),
            overlap: text("queue"),
            start_deadline: text("10m"),
            ..Default::default()
        };
        apply(&night, &mut schedule, &mut problems);
        let later =
            ScheduleArgs { start_deadline: text("none"), suspend: Some(true), ..ScheduleArgs::default() };
        apply(&later, &mut schedule, &mut problems);
        let expected = wire::Schedule {
            cron: "0 3 * * *".into(),
            time_zone: "Europe/Berlin".into(),
            overlap: wire::schedule::Overlap::Queue.into(),
            suspended: true,
            ..Default::default()
        };
        assert_eq!((&schedule, &problems), (&Some(expected), &Problems::default()));
        apply(&ScheduleArgs { schedule: text("none"), ..Default::default() }, &mut schedule, &mut problems);
        assert_eq!((schedule, problems), (None, Problems::default()));
    }

    #[test]
    fn a_time_zone_goes_with_the_times_that_begin_with_it_and_stays_if_it_stood_beside_them() {
        for (before, after) in [("TZ=Asia/Tokyo 0 3 * * *", ""), ("0 3 * * *", "Asia/Tokyo")] {
            let (cron, time_zone) = (before.into(), "Asia/Tokyo".into());
            let mut schedule = Some(wire::Schedule { cron, time_zone, ..Default::default() });
            let later = ScheduleArgs { schedule: text("0 4 * * *"), ..Default::default() };
            apply(&later, &mut schedule, &mut Problems::default());
            assert_eq!(schedule.unwrap().time_zone, after, "{before}");
        }
    }

    #[test]
    fn what_a_label_decides_is_no_option() {
        let schedule = ScheduleArgs {
            schedule: text("@daily"),
            time_zone: text("UTC"),
            suspend: Some(false),
            ..Default::default()
        };
        let image = ImageArgs { no_follow_image: true, ..Default::default() };
        let args = TaskArgs { schedule, image, ..Default::default() };
        let refused = |is_enabled: &str, times: &str, queries: &str| {
            let labels = [(ENABLE, is_enabled), (SCHEDULE, times), (QUERY_REGISTRY, queries)];
            let labels = HashMap::from(labels.map(|(label, value)| (label.to_owned(), value.to_owned())));
            let mut problems = Problems::default();
            check_labels(&args, &labels, &mut problems);
            problems.0.into_iter().map(|problem| problem.field).collect::<Vec<_>>()
        };
        assert_eq!(refused("true", "@hourly", "false"), ["--schedule"]);
        assert_eq!(refused("false", "@hourly", "true"), ["--schedule", "--suspend", "--no-follow-image"]);
        assert_eq!(refused("true", "TZ=Europe/Berlin @hourly", "false"), ["--schedule", "--time-zone"]);
    }

    #[test]
    fn each_wrong_value_is_named() {
        let wrong = ScheduleArgs {
            schedule: text("often"),
            time_zone: text("Mars"),
            overlap: text("allow"),
            catch_up: text("-1"),
            ..Default::default()
        };
        let mut problems = Problems::default();
        apply(&wrong, &mut None, &mut problems);
        let fields: Vec<&str> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(fields, ["--schedule", "--time-zone", "--overlap", "--catch-up"]);
    }
}
