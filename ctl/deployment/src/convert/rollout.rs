//! Converts the policies that replace tasks: `update_config`, `rollback_config`, `restart_policy` and `restart`.

use super::converter::Converter;
use crate::{
    parse::{choice, duration, number},
    spec::{
        autoscale::percent,
        rollout::RolloutChanges,
        task::{RestartChanges, bound},
    },
};
use compose::{
    At,
    model::{Service, UpdateConfig},
};
use proto::{
    model::field_path as field,
    wire::{RestartPolicy, RolloutConfig, restart_policy::Condition},
};

/// Returns the update configuration, or `None` if no key is set.
pub fn update(keys: &UpdateConfig, cx: &mut Converter) -> Option<RolloutConfig> {
    let changes = RolloutChanges {
        parallelism: cx.copy(field::UPDATE.child("parallelism"), &keys.parallelism),
        delay_ms: cx.parse(field::UPDATE_DELAY, &keys.delay, duration::parse_ms),
        failure_action: cx.parse(
            field::UPDATE_FAILURE_ACTION,
            &keys.failure_action,
            choice::update_failure_action,
        ),
        monitor_ms: cx.parse(field::UPDATE_MONITOR, &keys.monitor, duration::parse_ms),
        max_failure_ratio: cx.parse(field::UPDATE_MAX_FAILURE_RATIO, &keys.max_failure_ratio, number::ratio),
        order: cx.parse(field::UPDATE_ORDER, &keys.order, choice::order),
        progress_deadline_ms: cx.parse(
            field::UPDATE_PROGRESS_DEADLINE,
            &keys.progress_deadline,
            duration::parse_ms,
        ),
        canary: cx.copy(field::UPDATE_CANARY, &keys.canary),
        canary_weight: cx.parse(field::UPDATE_CANARY_WEIGHT, &keys.canary_weight, bound(percent)),
        canary_steps: canary_steps(&keys.canary_steps, cx),
        canary_interval_ms: cx.parse(
            field::UPDATE_CANARY_INTERVAL,
            &keys.canary_interval,
            duration::parse_ms,
        ),
        max_error_rise: cx.parse(field::UPDATE_MAX_ERROR_RISE, &keys.max_error_rise, bound(percent)),
    };
    let mut config = None;
    changes.apply(&mut config);
    config
}

fn canary_steps(steps: &[At<String>], cx: &mut Converter) -> Option<Vec<u32>> {
    cx.record(field::UPDATE_CANARY_STEPS, steps.first()?);
    Some(steps.iter().filter_map(|step| cx.take(field::UPDATE_CANARY_STEPS, step, percent(step))).collect())
}

/// Returns the rollback configuration, or `None` if no key is set.
pub fn rollback(keys: &UpdateConfig, cx: &mut Converter) -> Option<RolloutConfig> {
    let of_updates = [&keys.canary_weight, &keys.canary_interval, &keys.max_error_rise].into_iter().flatten();
    for at in of_updates
        .chain(keys.canary_steps.first())
        .map(|at| at.with(()))
        .chain(keys.canary.as_ref().map(|at| at.with(())))
    {
        cx.reject(field::ROLLBACK_CANARY, &at, "applies only to updates: move it to update_config");
    }
    let changes = RolloutChanges {
        parallelism: cx.copy(field::ROLLBACK.child("parallelism"), &keys.parallelism),
        delay_ms: cx.parse(field::ROLLBACK_DELAY, &keys.delay, duration::parse_ms),
        failure_action: cx.parse(
            field::ROLLBACK_FAILURE_ACTION,
            &keys.failure_action,
            choice::rollback_failure_action,
        ),
        monitor_ms: cx.parse(field::ROLLBACK_MONITOR, &keys.monitor, duration::parse_ms),
        max_failure_ratio: cx.parse(
            field::ROLLBACK_MAX_FAILURE_RATIO,
            &keys.max_failure_ratio,
            number::ratio,
        ),
        order: cx.parse(field::ROLLBACK_ORDER, &keys.order, choice::order),
        progress_deadline_ms: cx.parse(
            field::ROLLBACK_PROGRESS_DEADLINE,
            &keys.progress_deadline,
            duration::parse_ms,
        ),
        ..Default::default()
    };
    let mut config = None;
    changes.apply(&mut config);
    config
}

/// Returns the policy from `deploy.restart_policy`, or else from `restart`.
pub fn restart_policy(service: &Service, cx: &mut Converter) -> Option<RestartPolicy> {
    let changes = match &service.deploy.restart_policy {
        Some(keys) => RestartChanges {
            condition: cx.parse(field::RESTART_CONDITION, &keys.condition, |text| match text {
                // Compose also takes the values of `restart` here.
                "no" => Ok(Condition::None),
                "always" | "unless-stopped" => Ok(Condition::Any),
                _ => choice::restart_condition(text),
            }),
            delay_ms: cx.parse(field::RESTART_DELAY, &keys.delay, duration::parse_ms),
            max_attempts: keys.max_attempts.as_deref().copied(),
            window_ms: cx.parse(field::RESTART_WINDOW, &keys.window, duration::parse_ms),
        },
        None => cx.parse(field::RESTART_CONDITION, &service.restart, restart)?,
    };
    let mut policy = None;
    changes.apply(&mut policy);
    policy
}

fn restart(text: &str) -> Result<RestartChanges, String> {
    let (condition, max_attempts) = match text.split_once(':').unwrap_or((text, "")) {
        ("no", "") => (Condition::None, None),
        ("always" | "unless-stopped", "") => (Condition::Any, None),
        ("on-failure", "") => (Condition::OnFailure, None),
        ("on-failure", count) => {
            (Condition::OnFailure, Some(number::count(count).map_err(|error| error.to_string())?))
        }
        _ => {
            let choices = "no, always, on-failure, on-failure:ATTEMPTS or unless-stopped";
            return Err(format!("invalid value `{text}`: expected {choices}"));
        }
    };
    Ok(RestartChanges { condition: Some(condition), max_attempts, ..Default::default() })
}
