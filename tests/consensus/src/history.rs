//! One history: a group of managers comes about, much goes wrong, and in the end everything converges.

use crate::{
    chance::Dice,
    cut_snapshot::{self, End},
    disk::FaultyDisk,
    distant,
    faults::{Faults, Tally},
    host::{self, Host},
    invariants::{Broken, Invariants},
    regrouping::{self, Regrouping},
    sight::Sight,
    trace::Trace,
    users::Users,
    wire::ip_of,
};
use manager::consensus::raft::RaftId;
use std::{collections::BTreeSet, fmt, sync::Arc, time::Duration};
use turmoil::{Builder, Sim};

/// The group has so long to come about.
const BEGIN: Duration = Duration::from_secs(1);
/// So long things go wrong.
const STORM: Duration = Duration::from_secs(12);
/// After that so much time may pass until everybody has what was acknowledged since.
const CALM_MAX: Duration = Duration::from_secs(30);

/// Log entries from one snapshot to the next.
const SNAPSHOT_INTERVAL: u64 = 60;

/// How finely time runs: within one tick each machine goes on by itself.
const TICK: Duration = Duration::from_millis(4);

/// What came of a history.
pub struct Summary {
    trace: Trace,
    lasted: Duration,
    leaders: usize,
    writes: u64,
    reads: u64,
    snapshots: u64,
    changes: u64,
    faults: Tally,
}

impl fmt::Display for Summary {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { trace, lasted, leaders, writes, reads, snapshots, changes, faults } = self;
        let Tally { deaths, cuts, disks } = faults;
        write!(
            out,
            "hash={:016x} millis={} leaders={leaders} writes={writes} reads={reads} snapshots={snapshots} changes={changes} deaths={deaths} cuts={cuts} disks={disks}",
            trace.hash(),
            lasted.as_millis()
        )
    }
}

/// Which kind of history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Anything goes wrong.
    Storm,
    /// One manager's disk is set back to an older copy (see [`crate::older_copy`]).
    OlderCopy,
    /// Anything goes wrong while managers leave the group and come back (see [`crate::regrouping`]).
    Regrouping,
    /// Something ends the sending of a snapshot in the middle (see [`crate::cut_snapshot`]).
    CutSnapshot(End),
    /// The managers are far apart (see [`crate::distant`]).
    Distant,
}

/// Lets a history happen.
pub fn run(seed: u64, kind: Kind, shown: bool) -> anyhow::Result<Result<Summary, Broken>> {
    let mut dice = Dice::new(seed, 0);
    let trace = Trace::new(shown);
    let regrouping = (kind == Kind::Regrouping).then(Regrouping::default);
    let (interval, piece) = match kind {
        Kind::Storm | Kind::OlderCopy | Kind::Distant => (SNAPSHOT_INTERVAL, None),
        Kind::Regrouping => (regrouping::SNAPSHOT_INTERVAL, Some(regrouping::PIECE)),
        Kind::CutSnapshot(_) => (regrouping::SNAPSHOT_INTERVAL, Some(cut_snapshot::PIECE)),
    };
    let users = Users::new(seed, trace.clone(), interval);
    let managers: RaftId = match kind {
        Kind::Regrouping => regrouping::MANAGERS,
        _ if dice.percent(20) && kind == Kind::Storm => 5,
        _ => 3,
    };
    let group: Vec<RaftId> = (1..=managers).collect();
    let disk = |id: RaftId| FaultyDisk::new(trace.clone(), Dice::new(seed, id));
    let host = |&id: &RaftId| {
        Arc::new(Host::new(id, group.clone(), disk(id), users.clone(), regrouping.clone(), piece))
    };
    let hosts: Vec<Arc<Host>> = group.iter().map(host).collect();
    let latency_min = if kind == Kind::Distant { distant::ONE_WAY } else { Duration::ZERO };
    let mut sim = Builder::new()
        .rng_seed(seed)
        .simulation_duration(Duration::from_secs(3_600))
        .tick_duration(TICK)
        .min_message_latency(latency_min)
        .max_message_latency(latency_min + dice.millis(2, 40))
        .enable_random_order()
        .build();
    for host in &hosts {
        let host = host.clone();
        sim.host(ip_of(host.id), move || host::run(host.clone()));
    }
    let mut history = History {
        sights: group.iter().map(|&id| Sight { id, ..Sight::default() }).collect(),
        faults: Faults::new(hosts.clone(), dice, trace.clone(), BEGIN),
        invariants: Invariants::default(),
        leaders: BTreeSet::new(),
        hosts,
        users,
        trace,
    };
    let ended = match kind {
        Kind::Storm => history.go_through_storm(&mut sim)?,
        Kind::Regrouping => {
            history.invariants = Invariants::of_any_group();
            history.go_through_storm(&mut sim)?
        }
        Kind::OlderCopy => history.go_through_older_copy(&mut sim)?,
        Kind::Distant => history.go_through_distance(&mut sim)?,
        Kind::CutSnapshot(end) => history.go_through_cut_snapshot(&mut sim, end)?,
    };
    let book = history.users.book();
    Ok(ended.map(|()| Summary {
        trace: history.trace.clone(),
        lasted: sim.elapsed(),
        leaders: history.leaders.len(),
        writes: book.writes,
        reads: book.reads,
        snapshots: history.sights.iter().map(|sight| sight.snapshots).sum(),
        changes: regrouping.as_ref().map_or(0, Regrouping::changes),
        faults: history.faults.tally,
    }))
}

