//! A service's mode, restart policy, log driver and resources.

use crate::parse::{
    bytes,
    choice::{self, ChoiceError, ModeWord},
    cpus,
};
use proto::{
    model::{self, resources},
    wire::{self, service_spec::Mode},
};

/// Parses the mode of a new service, which has one replica by default.
pub fn mode(text: &str) -> Result<Mode, ChoiceError> {
    Ok(match choice::mode(text)? {
        ModeWord::Replicated => Mode::Replicated(wire::service_spec::Replicated { replicas: 1 }),
        ModeWord::Global => Mode::Global(wire::service_spec::Global {}),
        ModeWord::ReplicatedJob => {
            Mode::ReplicatedJob(wire::service_spec::ReplicatedJob { total: 1, max_concurrent: 0 })
        }
        ModeWord::GlobalJob => Mode::GlobalJob(wire::service_spec::GlobalJob {}),
    })
}

/// The fields of a restart policy that the user set.
#[derive(Default, PartialEq)]
#[expect(missing_docs, reason = "named after the options")]
pub struct RestartChanges {
    pub condition: Option<wire::restart_policy::Condition>,
    pub delay_ms: Option<u64>,
    pub max_attempts: Option<u32>,
    pub window_ms: Option<u64>,
}

impl RestartChanges {
    /// Completes a new policy with the defaults, because zero is a valid value of its fields.
    pub fn apply(self, policy: &mut Option<wire::RestartPolicy>) {
        if self == Self::default() {
            return;
        }
        let Self { condition, delay_ms, max_attempts, window_ms } = self;
        let default = model::RestartPolicy::default();
        let old = policy.take().unwrap_or_else(|| wire::RestartPolicy {
            condition: wire::restart_policy::Condition::Any.into(),
            delay_ms: default.delay.as_millis() as u64,
            max_attempts: default.max_attempts,
            window_ms: default.window.as_millis() as u64,
        });
        *policy = Some(wire::RestartPolicy {
            condition: condition.map_or(old.condition, Into::into),
            delay_ms: delay_ms.unwrap_or(old.delay_ms),
            max_attempts: max_attempts.unwrap_or(old.max_attempts),
            window_ms: window_ms.unwrap_or(old.window_ms),
        });
    }
}

/// Extends a parser with `none`, which removes the limit.
pub fn bound<T, E>(read: impl FnOnce(&str) -> Result<T, E>) -> impl FnOnce(&str) -> Result<Option<T>, E> {
    move |text| if text == "none" { Ok(None) } else { read(text).map(Some) }
}

/// Checks that the log driver accepts options.
pub fn check_takes_options(log: &wire::LogConfig) -> Result<(), &'static str> {
    match log.driver() {
        wire::LogDriver::None => {
            Err("conflicts with log driver none, which stores no output: omit one of them")
        }
        _ => Ok(()),
    }
}

/// Returns the log settings, or inserts the defaults. As in Docker, naming a driver resets the options.
pub fn log_with_driver(
    log: &mut Option<wire::LogConfig>,
    driver: Option<wire::LogDriver>,
) -> &mut wire::LogConfig {
    let log = log.get_or_insert_with(|| (&model::log::LogConfig::default()).into());
    if let Some(driver) = driver {
        log.options.clear();
        log.set_driver(driver);
        log.named = true;
    }
    log
}

/// Parses a memory size that is zero or large enough to enforce.
pub fn memory_bytes(text: &str) -> Result<u64, String> {
    let size = bytes::parse(text).map_err(|error| error.to_string())?;
    resources::check_memory_bytes(size).map(Option::unwrap_or_default).map_err(|error| error.to_string())
}

/// Parses a number of CPUs that is zero or large enough to enforce.
pub fn nano_cpus(text: &str) -> Result<u64, String> {
    let nanos = cpus::parse_nanos(text).map_err(|error| error.to_string())?;
    resources::check_nano_cpus(nanos).map(Option::unwrap_or_default).map_err(|error| error.to_string())
}
