//! Which nodes and tasks a log search reads, and when a followed one ends.

use crate::{
    queries::{
        find::{self, FindError},
        ownership::is_own,
    },
    state::{ObjectId, State},
};
use proto::{
    model::{NodeId, NodeState, Service, ServiceId, SlotKey, Task, TaskId, TaskState, User, stack::stack_of},
    wire::{LogSource, SearchLogsRequest},
};
use std::{collections::BTreeSet, sync::Arc};

/// One stream of lines in time order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Input {
    /// The node that stores the lines.
    pub node: NodeId,
    /// A task whose log the leader filters; `None` for the node's own search.
    pub task: Option<TaskId>,
}

#[derive(Debug)]
enum Target {
    Service(String),
    Stack(String),
    Task(TaskId),
    Requests,
}

/// What one caller's search covers.
#[derive(Debug)]
pub struct Scope {
    target: Target,
    user: Option<User>,
    exists: bool,
    /// The services of the target. Removed ones stay while they have tasks.
    services: BTreeSet<ServiceId>,
}

impl Scope {
    /// Replaces the request's service or stack with its name. `visible` is the part of the state that `user` may see.
    pub fn resolve(
        visible: &State,
        user: Option<User>,
        request: &mut SearchLogsRequest,
    ) -> Result<Self, FindError> {
        let (target, exists) = if request.requests.is_some() {
            (Target::Requests, true)
        } else if !request.stack.is_empty() {
            let stack = optional(find::stack(visible, &request.stack))?;
            if let Some(stack) = stack {
                request.stack = stack.spec.name.to_string();
            }
            (Target::Stack(request.stack.clone()), stack.is_some())
        } else if let Some(service) = optional(find::service(visible, &request.service))? {
            request.service = service.spec.name.to_string();
            (Target::Service(request.service.clone()), true)
        } else if let Some(task) = optional(find::task(visible, &request.service))? {
            (Target::Task(task.id), true)
        } else {
            (Target::Service(request.service.clone()), false)
        };
        Ok(Self { target, user, exists, services: BTreeSet::new() })
    }

    /// Returns whether the caller could see the target. Otherwise only archives can have lines of it.
    pub fn exists(&self) -> bool {
        self.exists
    }

    /// Returns whether a request is a plain `--tail` of an existing target. It counts per task, and a crash loop leaves
    /// thousands of tasks in the archives.
    pub fn omits_removed_tasks(&self, request: &SearchLogsRequest) -> bool {
        let options = request.options.unwrap_or_default();
        let is_filtered = !request.grep.is_empty()
            || request.last.is_some()
            || request.requests.is_some()
            || options.since.or(options.until).is_some();
        self.exists && options.tail.is_some() && !is_filtered
    }

    /// Returns the current inputs. Any node may have archived logs, so all are searched.
    pub fn inputs(&mut self, state: &State) -> BTreeSet<Input> {
        let current: Vec<_> = state.services().filter(|it| self.covers(state, it)).map(|it| it.id).collect();
        self.services.retain(|id| state.service(*id).is_none() && state.count_tasks_of(*id) > 0);
        self.services.extend(current);
        let nodes = state.nodes().filter(|node| node.has_registered()).map(|node| node.id);
        let whole = |node: NodeId| Input { node, task: None };
        match self.target {
            Target::Task(id) => state.task(id).and_then(|task| task_input(task)).into_iter().collect(),
            Target::Requests | Target::Service(_) | Target::Stack(_) => nodes.map(whole).collect(),
        }
    }

    /// Returns whether no more lines will be written, for the state last given to [`Self::inputs`].
    pub fn has_ended(&self, state: &State) -> bool {
        let may_write = |task: &Arc<Task>| {
            let node = task.node.and_then(|node| state.node(node));
            !task.status.state.is_terminal() && node.is_some_and(|node| node.status.state != NodeState::Down)
        };
        match self.target {
            Target::Requests => false,
            Target::Task(id) => !state.task(id).is_some_and(may_write),
            Target::Service(_) | Target::Stack(_) => self.services.iter().all(|id| {
                state.service(*id).is_none_or(|service| is_finished_job(service))
                    && !state.tasks_of(*id).any(may_write)
            }),
        }
    }

