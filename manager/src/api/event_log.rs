//! Buffer of recent cluster events, for clients that stream them.
//!
//! Every manager keeps them, so that a new leader knows what happened under the one before it. Readers take them from here
//! each at their own pace: nobody waits for a slow one, who is told when something was forgotten before it came to it.

use crate::{
    clock::Clock,
    consensus::{leadership::Leadership, raft::Step},
};
use manager_core::{
    events::{self, ClusterEvent},
    state::State,
};
use proto::model::Timestamp;
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio::sync::{
    broadcast::{self, error::RecvError},
    watch,
};

/// Events that are remembered, about one KiB each.
const EVENTS_KEPT: usize = 1024;

/// What happened at one moment, at least one event.
#[derive(Debug, PartialEq)]
pub struct Moment {
    /// When this manager learned of it.
    pub at: Timestamp,
    /// The version of the state after.
    pub version: u64,
    /// What happened, the oldest first.
    pub events: Vec<ClusterEvent>,
}

/// What a reader gets next.
#[derive(Debug, PartialEq)]
pub enum Next {
    /// Something that happened.
    Moment(Arc<Moment>),
    /// Something was forgotten that would have come now.
    Missed,
}

/// Where to begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// With what comes from now on.
    Now,
    /// With what is remembered from then on.
    Since(Timestamp),
    /// With what came after that version of the state.
    After(u64),
}

/// The events. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct EventLog {
    kept: Arc<Mutex<Kept>>,
    /// The version of the state that has been looked at.
    reached: Arc<watch::Sender<u64>>,
}

#[derive(Debug, Default)]
struct Kept {
    moments: VecDeque<Arc<Moment>>,
    /// How many are forgotten, which is the number of the first that is not.
    forgotten: usize,
    /// The version of the state from which on nothing is forgotten.
    complete_from: u64,
    events: usize,
}

impl EventLog {
    /// Notes what happens after a state, until there are no more changes. Steps that the state has already do no harm, so they
    /// are to be followed first.
    pub async fn follow(
        self,
        mut steps: broadcast::Receiver<Step>,
        mut state: State,
        leadership: Leadership,
        clock: Clock,
    ) {
        self.begin(&state);
        let mut leader = leadership.leader_id();
        // After too many changes at once nobody knows which they were: they are looked for.
        let mut is_behind = false;
        loop {
            match steps.recv().await {
                // A new manager was given what there is, which is nothing that happens now.
                Ok(step) if state.version() == 0 && step.changes.is_none() => {
                    state = step.state;
                    self.begin(&state);
                }
                Ok(step) => {
                    let events = match step.changes.as_deref().filter(|_| !is_behind) {
                        // A repeated report, or one that came late: nothing needs to be looked for.
                        Some([]) => Vec::new(),
                        changed => events::between(&state, &step.state, changed.unwrap_or_default()),
                    };
                    (state, is_behind) = (step.state, false);
                    self.note(state.version(), events, clock.now());
                    // Each leader begins with an entry of its own, so this is looked at in time.
                    let now = leadership.leader_id().or(leader);
                    if let (Some(before), Some(now)) = (leader, now)
                        && before != now
                    {
                        self.note(state.version(), events::leader_change(&state, before, now), clock.now());
                    }
                    leader = now;
                }
                Err(RecvError::Lagged(_)) => is_behind = true,
                Err(RecvError::Closed) => return,
            }
        }
    }

    fn begin(&self, state: &State) {
        self.kept().complete_from = state.version();
        self.reached.send_replace(state.version());
    }

    /// Notes what happened up to a version of the state.
    fn note(&self, version: u64, events: Vec<ClusterEvent>, at: Timestamp) {
        if !events.is_empty() {
            self.kept().add(Moment { at, version, events });
        }
        self.reached.send_replace(version);
    }

