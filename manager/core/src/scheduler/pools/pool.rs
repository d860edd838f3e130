//! One pool: a tree by the spread preferences, whose leaves have their nodes by kind, and those of a kind by how busy they are.
//!
//! Nodes are of one kind if no rule that is not about nodes themselves can tell them apart: those of a zone, say. So where a rule keeps
//! tasks out of a zone, that is seen once and not for each node in it.

use super::wishes::Wishes;
use crate::{
    queries::placement,
    scheduler::{
        filter::{self, Need, Unfit},
        node_set::{NodeSet, Rank},
        spread::Score,
    },
};
use proto::model::{GenericResources, Preference, Reservations};
use std::{
    borrow::Cow,
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, BinaryHeap, binary_heap::PeekMut},
};

/// The least comes out first.
type Queue<T = Rank> = BinaryHeap<Reverse<T>>;

/// The sizes of reservations, to a factor of two: a node that is too full for one is so for most of them.
type Size = [Option<u32>; 2];

pub(super) struct Pool<'a> {
    wishes: Wishes<'a>,
    /// For whom it is, once nodes that were too full for some were looked at again too often for others: those have pools of their own
    /// from then on.
    size: Option<Size>,
    /// The group that it was last used for.
    pub group: u64,
    /// A tree whose root is the first, and in which branches of a fork are in order.
    branches: Vec<Branch>,
    kinds: Vec<Kind>,
    /// The kind of each room.
    kind_of: Vec<u32>,
    /// Nodes and kinds that were taken out for the present group only.
    aside: Vec<usize>,
    kinds_aside: Vec<usize>,
    /// Nodes that lack processors, and those that lack memory, with what they have left at the most. The largest come first.
    full: [BinaryHeap<(u64, usize)>; 2],
    /// How many of them were looked at again.
    returned: usize,
}

#[derive(Default)]
struct Branch {
    parent: Option<usize>,
    /// One for each value of a preference's property, in order; a leaf has none.
    parts: Vec<usize>,
    /// In a leaf, the first node of each kind.
    kinds: Queue,
    /// The group that this was last used for. What follows is of that group.
    group: u64,
    /// The tasks of the service in it, when the group began.
    tasks: u32,
    /// How many parts were looked at for having no task of the service.
    tried: usize,
    /// Parts that have tasks of the service, by their number.
    used: BTreeSet<(u32, usize)>,
    /// In a leaf, the nodes that have tasks of the service and room for more.
    own: Queue<Score>,
}

struct Kind {
    leaf: usize,
    /// The node that rules are asked about for all. It is always the same one, so that it stays in the processor's caches.
    sample: usize,
    /// What its taints weigh that only discourage.
    taints: u32,
    /// Those that are not known to be unfit.
    nodes: Queue,
    /// The first of them, as the leaf has it. It may be less busy than the first one is by now.
    listed: Rank,
}

impl<'a> Pool<'a> {
    pub fn grow(rooms: &NodeSet<'_>, need: &Need<'_>, wishes: Wishes<'a>) -> Self {
        let mut pool = Self {
            wishes,
            size: None,
            group: 0,
            branches: Vec::new(),
            kinds: Vec::new(),
            kind_of: vec![0; rooms.len()],
            aside: Vec::new(),
            kinds_aside: Vec::new(),
            full: Default::default(),
            returned: 0,
        };
        pool.branch(None, rooms, need, &need.spec.task.preferences, (0..rooms.len()).collect());
        pool
    }

    /// Whether it is for tasks with these wishes.
    pub fn suits(&self, wishes: &Wishes<'_>, need: &Need<'_>) -> bool {
        self.size.is_none_or(|size| size == size_of(need)) && self.wishes == *wishes
    }

    /// Whether it is for tasks of about one size only.
    pub fn is_for_one_size(&self) -> bool {
        self.size.is_some()
    }

    /// Adds a branch with some of the rooms.
    fn branch(
        &mut self,
        parent: Option<usize>,
        rooms: &NodeSet<'_>,
        need: &Need<'_>,
        preferences: &[Preference],
        members: Vec<usize>,
    ) -> usize {
        let at = self.branches.len();
        self.branches.push(Branch { parent, ..Branch::default() });
        let Some((preference, rest)) = preferences.split_first() else {
            self.fill_leaf(at, rooms, need, members);
            return at;
        };
        let mut by_value: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for place in members {
            let value = placement::value_of(rooms[place].node, &preference.spread);
            by_value.entry(value).or_default().push(place);
        }
        for members in by_value.into_values() {
            let part = self.branch(Some(at), rooms, need, rest, members);
            self.branches[at].parts.push(part);
        }
        at
    }

