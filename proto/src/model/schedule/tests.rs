use super::*;
use proptest::{prelude::*, sample::select};

fn schedule(expression: &str, zone: &str) -> Schedule {
    Schedule { zone: zone.parse().unwrap(), ..Schedule::at(expression.parse().unwrap()) }
}

fn at(text: &str) -> Timestamp {
    Timestamp(text.parse::<jiff::Timestamp>().unwrap().as_millisecond())
}

fn words(time: Timestamp) -> String {
    jiff::Timestamp::from_millisecond(time.0).unwrap().to_string()
}

/// The times between two, without the date and the seconds.
fn times(expression: &str, from: &str, until: &str) -> Vec<String> {
    let schedule = schedule(expression, "Europe/Berlin");
    let next = |after: &Timestamp| schedule.next(*after).filter(|next| *next <= at(until));
    let all = std::iter::successors(next(&at(from)), next);
    all.map(|time| words(time)[11..16].to_owned()).collect()
}

#[test]
fn expressions_mean_what_cron_makes_of_them() {
    for (expression, expected) in [
        ("0 3 * * *", "2026-01-02T03:00:00Z"),
        ("*/15 * * * *", "2026-01-01T12:45:00Z"),
        ("*/10 * * * * *", "2026-01-01T12:34:20Z"),
        // A single value with a step begins a range.
        ("0/15 * * * *", "2026-01-01T12:45:00Z"),
        ("0 0/5 * * * *", "2026-01-01T12:35:00Z"),
        ("7/20,50 * * * *", "2026-01-01T12:47:00Z"),
        ("0 12 * * mon/3", "2026-01-05T12:00:00Z"),
        ("0 0 29 2 *", "2028-02-29T00:00:00Z"),
        // Either of the two days, as in cron.
        ("0 0 13 * fri", "2026-01-02T00:00:00Z"),
        ("@midnight", "2026-01-02T00:00:00Z"),
        ("@weekly", "2026-01-04T00:00:00Z"),
        ("@every 1h30m", "2026-01-01T13:30:00Z"),
        ("@every 1d", "2026-01-02T00:00:00Z"),
        ("@every 90s", "2026-01-01T12:34:30Z"),
    ] {
        let next = schedule(expression, "UTC").next(at("2026-01-01T12:34:10.5Z")).unwrap();
        assert_eq!(words(next), expected, "{expression}");
    }
}

#[test]
fn what_is_no_expression_or_zone_is_refused_with_what_would_be_right() {
    for wrong in [
        "",
        "* * *",
        "61 * * * *",
        "@every 0s",
        "@every 0d",
        "@every -5m",
        "@every day",
        "@reboot",
        "0 0 1 1 * * 2030",
        "a b c d e",
    ] {
        let error = wrong.parse::<CronExpression>().unwrap_err().to_string();
        assert!(error.contains("such as `0 3 * * *`"), "{wrong}: {error}");
    }
    for (text, why) in [
        ("0 25 * * *", "`25` is not a valid hour"),
        ("0/15 25 * * *", "`25` is not a valid hour"),
        ("/15 * * * *", "`/15` is not a valid minute"),
        ("0 0 0 * 13 *", "`13` is not a valid month"),
        ("0 3 * *", "expected 5 or 6 fields, got 4"),
        ("@nightly", "unknown macro `@nightly`"),
    ] {
        let error = text.parse::<CronExpression>().unwrap_err().to_string();
        assert!(
            error.starts_with(&format!("`{text}` is not a cron expression ({why}): expected ")),
            "{error}"
        );
    }
    let mars = "CRON_TZ=Mars 0 3 * * *".parse::<CronExpression>().unwrap_err();
    assert!(mars.to_string().contains("`Mars` is not a time zone"), "{mars}");
    let never = "0 0 30 2 *".parse::<CronExpression>().unwrap_err();
    assert_eq!(never.to_string(), "`0 0 30 2 *` never matches: there is no such date");
    assert!("Berlin".parse::<ZoneName>().unwrap_err().to_string().contains("such as Europe/Berlin"));
    assert_eq!("europe/berlin".parse::<ZoneName>().unwrap().to_string(), "Europe/Berlin");
}

#[test]
fn a_time_of_day_that_does_not_exist_comes_right_after_and_one_that_comes_twice_counts_once() {
    // Clocks go from 2:00 to 3:00 at 1:00 UTC.
    assert_eq!(times("30 2 * * *", "2026-03-28T12:00:00Z", "2026-03-30T12:00:00Z"), ["01:00", "00:30"]);
    // And from 3:00 to 2:00 at the same time.
    assert_eq!(times("30 2 * * *", "2026-10-24T12:00:00Z", "2026-10-26T12:00:00Z"), ["00:30", "01:30"]);
}

#[test]
fn a_schedule_in_steps_goes_on_at_its_pace() {
    let expected = ["00:00", "00:30", "01:00", "01:30", "02:00"];
    for day in ["2026-03-29", "2026-10-25"] {
        let (from, until) = (format!("{day}T00:00:00Z"), format!("{day}T02:00:00Z"));
        assert_eq!(times("*/30 * * * *", &from, &until), expected[1..], "{day}");
    }
}

fn field(from: u32, until: u32) -> impl Strategy<Value = String> {
    prop_oneof![
        3 => Just("*".to_owned()),
        2 => (from..=until).prop_map(|one| one.to_string()),
        1 => (from..=until, from..=until).prop_map(|(one, other)| format!("{},{}", one.min(other), one.max(other))),
        1 => (from..=until, from..=until).prop_map(|(one, other)| format!("{}-{}", one.min(other), one.max(other))),
        1 => (2..=30_u32.min(until)).prop_map(|step| format!("*/{step}")),
    ]
}

fn any_schedule() -> impl Strategy<Value = Schedule> {
    let zones = [
        "UTC",
        "Europe/Berlin",
        "America/New_York",
        "Australia/Lord_Howe",
        "Asia/Kolkata",
        "America/Santiago",
    ];
    let fields = (field(0, 59), field(0, 23), field(1, 28), field(1, 12), field(0, 6));
    let dated = (fields, select(zones.to_vec())).prop_map(|((minute, hour, day, month, weekday), zone)| {
        schedule(&format!("{minute} {hour} {day} {month} {weekday}"), zone)
    });
    let every = (1..200_000_u32).prop_map(|seconds| schedule(&format!("@every {seconds}s"), "UTC"));
    prop_oneof![4 => dated, 1 => every]
}

proptest! {
    /// Both are needed to agree, as a leader looks back at what passed and ahead to what comes.
    #[test]
    fn times_come_in_order_and_are_the_same_looking_back(schedule in any_schedule(), days in 0..3650_i64, second in 0..86_400_i64) {
        let from = Timestamp((1_767_225_600 + days * 86_400 + second) * 1000);
        let next = schedule.next(from).unwrap();
        prop_assert!(next > from);
        prop_assert_eq!(schedule.last(next), Some(next));
        prop_assert_eq!(schedule.last(Timestamp(next.0 - 1)).filter(|last| *last > from), None);
        let before = schedule.last(from).unwrap();
        prop_assert!(before <= from);
        prop_assert_eq!(schedule.next(before), Some(next));
    }
}
