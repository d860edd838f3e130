//! Bounds that are higher at certain times, whatever clocks and leaders do.

use super::{History, Recommendation, decide, schedules::raised};
use proptest::{collection::vec, prelude::*, sample::select};
use proto::model::{Autoscale, Schedule, ScheduledBounds, Timestamp};
use std::time::Duration;

/// 2026-01-01 in UTC.
const NEW_YEAR: Timestamp = Timestamp(1_767_225_600_000);
const HOUR: Duration = Duration::from_secs(3600);

fn bounds(expression: &str, zone: &str, lasts: Duration, (min, max): (u32, u32)) -> ScheduledBounds {
    ScheduledBounds { expression: expression.parse().unwrap(), zone: zone.parse().unwrap(), lasts, min, max }
}

fn between(min: u32, max: u32, schedules: &[ScheduledBounds]) -> Autoscale {
    Autoscale { schedules: schedules.to_vec(), ..Autoscale::between(min, max) }
}

/// The bounds at a time, in hours since the new year.
fn at(asked: &Autoscale, hours: f64) -> (u32, u32) {
    let (bounds, _) = raised(asked, NEW_YEAR + HOUR.mul_f64(hours));
    (bounds.min, bounds.max)
}

#[test]
fn the_highest_of_the_bounds_that_hold_count() {
    let day = bounds("0 8 * * *", "UTC", 10 * HOUR, (5, 0));
    let noon = bounds("0 12 * * *", "UTC", HOUR, (3, 50));
    let web = between(2, 10, &[day, noon]);
    let found = [7.99, 8.0, 12.0, 13.0, 17.99, 18.0].map(|hours| at(&web, hours));
    assert_eq!(found, [(2, 10), (5, 10), (5, 50), (5, 10), (5, 10), (2, 10)]);
    let (_, findings) = raised(&web, NEW_YEAR + 12 * HOUR);
    assert_eq!(findings[0], "schedule: at least 5 tasks now, by `0 8 * * *` in UTC");
    assert_eq!(findings[1], "schedule: 3 to 50 tasks now, by `0 12 * * *` in UTC");
}

#[test]
fn a_schedule_goes_by_the_clocks_of_its_zone_when_these_are_changed() {
    let web = between(1, 9, &[bounds("0 8 * * *", "Europe/Berlin", HOUR, (5, 0))]);
    // The days before and after the change to summer time, 87 days after the new year, and to winter time, 297 days after it.
    for (day, hour) in [(86.0, 7.0), (87.0, 6.0), (296.0, 6.0), (297.0, 7.0)] {
        let begins = day * 24.0 + hour;
        let found = [-0.01, 0.0, 0.99, 1.0].map(|hours| at(&web, begins + hours).0);
        assert_eq!(found, [1, 5, 5, 1], "day {day}");
    }
}

fn any_bounds() -> impl Strategy<Value = ScheduledBounds> {
    let expressions = select(vec!["0 8 * * 1-5", "30 2 * * *", "*/20 * * * *", "0 0 1 * *"]);
    let zones = select(vec!["UTC", "Europe/Berlin", "America/New_York", "Australia/Lord_Howe"]);
    (expressions, zones, 1..200_000u64, 0..10u32, 10..30u32).prop_map(|(text, zone, seconds, min, max)| {
        bounds(text, zone, Duration::from_secs(seconds), (min, max))
    })
}

proptest! {
    /// The clock is set at any moment, and so does the leader change. What is wished for knows nothing of bounds.
    #[test]
    fn the_bounds_of_the_hour_are_kept_whoever_leads_and_however_the_clock_is_set(
        schedules in vec(any_bounds(), 0..3),
        looks in vec((-400_000..500_000_i64, 0..60u32, any::<bool>()), 1..60),
    ) {
        let web = between(2, 10, &schedules);
        let (mut now, mut wall, mut current) = (NEW_YEAR, NEW_YEAR, 2);
        let mut history = History::new(current, now);
        for (seconds, wish, is_new_leader) in looks {
            (now, wall) = (now + Duration::from_secs(3), Timestamp(wall.0 + seconds * 1000));
            if is_new_leader {
                history = History::new(current, now);
            }
            let (bounds, _) = raised(&web, wall);
            let wishes = vec![Recommendation { replicas: Some(wish), has_work: false, words: String::new() }];
            current = decide(&bounds, current, wishes, &mut history, now).replicas;
            prop_assert!((bounds.min..=bounds.max).contains(&current), "{current} at {wall:?}");
        }
    }

    /// Looking ahead from before finds the same times as looking back.
    #[test]
    fn bounds_hold_from_each_of_their_times_on_and_no_longer(
        schedule in any_bounds(), second in 0..400 * 86_400_i64
    ) {
        let wall = Timestamp(NEW_YEAR.0 + second * 1000);
        let times = Schedule { zone: schedule.zone.clone(), ..Schedule::at(schedule.expression.clone()) };
        let first = times.next(Timestamp(wall.0 - schedule.lasts.as_millis() as i64));
        prop_assert_eq!(schedule.hold(wall), first.is_some_and(|first| first <= wall));
    }
}
