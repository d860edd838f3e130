//! State changes for force-new-cluster and restore: the surviving state continues with a single manager.
//!
//! Services, tasks, addresses, workers, people and the certificate authority stay as they are. The managers there were
//! are workers from now on, and nobody listens to them as managers any more: some of them may come back. Join tokens of a backup
//! let nobody in, since nobody knows who has come to have them.

use crate::{
    liveness::CALL_TIME_MAX,
    state::{AuditEvent, Change, State, Transaction},
};
use proto::{
    feature_level::FEATURE_LEVEL,
    model::{
        Cluster, Generation, JoinTokens, Node, NodeId, NodeState, NodeStatus, RemovedMember, Role, Timestamp,
    },
};
use std::collections::BTreeMap;

/// Network numbers that are left out: they may have been given out in a time that the state does not know, and nodes may
/// still have such networks.
const NETWORK_NUMBERS_SKIPPED: u32 = 10_000;

/// The state that the cluster goes on with; `None` if there is no cluster in this one.
///
/// `founder` is the one manager, new or known. `former` are the managers of the group that is given up, with the
/// number of times they had become managers. `tokens` take the place of all join tokens there are, if they are given, as for a backup.
pub fn refounded(
    state: &State,
    founder: Node,
    former: &BTreeMap<NodeId, u32>,
    tokens: Option<JoinTokens>,
    now: Timestamp,
) -> Option<State> {
    let cluster = state.cluster()?;
    let (call, done) = match tokens.is_some() {
        true => ("RestoreBackup", "the cluster, from a backup"),
        false => ("Init", "the cluster, with --force-new-cluster"),
    };
    let deed = AuditEvent::by_root(&founder, call, done.to_owned(), now);
    let mut changed = Cluster::clone(cluster);
    if let Some(tokens) = tokens {
        if let Some(rotation) = &mut changed.root_rotation {
            rotation.join_tokens = tokens.clone();
        }
        changed.join_tokens = tokens;
        changed.grants.clear();
    }
    // Of two foundings from the same state the later one counts.
    let number = (cluster.generation.number + 1).max(u64::try_from(now.0).unwrap_or(0));
    let managers = state.managers().filter_map(|node| Some((node.id, node.manager.as_ref()?.addr.clone())));
    let mut given_up: BTreeMap<NodeId, String> = cluster.generation.former.clone();
    given_up.extend(managers);
    given_up.retain(|id, _| *id != founder.id && state.node(*id).is_some());
    changed.generation = Generation { number, since: Some(now), former: given_up };
    // The only manager runs this program.
    changed.feature_level = FEATURE_LEVEL;
    changed.updated_at = now;
    // Certificates of managers from before are void by the founding itself (see `fence`).
    for (&node, &incarnation) in former.iter().filter(|(node, _)| **node != founder.id) {
        let last = changed.let_go.entry(node).or_default();
        *last = RemovedMember { incarnation: last.incarnation.max(Some(incarnation)), at: Some(now) };
    }
    let me = founder.id;
    let others = state.nodes().filter(|node| node.id != me);
    let changes = [Change::PutCluster(Box::new(changed))]
        .into_iter()
        .chain(others.map(|node| Change::PutNode(Box::new(left_over(node, now)))))
        .chain(crate::backups::abandon_operations(state, now).changes)
        .chain([Change::PutNode(Box::new(founder)), Change::Audit(Box::new(deed))]);
    let mut next = state.clone();
    // Versions grow with each change, of which there are fewer than one a millisecond over a cluster's life.
    next.leap(u64::try_from(now.0).unwrap_or(0), NETWORK_NUMBERS_SKIPPED);
    next.apply(&Transaction::of(changes.collect())).ok()?;
    Some(next)
}

/// Where the managers were that were given up and have not called since. Somebody may have founded the cluster anew with one of
/// them as well, and later. Once there are several managers again nobody asks: they don't give way to a single one that was away.
pub fn absent(state: &State, now: Timestamp) -> Vec<String> {
    let Some(generation) = state.cluster().map(|cluster| &cluster.generation) else { return Vec::new() };
    if state.managers().count() > 1 {
        return Vec::new();
    }
    // Until then nobody knows who has called.
    let gathers = generation.since.is_some_and(|since| now.since(since) <= CALL_TIME_MAX);
    let is_absent =
        |node: &Node| node.manager.is_none() && (gathers || node.status.state != NodeState::Ready);
    let absent = generation.former.iter().filter(|(id, _)| state.node(**id).is_some_and(|it| is_absent(it)));
    absent.map(|(_, addr)| addr.clone()).collect()
}

