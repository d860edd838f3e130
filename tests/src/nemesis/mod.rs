//! Faults of managers: one after the other, each for a while, as a seed has it.
//!
//! A seed fixes which faults come and how long they last. What the kernel does meanwhile it does not fix, so the whole schedule
//! is printed as it happens.

mod disks;
pub mod packets;

use crate::{
    cluster::{SOON, TestCluster, Wrong},
    sim::rng::Rng,
};
use anyhow::{Context, Result, anyhow, bail};
use disks::Disks;
use std::time::{Duration, Instant};

/// How long a fault lasts, in milliseconds.
const LASTS: (u64, u64) = (300, 5_000);
/// How long there is none, in milliseconds.
const QUIET: (u64, u64) = (500, 4_000);

/// The power fails so long after people have changed who is a manager, in milliseconds: the group takes about as long for it.
const CHANGING: (u64, u64) = (0, 400);

/// How wrong a clock is, in milliseconds: from a minute to longer than certificates are good for.
const WRONG: [(u64, u64); 3] = [(60_000, 600_000), (3_600_000, 43_200_000), (864_000_000, 8_640_000_000)];

/// What can befall managers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// A daemon is killed, and started again.
    Killed,
    /// A daemon stands still, and goes on as if nothing had been.
    Paused,
    /// A node reaches nobody.
    CutOff,
    /// A node hears nobody, and is heard.
    Deaf,
    /// Two nodes don't hear each other, and the others hear both.
    Apart,
    /// A node loses its power, and with it what was not synced.
    PowerLost,
    /// All of them do, at once.
    AllPowerLost,
    /// A node's disk has no room.
    DiskFull,
    /// A node's clock is set to another time, and right again.
    ClockWrong,
    /// A manager is made a worker, and a manager again; each time the power fails in the middle of it.
    Demoted,
}

impl Fault {
    /// Every one.
    pub const ALL: [Self; 10] = [
        Self::Killed,
        Self::Paused,
        Self::CutOff,
        Self::Deaf,
        Self::Apart,
        Self::PowerLost,
        Self::AllPowerLost,
        Self::DiskFull,
        Self::ClockWrong,
        Self::Demoted,
    ];

    /// Those of these names, which are separated by commas.
    pub fn named(names: &str) -> Result<Vec<Self>> {
        let named = |name: &str| {
            let found = Self::ALL.into_iter().find(|fault| format!("{fault:?}") == name);
            found.with_context(|| format!("no fault is called `{name}`; there are {:?}", Self::ALL))
        };
        names.split(',').map(named).collect()
    }
}

/// Brings faults upon the managers of a cluster, until it is ended.
pub struct Nemesis<'a> {
    cluster: &'a TestCluster,
    managers: Vec<String>,
    disks: Disks,
    rng: Rng,
    begun: Instant,
}

impl<'a> Nemesis<'a> {
    /// For these managers, whose data moves to disks that can fail.
    pub fn new(cluster: &'a TestCluster, managers: &[&str], seed: u64) -> Result<Self> {
        let managers: Vec<String> = managers.iter().map(ToString::to_string).collect();
        let disks = Disks::replace(cluster, &managers)?;
        Ok(Self { cluster, managers, disks, rng: Rng::new(seed), begun: Instant::now() })
    }

    /// Has faults of these kinds happen for so long, each of them once at least, and mends the last.
    pub fn rage(&mut self, faults: &[Fault], time: Duration) -> Result<()> {
        let until = Instant::now() + time;
        let mut not_yet = faults.to_vec();
        while Instant::now() < until || !not_yet.is_empty() {
            std::thread::sleep(self.rng.millis(QUIET.0, QUIET.1));
            let choice = if not_yet.is_empty() { faults } else { &not_yet };
            let Some(fault) = self.rng.pick(choice) else { bail!("no faults are given") };
            not_yet.retain(|other| *other != fault);
            let victim = match self.rng.chance(50) {
                true => self.leader(),
                false => None,
            };
            let victim = victim.unwrap_or_else(|| self.rng.place(self.managers.len()));
            let lasts = self.rng.millis(LASTS.0, LASTS.1);
            let at = self.begun.elapsed().as_secs_f64();
            println!("{at:9.4}  {fault:?} for {lasts:?}: {}", self.managers[victim]);
            self.happen(fault, victim, lasts)
                .map_err(|error| error.context(format!("{fault:?} of {}", self.managers[victim])))?;
        }
        Ok(())
    }

