//! Validates changes to channels and thresholds.

use crate::state::{
    State,
    records::alerts::{AlertChange, Channel, Thresholds},
};
use proto::{
    model::{
        Name,
        alert::{ChannelSpec, DEFAULT_THRESHOLDS},
    },
    wire,
};
use std::sync::Arc;

const CHANNELS_MAX: usize = 32;

/// A rejected request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AlertError {
    /// The cluster is a restored copy.
    #[error(
        "a cluster in standby sends no alerts: if it replaces the original, run `shoal swarm backup resume`"
    )]
    Standby,
    /// The channel's name is in use.
    #[error("alert channel {0} already exists: choose another name, or run `shoal alert channel rm {0}`")]
    ChannelExists(Name),
    /// The channel does not exist.
    #[error("no such alert channel: {0}; list them with `shoal alert channel ls`")]
    NoChannel(String),
    /// The limit of channels is reached.
    #[error("a cluster can have at most {0} alert channels: remove one with `shoal alert channel rm`")]
    TooManyChannels(usize),
    /// A threshold is not a percentage.
    #[error("invalid alert threshold {0}: expected 1 to 100")]
    Threshold(u32),
    /// The target does not exist, or belongs to other stacks.
    #[error(
        "no such node, stack, service, volume, host or alert: {0}; use a name, or an ID from `shoal alert ls`"
    )]
    NoTarget(String),
    /// The silence does not exist, or its author has more stacks than the caller.
    #[error("this target has no silence that you can end: see `shoal alert ls`")]
    NoSilence,
    /// The duration exceeds the limit.
    #[error("the silence is too long: use at most 365 days")]
    SilenceTooLong,
    /// The limit of silences is reached.
    #[error("a cluster can have at most {0} silences: end one with `shoal alert silence --end`")]
    TooManySilences(usize),
    /// A limited user asked to silence everything.
    #[error("--all affects the whole cluster, and you are limited to specific stacks: name a stack instead")]
    LimitedUser,
}

/// Adds a channel.
pub fn create_channel(state: &State, spec: &ChannelSpec) -> Result<Vec<AlertChange>, AlertError> {
    let channels = &state.alerts().channels;
    if channels.contains_key(&spec.name) {
        return Err(AlertError::ChannelExists(spec.name.clone()));
    }
    if channels.len() >= CHANNELS_MAX {
        return Err(AlertError::TooManyChannels(CHANNELS_MAX));
    }
    Ok(vec![AlertChange::AddChannel(Arc::new(spec.clone()))])
}

/// Finds a channel by its name.
pub fn find_channel<'a>(state: &'a State, name: &str) -> Result<&'a Channel, AlertError> {
    let found = state.alerts().channels.values().find(|channel| channel.spec.name.as_str() == name);
    found.ok_or_else(|| AlertError::NoChannel(name.chars().take(80).collect()))
}

/// Returns the thresholds in effect.
pub fn thresholds(state: &State) -> wire::AlertThresholds {
    let Thresholds { disk, memory, cpu, errors } = state.alerts().thresholds.or(DEFAULT_THRESHOLDS.into());
    wire::AlertThresholds { disk, memory, cpu, errors }
}

/// Changes the thresholds that are not zero in the request.
pub fn set_thresholds(state: &State, new: wire::AlertThresholds) -> Result<Vec<AlertChange>, AlertError> {
    if let Some(percent) = [new.disk, new.memory, new.cpu, new.errors].into_iter().find(|it| *it > 100) {
        return Err(AlertError::Threshold(percent));
    }
    let old = state.alerts().thresholds;
    let merged = Thresholds::from(new).or(old);
    Ok(if merged == old { Vec::new() } else { vec![AlertChange::SetThresholds(merged)] })
}

impl Thresholds {
    fn or(self, fallback: Self) -> Self {
        let or = |percent: u32, fallback: u32| if percent == 0 { fallback } else { percent };
        Self {
            disk: or(self.disk, fallback.disk),
            memory: or(self.memory, fallback.memory),
            cpu: or(self.cpu, fallback.cpu),
            errors: or(self.errors, fallback.errors),
        }
    }
}

impl From<wire::AlertThresholds> for Thresholds {
    fn from(wire::AlertThresholds { disk, memory, cpu, errors }: wire::AlertThresholds) -> Self {
        Self { disk, memory, cpu, errors }
    }
}
