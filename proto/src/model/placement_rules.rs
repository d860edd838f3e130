//! What a service asks of its tasks' nodes beside constraints and preferences for spreading.

use super::{
    Affinity, DeviceChoices, Toleration,
    constraint::{NodeKey, PlacementError, as_text},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fmt, num::NonZeroU32, str::FromStr};

/// The rules of one service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PlacementRules {
    /// What its tasks are to be near.
    pub affinities: Vec<Affinity>,
    /// What its tasks are to be far from.
    pub anti_affinities: Vec<Affinity>,
    /// Bounds on its tasks on nodes that have something in common.
    pub max_replicas_per: Vec<MaxReplicasPer>,
    /// The taints of nodes that do not matter to it.
    pub tolerations: Vec<Toleration>,
    /// How a node is chosen among those that fit; `None` is the cluster's way.
    pub strategy: Option<PlacementStrategy>,
    /// The devices of its node that each task has by name. Of kinds that are asked for by number there are none.
    pub devices: DeviceChoices,
    /// The kinds of devices, requested by name or by count, that other tasks may use too.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub shared_devices: BTreeSet<String>,
}

impl PlacementRules {
    /// Whether nothing is asked for.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// How a node is chosen among those that fit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum PlacementStrategy {
    /// The one with fewest tasks of the service, then with fewest tasks.
    #[default]
    Spread,
    /// The fullest one, so that others stay empty.
    BinPack,
}

/// At most so many tasks of a service on all nodes with the same value of a label, written `node.labels.NAME=COUNT`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct MaxReplicasPer {
    /// The label; nodes without it form a group of their own.
    pub key: NodeKey,
    /// How many.
    pub most: NonZeroU32,
}

/// Says why a text is no such bound.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MaxReplicasPerError {
    /// No count.
    #[error("invalid per-label limit `{0}`: expected LABEL=COUNT, such as node.labels.rack=2")]
    Count(String),
    /// Not a label.
    #[error(
        "{0} is not a label: use node.labels.NAME or engine.labels.NAME; for a per-node limit, use --replicas-max-per-node"
    )]
    NoLabel(NodeKey),
    /// No property of nodes.
    #[error(transparent)]
    Key(#[from] PlacementError),
}

/// Says that a text is no strategy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a strategy: use spread or binpack")]
pub struct PlacementStrategyError(String);

impl FromStr for MaxReplicasPer {
    type Err = MaxReplicasPerError;

    fn from_str(text: &str) -> Result<Self, MaxReplicasPerError> {
        let wrong = || MaxReplicasPerError::Count(text.chars().take(100).collect());
        let (key, most) = text.rsplit_once('=').ok_or_else(wrong)?;
        let most = most.trim().parse().map_err(|_| wrong())?;
        let key: NodeKey = key.trim().parse()?;
        match key {
            NodeKey::Label(_) | NodeKey::EngineLabel(_) => Ok(MaxReplicasPer { key, most }),
            _ => Err(MaxReplicasPerError::NoLabel(key)),
        }
    }
}

impl fmt::Display for MaxReplicasPer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.key, self.most)
    }
}

impl FromStr for PlacementStrategy {
    type Err = PlacementStrategyError;

    fn from_str(text: &str) -> Result<Self, PlacementStrategyError> {
        match text {
            "spread" => Ok(PlacementStrategy::Spread),
            "binpack" => Ok(PlacementStrategy::BinPack),
            _ => Err(PlacementStrategyError(text.chars().take(100).collect())),
        }
    }
}

impl fmt::Display for PlacementStrategy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            PlacementStrategy::Spread => "spread",
            PlacementStrategy::BinPack => "binpack",
        })
    }
}

as_text!(MaxReplicasPerError: MaxReplicasPer);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_per_label_says_what_would_be_right() {
        let read = |text: &str| text.parse::<MaxReplicasPer>().map(|it| it.to_string());
        assert_eq!(read("node.labels.rack = 2").unwrap(), "node.labels.rack=2");
        for (bad, says) in [
            ("node.labels.rack", "expected LABEL=COUNT"),
            ("node.labels.rack=0", "expected LABEL=COUNT"),
            ("node.labels.rack==2", "unknown placement key"),
            ("node.hostname=2", "--replicas-max-per-node"),
            ("rack=2", "unknown placement key `rack`"),
        ] {
            let error = read(bad).unwrap_err().to_string();
            assert!(error.contains(says), "{bad}: {error}");
        }
    }
}
