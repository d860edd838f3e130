//! Spreading: nodes in a tree by the values of the spread preferences, leaves in order of score.
//!
//! At each level the next task goes to the branch with the fewest tasks of its service; nodes without
//! the label form a branch of their own. Within the last branch the best node is the one with the
//! fewest tasks of the service, then the fewest tasks, then the largest share free, then the lowest id; with bin-packing it is
//! the one with the smallest share free.
//! All of this is read off ordered sets, which change in one place with each task.

use super::{
    filter::{self, Need},
    node_capacity::NodeCapacity,
    node_set::NodeSet,
};
use crate::queries::placement;
use proto::model::{GenericResources, Preference};
use std::collections::{BTreeMap, BTreeSet};

/// The nodes that fit a group of alike tasks.
pub(super) struct Tree(Branch);

enum Branch {
    /// One for each value of a preference's property.
    Fork {
        branches: BTreeMap<String, Branch>,
        /// The branches that have nodes left, by their tasks of the service.
        order: BTreeSet<(u32, String)>,
    },
    /// The nodes themselves, the best one first.
    Leaf(BTreeSet<Score>),
}

/// How good a node is, the least the best, and its place among the rooms. It is one number, as that is compared most quickly.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Score(u128);

impl Score {
    /// Made of what matters first, second and third.
    fn new(parts: [u32; 3], place: usize) -> Self {
        let place = u32::try_from(place).expect("there are fewer nodes");
        let [first, second, third] = parts;
        Self([first, second, third, place].into_iter().fold(0, |all, part| (all << 32) | u128::from(part)))
    }

    /// That of a node for a task.
    pub fn of(rooms: &[NodeCapacity<'_>], need: &Need<'_>, place: usize) -> Self {
        let room = &rooms[place];
        if need.rules.packs {
            // The fullest first, and where nothing is reserved the one with most tasks.
            return Self::new([room.free_permille, u32::MAX - room.tasks, 0], place);
        }
        Self::new(
            [room.own - room.outgoing.tasks, room.tasks - room.outgoing.tasks, u32::MAX - room.free_permille],
            place,
        )
    }

    /// The place of the node.
    pub fn place(self) -> usize {
        (self.0 & u128::from(u32::MAX)) as usize
    }
}

impl Tree {
    /// A tree of those of some nodes that fit.
    pub fn grow(rooms: &NodeSet<'_>, need: &Need<'_>, among: Vec<usize>) -> Self {
        Tree(Branch::grow(rooms, need, &need.spec.task.preferences, among, rooms.own().to_vec()))
    }

    /// Leases what a task needs on the best node, and says what of it is the task's own; `None` if no node fits any more.
    pub fn take_best(
        &mut self,
        rooms: &mut NodeSet<'_>,
        need: &Need<'_>,
    ) -> Option<(usize, GenericResources)> {
        self.0.take_best(rooms, need)
    }
}

impl Branch {
    /// `own` are the nodes that have tasks of the service: they count also where they take no new ones.
    fn grow(
        rooms: &[NodeCapacity<'_>],
        need: &Need<'_>,
        preferences: &[Preference],
        members: Vec<usize>,
        own: Vec<usize>,
    ) -> Self {
        let Some((preference, rest)) = preferences.split_first() else {
            let fits = |place: &usize| {
                let room = &rooms[*place];
                need.prefers(room.node) && filter::check(room, need).is_ok()
            };
            return Branch::Leaf(
                members.into_iter().filter(fits).map(|place| Score::of(rooms, need, place)).collect(),
            );
        };
        let value = |place: usize| placement::value_of(rooms[place].node, &preference.spread).into_owned();
        let mut by_value: BTreeMap<String, [Vec<usize>; 2]> = BTreeMap::new();
        for place in members {
            by_value.entry(value(place)).or_default()[0].push(place);
        }
        for place in own {
            by_value.entry(value(place)).or_default()[1].push(place);
        }
        let (mut branches, mut order) = (BTreeMap::new(), BTreeSet::new());
        for (value, [members, own]) in by_value {
            order.insert((
                own.iter().map(|&place| rooms[place].own - rooms[place].outgoing.tasks).sum(),
                value.clone(),
            ));
            branches.insert(value, Branch::grow(rooms, need, rest, members, own));
        }
        Branch::Fork { branches, order }
    }

    fn take_best(&mut self, rooms: &mut NodeSet<'_>, need: &Need<'_>) -> Option<(usize, GenericResources)> {
        match self {
            Branch::Leaf(order) => {
                let place = loop {
                    let place = order.pop_first()?.place();
                    if need.still_prefers(rooms[place].node) {
                        break place;
                    }
                };
                let generic = rooms.take(place, need);
                if filter::check_room(&rooms[place], need).is_ok() {
                    order.insert(Score::of(rooms, need, place));
                }
                Some((place, generic))
            }
            Branch::Fork { branches, order } => loop {
                // A branch without a node left is not put back.
                let (tasks, value) = order.pop_first()?;
                let branch = branches.get_mut(&value).expect("each value in the order has its branch");
                if let Some(taken) = branch.take_best(rooms, need) {
                    order.insert((tasks + 1, value));
                    return Some(taken);
                }
            },
        }
    }
}
