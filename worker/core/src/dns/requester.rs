//! The task that sends a query, which gets its own address for its service's names until it is ready.
//!
//! A probe such as `pg_isready -h db` could otherwise never pass, or would test another replica. A task whose probes do not
//! have the name still reaches the ready replicas by it, because clustered applications join their peers that way.

use super::service::Scope;
use proto::model::{ContainerSpec, ProbeKind, TaskId, stack::stack_of};
use std::{collections::BTreeSet, sync::Arc};

/// The task that sends a query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Requester {
    pub(super) task: TaskId,
    /// The name of its stack, in lower case.
    stack: Option<Arc<str>>,
    /// The words of its probe commands, in lower case.
    probe_words: Arc<BTreeSet<String>>,
}

impl Requester {
    /// Describes a task with this container.
    pub fn new(task: TaskId, container: &ContainerSpec) -> Self {
        let probes = container.startup.iter().chain(&container.readiness).chain([&container.health]);
        let arguments = probes.flat_map(|probe| match &probe.kind {
            ProbeKind::Exec(arguments) => arguments.as_slice(),
            ProbeKind::Shell(command) => std::slice::from_ref(command),
            _ => &[],
        });
        let is_separator = |c: char| !c.is_ascii_alphanumeric() && !matches!(c, '.' | '-' | '_');
        let words = arguments.flat_map(|argument| argument.split(is_separator));
        let stack = stack_of(&container.labels).map(|name| name.to_ascii_lowercase().into());
        Self { task, stack, probe_words: Arc::new(words.map(str::to_ascii_lowercase).collect()) }
    }

    /// Returns the scope of its own stack.
    pub(super) fn stack(&self) -> Option<Scope<'_>> {
        self.stack.as_deref().map(Scope::Stack)
    }

    /// Returns whether one of its probe commands has this lower-case name.
    pub(super) fn probes(&self, name: &str) -> bool {
        self.probe_words.contains(name)
    }
}