    fn covers(&self, state: &State, service: &Service) -> bool {
        let is_named = match &self.target {
            Target::Service(name) => service.spec.name.as_str() == name.as_str(),
            Target::Stack(name) => stack_of(&service.spec.labels) == Some(name.as_str()),
            Target::Task(_) | Target::Requests => false,
        };
        is_named && self.user.as_ref().is_none_or(|user| is_own(user, state, ObjectId::Service(service.id)))
    }
}

fn optional<T>(found: Result<T, FindError>) -> Result<Option<T>, FindError> {
    match found {
        Err(FindError::NotFound { .. }) => Ok(None),
        found => found.map(Some),
    }
}

fn task_input(task: &Task) -> Option<Input> {
    let node = task.node.filter(|_| task.status.state > TaskState::Assigned)?;
    Some(Input { node, task: Some(task.id) })
}

fn is_finished_job(service: &Service) -> bool {
    service.spec.schedule.is_none() && service.job.as_ref().is_some_and(|run| run.end.is_some())
}

/// Returns a node's hostname, or its ID if it has none.
pub fn hostname(state: &State, node: NodeId) -> String {
    let description = state.node(node).and_then(|node| node.description.as_ref());
    description.map_or_else(|| node.to_string(), |description| description.hostname.clone())
}

/// Describes a task as its node's search would.
pub fn source_of(task: &Task) -> LogSource {
    LogSource {
        task_id: task.id.to_string(),
        service_id: task.service.to_string(),
        service_name: task.spec.name.to_string(),
        stack: stack_of(&task.spec.labels).unwrap_or_default().to_owned(),
        slot: match task.slot {
            SlotKey::Replica(slot) => slot.into(),
            SlotKey::Node(_) => 0,
        },
        ..LogSource::default()
    }
}

/// Sets the fields that only the leader knows, so that a node cannot attribute lines to another node.
pub fn complete_source(state: &State, node: NodeId, source: &mut LogSource) {
    source.node_id = node.to_string();
    source.hostname = hostname(state, node);
    let task = source.service_id.parse().ok().and_then(|service| state.tasks_of(service).next());
    source.is_global = source.slot == 0 && task.is_none_or(|task| matches!(task.slot, SlotKey::Node(_)));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        queries::find,
        testing::{TestHarness, node, service},
    };

    /// Runs two tasks of `web` on one node .
    fn cluster() -> (TestHarness, ServiceId) {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let web = harness.create(service("web").replicas(2));
        harness.settle();
        (harness, web)
    }

    fn resolve(state: &State, service: &str) -> (Scope, String) {
        let mut request = SearchLogsRequest { service: service.to_owned(), ..Default::default() };
        (Scope::resolve(state, None, &mut request).unwrap(), request.service)
    }

    fn tasks(scope: &mut Scope, state: &State) -> Vec<Option<TaskId>> {
        scope.inputs(state).iter().map(|input| input.task).collect()
    }

    #[test]
    fn a_service_is_searched_by_name_also_after_its_removal() {
        let (mut harness, web) = cluster();
        let (mut scope, name) = resolve(&harness.state, &web.to_string());
        assert_eq!((name.as_str(), tasks(&mut scope, &harness.state)), ("web", vec![None]));
        assert!(scope.exists() && !scope.has_ended(&harness.state));
        harness.remove(web);
        harness.settle();
        scope.inputs(&harness.state);
        assert!(scope.has_ended(&harness.state));
        let (mut removed, _) = resolve(&harness.state, "web");
        assert_eq!((removed.exists(), tasks(&mut removed, &harness.state)), (false, vec![None]));
    }

    #[test]
    fn only_a_plain_tail_of_an_existing_service_omits_removed_tasks() {
        let (harness, _) = cluster();
        let omits = |service: &str, tail: Option<u64>, grep: &str| {
            let options = Some(proto::wire::LogOptions { tail, ..Default::default() });
            let request = SearchLogsRequest { options, grep: grep.into(), ..Default::default() };
            resolve(&harness.state, service).0.omits_removed_tasks(&request)
        };
        assert!(omits("web", Some(5), ""));
        assert_eq!(
            [omits("web", None, ""), omits("web", Some(5), "x"), omits("removed", Some(5), "")],
            [false; 3]
        );
    }

    #[test]
    fn a_task_is_read_alone() {
        let (harness, _) = cluster();
        let task = find::task(&harness.state, "web.2").unwrap().id;
        assert_eq!(tasks(&mut resolve(&harness.state, "web.2").0, &harness.state), [Some(task)]);
    }
}
