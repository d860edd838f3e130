//! Global services: one task on every node that fits.
//!
//! | The node | Its task |
//! | --- | --- |
//! | is ready, active and suits the service (constraints, platform, runtime) | runs, and is made if there is none |
//! | is paused, out of room, or lacks the plugin of a volume  | stays while it runs, also through an update, which it gets when the node takes tasks again; none is made, except for a restart under resource pressure |
//! | is down | stays, and goes on when the node is back; one that is out of date is stopped |
//! | is drained, active without suiting the service, or has a taint that drives the task away | is stopped |
//! | was removed | is forgotten |
//!
//! The edge proxies have their own rules: see `queries::edge`.

use super::{new_task, start_order, takes_tasks};
use crate::{
    Decision,
    decision::unchanged,
    queries::{
        edge::{self, ProxyNodes},
        placement,
        slots::{self, SlotTasks},
        taints,
    },
    scope::Scope,
    state::{
        Change, Expect, ObjectId, State,
        derived::{services::slot_spec, tasks::holds_node},
    },
};
use proto::model::{
    Availability, DesiredState, IdSource, Node, NodeId, NodeState, Service, ServiceMode, ServiceSpec,
    SlotKey, Task, Timestamp,
};
use std::collections::BTreeMap;

/// Has a task on each node that fits, and none on the others.
pub(crate) fn decide(state: &State, scope: &Scope, now: Timestamp, ids: &mut dyn IdSource) -> Decision {
    let mut decision = Decision::default();
    let is_global = |service: &&_| is_global(service);
    for service in scope.services(state).map(AsRef::as_ref).filter(is_global) {
        let proxies = service.spec.task.edge.then(|| ProxyNodes::of(state, service));
        let slots = scope.slots(state, service.id);
        for slot in slots.iter() {
            let SlotKey::Node(id) = slot.key else { continue };
            let node = state.node(id).map(AsRef::as_ref);
            tidy(service, &slot, node, stay(state, service, node, proxies.as_ref()), &mut decision);
        }
        let has_none = |id| state.tasks_in(service.id, SlotKey::Node(id)).next().is_none();
        forget(state, service, has_none, &mut decision);
        let by_node: BTreeMap<NodeId, SlotTasks<'_>> =
            slots.iter().filter_map(|slot| Some((on_node(slot.key)?, slot))).collect();
        let some = scope.some_of(service.id);
        let all = some.is_none().then(|| state.nodes()).into_iter().flatten();
        let some = some.into_iter().flatten().filter_map(|&key| state.node(on_node(key)?));
        let is_included = |node: &Node| proxies.as_ref().is_none_or(|proxies| proxies.includes(node));
        for node in all.chain(some).filter(|node| may_fill(state, node, service) && is_included(node)) {
            let slot = by_node.get(&node.id);
            let key = SlotKey::Node(node.id);
            let filled =
                slot.is_some_and(|slot| slot.live().next().is_some()) || slots::is_given_up(service, key);
            if !filled {
                let waits = slot.is_some_and(|slot| slot.tasks.iter().any(|task| holds_node(task)));
                let desired = if waits { DesiredState::Ready } else { DesiredState::Running };
                let task = new_task(service, key, desired, now, ids);
                let task = if slot.is_some() { start_order::defer(state, service, task) } else { task };
                decision.propose(unchanged(service), [Change::CreateTask(task)]);
            }
        }
    }
    decision
}

/// Whether a new task of the global service may be made for the node.
pub(crate) fn accepts(node: &Node, service: &Service) -> bool {
    takes(node, wanted_on(node, service))
}

/// Like [`accepts`], but resource pressure does not prevent the restart of a task that the node had.
pub(super) fn may_fill(state: &State, node: &Node, service: &Service) -> bool {
    let slot = SlotKey::Node(node.id);
    let (spec, version) = slot_spec(service, slot);
    accepts(node, service)
        || !spec.task.edge
            && (node.status.state, node.spec.availability) == (NodeState::Ready, Availability::Active)
            && !node.is_shutting_down()
            && placement::suits(node, &spec.task)
            && slots::last_node(state, service.id, slot, version).is_some()
}

/// Returns whether the node takes a new task of a spec.
pub(crate) fn takes(node: &Node, spec: &ServiceSpec) -> bool {
    if spec.task.edge {
        return node.status.state == NodeState::Ready && edge::is_eligible(node, &spec.task);
    }
    takes_tasks(node) && placement::suits(node, &spec.task)
}

