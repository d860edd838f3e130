//! What is remembered of a rollout's slots from one look to the next: it saves a look at those that have not changed, and decides
//! nothing.

use proto::model::{SlotKey, TaskId, Timestamp};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};

/// The slots that are not done, as they were when they were looked at last.
#[derive(Debug, Clone, Default)]
pub(super) struct Unfinished {
    pub unbegun: Unbegun,
    pub under_way: UnderWay,
}

/// The order in which outdated slots are replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// No task runs, so it has nothing to lose.
    Idle,
    Running,
    /// It has no node while only canaries are replaced, and would show nothing as one.
    Unplaced,
}

type SlotOrder = (Rank, SlotKey);

/// Those that are still to be begun.
#[derive(Debug, Clone, Default)]
pub(super) struct Unbegun {
    /// The first to go first.
    pub outdated: BTreeSet<SlotOrder>,
    /// Those of them that serve nobody.
    pub unserved: BTreeSet<SlotOrder>,
    /// Those that are left out, as their nodes take no tasks now; they follow when they do.
    pub left_out: BTreeSet<SlotKey>,
}

impl Unbegun {
    pub fn forget(&mut self, slot: SlotKey) {
        for place in [Rank::Idle, Rank::Running, Rank::Unplaced].map(|rank| (rank, slot)) {
            self.outdated.remove(&place);
            self.unserved.remove(&place);
        }
        self.left_out.remove(&slot);
    }

    /// The outdated slot that is next behind a place, maybe only of those that serve nobody.
    pub fn next(&self, behind: Option<SlotOrder>, only_unserved: bool) -> Option<SlotOrder> {
        let slots = if only_unserved { &self.unserved } else { &self.outdated };
        let from = behind.map_or(Bound::Unbounded, Bound::Excluded);
        slots.range::<SlotOrder, _>((from, Bound::Unbounded)).next().copied()
    }
}

/// Those that were begun and are not done, or keep others from being begun.
#[derive(Debug, Clone, Default)]
pub(super) struct UnderWay {
    /// When each has to be looked at again though nothing is heard of it.
    until: BTreeMap<SlotKey, Timestamp>,
    by_time: BTreeSet<(Timestamp, SlotKey)>,
    /// Those that keep others from being begun until then.
    busy: BTreeSet<SlotKey>,
    /// The new tasks that find no node.
    pub unplaced: BTreeMap<SlotKey, TaskId>,
    /// The preflight task of each slot whose old task has not been stopped yet.
    pub preflights: BTreeMap<SlotKey, TaskId>,
}

impl UnderWay {
    pub fn forget(&mut self, slot: SlotKey) {
        if let Some(at) = self.until.remove(&slot) {
            self.by_time.remove(&(at, slot));
        }
        self.busy.remove(&slot);
        self.unplaced.remove(&slot);
        self.preflights.remove(&slot);
    }

    /// Takes a slot in that is not known.
    pub fn wait(&mut self, slot: SlotKey, until: Option<Timestamp>, is_busy: bool) {
        if let Some(at) = until {
            self.until.insert(slot, at);
            self.by_time.insert((at, slot));
        }
        if is_busy {
            self.busy.insert(slot);
        }
    }

    /// How many slots keep others from being begun.
    pub fn busy(&self) -> usize {
        self.busy.len()
    }

    /// The slots whose time has come.
    pub fn due(&self, now: Timestamp) -> impl Iterator<Item = SlotKey> {
        self.by_time.iter().take_while(move |(at, _)| *at <= now).map(|(_, slot)| *slot)
    }

    /// When the next one's does.
    pub fn next_at(&self) -> Option<Timestamp> {
        self.by_time.first().map(|(at, _)| *at)
    }
}
