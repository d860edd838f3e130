//! Places tasks that have volumes or host paths: each goes to a node that has its data, or waits.

use super::{
    Placing, explain,
    filter::{self, Need},
    node_capacity::NodeCapacity,
};
use crate::{
    queries::{backups, replication::standby_hint},
    state::{
        State,
        derived::{
            claims,
            tasks::{holds_node, is_live},
        },
    },
    volumes::{self, Location, Nodes, Sharing},
};
use proto::model::{DesiredState, Network, NodeId, NodeState, ServiceSpec, SlotKey, Task, Template};

impl<'a> Placing<'a> {
    /// Places the tasks of a group whose data affects their node, or reports why they wait. Returns the others.
    pub(super) fn return_to_data(
        &mut self,
        mut tasks: Vec<&'a Task>,
        networks: &[&'a Network],
        has_others: bool,
    ) -> Vec<&'a Task> {
        tasks.retain(|task| {
            volumes::unfenced_writer(self.state, task).inspect(|reason| self.say(task, reason)).is_none()
        });
        if tasks.first().is_none_or(|task| !has_claims(self.state, &task.spec)) {
            return tasks;
        }
        // Tasks that only read host paths all have the same location.
        let first = tasks[0];
        if self.state.followers_of(&first.spec).is_empty()
            && claims::claims(&first.spec).all(|claim| !claim.binds && !Template::is_in(claim.source))
        {
            let sharing = self.sharing.get_or_insert_with(|| Sharing::of(self.state));
            if let Ok(mut location) = volumes::locate(sharing, &first.spec, first.slot)
                && location.group.is_empty()
                && location.required.as_ref().is_some_and(|(_, nodes)| nodes.len() > 1)
            {
                location.preferred.clear();
                self.place_free(&tasks, networks, has_others, Some(&location));
                return Vec::new();
            }
        }
        tasks.into_iter().filter(|task| !self.place_by_data(task, networks, has_others)).collect()
    }

    /// Returns whether a follower's data is not on its owner's node, and records that as the reason why it is pending.
    pub(super) fn report_data_elsewhere(&mut self, task: &Task) -> bool {
        let is_free_to_move = task.owner.is_some() && matches!(task.slot, SlotKey::Replica(_));
        if !is_free_to_move || claims::claims(&task.spec).next().is_none() {
            return false;
        }
        let sharing = self.sharing.get_or_insert_with(|| Sharing::of(self.state));
        let reason = match volumes::locate(sharing, &task.spec, task.slot).map(|location| location.required) {
            Ok(Some((name, nodes))) if task.node.is_some_and(|node| !nodes.contains(&node)) => format!(
                "cannot return to its data ({} on node {}): its owner is on another node",
                claims::describe(&name),
                volumes::hostnames(self.state, &name, &nodes)
            ),
            Ok(_) => return false,
            Err(missing) => missing.to_string(),
        };
        self.say(task, &explain::with_leave_data(&reason, task));
        true
    }

    /// Returns false, having done nothing, if any node will do.
    fn place_by_data(&mut self, task: &'a Task, networks: &[&'a Network], has_others: bool) -> bool {
        let sharing = self.sharing.get_or_insert_with(|| Sharing::of(self.state));
        let location = match volumes::locate(sharing, &task.spec, task.slot) {
            Ok(location) => location,
            Err(missing) => {
                self.say(task, &explain::with_leave_data(&missing.to_string(), task));
                return true;
            }
        };
        match &location.required {
            None if location.is_free() => return false,
            Some((name, nodes)) if nodes.len() == 1 => {
                nodes.iter().for_each(|&home| self.place_at_home(task, name, home, networks));
            }
            _ => self.place_free(&[task], networks, has_others, Some(&location)),
        }
        true
    }

    fn place_at_home(&mut self, task: &'a Task, name: &str, home: NodeId, networks: &[&'a Network]) {
        let Some(own) = self.rooms.place_of(home) else { return };
        if self.rooms[own].node.status.state == NodeState::Ready && is_in_use(self.state, task, home) {
            let why = "the previous task has not stopped there";
            let message = explain::away_from_data(&self.rooms[own], task, name, why);
            return self.say(task, &message);
        }
        let is_down = self.rooms[own].node.status.state == NodeState::Down;
        let restore = (is_down && backups::is_restorable(self.state, name, home))
            .then(|| format!("; to restore its last snapshot: shoal volume restore --node NODE {name}"));
        let standby = standby_hint(self.state, name, home).unwrap_or_default();
        self.place_on(task, own, networks, |room, need, unfit| {
            let why = explain::describe(unfit, &[room], need)
                + standby.as_str()
                + restore.as_deref().unwrap_or_default();
            explain::away_from_data(room, task, name, &why)
        });
    }
}

