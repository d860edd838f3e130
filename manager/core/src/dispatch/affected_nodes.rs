//! Computes which nodes may need an update after a state change, and for which tasks.
//!
//! Most changes concern one node, or none. Were all of them looked at for each, a cluster of ten thousand would do little else.
//! Network changes have their own set of affected nodes ([`network_updates`](crate::dispatch::network_updates)).

use crate::state::{Event, EventKind, ObjectId, State};
use proto::model::{ManagerStatus, NodeId, TaskId};
use std::collections::{BTreeMap, BTreeSet};

/// Follows a state for those who tell nodes of it.
#[derive(Debug, Default)]
pub struct AffectedNodes {
    /// The managers, of which every node is told.
    managers: Vec<(NodeId, ManagerStatus)>,
}

/// The nodes that may have to be told something.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Concerned {
    /// Every node.
    All,
    /// These, of some of their tasks.
    Nodes(BTreeMap<NodeId, BTreeSet<TaskId>>),
}

/// Of which tasks there may be something to tell a node; at first of all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct News(Option<BTreeSet<TaskId>>);

impl News {
    /// Adds some tasks.
    pub fn add(&mut self, tasks: BTreeSet<TaskId>) {
        self.0.iter_mut().for_each(|known| known.extend(&tasks));
    }

    /// Takes all there are, so that only what comes from now on is left.
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self(Some(BTreeSet::new())))
    }

    /// The tasks; `None` if these are all.
    pub(crate) fn tasks(&self) -> Option<&BTreeSet<TaskId>> {
        self.0.as_ref()
    }
}

impl AffectedNodes {
    /// The nodes that changes concern; `None` stands for changes that nobody knows. The state is the one after them.
    pub fn of(&mut self, state: &State, events: Option<&[Event]>) -> Concerned {
        let is_of_node = |event: &Event| matches!(event.object, ObjectId::Node(_));
        let may_have_changed = events.is_none_or(|events| events.iter().any(is_of_node));
        let has_other_managers = may_have_changed && self.have_changed(state);
        // Who used a content that is gone is not known any more.
        let is_for_all = |event: &Event| match event.object {
            ObjectId::Payload(_) => event.kind == EventKind::Deleted,
            object => object == ObjectId::Cluster,
        };
        let Some(events) = events.filter(|events| !has_other_managers && !events.iter().any(is_for_all))
        else {
            return Concerned::All;
        };
        let mut nodes = BTreeMap::<NodeId, BTreeSet<TaskId>>::new();
        for event in events {
            match (event.object, event.node) {
                (ObjectId::Node(id), _) => _ = nodes.entry(id).or_default(),
                (ObjectId::Task(task), Some(node)) => _ = nodes.entry(node).or_default().insert(task),
                // A new content is told to all whose tasks use it.
                (ObjectId::Payload(id), _) => {
                    for task in state.possible_users(id).flat_map(|service| state.tasks_of(service.id)) {
                        let Some(node) = task.node else { continue };
                        nodes.entry(node).or_default().insert(task.id);
                    }
                }
                _ => {}
            }
        }
        Concerned::Nodes(nodes)
    }

    /// Whether the managers are others, or elsewhere, than when this was asked last.
    fn have_changed(&mut self, state: &State) -> bool {
        let now = state.managers().filter_map(|node| Some((node.id, node.manager.clone()?))).collect();
        std::mem::replace(&mut self.managers, now) != self.managers
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        state::{Change, Transaction},
        testing::{TestHarness, node, service},
    };
    use proto::model::{Content, DesiredState, Node, Roll, TaskState, TaskStatus, Timestamp};

    fn concerned(harness: &mut TestHarness, audience: &mut AffectedNodes, change: Change) -> Concerned {
        let events = harness.state.apply(&Transaction::of(vec![change])).unwrap().events;
        audience.of(&harness.state, Some(&events))
    }

    #[test]
    fn a_node_that_changes_concerns_the_others_only_if_it_is_a_manager_that_comes_moves_or_goes() {
        let (mut harness, mut audience) = (TestHarness::new(), AffectedNodes::default());
        let (manager, worker) = (node(1).manager().build(), node(2).build());
        let mut put =
            |node: &Node| concerned(&mut harness, &mut audience, Change::PutNode(Box::new(node.clone())));
        let only = |node: &Node| Concerned::Nodes([(node.id, BTreeSet::new())].into());
        assert_eq!(put(&manager), Concerned::All);
        assert_eq!((put(&manager), put(&worker)), (only(&manager), only(&worker)));
        let mut moved = manager.clone();
        moved.manager.as_mut().unwrap().addr = "192.0.2.8:2377".into();
        assert_eq!(put(&moved), Concerned::All);
        assert_eq!(put(&Node { manager: None, ..moved }), Concerned::All);
        let id = worker.id;
        assert_eq!(
            concerned(&mut harness, &mut audience, Change::DeleteNode(id)),
            Concerned::Nodes([(id, BTreeSet::new())].into())
        );
    }

    #[test]
    fn a_manager_that_moves_back_is_told_though_nobody_knows_when_it_had_moved() {
        let (mut harness, mut audience) = (TestHarness::new(), AffectedNodes::default());
        let manager = node(1).manager().build();
        let put = |node: &Node| Change::PutNode(Box::new(node.clone()));
        concerned(&mut harness, &mut audience, put(&manager));
        let mut moved = manager.clone();
        moved.manager.as_mut().unwrap().addr = "192.0.2.8:2377".into();
        harness.change(put(&moved));
        assert_eq!(audience.of(&harness.state, None), Concerned::All);
        assert_eq!(concerned(&mut harness, &mut audience, put(&manager)), Concerned::All);
    }

    #[test]
    fn a_new_content_concerns_the_nodes_whose_tasks_use_it() {
        let (mut harness, mut audience) = (TestHarness::new(), AffectedNodes::default());
        harness.add(node(1));
        let [used, unused] = ["used", "unused"].map(|name| harness.add_secret(name, "1"));
        let web = harness.create(service("web").secret(&harness.payload(used)));
        harness.settle();
        harness.add(node(2));
        let task = harness.live(web)[0].clone();
        let on = task.node.unwrap();
        let mut after = |payload| {
            let (content, roll, at) = (Content::checked(b"2".to_vec()), Roll::Restart, Timestamp(0));
            concerned(
                &mut harness,
                &mut audience,
                Change::AddEdition { payload, edition: 2, content, roll, at },
            )
        };
        assert_eq!(after(used), Concerned::Nodes([(on, [task.id].into())].into()));
        assert_eq!(after(unused), Concerned::Nodes(BTreeMap::new()));
    }

    #[test]
    fn a_node_is_not_told_how_far_its_own_task_is_but_what_comes_of_its_end() {
        let (mut harness, mut audience) = (TestHarness::new(), AffectedNodes::default());
        let on = harness.add(node(1));
        let web = harness.create(service("web"));
        harness.pass();
        let task = harness.live(web)[0].id;
        let mut after = |change: Change| concerned(&mut harness, &mut audience, change);
        let report = |state: TaskState| {
            let status = TaskStatus { state, ..TaskStatus::new(Timestamp(0)) };
            Change::ReportStatus { task, status }
        };
        let told = || Concerned::Nodes([(on, [task].into())].into());
        assert_eq!(after(report(TaskState::Running)), Concerned::Nodes(BTreeMap::new()));
        let stop = Change::SetDesired { task, desired: DesiredState::Shutdown };
        assert_eq!(after(stop), told());
        assert_eq!(after(report(TaskState::Shutdown)), told());
    }
}
