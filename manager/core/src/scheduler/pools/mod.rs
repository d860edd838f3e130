//! Pools: the nodes for tasks with the same wishes, kept while one group of tasks after the other is placed.
//!
//! [`Tree`] looks at every node for each group, which is most of the work where services are small. A pool has looked at them once:
//! it has those on which tasks with some wishes can run, by the spread preferences, the least busy one first (`pool`). As nodes only get
//! busier while tasks are placed, one that comes to the front moves back if it is busier than it was. Each group has its own count of the
//! service's tasks, begun anew when it is first asked for. The choice is the same as a tree's.
//!
//! Nodes get no less busy where tasks are stopped to make room either: it comes free only when they have ended, and is promised already.
//!
//! Tasks that have to be on the same node as others are chosen a node from a tree of those few. What depends on more than pools know of
//! is chosen from a tree of all nodes: see [`is_plain`].

mod pool;
mod wishes;

use super::{filter::Need, node_set::NodeSet, spread::Tree};
use pool::Pool;
use proto::model::GenericResources;
use wishes::Wishes;

/// So many pools are kept. More kinds of wishes in one pass have nodes looked at again.
const POOLS_MAX: usize = 128;
/// So many nodes are kept in them, each of which takes some 20 bytes.
const POOLED_MAX: usize = 4_000_000;

/// The pools of a pass.
pub(super) struct Pools<'a> {
    kept: Vec<Pool<'a>>,
    most: usize,
    /// Counts the groups.
    group: u64,
}

/// What the nodes of a group of tasks are chosen from.
pub(super) enum Source {
    /// A pool, by its place.
    Pool(usize),
    /// Nodes that were looked at for this group.
    Tree(Tree),
}

/// Whether a pool has all that matters to the choice. Whatever `filter` and `spread` look at has to be among [`Wishes`], be found out by
/// `filter::check_room`, or be named here.
fn is_plain(need: &Need<'_>) -> bool {
    need.scarce.is_empty() && need.data.is_none() && !need.rules.packs && need.followers.is_empty()
}

impl Default for Pools<'_> {
    fn default() -> Self {
        Self { kept: Vec::new(), most: POOLS_MAX, group: 0 }
    }
}

impl<'a> Pools<'a> {
    /// None at all, for who places a single group of tasks.
    pub fn none() -> Self {
        Self { most: 0, ..Self::default() }
    }

    /// What to choose from for tasks of the service whose turn it is.
    pub fn source(&mut self, rooms: &NodeSet<'_>, need: &Need<'a>) -> Source {
        let among = match need.rules.confining(need.cost_max) {
            _ if need.shortlist.is_some() => {
                Some(need.shortlist.iter().flatten().filter_map(|&node| rooms.place_of(node)).collect())
            }
            _ if self.most == 0 => None,
            Some((nodes, weight)) => {
                // All other nodes break that rule.
                weight.into_iter().for_each(|weight| need.pass_over(weight));
                Some(nodes.into_iter().filter_map(|node| rooms.place_of(node)).collect())
            }
            None if is_plain(need) && !rooms.has_outgoing() => return Source::Pool(self.pool(rooms, need)),
            None => None,
        };
        Source::Tree(Tree::grow(rooms, need, among.unwrap_or_else(|| (0..rooms.len()).collect())))
    }

    /// The place of a pool that has begun a group.
    fn pool(&mut self, rooms: &NodeSet<'_>, need: &Need<'a>) -> usize {
        self.group += 1;
        let wishes = Wishes::of(need);
        let fitting = self.kept.iter().enumerate().filter(|(_, pool)| pool.suits(&wishes, need));
        let known = fitting.max_by_key(|(_, pool)| pool.is_for_one_size()).map(|(place, _)| place);
        let place = known.unwrap_or_else(|| {
            let pool = Pool::grow(rooms, need, wishes);
            let most = self.most.min((POOLED_MAX / rooms.len().max(1)).max(1));
            let oldest = self.kept.iter().enumerate().min_by_key(|(_, pool)| pool.group);
            match oldest.map(|(place, _)| place).filter(|_| self.kept.len() >= most) {
                Some(place) => {
                    self.kept[place] = pool;
                    place
                }
                None => {
                    self.kept.push(pool);
                    self.kept.len() - 1
                }
            }
        });
        self.kept[place].begin(self.group, rooms, need);
        place
    }

    /// Leases what a task needs on the best node, and says what of it is the task's own; `None` if no node fits any more.
    pub fn take_best(
        &mut self,
        source: &mut Source,
        rooms: &mut NodeSet<'_>,
        need: &Need<'_>,
    ) -> Option<(usize, GenericResources)> {
        match source {
            Source::Pool(place) => self.kept[*place].take_best(rooms, need),
            Source::Tree(tree) => tree.take_best(rooms, need),
        }
    }
}
