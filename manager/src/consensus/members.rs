//! Raft membership checks: which members are to be removed, and which managers may be added.

use crate::consensus::raft::{RaftId, incarnation_of};
use manager_core::{cluster::fence, state::State};
use proto::model::{NodeId, Role};
use std::collections::{BTreeMap, BTreeSet};

/// The members of the consensus group, voters and learners, and their nodes.
pub type Members = BTreeMap<RaftId, NodeId>;

/// Says why a manager is not taken into the group.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NewcomerError {
    /// It is to be a worker.
    #[error("this node was demoted during the request")]
    Demoted,
    /// Nobody would listen to it.
    #[error("this Raft ID was removed from the Raft membership: the node must be promoted again")]
    LetGo,
    /// It would drop what it does not know, and its state would not be that of the others.
    #[error(
        "this node runs a version of shoal that is too old to be a manager here: the cluster uses feature \
         level {0}; upgrade it first"
    )]
    TooOld(u32),
    /// Two members with one number would vote for each other.
    #[error("this Raft ID is already in use by another manager, node {0}")]
    NumberTaken(NodeId),
}

/// Who wants to enter the group.
#[derive(Debug, Clone)]
pub struct Newcomer {
    /// The node.
    pub node: NodeId,
    /// Its number in the group.
    pub id: RaftId,
    /// `HOST:PORT` at which the others reach it.
    pub addr: String,
    /// The newest feature level that its program understands; zero if it does not say so.
    pub feature_level: u32,
}

/// Whether a node may enter the group under this number.
pub fn check_newcomer(state: &State, members: &Members, newcomer: &Newcomer) -> Result<(), NewcomerError> {
    let id = newcomer.id;
    let node = state.node(newcomer.node).filter(|node| node.spec.role == Role::Manager);
    let node = node.ok_or(NewcomerError::Demoted)?;
    let needed = state.cluster().map_or(0, |cluster| cluster.feature_level);
    if newcomer.feature_level < needed {
        return Err(NewcomerError::TooOld(needed));
    }
    if let Some(incarnation) = incarnation_of(node.id, id)
        && fence::check(state, node.id, Some(incarnation)).is_err()
    {
        return Err(NewcomerError::LetGo);
    }
    let of_state =
        state.managers().find(|other| other.manager.as_ref().is_some_and(|manager| manager.raft_id == id));
    let owner = of_state.map(|owner| owner.id).or_else(|| members.get(&id).copied());
    match owner.filter(|&owner| owner != node.id) {
        Some(owner) => Err(NewcomerError::NumberTaken(owner)),
        None => Ok(()),
    }
}