    /// Who leads, if anybody says so.
    fn leader(&self) -> Option<usize> {
        let asked = self.managers.first()?;
        let args = ["node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}"];
        let listed = self.cluster.shoal_on(asked, &args).ok()?;
        let leads = |name: &String| listed.lines().any(|line| line == format!("{name} Leader"));
        self.managers.iter().position(leads)
    }

    /// Keeps copies of the managers' disks, for a manager that does not come back; says where, and what takes most of their room.
    pub fn keep_disks(&self) -> Result<String> {
        let kept = self.disks.keep()?;
        Ok(format!("the managers' disks are kept in {}\n{}", kept.display(), self.disks.largest_files()?))
    }

    /// Gives the managers their own disks back.
    pub fn end(self) -> Result<()> {
        self.disks.give_back(self.cluster)
    }

    fn happen(&mut self, fault: Fault, victim: usize, lasts: Duration) -> Result<()> {
        let (name, pause) = (&self.managers[victim], || std::thread::sleep(lasts));
        let node = self.cluster.node(name);
        let other = self.managers[(victim + 1) % self.managers.len()].as_str();
        match fault {
            Fault::Killed => {
                self.cluster.on(node.kill())?;
                pause();
                self.cluster.on(node.start())
            }
            Fault::Paused => {
                node.pause().map_err(|error| anyhow!(error))?;
                pause();
                Ok(node.resume()?)
            }
            Fault::CutOff => {
                self.cluster.on(node.cut())?;
                pause();
                self.cluster.on(node.heal())
            }
            Fault::Deaf => {
                let others =
                    self.managers.iter().filter(|it| *it != name).map(String::as_str).collect::<Vec<_>>();
                packets::refuse(self.cluster, name, &others)?;
                pause();
                packets::accept(self.cluster, name)
            }
            Fault::Apart => {
                packets::refuse(self.cluster, name, &[other])?;
                packets::refuse(self.cluster, other, &[name])?;
                pause();
                packets::accept(self.cluster, name)?;
                packets::accept(self.cluster, other)
            }
            Fault::PowerLost => self.disks.lose_power(self.cluster, &[name], lasts),
            Fault::AllPowerLost => {
                let all: Vec<&str> = self.managers.iter().map(String::as_str).collect();
                self.disks.lose_power(self.cluster, &all, lasts)
            }
            Fault::DiskFull => self.disks.fill(name, lasts),
            Fault::ClockWrong => {
                let (least, most) = self.rng.pick(&WRONG).context("there are some")?;
                let by = self.rng.millis(least, most);
                let wrong = if self.rng.chance(50) { Wrong::Ahead(by) } else { Wrong::Behind(by) };
                println!("           {wrong:?}");
                self.cluster.set_clock(name, Some(wrong))?;
                pause();
                self.cluster.set_clock(name, None)
            }
            Fault::Demoted => {
                for change in ["demote", "promote"] {
                    self.cluster.wait_until(&format!("{name} can be told to {change}"), SOON, || {
                        Ok(self.cluster.shoal_on(other, &["node", change, name]).is_ok())
                    })?;
                    std::thread::sleep(self.rng.millis(CHANGING.0, CHANGING.1));
                    let all: Vec<&str> = match self.rng.chance(50) {
                        true => self.managers.iter().map(String::as_str).collect(),
                        false => vec![name.as_str()],
                    };
                    println!("           {change}, and no power for {all:?}");
                    self.disks.lose_power(self.cluster, &all, lasts)?;
                }
                self.cluster.wait_until(&format!("{name} is a manager again"), SOON, || {
                    let args = ["node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}"];
                    let listed = self.cluster.shoal_on(other, &args)?;
                    Ok(["Leader", "Reachable"]
                        .iter()
                        .any(|status| listed.lines().any(|line| line == format!("{name} {status}"))))
                })
            }
        }
    }
}
