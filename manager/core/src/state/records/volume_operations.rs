//! The replicated record of a snapshot, restore, move or other operation on volumes.

use super::{backups::SetId, volumes::Owner};
use proto::model::{BackupMode, Id, NodeId, Timestamp, host_path::contains, id::Kind};
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, collections::BTreeSet};

/// The ID of an operation.
pub type OperationId = Id<Operation>;

impl Kind for Operation {
    const NAME: &'static str = "volume operation";
}

/// A snapshot, restore or move of volumes, or work on their repositories.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// Its ID.
    pub id: OperationId,
    /// The version of the state at its last change; zero if it is not stored yet.
    pub version: u64,
    /// The version of the state that it was planned from, which orders the operations of a volume.
    pub sequence: u64,
    /// What it does.
    pub kind: OperationKind,
    /// At least one. The first is the one that was requested.
    pub volumes: Vec<OperationVolume>,
    /// The node that has or last had the volumes. A stack's operation has its nodes in its [parts](Self::parts).
    pub source: NodeId,
    /// The node that has the data afterwards. Only a restore or a move has another one than `source`.
    pub target: NodeId,
    /// The services that it stops and starts.
    pub services: Vec<String>,
    /// Whether the schedule started it.
    pub is_scheduled: bool,
    /// When it was requested.
    pub started_at: Timestamp,
    /// How far it is.
    pub phase: Phase,
    /// When it entered the phase.
    pub phase_since: Timestamp,
    /// Why it failed.
    pub error: Option<String>,
    /// Notes for the user.
    pub notes: Vec<String>,
    /// Whether `target` may have staging directories or dumps, which are to be discarded once it has finished.
    pub has_leftovers: bool,
    /// Set if it takes or restores the volumes of a stack together. Needs feature level 14.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stack: Option<StackScope>,
}

/// What only the operation of a whole stack has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StackScope {
    /// The stack's name.
    pub name: String,
    /// The restore whose switch is stuck. That keeps its hold until this one begins to switch, and ends this one if it completes.
    pub supersedes: Option<OperationId>,
    /// The nodes whose leftovers have been discarded.
    pub discarded_on: BTreeSet<NodeId>,
    /// Whether it is the automatic snapshot for which a release waits. Needs feature level 15.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub precedes_release: bool,
}

/// What the volumes in one part of an operation have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The node that has or last had them.
    pub source: NodeId,
    /// The node that has their data afterwards.
    pub target: NodeId,
    /// Their mode in a snapshot.
    pub mode: Option<BackupMode>,
}

/// What an operation does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OperationKind {
    /// Takes a snapshot of each volume.
    Snapshot {
        /// The mode of all volumes. For a stack, it is `stop` if that of any part is, and otherwise `freeze`.
        mode: BackupMode,
    },
    /// Restores a snapshot of each volume.
    Restore {
        /// The name of a new volume, which leaves the original and its services alone.
        new_name: Option<String>,
    },
    /// Moves the volumes.
    Move,
    /// Reads all data of the repositories.
    Verify,
    /// Removes snapshots.
    Remove {
        /// Their IDs.
        snapshots: Vec<String>,
        /// Whether the set and its repositories are removed too.
        all: bool,
    },
    /// Applies retention, and verifies a part of the data.
    Maintenance,
}

/// One volume of an operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationVolume {
    /// Its name.
    pub name: String,
    /// Its owner.
    pub owner: Owner,
    /// Its backup set. Only a move, an undo or a clone may have none.
    pub set: Option<SetId>,
    /// The snapshot that is taken or restored; empty for other kinds.
    pub snapshot: String,
    /// The volume that a restore copies instead of a snapshot, to undo an earlier one. Needs feature level 14.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_volume: Option<String>,
    /// The other stack's set that has the snapshot of a clone. Needs feature level 14, like `part`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_set: Option<SetId>,
    /// Its nodes and mode in the operation of a stack.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part: Option<Part>,
}

/// The committed progress of an operation. It can fail in any phase, which finishes it.
///
/// ```text
/// restore, move:  Queued -> Running -> Stopping -> Switching -> Finished
/// snapshot:       Queued -> Running -> Stopping (in mode stop) -> Storing -> Finished
/// others:         Queued -> Running -> Finished
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Phase {
    /// It waits for an earlier operation or a retirement.
    Queued,
    /// It works while the services run.
    Running,
    /// The volumes are held: their tasks stop, and then the final pass runs.
    Stopping,
    /// The volumes are held, and the complete staging directories are committed. It cannot be canceled. A stack's
    /// restore does not fail here either, but waits for its nodes.
    Switching,
    /// The capture is complete, and is stored in the repositories.
    Storing,
    /// It has succeeded or failed.
    Finished,
}

impl Operation {
    /// Returns whether it is the automatic snapshot for which a release waits.
    pub fn precedes_release(&self) -> bool {
        self.stack.as_ref().is_some_and(|it| it.precedes_release)
    }