    fn fill_leaf(&mut self, leaf: usize, rooms: &NodeSet<'_>, need: &Need<'_>, members: Vec<usize>) {
        let suits = |place: &usize| filter::check_node(&rooms[*place], need).is_ok();
        let (suitable, others): (Vec<usize>, Vec<usize>) = members.into_iter().partition(suits);
        let mut by_traits: BTreeMap<(u32, Vec<Cow<'_, str>>), Vec<usize>> = BTreeMap::new();
        for place in suitable {
            let node = rooms[place].node;
            let traits = self.wishes.traits.iter().map(|one| one.of(node)).collect();
            by_traits.entry((need.cost_of_taints(node), traits)).or_default().push(place);
        }
        for ((taints, _), nodes) in by_traits {
            let kind = self.add_kind(leaf, taints, &nodes);
            let scores = nodes.iter().map(|&place| Reverse(rooms.rank(place)));
            self.kinds[kind].nodes = scores.collect();
            self.list(kind);
        }
        // Tasks of the service on these count as well.
        self.add_kind(leaf, 0, &others);
    }

    fn add_kind(&mut self, leaf: usize, taints: u32, members: &[usize]) -> usize {
        let kind = self.kinds.len();
        let sample = members.first().copied().unwrap_or_default();
        self.kinds.push(Kind { leaf, sample, taints, nodes: Queue::new(), listed: Rank::NEVER });
        let number = u32::try_from(kind).expect("there are fewer nodes");
        members.iter().for_each(|&place| self.kind_of[place] = number);
        kind
    }

    /// Has the leaf know of a kind's first node, if it knows of none that is as good.
    fn list(&mut self, kind: usize) {
        let Kind { leaf, nodes, listed, .. } = &mut self.kinds[kind];
        if let Some(Reverse(first)) = nodes.peek().filter(|first| first.0 < *listed) {
            *listed = *first;
            self.branches[*leaf].kinds.push(Reverse(*first));
        }
    }

    /// Begins a group of tasks, for which all nodes are there again.
    pub fn begin(&mut self, group: u64, rooms: &NodeSet<'_>, need: &Need<'_>) {
        self.group = group;
        let Reservations { nano_cpus, memory_bytes } = need.spec.task.reservations;
        for (full, wanted) in self.full.iter_mut().zip([nano_cpus, memory_bytes]) {
            while let Some(&(_, place)) = full.peek().filter(|(left, _)| *left >= wanted) {
                full.pop();
                self.aside.push(place);
                self.returned += 1;
            }
        }
        // By now another pool would have cost no more.
        if self.size.is_none() && self.returned > rooms.len() {
            self.size = Some(size_of(need));
        }
        while let Some(place) = self.aside.pop() {
            let kind = self.kind_of[place] as usize;
            self.kinds[kind].nodes.push(Reverse(rooms.rank(place)));
            self.list(kind);
        }
        while let Some(kind) = self.kinds_aside.pop() {
            self.list(kind);
        }
        rooms.own().iter().for_each(|&place| self.count(place, rooms, need));
    }

    /// Counts the tasks that the service has on a node, whether that takes more or not.
    fn count(&mut self, place: usize, rooms: &NodeSet<'_>, need: &Need<'_>) {
        let mut at = self.kinds[self.kind_of[place] as usize].leaf;
        if need.prefers(rooms[place].node) && filter::check(&rooms[place], need).is_ok() {
            self.of_group(at).own.push(Reverse(Score::of(rooms, need, place)));
        }
        while let Some(parent) = self.branches[at].parent {
            let branch = self.of_group(at);
            let before = branch.tasks;
            branch.tasks += rooms[place].own;
            let now = branch.tasks;
            let used = &mut self.of_group(parent).used;
            used.remove(&(before, at));
            used.insert((now, at));
            at = parent;
        }
    }

    /// A branch with what is known of it for the present group.
    fn of_group(&mut self, at: usize) -> &mut Branch {
        let branch = &mut self.branches[at];
        if branch.group != self.group {
            (branch.group, branch.tasks, branch.tried) = (self.group, 0, 0);
            branch.used.clear();
            branch.own.clear();
        }
        branch
    }

    /// Leases what a task needs on the best node.
    pub fn take_best(
        &mut self,
        rooms: &mut NodeSet<'_>,
        need: &Need<'_>,
    ) -> Option<(usize, GenericResources)> {
        self.take_from(0, rooms, need)
    }

    fn take_from(
        &mut self,
        at: usize,
        rooms: &mut NodeSet<'_>,
        need: &Need<'_>,
    ) -> Option<(usize, GenericResources)> {
        if self.branches[at].parts.is_empty() {
            return self.take_from_leaf(at, rooms, need);
        }
        loop {
            // A part without a node left is not put back.
            let (tasks, part) = self.next_part(at)?;
            if let Some(taken) = self.take_from(part, rooms, need) {
                self.branches[at].used.insert((tasks + 1, part));
                return Some(taken);
            }
        }
    }

    /// The part of a fork with the fewest tasks of the service.
    fn next_part(&mut self, at: usize) -> Option<(u32, usize)> {
        self.of_group(at);
        while let Some(&part) = self.branches[at].parts.get(self.branches[at].tried) {
            self.branches[at].tried += 1;
            if self.of_group(part).tasks == 0 {
                return Some((0, part));
            }
        }
        self.branches[at].used.pop_first()
    }

    fn take_from_leaf(
        &mut self,
        at: usize,
        rooms: &mut NodeSet<'_>,
        need: &Need<'_>,
    ) -> Option<(usize, GenericResources)> {
        self.of_group(at);
        let place = match self.first_without(at, rooms, need) {
            Some(place) => place,
            None => loop {
                let place = self.branches[at].own.pop()?.0.place();
                if need.still_prefers(rooms[place].node) {
                    break place;
                }
            },
        };
        let generic = rooms.take(place, need);
        // A rule that has come to forbid its kind is seen when it is taken out again.
        if filter::check_room_among_kind(&rooms[place], need).is_ok() {
            self.branches[at].own.push(Reverse(Score::of(rooms, need, place)));
        }
        Some((place, generic))
    }

    /// Takes the least busy node out that has no task of the service and fits.
    fn first_without(&mut self, at: usize, rooms: &NodeSet<'_>, need: &Need<'_>) -> Option<usize> {
        loop {
            let (kind, cost) = self.first_kind(at, rooms, need)?;
            let place = self.kinds[kind].nodes.pop()?.0.place();
            let room = &rooms[place];
            // Those that have tasks are among the leaf's own, if they fit.
            if room.own > 0 || !need.prefers_among_kind(room.id, cost) {
                self.aside.push(place);
                continue;
            }
            match filter::check_room_among_kind(room, need) {
                Ok(()) => {
                    self.aside.push(place);
                    return Some(place);
                }
                Err(Unfit::Cpus) => self.full[0].push((room.free.nano_cpus, place)),
                Err(Unfit::Memory) => self.full[1].push((room.free.memory_bytes, place)),
                // It stays so for all who have these wishes.
                Err(Unfit::Port(_) | Unfit::Generic(_) | Unfit::Devices(..)) => {}
                Err(_) => self.aside.push(place),
            }
        }
    }

    /// The kind in a leaf that has the least busy node, of those that may be taken, and what taking one costs.
    fn first_kind(&mut self, leaf: usize, rooms: &NodeSet<'_>, need: &Need<'_>) -> Option<(usize, u32)> {
        loop {
            let mut first = self.branches[leaf].kinds.peek_mut()?;
            let at = self.kind_of[first.0.place()] as usize;
            let kind = &mut self.kinds[at];
            if first.0 != kind.listed {
                // It was listed anew since.
                PeekMut::pop(first);
                continue;
            }
            let now = kind.first(rooms).unwrap_or(Rank::NEVER);
            if now == first.0
                && let Some(cost) = need.cost_of_kind(rooms[kind.sample].node, kind.taints)
            {
                return Some((at, cost));
            }
            if now == first.0 || now == Rank::NEVER {
                kind.listed = Rank::NEVER;
                PeekMut::pop(first);
                self.kinds_aside.push(at);
            } else {
                (first.0, kind.listed) = (now, now);
            }
        }
    }
}

impl Kind {
    /// Its least busy node.
    fn first(&mut self, rooms: &NodeSet<'_>) -> Option<Rank> {
        loop {
            let mut first = self.nodes.peek_mut()?;
            let place = first.0.place();
            let now = rooms.rank(place);
            if first.0 == now {
                return Some(now);
            }
            first.0 = now;
        }
    }
}

fn size_of(need: &Need<'_>) -> Size {
    let Reservations { nano_cpus, memory_bytes } = need.spec.task.reservations;
    [nano_cpus, memory_bytes].map(u64::checked_ilog2)
}
