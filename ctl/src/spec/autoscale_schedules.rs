//! When a service that is scaled by itself has more tasks, from lines such as `0 8 * * 1-5,for=10h,min=5`.

use super::{autoscale, each};
use crate::parse::{csv, duration, number};
use proto::{
    model::Problems,
    wire::{Autoscale, ScheduledBounds},
};

/// Puts the schedules that are given in the place of those before; `none` alone leaves none.
pub fn apply(lines: &[String], option: &str, known: &mut Option<Autoscale>, problems: &mut Problems) {
    match lines {
        [] => {}
        [none] if none == "none" => {
            if let Some(known) = known {
                known.schedules.clear();
            }
        }
        lines => {
            known.get_or_insert_with(autoscale::new).schedules = each(problems, option, lines, schedule_of);
        }
    }
}

fn schedule_of(line: &str) -> Result<ScheduledBounds, String> {
    let form = || {
        format!(
            "invalid schedule `{line}`: expected a cron expression followed by comma-separated KEY=VALUE pairs, such \
             as 0 8 * * 1-5,for=10h,min=5"
        )
    };
    let fields = csv::split(line).ok_or_else(form)?;
    // A cron expression may have commas of its own.
    let (times, options): (Vec<String>, Vec<String>) =
        fields.into_iter().partition(|field| !field.contains('='));
    let mut schedule = ScheduledBounds { cron: times.join(","), ..Default::default() };
    for option in options {
        let (key, value) = option.split_once('=').ok_or_else(form)?;
        match key {
            "for" => {
                schedule.duration_ms = duration::parse_ms(value).map_err(|error| error.to_string())?;
            }
            "min" => schedule.min = number::count(value).map_err(|error| error.to_string())?,
            "max" => schedule.max = number::count(value).map_err(|error| error.to_string())?,
            "time-zone" => value.clone_into(&mut schedule.time_zone),
            _ => return Err(format!("unknown key `{key}`: expected for, min, max or time-zone")),
        }
    }
    Ok(schedule)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(known: &mut Option<Autoscale>, lines: &[&str]) -> Result<(), String> {
        let (lines, mut problems) =
            (lines.iter().map(ToString::to_string).collect::<Vec<_>>(), Problems::default());
        apply(&lines, "--schedule", known, &mut problems);
        problems.finish(()).map_err(|problems| problems.to_string())
    }

    #[test]
    fn schedules_take_the_place_of_those_before() {
        let mut known = None;
        applied(&mut known, &["none"]).unwrap();
        assert_eq!(known, None);
        applied(&mut known, &["0 8 * * 1,3,for=10h,min=5,time-zone=Europe/Berlin", "@daily,for=5m,max=50"])
            .unwrap();
        let first = ScheduledBounds {
            cron: "0 8 * * 1,3".into(),
            time_zone: "Europe/Berlin".into(),
            duration_ms: 36_000_000,
            min: 5,
            max: 0,
        };
        let second =
            ScheduledBounds { cron: "@daily".into(), duration_ms: 300_000, max: 50, ..Default::default() };
        let expected = Autoscale { min: 1, schedules: vec![first, second.clone()], ..Default::default() };
        assert_eq!(known, Some(expected.clone()));
        applied(&mut known, &["@daily,for=5m,max=50"]).unwrap();
        assert_eq!(known, Some(Autoscale { schedules: vec![second], ..expected.clone() }));
        applied(&mut known, &["none"]).unwrap();
        assert_eq!(known, Some(Autoscale { schedules: Vec::new(), ..expected }));
    }

    #[test]
    fn what_is_wrong_with_a_schedule_is_said_with_what_would_be_right() {
        for (line, says) in [
            ("\"@daily", "0 8 * * 1-5,for=10h,min=5"),
            ("@daily,for=long", "invalid duration"),
            ("@daily,min=many", "`many` is not a count"),
            ("@daily,replicas=3", "unknown key `replicas`"),
        ] {
            let refused = applied(&mut None, &[line]).unwrap_err();
            assert!(refused.starts_with("--schedule: ") && refused.contains(says), "{line}: {refused}");
        }
    }
}
