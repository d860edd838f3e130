//! What happens when a task ends.

use super::{bounds, time::millis};
use crate::{
    model::{Problems, RestartCondition, RestartPolicy, field_path as field},
    wire,
};

impl From<&RestartPolicy> for wire::RestartPolicy {
    fn from(policy: &RestartPolicy) -> Self {
        use wire::restart_policy::Condition;
        let condition = match policy.condition {
            RestartCondition::None => Condition::None,
            RestartCondition::OnFailure => Condition::OnFailure,
            RestartCondition::Any => Condition::Any,
        };
        wire::RestartPolicy {
            condition: condition.into(),
            delay_ms: millis(policy.delay),
            max_attempts: policy.max_attempts,
            window_ms: millis(policy.window),
        }
    }
}

/// Reads a restart policy; all of it is docker's default if it is not given.
pub(super) fn restart(wire: Option<wire::RestartPolicy>, problems: &mut Problems) -> RestartPolicy {
    use wire::restart_policy::Condition;
    let Some(wire) = wire else { return RestartPolicy::default() };
    let condition = match Condition::try_from(wire.condition) {
        Ok(Condition::None) => RestartCondition::None,
        Ok(Condition::OnFailure) => RestartCondition::OnFailure,
        Ok(Condition::Any) => RestartCondition::Any,
        Ok(Condition::Unspecified) => RestartPolicy::default().condition,
        Err(_) => {
            problems.add(
                field::RESTART_CONDITION,
                format!("unknown condition {}: use none, on-failure or any", wire.condition),
            );
            RestartPolicy::default().condition
        }
    };
    RestartPolicy {
        condition,
        delay: bounds::span(field::RESTART_DELAY, wire.delay_ms, problems),
        max_attempts: wire.max_attempts,
        window: bounds::span(field::RESTART_WINDOW, wire.window_ms, problems),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_that_is_not_given_is_the_default() {
        let mut problems = Problems::default();
        assert_eq!(restart(None, &mut problems), RestartPolicy::default());
        assert_eq!(problems, Problems::default());
    }

    #[test]
    fn an_unknown_condition_and_an_endless_delay_are_problems() {
        let mut problems = Problems::default();
        let policy = wire::RestartPolicy { condition: 7, delay_ms: u64::MAX, max_attempts: 0, window_ms: 0 };
        restart(Some(policy), &mut problems);
        assert_eq!(
            problems.to_string(),
            "--restart-condition: unknown condition 7: use none, on-failure or any\n\
             --restart-delay: 18446744073709551615 ms is too long: must be at most 3650 days"
        );
    }
}
