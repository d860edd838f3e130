//! How updates and rollbacks go, and how far one has come.

use super::{bounds, time::millis};
use crate::{
    model::{
        FailureAction, Problems, RevisionMark, Rollout, RolloutConfig, RolloutOrder, RolloutState,
        ServiceSpec,
        field_path::{self as field, Field},
        rollout::PROGRESS_DEADLINE,
    },
    wire,
};
use std::time::Duration;

/// The responses of a step take up to 3 s to reach the leader.
const CANARY_INTERVAL_MIN: Duration = Duration::from_secs(5);

impl From<&RolloutConfig> for wire::RolloutConfig {
    fn from(config: &RolloutConfig) -> Self {
        use wire::rollout_config::{FailureAction as WireAction, Order};
        let failure_action = match config.failure_action {
            FailureAction::Pause => WireAction::Pause,
            FailureAction::Continue => WireAction::Continue,
            FailureAction::Rollback => WireAction::Rollback,
        };
        let order = match config.order {
            RolloutOrder::StopFirst => Order::StopFirst,
            RolloutOrder::StartFirst => Order::StartFirst,
        };
        wire::RolloutConfig {
            parallelism: config.parallelism,
            delay_ms: millis(config.delay),
            failure_action: failure_action.into(),
            monitor_ms: millis(config.monitor),
            max_failure_ratio: config.max_failure_ratio,
            order: order.into(),
            progress_deadline_ms: Some(millis(config.progress_deadline)),
            canary: config.canary,
            canary_weight: config.canary_weight.map(u32::from),
            max_error_rise: config.max_error_rise.map(u32::from),
            order_is_default: config.order_is_default,
            pause_is_explicit: config.pause_is_explicit,
            canary_steps: config.canary_steps.iter().copied().map(u32::from).collect(),
            canary_interval_ms: config.canary_interval.map(millis),
        }
    }
}

impl From<RolloutState> for wire::RolloutState {
    fn from(state: RolloutState) -> Self {
        match state {
            RolloutState::Updating => wire::RolloutState::Updating,
            RolloutState::Paused => wire::RolloutState::Paused,
            RolloutState::Completed => wire::RolloutState::Completed,
            RolloutState::RollingBack => wire::RolloutState::RollbackStarted,
            RolloutState::RollbackPaused => wire::RolloutState::RollbackPaused,
            RolloutState::RolledBack => wire::RolloutState::RollbackCompleted,
            RolloutState::Held => wire::RolloutState::AwaitingPromotion,
        }
    }
}

impl From<&Rollout> for wire::RolloutStatus {
    fn from(rollout: &Rollout) -> Self {
        wire::RolloutStatus {
            state: wire::RolloutState::from(rollout.state).into(),
            started_at: rollout.started_at.0,
            ended_at: rollout.ended_at.map(|at| at.0),
            message: rollout.message.clone(),
            total: rollout.counts.total,
            done: rollout.counts.done,
            failed: rollout.counts.failed,
            cause: rollout.cause.clone().unwrap_or_default(),
            step_weight: rollout.step.map(|step| step.weight.into()),
            unplaced: rollout.unplaced.map_or(0, Into::into),
        }
    }
}

/// A spec as the history of a service shows it; who answers fills in what is changed.
pub fn revision(mark: &RevisionMark, spec: &ServiceSpec, rollout: Option<&Rollout>) -> wire::ServiceRevision {
    wire::ServiceRevision {
        number: mark.number,
        since: mark.since.0,
        spec: Some(spec.into()),
        rollout: rollout.map(wire::RolloutStatus::from),
        restores: mark.restores.unwrap_or(0),
        changed: Vec::new(),
    }
}

/// Which of a service's two configurations is read, with the options people know it by.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Update,
    Rollback,
}

impl Direction {
    fn select(self, update: Field, rollback: Field) -> Field {
        match self {
            Direction::Update => update,
            Direction::Rollback => rollback,
        }
    }
}