    /// Reads them, once all is noted that a state has.
    pub async fn read(&self, state: &State, start: Start) -> Reader {
        let mut reached = self.reached.subscribe();
        // The sender is in `self`.
        let _ = reached.wait_for(|reached| *reached >= state.version()).await;
        let kept = self.kept();
        let (next, has_missed) = kept.first(start);
        drop(kept);
        Reader { log: self.clone(), reached, next, has_missed }
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        // Nothing that panics is done under the lock.
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Kept {
    fn add(&mut self, moment: Moment) {
        self.events += moment.events.len();
        self.moments.push_back(Arc::new(moment));
        while self.events > EVENTS_KEPT && self.moments.len() > 1 {
            let Some(oldest) = self.moments.pop_front() else { return };
            self.events -= oldest.events.len();
            self.forgotten += 1;
            self.complete_from = oldest.version;
        }
    }

    /// The number of the moment to begin with, and whether one before it is missing.
    fn first(&self, start: Start) -> (usize, bool) {
        let count = |is_over: &dyn Fn(&Moment) -> bool| {
            self.forgotten + self.moments.partition_point(|moment| is_over(moment))
        };
        match start {
            Start::Now => (self.forgotten + self.moments.len(), false),
            Start::Since(time) => (count(&|moment| moment.at < time), false),
            Start::After(version) => {
                let is_over = |moment: &Moment| moment.events.iter().all(|event| event.version <= version);
                (count(&is_over), version < self.complete_from)
            }
        }
    }
}

/// Someone who follows the events.
#[derive(Debug)]
pub struct Reader {
    log: EventLog,
    reached: watch::Receiver<u64>,
    next: usize,
    has_missed: bool,
}

impl Reader {
    /// What comes next, waiting for it. A call that is dropped loses nothing.
    pub async fn next(&mut self) -> Next {
        loop {
            self.reached.mark_unchanged();
            if let Some(next) = self.try_next() {
                return next;
            }
            // Never an error: the sender is in the log.
            let _ = self.reached.changed().await;
        }
    }

    /// What comes next, if it has happened already.
    pub fn try_next(&mut self) -> Option<Next> {
        let kept = self.log.kept();
        if self.has_missed || self.next < kept.forgotten {
            self.has_missed = false;
            self.next = self.next.max(kept.forgotten);
            return Some(Next::Missed);
        }
        let moment = kept.moments.get(self.next - kept.forgotten)?.clone();
        self.next += 1;
        Some(Next::Moment(moment))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, network_spec};

    /// A log that has noted the making of some networks, a second after each other.
    fn log(networks: usize) -> (EventLog, State) {
        let (log, mut harness) = (EventLog::default(), TestHarness::new());
        log.note(harness.state.version(), Vec::new(), Timestamp(0));
        for n in 0..networks {
            let before = harness.state.clone();
            harness.add_network(network_spec(&format!("net{n}")));
            let events = events::between(&before, &harness.state, &[]);
            log.note(harness.state.version(), events, Timestamp(n as i64 * 1000));
        }
        (log, harness.state)
    }

    fn names(reader: &mut Reader) -> Vec<String> {
        let name = |next| match next {
            Next::Missed => "missed".to_owned(),
            Next::Moment(moment) => moment.events[0].attributes()["name"].clone(),
        };
        std::iter::from_fn(|| reader.try_next()).map(name).collect()
    }

    #[tokio::test]
    async fn events_are_read_from_a_time_on_from_a_version_on_or_from_now_on() {
        let (log, state) = log(4);
        let begun = async |start| names(&mut log.read(&state, start).await);
        assert_eq!(begun(Start::Now).await, [""; 0]);
        assert_eq!(begun(Start::Since(Timestamp(1500))).await, ["net2", "net3"]);
        assert_eq!(begun(Start::After(state.version() - 1)).await, ["net3"]);
    }

    #[tokio::test]
    async fn a_reader_who_is_too_slow_is_told_that_something_is_missing() {
        let (log, state) = log(0);
        let mut reader = log.read(&state, Start::Now).await;
        let mut harness = TestHarness::new();
        let before = harness.state.clone();
        harness.add_network(network_spec("front"));
        let one = events::between(&before, &harness.state, &[]);
        for _ in 0..=EVENTS_KEPT {
            log.note(harness.state.version(), one.clone(), Timestamp(0));
        }
        let read = names(&mut reader);
        assert_eq!((read.len(), read[0].as_str(), read[1].as_str()), (EVENTS_KEPT + 1, "missed", "front"));
        let cut_off = names(&mut log.read(&state, Start::After(0)).await);
        assert_eq!(cut_off[0], "missed");
    }
}
