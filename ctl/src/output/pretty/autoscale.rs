//! What the number of a service's tasks follows, for people.

use crate::{output::times, parse::duration};
use proto::wire::{Autoscale, ScalingPace, ScalingStep, ScheduledBounds, Service, StepChoice};

/// Writes between which numbers it is, by what, and what was decided last.
pub(super) fn autoscale(by: &Autoscale, service: &Service, now_ms: i64) -> String {
    let mut text = format!("Autoscale:\n Replicas:\t{} of {} to {}\n", service.desired_tasks, by.min, by.max);
    for (word, percent) in [("CPU", by.cpu_percent), ("Memory", by.memory_percent)] {
        if percent > 0 {
            text += &format!(" {word}:\t\t{percent}%\n");
        }
    }
    if by.connections != 0.0 {
        text += &format!(" Connections:\t{} new per second per task\n", by.connections);
    }
    if by.requests != 0.0 {
        text += &format!(" Requests:\t{} per second per task\n", by.requests);
    }
    if by.concurrency != 0.0 {
        text += &format!(" Concurrency:\t{} requests in flight per task\n", by.concurrency);
    }
    if let Some(asked) = &by.query {
        text += &format!(" Query:\t\t{} per task of {} at {}\n", asked.target, asked.query, asked.url);
    }
    for schedule in &by.schedules {
        text += &format!(" Schedule:\t{}\n", schedule_words(schedule));
    }
    for (word, pace) in [("Up", &by.up), ("Down", &by.down)] {
        text += &pace.as_ref().map(|pace| format!(" {word}:\t\t{}\n", pace_words(pace))).unwrap_or_default();
    }
    if by.idle_ms > 0 {
        text +=
            &format!(" Idle:\t\tscale to zero after {} without connections\n", duration::go_text(by.idle_ms));
    }
    if let Some(last) = &service.autoscaling {
        text += &format!(" Changed:\t{} ({})\n", times::ago(last.decided_at, now_ms), last.reason);
    }
    text
}

fn schedule_words(schedule: &ScheduledBounds) -> String {
    let ScheduledBounds { cron, time_zone, duration_ms, min, max } = schedule;
    let bounds = match (min, max) {
        (min, 0) => format!("at least {min}"),
        (0, max) => format!("up to {max}"),
        (min, max) => format!("{min} to {max}"),
    };
    format!("{bounds} for {} starting at {cron} ({time_zone})", duration::go_text(*duration_ms))
}

fn pace_words(pace: &ScalingPace) -> String {
    let word = match pace.counts() {
        StepChoice::Largest => " or ",
        StepChoice::Smallest => " and ",
        StepChoice::None => return "never".to_owned(),
    };
    let steps: Vec<String> = pace.steps.iter().map(step_words).collect();
    format!("by {}, after {}", steps.join(word), duration::go_text(pace.window_ms.unwrap_or(0)))
}

fn step_words(step: &ScalingStep) -> String {
    let ScalingStep { tasks, percent, period_ms } = *step;
    let size = if tasks > 0 { tasks.to_string() } else { format!("{percent}%") };
    format!("{size} in {}", duration::go_text(period_ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::fixtures;
    use proto::wire::Autoscaling;

    #[test]
    fn it_is_told_what_was_decided_and_why() {
        let step = |tasks, percent, period_ms| ScalingStep { tasks, percent, period_ms };
        let steps = vec![step(4, 0, 60_000), step(0, 100, 15_000)];
        let up = Some(ScalingPace { window_ms: Some(300_000), steps, counts: StepChoice::Smallest.into() });
        let down = Some(ScalingPace { counts: StepChoice::None.into(), ..Default::default() });
        let morning = ScheduledBounds {
            cron: "0 8 * * 1-5".into(),
            time_zone: "UTC".into(),
            duration_ms: 7_200_000,
            min: 5,
            max: 0,
        };
        let by = Autoscale {
            min: 2,
            max: 9,
            cpu_percent: 70,
            connections: 50.0,
            requests: 20.0,
            schedules: vec![morning],
            up,
            down,
            idle_ms: 600_000,
            ..Default::default()
        };
        let last = Autoscaling { replicas: 3, decided_at: fixtures::NOW_MS - 5000, reason: "cpu".into() };
        let service = Service { autoscaling: Some(last), ..fixtures::web() };
        let expected = "\
Autoscale:
 Replicas:\t3 of 2 to 9
 CPU:\t\t70%
 Connections:\t50 new per second per task
 Requests:\t20 per second per task
 Schedule:\tat least 5 for 2h0m0s starting at 0 8 * * 1-5 (UTC)
 Up:\t\tby 4 in 1m0s and 100% in 15s, after 5m0s
 Down:\t\tnever
 Idle:\t\tscale to zero after 10m0s without connections
 Changed:\t5 seconds ago (cpu)
";
        assert_eq!(autoscale(&by, &service, fixtures::NOW_MS), expected);
    }
}