    /// Returns whether it has succeeded or failed.
    pub fn is_finished(&self) -> bool {
        self.phase == Phase::Finished
    }

    /// Returns the name of the volume that a restore creates beside the original.
    pub fn new_name(&self) -> Option<&str> {
        match &self.kind {
            OperationKind::Restore { new_name } => new_name.as_deref(),
            _ => None,
        }
    }

    /// Returns the name that one of its volumes has on the target.
    pub fn target_name<'a>(&'a self, volume: &'a OperationVolume) -> &'a str {
        self.new_name().unwrap_or(&volume.name)
    }

    /// Returns whether it must not run at the same time as another.
    pub fn conflicts_with(&self, other: &Operation) -> bool {
        let blocks = |reader: &Operation, writer: &Operation| {
            !writer.kind.touches_volumes()
                && writer.volumes.iter().filter_map(|it| it.set).any(|set| reader.clones(set))
        };
        self.id != other.id
            && !self.supersedes(other.id)
            && !other.supersedes(self.id)
            && (self.names().any(|name| other.names().any(|it| contains(it, name) || contains(name, it)))
                || blocks(self, other)
                || blocks(other, self))
    }

    /// Returns whether it takes over from a restore whose switch is stuck.
    pub fn supersedes(&self, other: OperationId) -> bool {
        self.stack.as_ref().is_some_and(|it| it.supersedes == Some(other))
    }

    /// Returns whether it has yet to read a set for another stack. That set may get snapshots meanwhile, but is not pruned.
    pub fn clones(&self, set: SetId) -> bool {
        self.phase < Phase::Switching && self.volumes.iter().any(|it| it.from_set == Some(set))
    }

    /// Returns the nodes and the mode of one of its volumes.
    pub fn part_of(&self, volume: &OperationVolume) -> Part {
        volume.part.unwrap_or(Part { source: self.source, target: self.target, mode: self.kind.mode() })
    }

    /// Splits it into operations with one source, target and mode each. They share its ID and phase, and are never stored.
    pub fn parts(&self) -> Vec<Cow<'_, Operation>> {
        let Some(scope) = &self.stack else { return vec![Cow::Borrowed(self)] };
        let mut parts = Vec::new();
        for part in self.volumes.iter().map(|it| self.part_of(it)) {
            if !parts.contains(&part) {
                parts.push(part);
            }
        }
        let view = |part: Part| Operation {
            kind: part.mode.map_or_else(|| self.kind.clone(), |mode| OperationKind::Snapshot { mode }),
            volumes: self.volumes.iter().filter(|it| self.part_of(it) == part).cloned().collect(),
            source: part.source,
            target: part.target,
            has_leftovers: self.has_leftovers && !scope.discarded_on.contains(&part.target),
            ..self.clone()
        };
        parts.into_iter().map(|part| Cow::Owned(view(part))).collect()
    }

    /// Returns whether it is a stack's restore that has begun to switch, and so must switch all volumes.
    pub fn rolls_forward(&self) -> bool {
        self.stack.is_some() && self.phase == Phase::Switching
    }

    /// Returns whether it replaces the data of volumes on their own node.
    pub fn is_in_place(&self) -> bool {
        self.kind.switches() && self.source == self.target && self.new_name().is_none()
    }

    /// Returns the names of its volumes, including a new one.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.volumes.iter().map(|volume| volume.name.as_str()).chain(self.new_name())
    }
}

impl OperationVolume {
    /// Returns a volume that takes part without a snapshot.
    pub fn new(name: &str, owner: &Owner, set: Option<SetId>) -> Self {
        Self {
            name: name.to_owned(),
            owner: owner.clone(),
            set,
            snapshot: String::new(),
            from_volume: None,
            from_set: None,
            part: None,
        }
    }

    /// Returns the set that has or gets its snapshot.
    pub fn snapshot_set(&self) -> Option<SetId> {
        self.from_set.or(self.set)
    }
}

impl OperationKind {
    /// Returns the mode of a snapshot.
    pub fn mode(&self) -> Option<BackupMode> {
        match self {
            Self::Snapshot { mode } => Some(*mode),
            _ => None,
        }
    }

    /// Returns whether it has the phase [`Phase::Stopping`].
    pub fn stops_tasks(&self) -> bool {
        self.switches() || self.mode() == Some(BackupMode::Stop)
    }

    /// Returns the name that the API reports.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Snapshot { .. } => "snapshot",
            Self::Restore { .. } => "restore",
            Self::Move => "move",
            Self::Verify => "verify",
            Self::Remove { .. } => "remove",
            Self::Maintenance => "maintenance",
        }
    }

    /// Returns whether it ends with a switch to new data.
    pub fn switches(&self) -> bool {
        matches!(self, Self::Restore { .. } | Self::Move)
    }

    /// Returns whether it reads or writes volumes, and not only repositories.
    pub fn touches_volumes(&self) -> bool {
        self.switches() || matches!(self, Self::Snapshot { .. })
    }
}
