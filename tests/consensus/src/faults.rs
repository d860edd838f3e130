//! What goes wrong: machines go off, connections break, disks fail. Each fault ends after a while.

use crate::{chance::Dice, host::Host, trace::Trace, wire::ip_of};
use manager::consensus::raft::RaftId;
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use turmoil::Sim;

/// A fault that can be ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// The manager's process is gone. Its connections end.
    Killed(RaftId),
    /// Nothing gets from one manager to another, or back.
    Cut(RaftId, RaftId),
    /// Nothing gets from the first to the second.
    Deaf(RaftId, RaftId),
    /// What one sends another arrives late, and all of it at once.
    Held(RaftId, RaftId),
    /// Its disk is full.
    Full(RaftId),
}

/// How often each was brought about.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    /// Processes that were killed, or ended by themselves.
    pub deaths: u64,
    /// Links that were cut or held up.
    pub cuts: u64,
    /// Disks that were full or failed.
    pub disks: u64,
}

/// Brings faults about, and ends them.
pub struct Faults {
    hosts: Vec<Arc<Host>>,
    dice: Dice,
    trace: Trace,
    next: Duration,
    /// With the time at which each ends.
    present: Vec<(Duration, Fault)>,
    /// How often.
    pub tally: Tally,
}

impl Faults {
    /// The first one comes at `begin`.
    pub fn new(hosts: Vec<Arc<Host>>, dice: Dice, trace: Trace, begin: Duration) -> Self {
        Self { hosts, dice, trace, next: begin, present: Vec::new(), tally: Tally::default() }
    }

    /// Ends what is over, and begins what is due.
    pub fn step(&mut self, sim: &mut Sim<'_>, now: Duration) {
        self.end(sim, |until, _| until <= now);
        self.replace_ended(sim, now);
        if now >= self.next {
            self.next = now + self.dice.millis(50, 1_500);
            self.begin(sim, now);
        }
    }

    /// Ends all of them. Managers that stop by themselves are still started anew.
    pub fn step_calm(&mut self, sim: &mut Sim<'_>, now: Duration) {
        self.end(sim, |until, fault| until <= now || !matches!(fault, Fault::Killed(_)));
        self.replace_ended(sim, now);
    }

    fn begin(&mut self, sim: &mut Sim<'_>, now: Duration) {
        let leader = self.hosts.iter().position(|host| host.leads()).filter(|_| self.dice.percent(50));
        // The leader is who matters most.
        let one = leader.unwrap_or_else(|| self.dice.below(self.hosts.len() as u64) as usize);
        let other = (one + 1 + self.dice.below(self.hosts.len() as u64 - 1) as usize) % self.hosts.len();
        let (one, other) = (self.hosts[one].id, self.hosts[other].id);
        let until = now + self.dice.millis(100, 3_000);
        match self.dice.below(100) {
            0..35 => {
                self.kill(sim, one, until);
                // At times the power fails for several.
                if self.dice.percent(25) {
                    self.kill(sim, other, until);
                }
            }
            35..50 => self.link(sim, until, Fault::Cut(one, other)),
            50..65 => self.link(sim, until, Fault::Deaf(one, other)),
            65..75 => self.link(sim, until, Fault::Held(one, other)),
            75..85 => {
                let others: BTreeSet<RaftId> = self.hosts.iter().map(|host| host.id).collect();
                for other in others.into_iter().filter(|other| *other != one) {
                    self.link(sim, until, Fault::Cut(one, other));
                }
            }
            85..93 => {
                self.tally.disks += 1;
                self.host(one).disk.set_full(true);
                self.add(until, Fault::Full(one));
            }
            _ => {
                self.tally.disks += 1;
                self.trace.note(format_args!("manager {one}: the disk fails once"));
                self.host(one).disk.break_next();
            }
        }
    }

    fn link(&mut self, sim: &mut Sim<'_>, until: Duration, fault: Fault) {
        let (Fault::Cut(one, other) | Fault::Deaf(one, other) | Fault::Held(one, other)) = fault else {
            return;
        };
        let is_between = |fault: &Fault| match fault {
            Fault::Cut(a, b) | Fault::Deaf(a, b) | Fault::Held(a, b) => {
                (*a, *b) == (one, other) || (*b, *a) == (one, other)
            }
            _ => false,
        };
        if self.present.iter().any(|(_, fault)| is_between(fault)) {
            return;
        }
        self.tally.cuts += 1;
        match fault {
            Fault::Deaf(..) => sim.partition_oneway(ip_of(one), ip_of(other)),
            Fault::Held(..) => sim.hold(ip_of(one), ip_of(other)),
            _ => sim.partition(ip_of(one), ip_of(other)),
        }
        self.add(until, fault);
    }

    fn add(&mut self, until: Duration, fault: Fault) {
        self.trace.note(format_args!("{fault:?} until {:.3}", until.as_secs_f64()));
        self.present.push((until, fault));
    }

    /// Ends a manager's process, which is started again at a time.
    pub fn kill(&mut self, sim: &mut Sim<'_>, id: RaftId, until: Duration) {
        if self.present.iter().any(|(_, fault)| *fault == Fault::Killed(id)) {
            return;
        }
        self.tally.deaths += 1;
        let host = self.host(id);
        host.running().manager = None;
        sim.crash(ip_of(id));
        host.disk.cut_power();
        self.add(until, Fault::Killed(id));
    }

    /// A manager that stops by itself, as its disk has failed, is started again after a moment.
    fn replace_ended(&mut self, sim: &mut Sim<'_>, now: Duration) {
        for host in self.hosts.clone() {
            if !sim.is_host_running(ip_of(host.id)) {
                self.kill(sim, host.id, now + Duration::from_millis(300));
            }
        }
    }

    fn end(&mut self, sim: &mut Sim<'_>, is_over: impl Fn(Duration, &Fault) -> bool) {
        let (over, present): (Vec<_>, Vec<_>) =
            self.present.drain(..).partition(|(until, fault)| is_over(*until, fault));
        self.present = present;
        for (_, fault) in over {
            self.trace.note(format_args!("{fault:?} ends"));
            match fault {
                Fault::Killed(id) => sim.bounce(ip_of(id)),
                Fault::Cut(one, other) => sim.repair(ip_of(one), ip_of(other)),
                Fault::Deaf(one, other) => sim.repair_oneway(ip_of(one), ip_of(other)),
                Fault::Held(one, other) => sim.release(ip_of(one), ip_of(other)),
                Fault::Full(id) => self.host(id).disk.set_full(false),
            }
        }
    }

    fn host(&self, id: RaftId) -> Arc<Host> {
        self.hosts.iter().find(|host| host.id == id).expect("faults name hosts that there are").clone()
    }
}