/// Reads how an update or rollback goes; all of it is docker's default if it is not given.
pub(super) fn config(
    direction: Direction,
    wire: Option<wire::RolloutConfig>,
    problems: &mut Problems,
) -> RolloutConfig {
    let Some(wire) = wire else { return RolloutConfig::default() };
    // NaN is in no range.
    if !(0.0..=1.0).contains(&wire.max_failure_ratio) {
        problems.add(
            direction.select(field::UPDATE_MAX_FAILURE_RATIO, field::ROLLBACK_MAX_FAILURE_RATIO),
            format!("{} is not a ratio: must be 0 to 1, such as 0.25", wire.max_failure_ratio),
        );
    }
    if direction == Direction::Rollback && (wire.canary > 0 || !wire.canary_steps.is_empty()) {
        problems.add(field::ROLLBACK_CANARY, "a rollback has no canaries: remove the option".to_owned());
    }
    if direction == Direction::Update && wire.canary_weight.is_some() && wire.canary == 0 {
        problems.add(
            field::UPDATE_CANARY_WEIGHT,
            "there are no canaries: set --update-canary, or remove the option",
        );
    }
    let weight = direction.select(field::UPDATE_CANARY_WEIGHT, field::ROLLBACK_CANARY_WEIGHT);
    let error_rise = direction.select(field::UPDATE_MAX_ERROR_RISE, field::ROLLBACK_MAX_ERROR_RISE);
    let deadline = wire.progress_deadline_ms.unwrap_or_else(|| millis(PROGRESS_DEADLINE));
    RolloutConfig {
        progress_deadline: bounds::span(
            direction.select(field::UPDATE_PROGRESS_DEADLINE, field::ROLLBACK_PROGRESS_DEADLINE),
            deadline,
            problems,
        ),
        canary: wire.canary,
        canary_steps: problems.take(field::UPDATE_CANARY_STEPS, canary_steps(&wire)).unwrap_or_default(),
        canary_interval: canary_interval(&wire, problems),
        canary_weight: percent(direction, weight, wire.canary_weight, problems),
        max_error_rise: percent(direction, error_rise, wire.max_error_rise, problems),
        parallelism: wire.parallelism,
        delay: bounds::span(
            direction.select(field::UPDATE_DELAY, field::ROLLBACK_DELAY),
            wire.delay_ms,
            problems,
        ),
        failure_action: failure_action(direction, wire.failure_action, problems),
        monitor: bounds::span(
            direction.select(field::UPDATE_MONITOR, field::ROLLBACK_MONITOR),
            wire.monitor_ms,
            problems,
        ),
        max_failure_ratio: wire.max_failure_ratio,
        order: order(direction, wire.order, problems),
        order_is_default: wire.order_is_default,
        pause_is_explicit: wire.pause_is_explicit
            && direction == Direction::Update
            && wire.failure_action() == wire::rollout_config::FailureAction::Pause,
    }
}

fn canary_steps(wire: &wire::RolloutConfig) -> Result<Vec<u8>, &'static str> {
    let steps = &wire.canary_steps;
    if !steps.is_empty() && wire.canary > 0 {
        return Err(
            "steps advance by themselves, and a number of canaries awaits promotion: remove one of the two",
        );
    }
    if !steps.is_sorted_by(|a, b| a < b) || steps.last().is_some_and(|last| *last > 99) {
        return Err(
            "expected increasing percentages from 0 to 99, such as 5, 25, 50; a step of 100 always follows",
        );
    }
    Ok(steps.iter().map(|&step| step as u8).collect())
}

fn canary_interval(wire: &wire::RolloutConfig, problems: &mut Problems) -> Option<Duration> {
    let interval = bounds::span(field::UPDATE_CANARY_INTERVAL, wire.canary_interval_ms?, problems);
    if wire.canary_steps.is_empty() {
        problems
            .add(field::UPDATE_CANARY_INTERVAL, "there are no canary steps: set them, or remove the option");
    } else if interval < CANARY_INTERVAL_MIN {
        problems.add(
            field::UPDATE_CANARY_INTERVAL,
            format!("{interval:?} is too short to judge a step: use at least {CANARY_INTERVAL_MIN:?}"),
        );
    }
    Some(interval)
}

/// Reads a percentage that only updates have.
fn percent(direction: Direction, option: Field, value: Option<u32>, problems: &mut Problems) -> Option<u8> {
    let value = value?;
    let percent = match (direction, u8::try_from(value)) {
        (Direction::Rollback, _) => Err("applies only to updates: remove the option".to_owned()),
        (Direction::Update, Ok(percent @ 0..=100)) => Ok(percent),
        (Direction::Update, _) => Err(format!("{value} is not a percentage: use 0 to 100")),
    };
    problems.take(option, percent)
}