/// A history while it happens.
pub struct History {
    /// The machines.
    pub hosts: Vec<Arc<Host>>,
    /// Who uses them.
    pub users: Users,
    /// What can be seen of the managers, in the same order.
    pub sights: Vec<Sight>,
    /// What goes wrong.
    pub faults: Faults,
    /// What has to hold.
    pub invariants: Invariants,
    leaders: BTreeSet<String>,
    /// What has happened.
    pub trace: Trace,
}

impl History {
    fn go_through_storm(&mut self, sim: &mut Sim<'_>) -> anyhow::Result<Result<(), Broken>> {
        while sim.elapsed() < BEGIN + STORM {
            if let Err(broken) = self.step(sim)? {
                return Ok(Err(broken));
            }
            let now = sim.elapsed();
            self.faults.step(sim, now);
        }
        self.converge(sim)
    }

    /// Ends all faults, and waits until everybody has what was acknowledged since.
    pub fn converge(&mut self, sim: &mut Sim<'_>) -> anyhow::Result<Result<(), Broken>> {
        self.trace.note("from here on nothing goes wrong any more");
        self.hosts.iter().filter_map(|host| host.regrouping.as_ref()).for_each(Regrouping::gather);
        let (before, end) = (self.users.book().version, sim.elapsed() + CALM_MAX);
        while sim.elapsed() < end {
            if let Err(broken) = self.step(sim)? {
                return Ok(Err(broken));
            }
            let now = sim.elapsed();
            self.faults.step_calm(sim, now);
            let has_new = |sight: &Sight| sight.state.is_some_and(|(version, _)| version > before);
            if self.users.book().version > before && self.sights.iter().all(has_new) {
                return Ok(Ok(()));
            }
        }
        let seen = format!(
            "{CALM_MAX:?} after the last fault some managers have no change made since: {:?}",
            self.sights.iter().map(|sight| (sight.id, sight.leads, sight.applied)).collect::<Vec<_>>()
        );
        Ok(Err(Broken { promise: "managers_converge", seen }))
    }

    /// Lets a moment pass.
    pub fn step(&mut self, sim: &mut Sim<'_>) -> anyhow::Result<Result<(), Broken>> {
        self.trace.set_time(sim.elapsed());
        sim.step().map_err(|error| anyhow::anyhow!("a manager can't be started: {error}"))?;
        let mut changed = false;
        for (sight, host) in self.sights.iter_mut().zip(&self.hosts) {
            let led = sight.leads;
            changed |= sight.look(host)?;
            if let Some(leader) = sight.leads.filter(|leader| Some(*leader) != led) {
                self.trace.note(format_args!("manager {} leads as {leader}", sight.id));
                self.leaders.insert(leader.to_string());
            }
        }
        let broken = self.users.book().broken.take();
        Ok(match (broken, changed) {
            (Some(broken), _) => Err(broken),
            (None, true) => self.invariants.check(&self.sights),
            (None, false) => Ok(()),
        })
    }
}
