//! How updates and rollbacks go, from the options that begin with `--update-` and `--rollback-`.

pub use deployment::spec::rollout::RolloutChanges;

use super::{autoscale::percent, given, task::bound};
use crate::{
    args::service::{RollbackArgs, RolloutArgs},
    parse::{choice, duration, number},
};
use proto::{model::Problems, wire::RolloutConfig};

/// Changes how updates go.
pub fn apply_update(args: &RolloutArgs, config: &mut Option<RolloutConfig>, problems: &mut Problems) {
    let action = choice::update_failure_action;
    let given = RolloutChanges {
        parallelism: given(problems, "--update-parallelism", &args.update_parallelism, number::count),
        delay_ms: given(problems, "--update-delay", &args.update_delay, duration::parse_ms),
        failure_action: given(problems, "--update-failure-action", &args.update_failure_action, action),
        monitor_ms: given(problems, "--update-monitor", &args.update_monitor, duration::parse_ms),
        max_failure_ratio: given(
            problems,
            "--update-max-failure-ratio",
            &args.update_max_failure_ratio,
            number::ratio,
        ),
        order: given(problems, "--update-order", &args.update_order, choice::order),
        progress_deadline_ms: given(
            problems,
            "--update-progress-deadline",
            &args.update_progress_deadline,
            duration::parse_ms,
        ),
        canary: given(problems, "--update-canary", &args.update_canary, number::count),
        canary_weight: given(problems, "--update-canary-weight", &args.update_canary_weight, bound(percent)),
        canary_steps: given(
            problems,
            "--update-canary-steps",
            &args.update_canary_steps,
            |text| match text {
                "none" => Ok(Vec::new()),
                _ => text.split(',').map(str::trim).map(percent).collect(),
            },
        ),
        canary_interval_ms: given(
            problems,
            "--update-canary-interval",
            &args.update_canary_interval,
            duration::parse_ms,
        ),
        max_error_rise: given(
            problems,
            "--update-max-error-rise",
            &args.update_max_error_rise,
            bound(percent),
        ),
    };
    given.apply(config);
}

/// Changes how rollbacks go.
pub fn apply_rollback(args: &RollbackArgs, config: &mut Option<RolloutConfig>, problems: &mut Problems) {
    let action = choice::rollback_failure_action;
    let ratio = &args.rollback_max_failure_ratio;
    let deadline = &args.rollback_progress_deadline;
    let given = RolloutChanges {
        parallelism: given(problems, "--rollback-parallelism", &args.rollback_parallelism, number::count),
        delay_ms: given(problems, "--rollback-delay", &args.rollback_delay, duration::parse_ms),
        failure_action: given(problems, "--rollback-failure-action", &args.rollback_failure_action, action),
        monitor_ms: given(problems, "--rollback-monitor", &args.rollback_monitor, duration::parse_ms),
        max_failure_ratio: given(problems, "--rollback-max-failure-ratio", ratio, number::ratio),
        order: given(problems, "--rollback-order", &args.rollback_order, choice::order),
        progress_deadline_ms: given(problems, "--rollback-progress-deadline", deadline, duration::parse_ms),
        ..RolloutChanges::default()
    };
    given.apply(config);
}

#[cfg(test)]
mod tests {
    use super::*;
    use deployment::spec::rollout::default_config;

    #[test]
    fn one_given_option_makes_a_whole_config() {
        let (mut config, mut problems) = (None, Problems::default());
        apply_update(&RolloutArgs::default(), &mut config, &mut problems);
        assert_eq!(config, None);
        let args = RolloutArgs { update_delay: Some("10s".into()), ..Default::default() };
        apply_update(&args, &mut config, &mut problems);
        assert_eq!(config, Some(RolloutConfig { delay_ms: 10_000, ..default_config() }));
        assert_eq!(default_config().parallelism, 1, "zero would be all at once");
    }

    #[test]
    fn the_canary_weight_and_the_error_rise_stay_until_they_are_unset() {
        let text = |text: &str| Some(text.to_owned());
        let old =
            RolloutConfig { canary: 1, canary_weight: Some(5), max_error_rise: Some(9), ..default_config() };
        let applied = |args: RolloutArgs| {
            let mut config = Some(old.clone());
            apply_update(&args, &mut config, &mut Problems::default());
            config.map(|config| (config.canary_weight, config.max_error_rise)).unwrap()
        };
        assert_eq!(
            applied(RolloutArgs { update_canary_weight: text("20%"), ..Default::default() }),
            (Some(20), Some(9))
        );
        assert_eq!(
            applied(RolloutArgs { update_max_error_rise: text("none"), ..Default::default() }),
            (Some(5), None)
        );
        assert_eq!(applied(RolloutArgs { update_canary: text("0"), ..Default::default() }), (None, Some(9)));
    }

    #[test]
    fn steps_are_a_list_and_their_interval_goes_with_them() {
        let (mut config, mut problems) = (None, Problems::default());
        let mut apply = |steps: &str, interval: Option<&str>| {
            let (update_canary_steps, update_canary_interval) =
                (Some(steps.into()), interval.map(Into::into));
            let args = RolloutArgs { update_canary_steps, update_canary_interval, ..Default::default() };
            apply_update(&args, &mut config, &mut problems);
            config.clone().map(|it| (it.canary_steps, it.canary_interval_ms)).unwrap()
        };
        assert_eq!(apply("5, 25%", Some("30s")), (vec![5, 25], Some(30_000)));
        assert_eq!(apply("0", None), (vec![0], Some(30_000)));
        assert_eq!(apply("none", None), (vec![], None));
    }
}
