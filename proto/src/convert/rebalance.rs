//! How the cluster moves tasks of its own accord, and tasks that were moved.

use super::{
    bounds,
    error::{WireError, well_formed},
    time::millis,
};
use crate::{
    model::{
        Moved, Problems, Rebalance, RebalanceMode, Timestamp,
        field_path::{self as field, Field},
    },
    wire::{self, rebalance::Mode},
};
use std::time::Duration;

impl From<&Rebalance> for wire::Rebalance {
    fn from(rebalance: &Rebalance) -> Self {
        let mode = match rebalance.mode {
            RebalanceMode::Replicas => Mode::Replicas,
            RebalanceMode::Off => Mode::Off,
            RebalanceMode::Gradual => Mode::Gradual,
        };
        wire::Rebalance {
            mode: mode.into(),
            moves: Some(rebalance.moves),
            min_uptime_ms: Some(millis(rebalance.min_uptime)),
            cooldown_ms: Some(millis(rebalance.cooldown)),
            service_cooldown_ms: Some(millis(rebalance.service_cooldown)),
        }
    }
}

/// Reads the settings; what is not given takes its default.
pub(super) fn read(wire: Option<wire::Rebalance>, problems: &mut Problems) -> Rebalance {
    let (wire, defaults) = (wire.unwrap_or_default(), Rebalance::default());
    let mode = match Mode::try_from(wire.mode) {
        Ok(Mode::Unspecified | Mode::Replicas) => RebalanceMode::Replicas,
        Ok(Mode::Off) => RebalanceMode::Off,
        Ok(Mode::Gradual) => RebalanceMode::Gradual,
        Err(_) => {
            problems
                .add(field::REBALANCE, format!("unknown mode {}: use replicas, gradual or off", wire.mode));
            RebalanceMode::Off
        }
    };
    if wire.moves == Some(0) {
        problems.add(
            field::REBALANCE_MOVES,
            "0 is not valid: must be at least 1; use --rebalance off to disable rebalancing",
        );
    }
    let mut span = |option: Field, given: Option<u64>, default: Duration| {
        given.map_or(default, |millis| bounds::span(option, millis, problems))
    };
    Rebalance {
        mode,
        moves: wire.moves.unwrap_or(defaults.moves),
        min_uptime: span(field::REBALANCE_MIN_UPTIME, wire.min_uptime_ms, defaults.min_uptime),
        cooldown: span(field::REBALANCE_COOLDOWN, wire.cooldown_ms, defaults.cooldown),
        service_cooldown: span(
            field::REBALANCE_SERVICE_COOLDOWN,
            wire.service_cooldown_ms,
            defaults.service_cooldown,
        ),
    }
}

impl From<&Moved> for wire::Moved {
    fn from(moved: &Moved) -> Self {
        wire::Moved { from_node_id: moved.from.to_string(), at: moved.at.0, reason: moved.reason.clone() }
    }
}

impl TryFrom<wire::Moved> for Moved {
    type Error = WireError;

    fn try_from(wire: wire::Moved) -> Result<Self, WireError> {
        Ok(Moved {
            from: well_formed("from_node_id", wire.from_node_id.parse())?,
            at: Timestamp(wire.at),
            reason: wire.reason,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_given_takes_its_default_and_what_is_wrong_is_all_told() {
        let mut problems = Problems::default();
        assert_eq!(read(None, &mut problems), Rebalance::default());
        let none = wire::Rebalance { mode: 7, moves: Some(0), cooldown_ms: Some(0), ..Default::default() };
        assert_eq!(read(Some(none), &mut problems).cooldown, Duration::ZERO);
        let fields: Vec<&str> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(fields, ["--rebalance", "--rebalance-moves"]);
    }
}
