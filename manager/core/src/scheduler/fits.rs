//! What the scheduler would do with one more task of a service, node by node, for people who ask.

use super::{
    addresses::Addresses,
    affinity_peers::AffinityPeers,
    choice, explain,
    filter::{self, Need},
    node_capacity::NodeCapacity,
    node_set::NodeSet,
    pools::Pools,
    preemption, returning,
};
use crate::{
    networks::{lacks_vip, networks_of},
    queries::contacts::Liveness,
    state::{
        State,
        derived::{services::slot_spec, tasks::is_live},
    },
    volumes::{self, Sharing},
};
use proto::model::{NodeId, Service, ServiceMode, SlotKey, TaskState, Timestamp};
use std::collections::BTreeSet;

/// How a node stands for one more task of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeFit {
    /// The node.
    pub node: NodeId,
    /// Every reason why it can't have the task; none if it can.
    pub reasons: Vec<String>,
    /// Whether it is taken only if no other fits, as tasks like it failed there.
    pub is_avoided: bool,
    /// What the service would rather not have, and would on it: the node is taken only if no better one fits.
    pub regrets: Vec<String>,
    /// Whether it would get the task.
    pub is_next: bool,
    /// The less important tasks that would be stopped there, as no node has room.
    pub makes_room: Vec<String>,
    /// The tasks of the service on it.
    pub tasks_of_service: u32,
    /// The tasks on it.
    pub tasks: u32,
}

/// How every node stands, in the order of their ids. The error is a reason that holds for all.
///
/// A global service has one task on each node: one that is there already is no reason against it.
pub fn fits(
    state: &State,
    service: &Service,
    liveness: &Liveness,
    now: Timestamp,
) -> Result<Vec<NodeFit>, String> {
    if let Some(follows) = &service.spec.task.follows {
        return Err(format!(
            "its tasks run beside those of service {0}: see `shoal service explain {0}`",
            follows.owner
        ));
    }
    let slot = next_slot(state, service);
    let (spec, task_version) = slot_spec(service, slot);
    if let Some(network) = lacks_vip(state, service, spec) {
        return Err(format!("the service has no VIP in network {} yet", network.spec.name));
    }
    let networks = networks_of(state, spec).map_err(|missing| missing.to_string())?;
    let scarce = Addresses::new(state).scarce(&spec.task, &networks)?;
    let mut rooms = NodeSet::new(state, liveness);
    rooms.turn_to(state, service.id, true);
    let rules = AffinityPeers::new(state, [&**spec]).turn_to(service.id, spec);
    let mut need = Need::of_spec(service.id, spec, scarce, &networks).with_followers(state).under(rules);
    need.home = state.homes_of(spec, slot).next().map(|(_, node)| node);
    let is_global = service.spec.mode == ServiceMode::Global;
    if !is_global {
        need = need.avoiding_failures(state, task_version, now);
    }
    if !is_global && returning::has_claims(state, spec) {
        let location =
            volumes::locate(&Sharing::of(state), spec, slot).map_err(|missing| missing.to_string())?;
        returning::restrict(state, &rooms, &mut need, &location);
    }
    let mut fits: Vec<NodeFit> = rooms.iter().map(|room| fit(room, &need)).collect();
    if !is_global {
        need.memory_rule = rooms.memory_rule(&need);
        let mut pools = Pools::none();
        let mut source = pools.source(&rooms, &need);
        loop {
            let next = choice::take_best(&mut pools, &mut source, &mut rooms, &mut need);
            if let Some((place, _)) = next {
                fits[place].is_next = true;
                break;
            }
            if let Some((place, stopped)) = preemption::foresee(state, &rooms, &need, &service.spec) {
                fits[place].makes_room = stopped;
                break;
            }
            if !std::mem::take(&mut need.flees) {
                break;
            }
        }
    }
    Ok(fits)
}

/// The slot that one more task would be for. It matters only where slots have data of their own; otherwise it is one that
/// nobody has yet, which gets what a new task gets.
fn next_slot(state: &State, service: &Service) -> SlotKey {
    let has_data = returning::has_claims(state, &service.spec);
    if !has_data || !matches!(service.spec.mode, ServiceMode::Replicated { .. }) {
        return SlotKey::Replica(u32::MAX);
    }
    let live = || state.tasks_of(service.id).filter(|task| is_live(task));
    let waiting = live().find(|task| task.status.state < TaskState::Assigned).map(|task| task.slot);
    let filled: BTreeSet<SlotKey> = live().map(|task| task.slot).collect();
    let mut empty = (1..=u32::MAX).map(SlotKey::Replica).filter(|slot| !filled.contains(slot));
    waiting.or_else(|| empty.next()).unwrap_or(SlotKey::Replica(u32::MAX))
}

fn fit(room: &NodeCapacity<'_>, need: &Need<'_>) -> NodeFit {
    let reasons = filter::reasons(room, need);
    NodeFit {
        node: room.node.id,
        reasons: reasons.iter().map(|unfit| explain::describe(unfit, &[room], need)).collect(),
        regrets: need.regrets(room.node),
        is_avoided: need.avoid.contains(&room.node.id),
        is_next: false,
        makes_room: Vec::new(),
        tasks_of_service: room.own,
        tasks: room.tasks,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{BROKEN_ON_FIRST_IMAGE, TestHarness, node, service};
    use proto::model::Availability;
    use std::time::Duration;

    #[test]
    fn every_reason_of_every_node_is_told_and_the_next_one_named() {
        let mut harness = TestHarness::new();
        harness.add(node(1).label("disk", "hdd").resources(1, 1 << 30));
        let drained = harness.add(node(2).label("disk", "ssd"));
        harness.add(node(3).label("disk", "ssd"));
        harness.drain(drained);
        let spec = service("web").replicas(1).memory(2 << 30).constraint("node.labels.disk==ssd");
        let web = harness.create(spec);
        harness.settle();
        let fits = fits(&harness.state, &harness.service(web), &harness.liveness, harness.now).unwrap();
        let told: Vec<_> = fits.iter().map(|fit| (fit.reasons.join("; "), fit.is_next)).collect();
        let first = "lacks node.labels.disk==ssd; out of memory (needs 2 GiB, largest free 1 GiB)";
        assert_eq!(told, [(first.into(), false), ("drained".into(), false), (String::new(), true)]);
        assert_eq!((fits[2].tasks_of_service, fits[2].tasks), (1, 1));
    }

    #[test]
    fn what_it_says_is_what_the_scheduler_does() {
        let mut harness = TestHarness::new();
        (1..=5).for_each(|n| {
            harness.add(node(n));
        });
        let web = harness.create(service("web").replicas(1).image(BROKEN_ON_FIRST_IMAGE));
        harness.run_for(Duration::from_secs(200));
        for replicas in 2..12 {
            let fits = fits(&harness.state, &harness.service(web), &harness.liveness, harness.now).unwrap();
            let next = fits.iter().find(|fit| fit.is_next).unwrap().node;
            harness.scale(web, replicas);
            harness.pass();
            let newest = harness.live(web).into_iter().max_by_key(|task| task.slot).unwrap();
            assert_eq!(newest.node, Some(next));
            harness.settle();
        }
        for n in 1..=5 {
            harness.edit_node(NodeId::from_bits(n), |node| node.spec.availability = Availability::Pause);
        }
        let fits = fits(&harness.state, &harness.service(web), &harness.liveness, harness.now).unwrap();
        assert!(fits.iter().all(|fit| fit.reasons == ["paused"] && !fit.is_next));
    }
}