/// Returns whether data affects where a service's tasks run: its own, or that of its followers.
pub(super) fn has_claims(state: &State, spec: &ServiceSpec) -> bool {
    let followers = state.followers_of(spec).into_iter().map(|follower| &*follower.spec);
    followers.chain([spec]).any(|spec| claims::claims(spec).next().is_some())
}

/// Restricts a task to the nodes that have its data, and then to those that it prefers, as long as one of them fits.
pub(super) fn restrict(
    state: &State,
    rooms: &[NodeCapacity<'_>],
    need: &mut Need<'_>,
    location: &Location<'_>,
) {
    need.data.clone_from(&location.required);
    if location.is_free() {
        return;
    }
    let fits = |room: &&NodeCapacity<'_>| !need.avoid.contains(&room.id) && filter::check(room, need).is_ok();
    let mut best: Vec<&NodeCapacity<'_>> = rooms.iter().filter(fits).collect();
    let mut prefer = |is_better: &dyn Fn(&NodeCapacity<'_>) -> bool| {
        if best.iter().any(|room| is_better(room)) {
            best.retain(|room| is_better(room));
        }
    };
    for member in &location.group {
        let other = Need::of_spec(need.service, member, Vec::new(), &[]);
        prefer(&|room| filter::check_node(room, &other).is_ok());
        prefer(&|room| filter::check_room(room, &other).is_ok());
    }
    if !location.group.is_empty() || location.holds_replicas {
        let (cpus, memory) = reservations(state, location.group.iter().copied().chain([need.spec]));
        prefer(&|room| room.free.nano_cpus >= cpus && room.free.memory_bytes >= memory);
    }
    for nodes in &location.preferred {
        prefer(&|room| nodes.contains(&room.id));
    }
    let best: Nodes = best.iter().map(|room| room.id).collect();
    need.shortlist = Some(best).filter(|nodes| !nodes.is_empty());
}

/// Sums the CPUs and the memory that all replicas of some services reserve.
fn reservations<'s>(state: &State, specs: impl Iterator<Item = &'s ServiceSpec>) -> (u64, u64) {
    specs.fold((0, 0), |(cpus, memory), spec| {
        let replicas = state.service_named(&spec.name).and_then(|service| service.replicas()).unwrap_or(1);
        let add = |sum: u64, each: u64| sum.saturating_add(each.saturating_mul(replicas.into()));
        (add(cpus, spec.task.reservations.nano_cpus), add(memory, spec.task.reservations.memory_bytes))
    })
}

/// Returns whether an earlier task of the slot may still write to the data, although nothing waits for it to stop: its node was
/// down, or its service was removed and recreated.
fn is_in_use(state: &State, task: &Task, home: NodeId) -> bool {
    let is_before = |other: &Task| {
        (other.slot, &other.spec.name) == (task.slot, &task.spec.name)
            && (other.service != task.service || !is_live(other))
            && holds_node(other)
    };
    task.desired == DesiredState::Running
        && state.homes_of(&task.spec, task.slot).next().is_some()
        && state.tasks_on(home).any(|other| is_before(other))
}
