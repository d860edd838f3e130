//! The record of which task wrote a log. It outlives the task, and decides who may read the log.

use proto::whole_file;
use proto::{
    model::{ServiceId, SlotKey, Task, TaskId, stack::stack_of},
    wire::LogSource,
};
use serde::{Deserialize, Serialize};
use std::{fs, io, path::Path};

/// The version of a task's directory in the archive.
const FORMAT: u32 = 1;
const FILE: &str = "source.json";

/// The task that wrote a log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Source {
    format: u32,
    pub task: TaskId,
    service_id: ServiceId,
    pub service: String,
    /// Empty outside a stack.
    pub stack: String,
    /// Zero for a global service.
    slot: u32,
    pub is_proxy: bool,
}

impl Source {
    pub(super) fn of(task: &Task) -> Self {
        Self {
            format: FORMAT,
            task: task.id,
            service_id: task.service,
            service: task.spec.name.to_string(),
            stack: stack_of(&task.spec.labels).unwrap_or_default().to_owned(),
            slot: match task.slot {
                SlotKey::Replica(slot) => slot,
                SlotKey::Node(_) => 0,
            },
            is_proxy: task.spec.task.edge,
        }
    }

    /// Reads the record in a task's directory.
    pub(super) fn read(directory: &Path) -> io::Result<Self> {
        let source: Self = serde_json::from_slice(&fs::read(directory.join(FILE))?)?;
        if source.format > FORMAT {
            return Err(io::Error::other(format!("format {} needs a newer version of Shoal", source.format)));
        }
        Ok(source)
    }

    /// Writes the record into a task's directory, unless it exists.
    pub(super) fn write(&self, directory: &Path) -> io::Result<()> {
        let path = directory.join(FILE);
        if path.exists() { Ok(()) } else { whole_file::write(&path, &serde_json::to_vec(self)?) }
    }

    /// Converts the record. The leader adds the node.
    pub(crate) fn to_wire(&self) -> LogSource {
        LogSource {
            task_id: self.task.to_string(),
            service_id: self.service_id.to_string(),
            service_name: self.service.clone(),
            stack: self.stack.clone(),
            slot: self.slot.into(),
            ..LogSource::default()
        }
    }
}
