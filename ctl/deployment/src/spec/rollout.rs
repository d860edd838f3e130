//! Update and rollback configurations.

use proto::{
    model,
    wire::{RolloutConfig, rollout_config},
};

/// The fields of an update or rollback configuration that the user set.
#[derive(Default, PartialEq)]
#[expect(missing_docs, reason = "named after the options")]
pub struct RolloutChanges {
    pub parallelism: Option<u32>,
    pub delay_ms: Option<u64>,
    pub failure_action: Option<rollout_config::FailureAction>,
    pub monitor_ms: Option<u64>,
    pub max_failure_ratio: Option<f32>,
    pub order: Option<rollout_config::Order>,
    pub progress_deadline_ms: Option<u64>,
    pub canary: Option<u32>,
    /// `Some(None)` unsets it, as it does the next field.
    pub canary_weight: Option<Option<u32>>,
    pub max_error_rise: Option<Option<u32>>,
    pub canary_steps: Option<Vec<u32>>,
    pub canary_interval_ms: Option<u64>,
}

impl RolloutChanges {
    /// A config is sent whole, since zero has a meaning in each of its fields; if nothing was given,
    /// an absent one stays absent and the managers fill it in.
    pub fn apply(self, config: &mut Option<RolloutConfig>) {
        if self == RolloutChanges::default() {
            return;
        }
        let RolloutChanges {
            parallelism,
            delay_ms,
            failure_action,
            monitor_ms,
            max_failure_ratio,
            order,
            progress_deadline_ms,
            canary,
            canary_weight,
            max_error_rise,
            canary_steps,
            canary_interval_ms,
        } = self;
        let old = config.take().unwrap_or_else(default_config);
        let canary_steps = canary_steps.unwrap_or(old.canary_steps);
        *config = Some(RolloutConfig {
            parallelism: parallelism.unwrap_or(old.parallelism),
            delay_ms: delay_ms.unwrap_or(old.delay_ms),
            failure_action: failure_action.map_or(old.failure_action, Into::into),
            monitor_ms: monitor_ms.unwrap_or(old.monitor_ms),
            max_failure_ratio: max_failure_ratio.unwrap_or(old.max_failure_ratio),
            order: order.map_or(old.order, Into::into),
            order_is_default: old.order_is_default && order.is_none(),
            pause_is_explicit: failure_action
                .map_or(old.pause_is_explicit, |it| it == rollout_config::FailureAction::Pause),
            progress_deadline_ms: progress_deadline_ms.or(old.progress_deadline_ms),
            canary: canary.unwrap_or(old.canary),
            // A weight needs canaries, so removing them removes it.
            canary_weight: canary_weight.unwrap_or(old.canary_weight.filter(|_| canary != Some(0))),
            max_error_rise: max_error_rise.unwrap_or(old.max_error_rise),
            canary_interval_ms: canary_interval_ms
                .or(old.canary_interval_ms.filter(|_| !canary_steps.is_empty())),
            canary_steps,
        });
    }
}

/// Returns Docker's defaults. The order is left to the managers.
pub fn default_config() -> RolloutConfig {
    let default = model::RolloutConfig::default();
    RolloutConfig {
        parallelism: default.parallelism,
        delay_ms: default.delay.as_millis() as u64,
        failure_action: rollout_config::FailureAction::Pause.into(),
        monitor_ms: default.monitor.as_millis() as u64,
        max_failure_ratio: default.max_failure_ratio,
        order: rollout_config::Order::Unspecified.into(),
        progress_deadline_ms: Some(default.progress_deadline.as_millis() as u64),
        canary: 0,
        canary_weight: None,
        max_error_rise: None,
        order_is_default: false,
        pause_is_explicit: false,
        canary_steps: Vec::new(),
        canary_interval_ms: None,
    }
}