/// The members that are to go: those whose nodes are removed or are to be workers, and numbers that a
/// node had before its present one. The member `me` comes last, so that there is someone to finish the
/// others.
///
/// One that the state lists and the group has lost goes as well: its leader died before it had struck it off, and people have promoted
/// it again since. It would take itself for a member, and never ask to be taken in.
///
/// A manager that is not in the state's list yet is one that is just being taken in, and stays. Its earlier numbers go at once: nobody
/// votes under them, as it would not come under a later one if it still had their log.
pub fn leavers(state: &State, members: &Members, me: RaftId) -> Vec<(RaftId, NodeId)> {
    if state.cluster().is_none() {
        // It is just being made: the group is there before the state is.
        return Vec::new();
    }
    let is_outlived = |id: RaftId, node: NodeId| {
        let is_later = |other| incarnation_of(node, other) > incarnation_of(node, id);
        members.iter().any(|(&other, &owner)| owner == node && is_later(other))
    };
    let goes = |id: RaftId, node: NodeId| match state.node(node) {
        None => true,
        Some(known) if known.spec.role == Role::Worker => true,
        Some(known) => match &known.manager {
            Some(manager) => {
                manager.raft_id != id || (members.contains_key(&me) && !members.contains_key(&id))
            }
            None => is_outlived(id, node),
        },
    };
    let of_state = state.managers().filter_map(|node| Some((node.manager.as_ref()?.raft_id, node.id)));
    let of_group = members.iter().map(|(&id, &node)| (id, node));
    let leaving: BTreeSet<_> = of_state.chain(of_group).filter(|&(id, node)| goes(id, node)).collect();
    let (own, mut others): (Vec<_>, Vec<_>) = leaving.into_iter().partition(|&(id, _)| id == me);
    others.extend(own);
    others
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::raft::raft_id_of;
    use manager_core::{
        state::{Change, Transaction},
        testing::{cluster, node},
    };
    use proto::feature_level::FEATURE_LEVEL;
    use proto::model::{ManagerStatus, Timestamp};

    const ONE: NodeId = NodeId::from_bits(1);
    const TWO: NodeId = NodeId::from_bits(2);
    const THREE: NodeId = NodeId::from_bits(3);

    /// A state of nodes, each with its role and its number in the group.
    fn state(nodes: &[(u32, Role, Option<RaftId>)]) -> State {
        let put = |&(number, role, id): &(u32, Role, Option<RaftId>)| {
            let mut node = node(number).build();
            node.spec.role = role;
            node.manager = id.map(|raft_id| ManagerStatus { raft_id, addr: "10.0.0.1:2377".into() });
            Change::PutNode(Box::new(node))
        };
        let mut state = State::default();
        let cluster = Change::PutCluster(Box::new(cluster()));
        state.apply(&Transaction::of(nodes.iter().map(put).chain([cluster]).collect())).unwrap();
        state
    }

    /// The second node, under some number.
    fn newcomer(id: RaftId) -> Newcomer {
        Newcomer { node: TWO, id, addr: "10.0.0.2:2377".into(), feature_level: FEATURE_LEVEL }
    }

    #[test]
    fn managers_stay_and_the_one_being_taken_in_as_well() {
        let state = state(&[(1, Role::Manager, Some(11)), (2, Role::Manager, None)]);
        assert_eq!(leavers(&state, &[(11, ONE), (12, TWO)].into(), 11), []);
    }

    #[test]
    fn a_cluster_that_is_just_being_made_does_not_lose_its_first_manager() {
        assert_eq!(leavers(&State::default(), &[(11, ONE)].into(), 11), []);
    }

    #[test]
    fn a_demoted_leader_goes_last() {
        let state =
            state(&[(1, Role::Worker, Some(11)), (2, Role::Worker, Some(12)), (3, Role::Manager, Some(13))]);
        let members = [(11, ONE), (12, TWO), (13, THREE)].into();
        assert_eq!(leavers(&state, &members, 11), [(12, TWO), (11, ONE)]);
    }

    #[test]
    fn a_join_that_failed_half_way_leaves_no_member_behind() {
        // It left again, or people removed it, before the state listed it among the managers.
        let left = state(&[(1, Role::Manager, Some(11)), (2, Role::Worker, None)]);
        assert_eq!(leavers(&left, &[(11, ONE), (12, TWO)].into(), 11), [(12, TWO)]);
        let removed = state(&[(1, Role::Manager, Some(11))]);
        assert_eq!(leavers(&removed, &[(11, ONE), (12, TWO)].into(), 11), [(12, TWO)]);
    }

    #[test]
    fn a_node_that_was_promoted_anew_loses_the_vote_of_its_old_number() {
        let state = state(&[(1, Role::Manager, Some(11)), (2, Role::Manager, Some(22))]);
        assert_eq!(leavers(&state, &[(11, ONE), (12, TWO), (22, TWO)].into(), 11), [(12, TWO)]);
    }

    #[test]
    fn a_node_that_has_lost_its_log_does_not_vote_twice_while_it_is_taken_in_anew() {
        let state =
            state(&[(1, Role::Manager, Some(11)), (2, Role::Manager, None), (3, Role::Manager, Some(13))]);
        let members = [(11, ONE), (12, TWO), (13, THREE), (22, TWO)].into();
        assert_eq!(leavers(&state, &members, 11), [(12, TWO)]);
    }

    #[test]
    fn a_demoted_manager_that_the_group_has_lost_already_is_still_struck_off_the_state() {
        let state = state(&[(1, Role::Manager, Some(11)), (2, Role::Worker, Some(12))]);
        assert_eq!(leavers(&state, &[(11, ONE)].into(), 11), [(12, TWO)]);
    }

    #[test]
    fn so_is_one_that_was_promoted_again_meanwhile() {
        let state = state(&[(1, Role::Manager, Some(11)), (2, Role::Manager, Some(12))]);
        assert_eq!(leavers(&state, &[(11, ONE)].into(), 11), [(12, TWO)]);
    }

    #[test]
    fn nobody_enters_under_the_number_of_another_manager() {
        let state = state(&[(1, Role::Manager, Some(11)), (2, Role::Manager, None)]);
        let check = |members: Members, id| check_newcomer(&state, &members, &newcomer(id));
        assert_eq!(check([(11, ONE)].into(), 12), Ok(()));
        assert_eq!(check([(11, ONE), (12, TWO)].into(), 12), Ok(()), "asking again does no harm");
        assert_eq!(check([(11, ONE)].into(), 11), Err(NewcomerError::NumberTaken(ONE)));
        assert_eq!(check([(11, ONE), (13, THREE)].into(), 13), Err(NewcomerError::NumberTaken(THREE)));
    }

    #[test]
    fn a_node_that_was_let_go_needs_a_new_number() {
        let mut state = state(&[(2, Role::Manager, None)]);
        let number = |incarnation| raft_id_of(TWO, incarnation);
        state.apply(&fence::let_go(&state, TWO, 0, Timestamp(0)).unwrap()).unwrap();
        let check = |id| check_newcomer(&state, &Members::new(), &newcomer(id));
        assert_eq!(check(number(0)), Err(NewcomerError::LetGo));
        assert_eq!(check(number(1)), Ok(()));
    }

    #[test]
    fn a_worker_is_not_taken_in() {
        let state = state(&[(2, Role::Worker, None)]);
        let refused = check_newcomer(&state, &Members::new(), &newcomer(12));
        assert_eq!(refused, Err(NewcomerError::Demoted));
    }

    #[test]
    fn a_program_that_does_not_understand_all_of_the_state_is_not_taken_in() {
        let state = state(&[(2, Role::Manager, None)]);
        let check = |state: &State, feature_level| {
            check_newcomer(state, &Members::new(), &Newcomer { feature_level, ..newcomer(12) })
        };
        assert_eq!(check(&state, FEATURE_LEVEL - 1), Err(NewcomerError::TooOld(FEATURE_LEVEL)));
        assert_eq!(check(&state, 0), Err(NewcomerError::TooOld(FEATURE_LEVEL)));
    }
}