/// What is asked of the service's task on a node: before an update is promoted, that is what it was.
fn wanted_on<'a>(node: &Node, service: &'a Service) -> &'a ServiceSpec {
    let (spec, _) = slot_spec(service, SlotKey::Node(node.id));
    spec
}

fn is_global(service: &Service) -> bool {
    !service.removing && service.spec.mode == ServiceMode::Global && service.spec.task.follows.is_none()
}

fn on_node(key: SlotKey) -> Option<NodeId> {
    match key {
        SlotKey::Node(node) => Some(node),
        SlotKey::Replica(_) => None,
    }
}

/// What becomes of the tasks on a node.
enum Stay {
    /// They stay.
    All,
    /// Those stay that have not ended and are up to date.
    Current,
    /// Those stay that have not ended.
    Unended,
    /// They are stopped.
    None,
    /// They are stopped and forgotten.
    Forgotten,
}

fn stay(state: &State, service: &Service, node: Option<&Node>, proxies: Option<&ProxyNodes<'_>>) -> Stay {
    let Some(node) = node else { return Stay::Forgotten };
    if let Some(proxies) = proxies {
        return match node.status.state {
            NodeState::Down => Stay::Current,
            NodeState::Ready if proxies.includes(node) => Stay::All,
            NodeState::Ready if !proxies.awaits_successor() => Stay::None,
            NodeState::Ready | NodeState::Unknown => Stay::Unended,
        };
    }
    let wanted = wanted_on(node, service);
    match (node.spec.availability, node.status.state) {
        (Availability::Drain, _) => Stay::None,
        // A rolling update can't wait for the node, and its task would be out of date when it is back.
        (_, NodeState::Down) => Stay::Current,
        (Availability::Pause, NodeState::Ready) if taints::expels(node, &wanted.task) => Stay::None,
        (Availability::Pause, _) | (_, NodeState::Unknown) => Stay::Unended,
        (Availability::Active, NodeState::Ready) if may_fill(state, node, service) => Stay::All,
        (Availability::Active, NodeState::Ready) if placement::may_keep(node, &wanted.task) => Stay::Unended,
        (Availability::Active, NodeState::Ready) => Stay::None,
    }
}

fn tidy(service: &Service, slot: &SlotTasks<'_>, node: Option<&Node>, stay: Stay, decision: &mut Decision) {
    let desired = if matches!(stay, Stay::Forgotten) { DesiredState::Remove } else { DesiredState::Shutdown };
    let ended = |task: &Task| task.status.state.is_terminal();
    let (_, wanted) = slot_spec(service, slot.key);
    let leaves = |task: &&&Task| match stay {
        Stay::All => false,
        Stay::Current => ended(task) || task.task_version != wanted,
        Stay::Unended => ended(task),
        Stay::None | Stay::Forgotten => true,
    };
    let leaving = slot.tasks.iter().filter(|task| task.desired < desired).filter(leaves);
    let mut changes: Vec<Change> =
        leaving.map(|task| Change::SetDesired { task: task.id, desired }).collect();
    // A node that comes back gets a new task, whatever became of the last one.
    if matches!(stay, Stay::None | Stay::Forgotten) && service.restarts.contains_key(&slot.key) {
        changes.push(Change::SetRestarts { service: service.id, slot: slot.key, history: None });
    }
    // A node that is back in the meantime has a task that serves: it is replaced as the updater does.
    let is_away = node.filter(|_| matches!(stay, Stay::Current));
    let as_seen = is_away.map(|node| Expect { object: ObjectId::Node(node.id), version: node.version });
    decision.propose(as_seen.into_iter().chain(unchanged(service)), changes);
}

