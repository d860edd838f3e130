//! How fast the number of a service's tasks changes.

use super::{autoscale::OPTION, time::millis};
use crate::{
    model::{Problems, ScalingPace, ScalingStep, StepChoice, StepSize},
    wire,
};
use std::time::Duration;

/// The longest window or period, as the leader keeps all that was wished for and done in it.
const SPAN_MAX: Duration = Duration::from_secs(3600);
/// The most steps in one direction, as the leader looks at all of them every few seconds.
const STEPS_MAX: usize = 10;

impl From<&ScalingPace> for wire::ScalingPace {
    fn from(pace: &ScalingPace) -> Self {
        let counts = match pace.counts {
            _ if pace.steps.is_empty() => wire::StepChoice::None,
            StepChoice::Largest => wire::StepChoice::Largest,
            StepChoice::Smallest => wire::StepChoice::Smallest,
        };
        let steps = pace.steps.iter().map(Into::into).collect();
        wire::ScalingPace { window_ms: Some(millis(pace.window)), steps, counts: counts.into() }
    }
}

impl From<&ScalingStep> for wire::ScalingStep {
    fn from(step: &ScalingStep) -> Self {
        let (tasks, percent) = match step.size {
            StepSize::Tasks(tasks) => (tasks, 0),
            StepSize::Percent(percent) => (0, percent),
        };
        wire::ScalingStep { tasks, percent, period_ms: millis(step.period) }
    }
}

/// Reads how fast the number changes in one direction; what is not said of it is as usual.
pub(super) fn read(
    wire: Option<wire::ScalingPace>,
    usual: ScalingPace,
    problems: &mut Problems,
) -> ScalingPace {
    let Some(wire) = wire else { return usual };
    let window = wire.window_ms.map_or(usual.window, Duration::from_millis);
    if window > SPAN_MAX {
        problems.add(OPTION, format!("a window of {window:?} is too long: use at most 1h"));
    }
    let counts = match wire.counts() {
        wire::StepChoice::None => {
            return ScalingPace { window, steps: Vec::new().into(), counts: StepChoice::Largest };
        }
        _ if wire.steps.is_empty() => return ScalingPace { window, ..usual },
        wire::StepChoice::Largest => StepChoice::Largest,
        wire::StepChoice::Smallest => StepChoice::Smallest,
    };
    if wire.steps.len() > STEPS_MAX {
        problems.add(OPTION, format!("too many steps ({}): the limit is {STEPS_MAX}", wire.steps.len()));
    }
    let steps: Vec<ScalingStep> =
        wire.steps.into_iter().filter_map(|wire| problems.take(OPTION, step(wire))).collect();
    ScalingPace { window, steps: steps.into(), counts }
}

fn step(wire: wire::ScalingStep) -> Result<ScalingStep, String> {
    let size = match (wire.tasks, wire.percent) {
        (tasks @ 1.., 0) => StepSize::Tasks(tasks),
        (0, percent @ 1..) => StepSize::Percent(percent),
        _ => {
            return Err(
                "a step must be a number of tasks, such as 4, or a percentage, such as 50%".to_owned()
            );
        }
    };
    let period = match wire.period_ms {
        0 => ScalingStep::PERIOD,
        period => Duration::from_millis(period),
    };
    if period > SPAN_MAX {
        return Err(format!("a step period of {period:?} is too long: use at most 1h"));
    }
    Ok(ScalingStep { size, period })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given(steps: &[(u32, u32, u64)], counts: wire::StepChoice) -> Result<ScalingPace, String> {
        let step = |&(tasks, percent, period_ms): &_| wire::ScalingStep { tasks, percent, period_ms };
        let steps = steps.iter().map(step).collect();
        let wire = wire::ScalingPace { window_ms: None, steps, counts: counts.into() };
        let mut problems = Problems::default();
        let read = read(Some(wire), ScalingPace::UP, &mut problems);
        problems.finish(read).map_err(|problems| problems.to_string())
    }

    #[test]
    fn without_steps_the_pace_is_as_usual_unless_none_is_to_count() {
        assert_eq!(given(&[], wire::StepChoice::Largest), Ok(ScalingPace::UP));
        let never = given(&[], wire::StepChoice::None).unwrap();
        assert_eq!(never, ScalingPace { steps: Vec::new().into(), ..ScalingPace::UP });
    }

    #[test]
    fn steps_have_a_size_and_a_period_that_make_sense() {
        let expected = ScalingPace {
            steps: vec![
                ScalingStep::usual(StepSize::Tasks(4)),
                ScalingStep { size: StepSize::Percent(10), period: Duration::from_secs(60) },
            ]
            .into(),
            counts: StepChoice::Smallest,
            ..ScalingPace::UP
        };
        assert_eq!(given(&[(4, 0, 0), (0, 10, 60_000)], wire::StepChoice::Smallest), Ok(expected));
        for (steps, says) in [
            (vec![(0, 0, 0)], "such as 4, or a percentage, such as 50%"),
            (vec![(4, 100, 0)], "such as 4, or a percentage, such as 50%"),
            (vec![(4, 0, 3_600_001)], "use at most 1h"),
            (vec![(4, 0, 0); 11], "too many steps (11)"),
        ] {
            let refused = given(&steps, wire::StepChoice::Largest).unwrap_err();
            assert!(refused.starts_with("--autoscale: ") && refused.contains(says), "{says}: {refused}");
        }
    }
}
