//! Incremental reconciliation: the state kept from one pass to the next, so that each pass examines only what
//! has changed.
//!
//! A pass ends with a state in which nothing is left to do, if all that it decided comes about. The next one looks at what differs from
//! that, whether it came about or not, and at what asked to be woken by now. All of it is looked at when somebody has set the machine's clock.
//! What nodes hold of a network follows from what is in it, and from nodes that are down. A pass over these decides what a pass
//! over everything would.

use crate::{
    Decision,
    decision::Subject,
    networks::ingress,
    scope::{Concerned, Scope, TURNS},
    state::{Change, State},
};
use proto::model::{NodeState, ServiceId, SlotKey, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// By how much a machine's clock jumps when somebody sets it, at least. Schedules go by it.
const CLOCK_STEP_MS: u64 = 1000;

/// What is remembered of the passes before.
#[derive(Debug, Clone, Default)]
pub(super) struct ChangeTracker {
    /// What was looked at last; `None` if everything is to be looked at.
    seen: Option<Seen>,
    /// The second whose turn was last.
    turn: i64,
    /// How far the machine's clock was ahead then.
    wall_ahead_ms: i64,
    /// When services and slots asked to be looked at again.
    wakes: BTreeMap<Subject, Timestamp>,
    /// The slots that are looked at whenever their service is.
    waiting: BTreeMap<ServiceId, BTreeSet<SlotKey>>,
    /// The services that lack something which may have come free.
    lacking: BTreeSet<ServiceId>,
    /// The slots of which something was noted beside their tasks, or that have to be looked at again at once.
    noted: BTreeSet<(ServiceId, SlotKey)>,
    scope: Scope,
    /// The version of the scratch state that the scope is for.
    scope_at: u64,
}

/// A state, and the version up to which it has the history of those that are looked at next.
#[derive(Debug, Clone)]
struct Seen {
    state: State,
    common: u64,
}

impl ChangeTracker {
    /// Begins a pass.
    pub fn begin(&mut self, state: &State, now: Timestamp, wall_ahead_ms: i64) {
        let was_set = wall_ahead_ms.abs_diff(self.wall_ahead_ms) >= CLOCK_STEP_MS;
        let second = now.0.div_euclid(1000);
        let turns = self.turn + 1..=second;
        let is_whole = self.seen.is_none() || was_set || self.turn + i64::from(TURNS) <= second;
        if is_whole {
            *self = Self { wall_ahead_ms, ..Self::default() };
        }
        self.turn = second;
        let mut concerned = self.since_seen(state);
        self.noted.clear();
        if !is_whole && !turns.is_empty() {
            let place = |turn: i64| u128::from(turn.rem_euclid(TURNS.into()).unsigned_abs());
            let is_due = |id: u128| turns.clone().any(|turn| id % u128::from(TURNS) == place(turn));
            concerned.add_turns(state, is_due);
        }
        for (&(service, slot), _) in self.wakes.iter().filter(|(_, at)| **at <= now) {
            match slot {
                Some(slot) => concerned.add_slot(service, slot),
                None => concerned.add_service(service),
            }
        }
        std::mem::take(&mut self.lacking).into_iter().for_each(|service| concerned.add_service(service));
        self.look_at(state, concerned);
        self.seen = Some(Seen { state: state.clone(), common: state.version() });
    }

    /// What to look at in a state that the pass has come to.
    pub fn on(&mut self, scratch: &State) -> &Scope {
        if self.scope_at != scratch.version() {
            let mut concerned = self.scope.0.take().unwrap_or_default();
            // One that the pass has deleted stays in it, as that may not come about.
            concerned.add(self.since_seen(scratch));
            self.look_at(scratch, concerned);
        }
        &self.scope
    }

    /// Takes in what was just decided.
    pub fn note(&mut self, changes: &[Change]) {
        self.noted.extend(changes.iter().filter_map(|change| match change {
            Change::SetRestarts { service, slot, .. } | Change::SetRolloutSlot { service, slot, .. } => {
                Some((*service, *slot))
            }
            _ => None,
        }));
    }

    /// Takes in who asked to be looked at again. A slot that did so for now is in sight for the rest of the pass: what is asked for in its
    /// last round counts.
    pub fn note_wakes(&mut self, wakes: &BTreeMap<Option<Subject>, Timestamp>, now: Timestamp) {
        let slots = wakes.iter().filter(|(_, at)| **at <= now).filter_map(|(&subject, _)| subject);
        self.noted.extend(slots.filter_map(|(service, slot)| Some((service, slot?))));
    }

    /// What may have something to do since the last look.
    fn since_seen(&self, state: &State) -> Concerned {
        let seen = self.seen.as_ref();
        let mut concerned = seen
            .and_then(|seen| Concerned::between(&seen.state, state, seen.common))
            .unwrap_or_else(|| Concerned::all(state));
        self.noted.iter().for_each(|&(service, slot)| concerned.add_slot(service, slot));
        concerned
    }

    fn look_at(&mut self, state: &State, mut concerned: Concerned) {
        // Twice: first to find the services whose waiting slots count, then to pass those slots on.
        concerned.add_followers(state);
        for (service, slots) in &self.waiting {
            concerned.services.get_mut(service).into_iter().for_each(|part| part.include(slots));
        }
        // A node that is down leaves it when its time has come.
        if let Some(network) = ingress(state) {
            let down =
                state.nodes_away().filter(|node| node.status.state == NodeState::Down).map(|node| node.id);
            let mut down = down.filter(|id| network.nodes.contains_key(id)).peekable();
            if down.peek().is_some() {
                concerned.add_nodes(network.id, down);
            }
        }
        concerned.add_followers(state);
        concerned.look_up(state);
        (self.scope, self.scope_at) = (Scope(Some(concerned)), state.version());
    }

    /// Ends a pass that has come to rest; says when the next one is due if nothing changes.
    pub fn end(&mut self, state: &State, scratch: &State, last: Asked) -> Option<Timestamp> {
        // It may have two hundred thousand tasks, and the next pass makes its own.
        let scope = std::mem::take(&mut self.scope);
        self.wakes.retain(|(service, slot), _| !scope.covers(*service, *slot));
        self.waiting.retain(|service, _| !scope.covers(*service, None));
        self.wakes.extend(last.wakes);
        for (service, slot) in last.waiting {
            self.waiting.entry(service).or_default().insert(slot);
        }
        self.lacking = last.lacking;
        self.seen = Some(Seen { state: scratch.clone(), common: state.version() });
        self.wakes.values().copied().chain(last.wake_at).min()
    }

    /// Has the next pass look at everything.
    pub fn forget(&mut self) {
        self.seen = None;
    }
}

/// What the loops asked for in one round.
#[derive(Debug, Default)]
pub(super) struct Asked {
    /// When to look at what is no service's.
    wake_at: Option<Timestamp>,
    wakes: BTreeMap<Subject, Timestamp>,
    lacking: BTreeSet<ServiceId>,
    waiting: BTreeSet<(ServiceId, SlotKey)>,
}

impl Asked {
    /// Takes in what a loop asks for.
    pub fn add(&mut self, decision: &mut Decision) {
        for (subject, at) in std::mem::take(&mut decision.wakes) {
            let earliest = match subject {
                Some(subject) => self.wakes.entry(subject).or_insert(at),
                None => self.wake_at.get_or_insert(at),
            };
            *earliest = at.min(*earliest);
        }
        self.lacking.append(&mut decision.lacking);
        self.waiting.append(&mut decision.waiting);
    }
}