/// Forgets the restarts on nodes that were removed, if nothing else is known of them.
pub(super) fn forget(
    state: &State,
    service: &Service,
    is_over: impl Fn(NodeId) -> bool,
    decision: &mut Decision,
) {
    let is_stale = |key: &&SlotKey| on_node(**key).is_some_and(|id| state.node(id).is_none() && is_over(id));
    for &slot in service.restarts.keys().filter(is_stale) {
        decision
            .propose(unchanged(service), [Change::SetRestarts { service: service.id, slot, history: None }]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        requests::service::Control,
        testing::{ServiceBuilder, TestHarness, node, service},
    };
    use proto::model::{
        Confinement, MountKind, RolloutState, ServiceId, TaskState, VolumeOptions, VolumePlugin,
    };
    use std::time::Duration;

    /// Two nodes, the first one with a label.
    fn harness(service: ServiceBuilder) -> (TestHarness, ServiceId, [NodeId; 2]) {
        let mut harness = TestHarness::new();
        let nodes = [harness.add(node(1).label("disk", "ssd")), harness.add(node(2))];
        let service = harness.create(service.global());
        harness.settle();
        (harness, service, nodes)
    }

    /// The nodes on which the service has a live task that runs.
    fn running_on(harness: &TestHarness, service: ServiceId) -> Vec<NodeId> {
        let live = harness.live(service);
        live.iter()
            .filter(|task| task.status.state == TaskState::Running)
            .filter_map(|task| task.node)
            .collect()
    }

    #[test]
    fn every_node_has_one_task_and_so_has_one_that_joins() {
        let (mut harness, agent, [a, b]) = harness(service("agent"));
        assert_eq!(running_on(&harness, agent), [a, b]);
        let c = harness.add(node(3));
        harness.settle();
        assert_eq!(running_on(&harness, agent), [a, b, c]);
    }

    #[test]
    fn nodes_that_do_not_meet_the_constraints_have_none() {
        let (mut harness, agent, [a, b]) = harness(service("agent").constraint("node.labels.disk==ssd"));
        assert_eq!(running_on(&harness, agent), [a]);
        harness.edit_node(a, |node| node.spec.labels.clear());
        harness.edit_node(b, |node| drop(node.spec.labels.insert("disk".into(), "ssd".into())));
        harness.settle();
        assert_eq!(running_on(&harness, agent), [b]);
    }

    #[test]
    fn nodes_on_which_its_containers_can_not_run_have_none_and_hold_nothing_up() {
        let mut harness = TestHarness::new();
        let [a, b] = [1, 2].map(|n| harness.add(node(n)));
        harness.edit_node(a, |node| node.description.as_mut().unwrap().runtimes = ["runc".into()].into());
        harness.edit_node(b, |node| node.description.as_mut().unwrap().arch = "riscv64".into());
        let runc = Confinement { runtime: Some("runc".into()), ..Default::default() };
        let sandboxed = harness.create(service("sandboxed").global().confined(runc.clone()));
        let agent = harness.create(service("agent").global());
        harness.update(agent, |spec| spec.task.platforms = vec!["linux/riscv64".parse().unwrap()]);
        let job = harness.create(service("job").global_job().confined(runc));
        harness.settle();
        assert_eq!((running_on(&harness, sandboxed), running_on(&harness, agent)), (vec![a], vec![b]));
        assert_eq!(harness.tasks(job).iter().map(|task| task.node).collect::<Vec<_>>(), [Some(a)]);
        harness.update_image(sandboxed, "app:2");
        harness.settle();
        assert_eq!(
            harness.service(sandboxed).rollout.as_ref().map(|rollout| rollout.state),
            Some(RolloutState::Completed)
        );
        harness.edit_node(b, |node| node.description.as_mut().unwrap().runtimes = ["runc".into()].into());
        harness.settle();
        assert_eq!(running_on(&harness, sandboxed), [a, b]);
    }

    #[test]
    fn until_an_update_is_promoted_the_nodes_beside_its_canaries_are_judged_by_the_spec_that_they_have() {
        let (mut harness, agent, [a, b]) = harness(service("agent").update(|config| config.canary = 1));
        let c = harness.add(node(3).label("disk", "ssd"));
        harness.settle();
        let ssd = "node.labels.disk==ssd".parse().unwrap();
        harness.update(agent, |spec| spec.task.constraints.push(ssd));
        harness.settle();
        assert_eq!(running_on(&harness, agent), [a, b, c]);
        harness.control(agent, Control::Promote).unwrap();
        harness.settle();
        assert_eq!(running_on(&harness, agent), [a, c]);
    }

    #[test]
    fn a_drained_node_gets_its_task_back_when_it_is_active_again() {
        let (mut harness, agent, [a, b]) = harness(service("agent"));
        harness.drain(a);
        harness.settle();
        assert_eq!(running_on(&harness, agent), [b]);
        harness.edit_node(a, |node| node.spec.availability = Availability::Active);
        harness.settle();
        assert_eq!(running_on(&harness, agent), [a, b]);
    }

    #[test]
    fn a_paused_node_keeps_its_task_and_gets_no_other() {
        let (mut harness, agent, [a, b]) = harness(service("agent"));
        harness.edit_node(a, |node| node.spec.availability = Availability::Pause);
        harness.settle();
        assert_eq!(running_on(&harness, agent), [a, b]);
        harness.fail_one(agent);
        harness.settle();
        assert_eq!(running_on(&harness, agent), [b]);
    }

    #[test]
    fn a_node_short_of_disk_space_keeps_its_task_through_an_update_and_gets_that_later() {
        let (mut harness, agent, [a, b]) = harness(service("agent"));
        let full = |harness: &mut TestHarness, pressure: &str| {
            harness.edit_node(a, |node| node.description.as_mut().unwrap().disk.pressure = pressure.into());
        };
        let before = harness.live(agent)[0].id;
        full(&mut harness, "its disk is full");
        harness.update_image(agent, "app:2");
        harness.run_for(Duration::from_secs(60));
        assert_eq!((running_on(&harness, agent), harness.live(agent)[0].id), (vec![a, b], before));
        full(&mut harness, "");
        harness.run_for(Duration::from_secs(60));
        let images: Vec<String> =
            harness.live(agent).iter().map(|task| task.spec.task.container.image.to_string()).collect();
        assert_eq!(images, ["app:2", "app:2"]);
    }

    #[test]
    fn a_task_stays_while_the_plugin_of_its_volume_restarts() {
        let mut harness = TestHarness::new();
        let a = harness.add(node(1));
        let restart = |harness: &mut TestHarness, plugins: &[&str]| {
            let names = plugins.iter().map(ToString::to_string).collect();
            harness.edit_node(a, |node| node.description.as_mut().unwrap().volume_plugins = names);
            harness.settle();
        };
        restart(&mut harness, &["array"]);
        let plugin = VolumePlugin { name: "array".into(), options: BTreeMap::new() };
        let options = VolumeOptions { plugin: Some(plugin), ..Default::default() };
        let data = MountKind::Volume { name: Some("data".into()), options };
        let agent = harness.create(service("agent").global().mount(data));
        harness.settle();
        let before = harness.live(agent)[0].id;
        restart(&mut harness, &[]);
        assert_eq!(running_on(&harness, agent), [a]);
        restart(&mut harness, &["array"]);
        assert_eq!(harness.live(agent)[0].id, before);
    }

    #[test]
    fn a_node_that_was_away_goes_on_with_its_task() {
        let (mut harness, agent, [a, _]) = harness(service("agent"));
        let before = harness.live(agent)[0].id;
        harness.offline.insert(a);
        harness.run_for(Duration::from_secs(60));
        assert_eq!(harness.state.node(a).unwrap().status.state, NodeState::Down);
        harness.offline.remove(&a);
        harness.settle();
        assert_eq!(harness.live(agent)[0].id, before);
    }

    #[test]
    fn a_node_that_was_away_during_an_update_gets_the_new_task() {
        let (mut harness, agent, [a, b]) = harness(service("agent"));
        harness.offline.insert(a);
        harness.run_for(Duration::from_secs(60));
        harness.update_image(agent, "app:2");
        harness.settle();
        harness.offline.remove(&a);
        harness.settle();
        assert_eq!(running_on(&harness, agent), [a, b]);
        assert!(harness.live(agent).iter().all(|task| task.spec.task.container.image == "app:2"));
    }

    #[test]
    fn what_is_out_of_date_on_a_node_that_is_away_is_stopped_only_if_it_still_is() {
        let (mut harness, agent, [a, _]) = harness(service("agent"));
        harness.offline.insert(a);
        harness.run_for(Duration::from_secs(60));
        harness.update_image(agent, "app:2");
        let decision = harness.pass();
        let as_seen = |expect: &Expect| expect.object == ObjectId::Node(a);
        assert!(decision.transactions.iter().any(|transaction| transaction.expect.iter().any(as_seen)));
    }

    #[test]
    fn nothing_is_left_of_a_node_that_was_removed() {
        let (mut harness, agent, [a, b]) = harness(service("agent"));
        harness.remove_node(a);
        harness.settle();
        assert_eq!(harness.tasks(agent).iter().map(|task| task.slot).collect::<Vec<_>>(), [SlotKey::Node(b)]);
    }
}
