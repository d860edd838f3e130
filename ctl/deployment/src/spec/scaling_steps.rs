//! By which steps the number of tasks changes that follow their load: `4`, `50%/1m`, `4 or 100%`, `4 and 10%/1m`, or `0` for never.

use crate::parse::{duration, number};
use proto::wire::{ScalingPace, ScalingStep, StepChoice};

/// Reads steps between which there is `or`, of which the largest counts, or `and`, so that all are kept.
pub fn read(text: &str) -> Result<ScalingPace, String> {
    if text == "0" {
        return Ok(ScalingPace { counts: StepChoice::None.into(), ..Default::default() });
    }
    let (word, counts) = match text.contains(" and ") {
        true => (" and ", StepChoice::Smallest),
        false => (" or ", StepChoice::Largest),
    };
    let steps = text.split(word).map(|step| step_of(step.trim())).collect::<Result<Vec<_>, _>>()?;
    Ok(ScalingPace { window_ms: None, steps, counts: counts.into() })
}

fn step_of(text: &str) -> Result<ScalingStep, String> {
    let wrong = || {
        format!(
            "invalid step `{text}`: expected a task count such as 4 or a percentage such as 50%, with an optional \
             period such as /1m (default 15s); join several with `or` to apply the largest, or with `and` to apply the \
             smallest"
        )
    };
    let (size, period_ms) = match text.split_once('/') {
        Some((size, period)) => {
            (size, duration::parse_ms(period).ok().filter(|&period| period > 0).ok_or_else(wrong)?)
        }
        None => (text, 0),
    };
    let count = |text: &str| number::count(text).ok().filter(|&count| count > 0).ok_or_else(wrong);
    let (tasks, percent) = match size.strip_suffix('%') {
        Some(share) => (0, count(share)?),
        None => (count(size)?, 0),
    };
    Ok(ScalingStep { tasks, percent, period_ms })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_written_as_they_are_spoken() {
        let step = |tasks, percent, period_ms| ScalingStep { tasks, percent, period_ms };
        for (text, steps, counts) in [
            ("4", vec![step(4, 0, 0)], StepChoice::Largest),
            ("50%/1m", vec![step(0, 50, 60_000)], StepChoice::Largest),
            ("4 or 100%", vec![step(4, 0, 0), step(0, 100, 0)], StepChoice::Largest),
            ("4/30s and 10%/1m", vec![step(4, 0, 30_000), step(0, 10, 60_000)], StepChoice::Smallest),
            ("0", vec![], StepChoice::None),
        ] {
            let expected = ScalingPace { window_ms: None, steps, counts: counts.into() };
            assert_eq!(read(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn what_is_no_step_is_refused_with_what_would_be_one() {
        for text in ["", "0%", "-1", "4/0", "4/often", "0 or 4", "4 or 5 and 6", "4,5"] {
            assert!(read(text).is_err_and(|error| error.contains(": expected a task count")), "{text}");
        }
    }
}