/// A node as it is after the founding.
fn left_over(node: &Node, now: Timestamp) -> Node {
    let mut node = node.clone();
    let was_manager = node.manager.take().is_some() || node.spec.role == Role::Manager;
    node.spec.role = Role::Worker;
    // Without a majority nobody could write down who is there, so each gets the time to call. Tasks wait for that.
    if node.description.is_some() {
        let message = match was_manager {
            true => "was a manager until the cluster was re-created",
            false => "has not connected since the cluster was re-created",
        };
        node.status = NodeStatus {
            state: NodeState::Ready,
            message: message.to_owned(),
            since: now,
            addr: node.status.addr,
        };
    }
    node.updated_at = now;
    node
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cluster::fence::{self, Fenced},
        testing::{TestHarness, node, service},
    };
    use proto::model::{LimitedJoinToken, ManagerStatus, PersonId, TokenDigest, User, UserRole};
    use std::time::Duration;

    /// A cluster of three managers and two workers that runs something, and its managers.
    fn harness() -> (TestHarness, Vec<NodeId>) {
        let mut harness = TestHarness::new();
        let managers: Vec<NodeId> = (1..=3).map(|number| harness.add(node(number).manager())).collect();
        for (number, &id) in (1..).zip(&managers) {
            let place = ManagerStatus { raft_id: number, addr: format!("192.0.2.{number}:2377") };
            harness.edit_node(id, |node| node.manager = Some(place));
        }
        harness.add(node(4));
        harness.add(node(5));
        harness.create(service("web").replicas(6));
        harness.settle();
        (harness, managers)
    }

    fn anew(harness: &TestHarness, managers: &[NodeId]) -> State {
        let founder = Node::clone(harness.state.node(managers[0]).unwrap());
        let former = managers.iter().map(|&id| (id, 2)).collect();
        refounded(&harness.state, founder, &former, None, harness.now).unwrap()
    }

    #[test]
    fn one_manager_goes_on_with_all_services_and_tasks_and_nothing_is_moved() {
        let (mut harness, managers) = harness();
        let before = harness.state.clone();
        harness.state = anew(&harness, &managers);
        let roles: Vec<_> =
            harness.state.nodes().map(|node| (node.spec.role, node.manager.is_some())).collect();
        let worker = (Role::Worker, false);
        assert_eq!(roles, [(Role::Manager, true), worker, worker, worker, worker]);
        assert!(harness.state.tasks().eq(before.tasks()));
        // All nodes call again, the former managers too.
        harness.liveness.contacts = Default::default();
        harness.liveness.leader_since = harness.now;
        harness.settle();
        let places = |state: &State| state.tasks().map(|task| (task.id, task.node)).collect::<Vec<_>>();
        assert_eq!(places(&harness.state), places(&before));
    }

    #[test]
    fn the_managers_that_are_given_up_are_not_heard_and_the_founder_is() {
        let (harness, managers) = harness();
        let state = anew(&harness, &managers);
        assert_eq!(fence::check(&state, managers[0], Some(2)), Ok(()));
        assert_eq!(fence::check(&state, managers[1], Some(2)), Err(Fenced::LetGo(managers[1])));
        assert_eq!(fence::check(&state, managers[1], Some(3)), Ok(()), "it may become a manager anew");
        let heard = |node| fence::check_certificate(&state, node, Timestamp(0)).is_ok();
        assert!(heard(managers[0]) && !heard(managers[1]), "but not by the certificate it has");
        assert!(
            !heard(NodeId::from_bits(99)),
            "one that the backup does not know may be a manager of the old group"
        );
    }

    #[test]
    fn join_tokens_of_a_backup_let_nobody_in_and_its_people_stay() {
        let (mut harness, managers) = harness();
        let old = JoinTokens { worker: "old-worker".into(), manager: "old-manager".into() };
        let eve = User {
            id: PersonId::from_bits(1),
            name: "eve".parse().unwrap(),
            level: UserRole::Viewer,
            stacks: Default::default(),
            stack_prefixes: Default::default(),
            token: TokenDigest([7; 32]),
            expiry: None,
            created_at: harness.now,
        };
        let grant = LimitedJoinToken {
            token: TokenDigest([8; 32]),
            role: Role::Manager,
            created_at: harness.now,
            expires_at: None,
            uses_left: None,
        };
        harness.edit_cluster(|cluster| {
            cluster.join_tokens = old.clone();
            cluster.grants.push(grant.clone());
            cluster.people.insert(eve.id, eve.clone());
        });
        let founder = || Node::clone(harness.state.node(managers[0]).unwrap());
        let founded = |tokens| {
            let state = refounded(&harness.state, founder(), &BTreeMap::new(), tokens, harness.now).unwrap();
            Cluster::clone(state.cluster().unwrap())
        };
        let new = JoinTokens { worker: "new-worker".into(), manager: "new-manager".into() };
        let restored = founded(Some(new.clone()));
        assert_eq!((restored.join_tokens, restored.grants.len(), restored.people.len()), (new, 0, 1));
        let gone_on = founded(None);
        assert_eq!((gone_on.join_tokens, gone_on.grants.len()), (old, 1));
    }

    #[test]
    fn a_founding_is_written_down_after_what_was_done_before() {
        let (mut harness, managers) = harness();
        let deed = |state: &State| state.last_audit().map(|record| (record.number, record.deed.clone()));
        harness.state = anew(&harness, &managers);
        let founded = AuditEvent {
            at: harness.now,
            who: "root".into(),
            from: "node node-1".into(),
            call: "Init".into(),
            objects: vec!["the cluster, with --force-new-cluster".into()],
        };
        assert_eq!(deed(&harness.state), Some((1, founded.clone())));
        let founder = Node::clone(harness.state.node(managers[0]).unwrap());
        let tokens = Some(JoinTokens { worker: "new-worker".into(), manager: "new-manager".into() });
        let restored = refounded(&harness.state, founder, &BTreeMap::new(), tokens, harness.now).unwrap();
        let objects = vec!["the cluster, from a backup".into()];
        assert_eq!(
            deed(&restored),
            Some((2, AuditEvent { call: "RestoreBackup".into(), objects, ..founded }))
        );
    }

    #[test]
    fn each_founding_is_a_generation_and_leaves_out_what_may_have_been_given_out() {
        let (mut harness, managers) = harness();
        let before = harness.state.clone();
        harness.state = anew(&harness, &managers);
        let last_vni = |state: &State| state.cluster().unwrap().last_vni;
        assert_eq!(last_vni(&harness.state), last_vni(&before) + NETWORK_NUMBERS_SKIPPED);
        assert!(harness.state.version() > before.version());
        let generation = |state: &State| state.cluster().unwrap().generation.number;
        assert!(generation(&harness.state) < generation(&anew(&harness, &managers)));
        assert!(refounded(&State::default(), node(1).build(), &BTreeMap::new(), None, harness.now).is_none());
    }

    #[test]
    fn a_founder_remembers_where_the_others_were_until_they_have_called() {
        let (mut harness, managers) = harness();
        harness.state = anew(&harness, &managers);
        let absent = |harness: &TestHarness| absent(&harness.state, harness.now);
        assert_eq!(absent(&harness), ["192.0.2.2:2377", "192.0.2.3:2377"]);
        harness.offline.insert(managers[2]);
        harness.run_for(2 * CALL_TIME_MAX);
        assert_eq!(absent(&harness), ["192.0.2.3:2377"]);
        // A second founding forgets nobody.
        harness.state = anew(&harness, &managers[..1]);
        harness.run_for(2 * CALL_TIME_MAX);
        assert_eq!(absent(&harness), ["192.0.2.3:2377"]);
        // Two managers don't give way to one that was away.
        let second = ManagerStatus { raft_id: 9, addr: "192.0.2.2:2377".into() };
        harness.edit_node(managers[1], |node| node.manager = Some(second));
        assert_eq!(absent(&harness), [""; 0]);
        harness.edit_node(managers[1], |node| node.manager = None);
        harness.remove_node(managers[2]);
        assert_eq!(absent(&harness), [""; 0]);
    }

    #[test]
    fn a_node_that_does_not_call_is_down_after_a_minute() {
        let (mut harness, managers) = harness();
        let lost = managers[1];
        harness.state = anew(&harness, &managers);
        harness.offline.insert(lost);
        harness.liveness.contacts = Default::default();
        harness.liveness.leader_since = harness.now;
        let state = |harness: &TestHarness| harness.state.node(lost).unwrap().status.state;
        harness.run_for(CALL_TIME_MAX - Duration::from_millis(1));
        assert_eq!(state(&harness), NodeState::Ready);
        harness.run_for(Duration::from_millis(2));
        assert_eq!(state(&harness), NodeState::Down);
    }
}