fn failure_action(direction: Direction, number: i32, problems: &mut Problems) -> FailureAction {
    use wire::rollout_config::FailureAction as WireAction;
    let choices = match direction {
        Direction::Update => "pause, continue or rollback",
        Direction::Rollback => "pause or continue",
    };
    let refused = match (WireAction::try_from(number), direction) {
        (Ok(WireAction::Pause), _) => return FailureAction::Pause,
        (Ok(WireAction::Continue), _) => return FailureAction::Continue,
        (Ok(WireAction::Unspecified), _) => return RolloutConfig::default().failure_action,
        (Ok(WireAction::Rollback), Direction::Update) => return FailureAction::Rollback,
        (Ok(WireAction::Rollback), Direction::Rollback) => "a rollback cannot be rolled back".to_owned(),
        (Err(_), _) => format!("unknown action {number}"),
    };
    problems.add(
        direction.select(field::UPDATE_FAILURE_ACTION, field::ROLLBACK_FAILURE_ACTION),
        format!("{refused}: use {choices}"),
    );
    RolloutConfig::default().failure_action
}

fn order(direction: Direction, number: i32, problems: &mut Problems) -> RolloutOrder {
    use wire::rollout_config::Order;
    match Order::try_from(number) {
        Ok(Order::StopFirst) => RolloutOrder::StopFirst,
        Ok(Order::StartFirst) => RolloutOrder::StartFirst,
        Ok(Order::Unspecified) => RolloutConfig::default().order,
        Err(_) => {
            problems.add(
                direction.select(field::UPDATE_ORDER, field::ROLLBACK_ORDER),
                format!("unknown order {number}: use stop-first or start-first"),
            );
            RolloutConfig::default().order
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::rollout_config::FailureAction as WireAction;

    fn problems_of(direction: Direction, wire: wire::RolloutConfig) -> String {
        let mut problems = Problems::default();
        config(direction, Some(wire), &mut problems);
        problems.to_string()
    }

    #[test]
    fn a_rollback_that_would_roll_back_is_refused() {
        let wire = wire::RolloutConfig { failure_action: WireAction::Rollback.into(), ..Default::default() };
        assert_eq!(problems_of(Direction::Update, wire.clone()), "");
        assert_eq!(
            problems_of(Direction::Rollback, wire),
            "--rollback-failure-action: a rollback cannot be rolled back: use pause or continue"
        );
    }

    #[test]
    fn a_canary_weight_needs_canaries_and_percentages_are_bounded() {
        let wire =
            wire::RolloutConfig { canary_weight: Some(0), max_error_rise: Some(101), ..Default::default() };
        assert_eq!(
            problems_of(Direction::Update, wire.clone()),
            "--update-canary-weight: there are no canaries: set --update-canary, or remove the option\n\
             --update-max-error-rise: 101 is not a percentage: use 0 to 100"
        );
        assert_eq!(
            problems_of(Direction::Rollback, wire),
            "--rollback-canary-weight: applies only to updates: remove the option\n\
             --rollback-max-error-rise: applies only to updates: remove the option"
        );
    }

    #[test]
    fn a_ratio_outside_of_0_to_1_is_refused() {
        for bad in [-0.1, 1.1, f32::NAN, f32::INFINITY] {
            let problems = problems_of(
                Direction::Update,
                wire::RolloutConfig { max_failure_ratio: bad, ..Default::default() },
            );
            assert!(problems.starts_with("--update-max-failure-ratio: "), "{bad}: {problems}");
        }
    }

    #[test]
    fn unknown_numbers_are_problems_and_zero_is_the_default() {
        let unknown = wire::RolloutConfig { failure_action: 9, order: 9, ..Default::default() };
        assert_eq!(
            problems_of(Direction::Rollback, unknown),
            "--rollback-failure-action: unknown action 9: use pause or continue\n\
             --rollback-order: unknown order 9: use stop-first or start-first"
        );
        assert_eq!(problems_of(Direction::Update, wire::RolloutConfig::default()), "");
    }

    #[test]
    fn steps_increase_below_100_and_an_interval_needs_them() {
        let of = |steps: &[u32], canary, canary_interval_ms| {
            let wire = wire::RolloutConfig {
                canary_steps: steps.to_vec(),
                canary,
                canary_interval_ms,
                ..Default::default()
            };
            problems_of(Direction::Update, wire)
        };
        assert_eq!([of(&[0], 0, None), of(&[5, 25, 99], 0, Some(5000))], ["", ""]);
        for (problems, expected) in [
            (of(&[25, 5], 0, None), "--update-canary-steps: expected increasing"),
            (of(&[5, 5], 0, None), "--update-canary-steps: expected increasing"),
            (of(&[5, 100], 0, None), "--update-canary-steps: expected increasing"),
            (of(&[5], 1, None), "--update-canary-steps: steps advance by themselves"),
            (of(&[], 0, Some(5000)), "--update-canary-interval: there are no canary steps"),
            (of(&[5], 0, Some(4999)), "--update-canary-interval: 4.999s is too short"),
        ] {
            assert!(problems.starts_with(expected), "{problems}");
        }
    }
}
